//! What `ostler handover` asks the Ostler that scales a cluster before it evicts pods, and the answer.
//!
//! Both are annotations of a node, in JSON. So an answer also proves that an Ostler leads in this very cluster, wherever it runs.

use crate::id::NodeId;
use alloc::collections::BTreeSet;
use alloc::string::String;
use serde::{Deserialize, Serialize};

/// The annotation with a [`HandoverQuestion`].
pub const HANDOVER_QUESTION: &str = "ostler.dev/handover-question";
/// The annotation with a [`HandoverAnswer`].
pub const HANDOVER_ANSWER: &str = "ostler.dev/handover-answer";

/// Would the pods of some nodes get a place that is not on one of Karpenter's nodes?
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverQuestion {
    /// Tells its answer from earlier ones.
    pub id: String,
    /// The nodes that would be emptied together.
    pub nodes: BTreeSet<NodeId>,
}

/// The answer to a [`HandoverQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverAnswer {
    /// The id of the question.
    pub id: String,
    pub verdict: HandoverVerdict,
}

/// Whether pods may be evicted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HandoverVerdict {
    /// Every pod would get a place.
    Placed,
    /// Which pod would get none, and why.
    Unplaced(String),
    /// Why Ostler launches no nodes at present.
    Held(String),
}
