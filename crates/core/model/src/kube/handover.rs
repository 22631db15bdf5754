//! The request that `ostler handover` sends to the running Ostler before it evicts pods from Karpenter's nodes, and the
//! response. That command migrates a cluster from Karpenter to Ostler.
//!
//! Both are JSON in node annotations. A response therefore also proves that an Ostler is the leader for this cluster,
//! wherever that Ostler runs.

use crate::id::NodeId;
use crate::{OfferingId, WorkloadId};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use serde::{Deserialize, Serialize};

/// The node annotation that holds a [`HandoverRequest`].
pub const HANDOVER_REQUEST: &str = "ostler.dev/handover-question";
/// The node annotation that holds a [`HandoverResponse`].
pub const HANDOVER_RESPONSE: &str = "ostler.dev/handover-answer";

/// A request to check that the pods of some nodes could be scheduled without using any of Karpenter's nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct HandoverRequest {
    /// Distinguishes the response to this request from earlier responses.
    pub id: String,
    /// The nodes that would be drained together.
    pub nodes: BTreeSet<NodeId>,
    /// Whether Ostler should launch the nodes that the pods need, and respond once those are ready.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub launches_first: bool,
    /// If set, the response also includes a [`TakeoverPreview`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub takeover: Option<Takeover>,
}

/// Selects the Karpenter nodes that Ostler would adopt in place, without draining them.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Takeover {
    /// The names of the Karpenter NodePools.
    pub node_pools: BTreeSet<String>,
    /// A pagination cursor, because an annotation's size is limited. The preview begins after this node.
    pub after: Option<NodeId>,
}

/// One page of the predicted results of a [`Takeover`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct TakeoverPreview {
    /// The outcome for each node, including the nodes that Ostler already manages.
    pub nodes: BTreeMap<NodeId, TakeoverOutcome>,
    /// Whether another page follows.
    pub has_more: bool,
}

/// The predicted result of a takeover for one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TakeoverOutcome {
    /// Ostler would manage the node.
    Managed {
        /// `None` if Ostler already manages the node.
        adoption: Option<Adoption>,
        /// Why Ostler would then remove or replace the node. `None` if the node would stay.
        removal: Option<String>,
    },
    /// Ostler cannot adopt the node, for this reason.
    Refused(String),
}

/// The tag values that a machine needs for Ostler to adopt it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// The provider's `site` setting, which identifies the Ostler installation that owns the machine.
    pub site: String,
    pub workload: WorkloadId,
    /// The kind of machine, within one of Ostler's pools, that the machine would count as.
    pub offering: OfferingId,
}

/// The response to a [`HandoverRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HandoverResponse {
    /// The id of the request.
    pub id: String,
    pub verdict: HandoverVerdict,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<TakeoverPreview>,
}

/// Whether `ostler handover` may evict the pods.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HandoverVerdict {
    /// Every pod could be scheduled.
    Placed,
    /// A pod could not be scheduled. The message names the pod and the reason.
    Unplaced(String),
    /// Ostler launches no nodes at present, for this reason.
    #[serde(rename = "held")]
    LaunchesSuspended(String),
}
