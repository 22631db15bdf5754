//! The answer to `ostler handover`, as it is written in JSON. Its names are released.

use ostler_model::kube::HandoverAnswer;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What Ostler says about the nodes of a question, and about its own pools.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    #[serde(flatten)]
    pub about_nodes: HandoverAnswer,
    /// Earlier releases do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub coverage: Option<Coverage>,
}

/// What Ostler can launch nodes for. Only pools whose provider answers count.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Coverage {
    /// The NodePools for which it has a pool.
    pub node_pools: BTreeSet<String>,
    /// The NodePools that it leaves to Karpenter at present.
    pub suspended: BTreeSet<String>,
    /// The Auto Scaling groups for which it has a pool.
    pub groups: BTreeSet<String>,
    /// Only the first answer about a takeover has these.
    pub stranded: Vec<Stranded>,
}

/// Pods that no pool of Ostler would have a new node for after the takeover.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stranded {
    /// One of them, as `NAMESPACE/NAME`.
    pub pod: String,
    /// How many others ask for the same.
    pub alike: usize,
    pub why: String,
}
