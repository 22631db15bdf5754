//! Stored fields that only releases up to 0.4 use. The current release does not interpret them, but writes them back
//! unchanged, so that an older release finds them after a rollback.

use super::is_default;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{PoolName, Price, Timestamp};
use serde::{Deserialize, Serialize};

/// The legacy fields of the planner's stored state for a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Retired {
    pub(super) consolidation: Option<Consolidation>,
    pub(super) other_consolidations: Vec<Consolidation>,
}

/// The consolidation state of releases up to 0.4. The fields are opaque here, and their names must not change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Consolidation {
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    unrelated: BTreeSet<PoolName>,
    since: Timestamp,
    bill: Price,
    #[serde(default, skip_serializing_if = "is_default")]
    followers: u64,
    #[serde(default)]
    moved: BTreeSet<u64>,
    #[serde(default)]
    load: [u64; 2],
    pods: u64,
    pools: u64,
}
