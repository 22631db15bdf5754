//! What `ostler handover` asks the Ostler that scales a cluster before it evicts pods, and the answer.
//!
//! Both are annotations of a node, in JSON. So an answer also proves that an Ostler leads in this very cluster, wherever it runs.

use crate::id::NodeId;
use crate::{OfferingId, WorkloadId};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use serde::{Deserialize, Serialize};

/// The annotation with a [`HandoverQuestion`].
pub const HANDOVER_QUESTION: &str = "ostler.dev/handover-question";
/// The annotation with a [`HandoverAnswer`].
pub const HANDOVER_ANSWER: &str = "ostler.dev/handover-answer";

/// Would the pods of some nodes get a place that is not on one of Karpenter's nodes?
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HandoverQuestion {
    /// Tells its answer from earlier ones.
    pub id: String,
    /// The nodes that would be emptied together.
    pub nodes: BTreeSet<NodeId>,
    /// Ostler launches the nodes that these pods need, and answers once they are ready.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub launches_first: bool,
    /// Asks for a [`Preview`] as well.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
}

/// The nodes that are to become Ostler's as they are.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Takeover {
    pub node_pools: BTreeSet<String>,
    /// An annotation has room only for some nodes. The answer begins after this one.
    pub after: Option<NodeId>,
}

/// What a [`Takeover`] would lead to.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Preview {
    /// Ostler's own nodes are among them.
    pub nodes: BTreeMap<NodeId, Prospect>,
    pub has_more: bool,
}

/// What would become of one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Prospect {
    Managed {
        /// `None` if it is Ostler's already.
        adoption: Option<Adoption>,
        /// Why Ostler would remove or replace it.
        removal: Option<String>,
    },
    /// Why Ostler cannot adopt it.
    Refused(String),
}

/// What the tags of an adopted machine must say.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    pub site: String,
    pub workload: WorkloadId,
    pub offering: OfferingId,
}

/// The answer to a [`HandoverQuestion`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverAnswer {
    /// The id of the question.
    pub id: String,
    pub verdict: HandoverVerdict,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<Preview>,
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
