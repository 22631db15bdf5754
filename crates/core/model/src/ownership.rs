//! What can prove that a machine belongs to a workload. Tags cannot: two clusters made from the same example have the same tags.

use crate::cloud::CloudInstance;
use crate::id::{PoolRef, ProviderId};
use crate::whereabouts::Vantage;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Where a workload's machines need proof of ownership. By default they need none.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ownership {
    /// Providers that may also list machines of other clusters under the same names.
    pub shared: BTreeSet<ProviderId>,
    /// Providers that the Ostler of another cluster can reach too, so that a wrong or copied setting shows its machines.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub reachable: BTreeSet<ProviderId>,
    /// From where Ostler sees the cluster. `None` for Kubernetes, which says itself who it is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vantage: Option<Vantage>,
    /// The mark of a cluster that reports no session from which it could be derived.
    pub mark: Option<ClusterMark>,
    /// Where the provider of each pool finds its machines, in words.
    pub sites: BTreeMap<PoolRef, String>,
}

impl Ownership {
    /// Is it the default?
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Could this machine belong to another cluster?
    pub fn needs_proof(&self, provider: &ProviderId, machine: &CloudInstance) -> bool {
        self.shared.contains(provider) && !machine.in_named_group
    }
}

/// A short hash of a cluster's identity. It ends the names of the cluster's machines, which every provider keeps, so it
/// survives the loss of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterMark(u32);

impl ClusterMark {
    /// The FNV-1a hash of an identity. Running machines carry it, so it must never change.
    pub fn of(identity: &str) -> Self {
        Self(
            identity
                .bytes()
                .fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193)),
        )
    }
}

impl fmt::Display for ClusterMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::string::ToString;

    #[test]
    fn marks_are_the_same_in_every_release() {
        assert_eq!(ClusterMark::of("foobar").to_string(), "bf9cf968");
    }
}
