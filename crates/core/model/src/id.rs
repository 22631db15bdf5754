//! One registry of identifiers. Each is a cheap-to-clone string with a type of its own, so that the id of a
//! machine can never be passed where the id of a node is meant.

use alloc::string::String;
use alloc::sync::Arc;
use core::borrow::Borrow;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use serde::{Deserialize, Serialize};

macro_rules! ids {
    ($($(#[$doc:meta])* $name:ident;)*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(Text);

        impl $name {
            /// Wraps a text; any text is an id, its source has checked it.
            pub fn new(text: impl Into<Arc<str>>) -> Self {
                Self(Text::from(text.into()))
            }
            /// The text itself.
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
        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self::new(text)
            }
        }
    )*};
}

ids! {
    /// One thing that asks for capacity: a Ray cluster, a Kubernetes cluster, a Polars scheduler.
    WorkloadId;
    /// A pool, as the configuration names it.
    PoolName;
    /// An offering: `POOL/OFFERING`, or the pool's name if the pool is plain. Records, tags and reports have it in
    /// a field that is called `pool`.
    OfferingId;
    /// What a setting, a command or a message is about: a whole pool, or one of its offerings.
    PoolRef;
    /// Where machines come from, as named in the configuration.
    ProviderId;
    /// A record of one machine. It is chosen before the machine exists, and never reused.
    InstanceId;
    /// What the provider calls the machine. Unique within the provider.
    CloudId;
    /// What the workload calls the machine (Ray: 28 bytes in hex).
    NodeId;
    /// A placement group.
    GangId;
    /// Makes a launch idempotent: instance id and attempt, see [`LaunchToken::of`].
    LaunchToken;
}

impl OfferingId {
    /// The pool that this id seems to name. Use it only where no configuration is at hand, as for the tag of a machine
    /// whose offering has been removed: a node type of `ray up` may have a `/` in its name.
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
    /// The token of one attempt to launch one instance. The same instance and attempt always give the same
    /// token, so a launch that is repeated after a crash finds the machine that the first one made.
    pub fn of(instance: &InstanceId, attempt: u32) -> Self {
        Self::new(alloc::format!("{instance}.{attempt}"))
    }
}

/// A string that is ordered like any other, but mostly without being read. Large plans do little else than compare ids.
#[derive(Clone, Serialize, Deserialize)]
#[serde(from = "Arc<str>", into = "Arc<str>")]
struct Text {
    /// The first bytes, filled up with zeros.
    start: [u8; START],
    whole: Arc<str>,
}

const START: usize = size_of::<u128>();

impl From<Arc<str>> for Text {
    fn from(whole: Arc<str>) -> Self {
        let (mut start, length) = ([0; START], whole.len().min(START));
        start[..length].copy_from_slice(&whole.as_bytes()[..length]);
        Self { start, whole }
    }
}

impl From<Text> for Arc<str> {
    fn from(text: Text) -> Self {
        text.whole
    }
}

impl Ord for Text {
    #[inline]
    fn cmp(&self, other: &Self) -> Ordering {
        let (ours, theirs) = (&self.whole, &other.whole);
        match u128::from_be_bytes(self.start).cmp(&u128::from_be_bytes(other.start)) {
            Ordering::Equal if ours.len() <= START => ours.len().cmp(&theirs.len()),
            Ordering::Equal => ours.cmp(theirs),
            order => order,
        }
    }
}

impl PartialOrd for Text {
    #[inline]
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Eq for Text {}
impl PartialEq for Text {
    #[inline]
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Hash for Text {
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
        let texts = (0..START + 2).flat_map(|length| ends.map(|end| "a".repeat(length) + end));
        for a in texts.clone() {
            for b in texts.clone() {
                assert_eq!(NodeId::from(&*a).cmp(&NodeId::from(&*b)), a.cmp(&b), "{a:?} {b:?}");
            }
        }
    }
}
