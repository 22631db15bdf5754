//! The settings for proving that a machine belongs to a workload. Tags alone are no proof: two clusters that were
//! created from the same example configuration have the same tags. See `docs/internals/adr/0014-proof-of-ownership.md`.

use crate::cloud::CloudInstance;
use crate::id::{PoolRef, ProviderId};
use crate::location::ObserverLocation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use core::fmt;
use serde::{Deserialize, Serialize};

/// Which machines of a workload need proof of ownership, and what serves as proof. By default, none need it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Ownership {
    /// Providers that may also list machines of other clusters with the same tags.
    #[serde(rename = "shared")]
    pub shared_providers: BTreeSet<ProviderId>,
    /// Providers that another cluster's Ostler can also reach. A wrong or copied setting would list that cluster's
    /// machines.
    #[serde(rename = "reachable", skip_serializing_if = "BTreeSet::is_empty")]
    pub reachable_providers: BTreeSet<ProviderId>,
    /// Where Ostler runs and how it reaches the cluster. `None` for Kubernetes, whose API reports the cluster's
    /// identity.
    #[serde(rename = "vantage", skip_serializing_if = "Option::is_none")]
    pub observer: Option<ObserverLocation>,
    /// The cluster's [mark](ClusterMark), for a workload whose cluster reports no identity (such as Ray's session name)
    /// from which to derive it.
    pub mark: Option<ClusterMark>,
    /// For each pool, a description of where its provider looks for machines.
    pub sites: BTreeMap<PoolRef, String>,
}

impl Ownership {
    /// Whether all fields have their default values.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether the machine could belong to another cluster. A machine in a group that the configuration names, such as
    /// an Auto Scaling group, cannot.
    pub fn needs_proof(&self, provider: &ProviderId, machine: &CloudInstance) -> bool {
        self.shared_providers.contains(provider) && !machine.in_named_group
    }
}

/// A short hash of a cluster's identity, which is the suffix of the names of the cluster's machines. Every provider
/// stores those names, so the mark survives the loss of Ostler's store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClusterMark(u32);

impl ClusterMark {
    /// Hashes an identity with 32-bit FNV-1a. Running machines have the result in their names, so the algorithm must
    /// never change.
    pub fn from_identity(identity: &str) -> Self {
        let mut hash: u32 = 0x811c_9dc5;
        for byte in identity.bytes() {
            hash = (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
        }
        Self(hash)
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
        assert_eq!(ClusterMark::from_identity("foobar").to_string(), "bf9cf968");
    }
}
