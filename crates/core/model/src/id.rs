//! Identifier types. Each wraps a string that is cheap to clone, and is a distinct type so that, for example, a
//! machine id cannot be passed where a node id is expected.

use alloc::string::String;
use alloc::sync::Arc;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use serde::{Deserialize, Serialize};

/// Defines string newtypes with the conversions and traits that every identifier has.
macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(PrefixedStr);

        impl $name {
            /// Wraps a string without validating it.
            pub fn new(text: impl Into<Arc<str>>) -> Self {
                Self(PrefixedStr::from(text.into()))
            }

            pub fn as_str(&self) -> &str {
                &self.0.whole
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:?}", self.as_str())
            }
        }
        impl Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0.whole
            }
        }
        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self::new(text)
            }
        }
        impl From<$name> for Arc<str> {
            fn from(id: $name) -> Self {
                id.0.whole
            }
        }
        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self::new(text)
            }
        }
    )*};
}

ids! {
    /// The name of a workload: a Ray cluster, a Kubernetes cluster or a Polars scheduler.
    WorkloadId;
    /// The name of a pool in the configuration.
    PoolName;
    /// The id of an offering, which is one kind of machine that a pool can launch. It is `POOL/OFFERING`, or just the
    /// pool's name if the pool describes a single kind of machine (a plain pool). Stored records, tags and reports have
    /// this id in a field named `pool`.
    OfferingId;
    /// The name of either a pool or one of its offerings, for settings, commands and messages that accept both.
    PoolRef;
    /// The name of a provider in the configuration.
    ProviderId;
    /// The id of an instance record, which is Ostler's stored state of one machine. Ostler chooses it before the
    /// machine exists, and never reuses it.
    InstanceId;
    /// The provider's id of a machine, which is unique within that provider.
    CloudId;
    /// The workload's id of a node: the node name in Kubernetes, 28 bytes in hex in Ray.
    NodeId;
    /// The id of a Ray placement group.
    GangId;
    /// The idempotency token of a launch. See [`LaunchToken::from_attempt`].
    LaunchToken;
}

impl OfferingId {
    /// Guesses the pool's name from the part of the id before the first `/`.
    ///
    /// The guess can be wrong, because a node type of `ray up` may have a `/` in its name. Use it only if the
    /// configuration is not available, such as for the tag of a machine whose offering has been removed.
    pub fn presumed_pool(&self) -> &str {
        self.as_str().split_once('/').map_or(self.as_str(), |(pool, _)| pool)
    }
}

impl From<&OfferingId> for PoolRef {
    fn from(offering: &OfferingId) -> Self {
        Self(offering.0.clone())
    }
}

impl From<&PoolName> for PoolRef {
    fn from(pool: &PoolName) -> Self {
        Self(pool.0.clone())
    }
}

impl LaunchToken {
    /// Creates the token for one attempt to launch an instance. The token is deterministic, so a launch that is
    /// repeated after a crash finds the machine that the first call created.
    pub fn from_attempt(instance: &InstanceId, attempt: u32) -> Self {
        Self::new(alloc::format!("{instance}.{attempt}"))
    }
}

/// A string that sorts like `str`, with an inline prefix that settles most comparisons without following the pointer.
/// Planning a large cluster spends much of its time comparing ids.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "Arc<str>", into = "Arc<str>")]
struct PrefixedStr {
    /// The first bytes of `whole`, padded with zeros.
    prefix: [u8; PREFIX_LEN],
    whole: Arc<str>,
}

/// The prefix has the size of a `u128`, so that two prefixes can be compared as integers.
const PREFIX_LEN: usize = size_of::<u128>();

impl From<Arc<str>> for PrefixedStr {
    fn from(whole: Arc<str>) -> Self {
        let length = whole.len().min(PREFIX_LEN);
        let mut prefix = [0; PREFIX_LEN];
        prefix[..length].copy_from_slice(&whole.as_bytes()[..length]);
        Self { prefix, whole }
    }
}

impl From<PrefixedStr> for Arc<str> {
    fn from(text: PrefixedStr) -> Self {
        text.whole
    }
}

impl Ord for PrefixedStr {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        // Big-endian integers compare in the same order as their bytes.
        match u128::from_be_bytes(self.prefix).cmp(&u128::from_be_bytes(other.prefix)) {
            // The prefix holds all of `self`, so the shorter string is a prefix of the longer one.
            Ordering::Equal if self.whole.len() <= PREFIX_LEN => self.whole.len().cmp(&other.whole.len()),
            Ordering::Equal => self.whole.cmp(&other.whole),
            order => order,
        }
    }
}

impl PartialOrd for PrefixedStr {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Eq for PrefixedStr {}
impl PartialEq for PrefixedStr {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Hash for PrefixedStr {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.whole.hash(state);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_ordered_like_their_text() {
        let ends = ["", "\0", "\0\0", "\0a", "a", "ab", "b", "é"];
        let texts = (0..PREFIX_LEN + 2).flat_map(|length| ends.map(|end| "a".repeat(length) + end));
        for a in texts.clone() {
            for b in texts.clone() {
                assert_eq!(NodeId::from(&*a).cmp(&NodeId::from(&*b)), a.cmp(&b), "{a:?} {b:?}");
            }
        }
    }
}
