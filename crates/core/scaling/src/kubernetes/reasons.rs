//! The reasons why a Kubernetes node is not removed, which `ostler status` and `ostler explain` show. Their serialized
//! names are part of the API's JSON, and must not change.

use alloc::sync::Arc;
use ostler_model::RemovalCause;
use ostler_model::kube::EvictionBlocker;
use serde::{Deserialize, Serialize};

/// Why a machine is not removed. The fields `pod` and `node` hold the names of a pod and a node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeepReason {
    /// Ostler does not manage the node.
    #[serde(rename = "not_ours")]
    Unmanaged,
    /// The machine is still starting.
    #[serde(rename = "coming")]
    Starting,
    /// The machine is still starting: its node has registered, but is not ready.
    NodeNotReady { node: Arc<str> },
    /// The machine is still starting: its node is ready, but has a taint that is not one of its pool's permanent ones.
    NodeTainted {
        node: Arc<str>,
        /// The taint, in the format of kubectl.
        taint: Arc<str>,
    },
    /// The machine is already draining or terminating.
    #[serde(rename = "leaving")]
    BeingRemoved,
    /// Pending pods are planned to run on the node.
    NeededByPending,
    /// The node provides headroom, which is room that is kept free for future pods.
    Headroom,
    /// The node's pool, or its offering (one kind of machine of the pool), would fall below its minimum.
    #[serde(rename = "min")]
    AtMinimum,
    /// The node is not below the utilization threshold, and consolidation is off for its pool.
    #[serde(rename = "used")]
    AboveThreshold {
        /// The node's utilization.
        percent: u32,
    },
    /// Moving the node's pods would cost more than the removal saves.
    MovesCostMore,
    /// The last move of the node's pods saved nothing, because the evicted pods triggered another scale-up. These pods
    /// are not moved again until a backoff has passed.
    #[serde(rename = "bounced")]
    MoveBackoff,
    /// The node is to receive the pods of other nodes that will be removed.
    #[serde(rename = "takes_pods")]
    ReceivesPods,
    /// A pod on the node fits on no other node.
    #[serde(rename = "no_place")]
    PodFitsNowhere {
        pod: Arc<str>,
        /// `None` if the reason was not determined.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        why: Option<NoPlaceReason>,
    },
    /// Without the node, all replicas with a topology spread constraint would be in one domain.
    #[serde(rename = "spread")]
    WouldCollapseSpread {
        /// One of the replicas.
        pod: Arc<str>,
    },
    /// The node must be removed regardless of cost, for example because it has expired, but `pod` fits on no other
    /// node.
    #[serde(rename = "due")]
    ForcedRemovalLacksRoom { cause: RemovalCause, pod: Arc<str> },
    /// The node will be removed or replaced for `cause`, once other nodes that its pods could use have finished
    /// starting or draining.
    #[serde(rename = "awaits_turn")]
    AwaitsOtherNodes { cause: RemovalCause },
    /// A pod on the node may not be evicted.
    #[serde(rename = "blocked")]
    UnevictablePod { pod: Arc<str>, by: EvictionBlocker },
    /// An app without a PodDisruptionBudget has a replica on the node, and a quarter of its replicas are already
    /// unavailable or being moved.
    AppAtLimit {
        /// The namespace and name of the app's Deployment or other controller, such as `shop/web`.
        app: Arc<str>,
    },
    /// The node is unneeded, but its wait (such as the setting `scale_down.unneeded`) has not ended yet.
    #[serde(rename = "not_long_enough")]
    AwaitsUnneededTime,
    /// Scale-down is in its cooldown after a scale-up or a failed drain.
    #[serde(rename = "quiet")]
    Cooldown,
    /// A pending pod could run on the node. With `while_pending: strict`, any pending pod counts.
    PendingPod { pod: Arc<str> },
    /// A drain budget, which limits how many nodes are drained at once or within a period, is used up.
    #[serde(rename = "drain_budget")]
    DrainBudgetExhausted,
    /// The machine is protected from scale-down, for one of these causes:
    ///
    /// - An operator has protected it.
    /// - Its node has an annotation that forbids removal, or the taint of another autoscaler.
    /// - Its node runs a pod that Ostler cannot parse.
    #[serde(rename = "held")]
    Protected,
    /// A drain of the node failed recently.
    DrainFailed,
    /// The node is NotReady, but the number of NotReady nodes is so high that a cluster-wide outage is likely.
    TooManyUnready,
    /// Ostler has no current observation of the machine's provider, pool or node.
    #[serde(rename = "unseen")]
    NotObserved,
    /// The provider would refuse to terminate the machine.
    #[serde(rename = "cannot_remove")]
    ProviderCannotTerminate,
    /// Scale-down is switched off.
    #[serde(rename = "off")]
    ScaleDownDisabled,
    /// An operator has paused disruption.
    Paused,
    /// Another controller is replacing the nodes of the pool.
    Rollout {
        /// A node that the other controller has tainted.
        node: Arc<str>,
        /// The key of that taint.
        taint: Arc<str>,
    },
    /// The machine was launched to replace others that have not been removed yet.
    #[serde(rename = "replacing")]
    IsReplacement,
    /// The node will be removed once the machine that is to run its pods has started.
    #[serde(rename = "replacement_coming")]
    AwaitsReplacement,
    /// This plan reached its work limit before it examined the node. A later plan will examine it.
    #[serde(rename = "not_looked_at")]
    NotExamined,
    /// A pod on the node uses a scheduling feature, named in `what`, that Ostler cannot simulate.
    #[serde(rename = "cannot_judge")]
    CannotSimulate { what: Arc<str> },
}

/// Why a pod cannot move to another node. Only the nodes that remain after scale-down are considered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NoPlaceReason {
    /// There is no other node.
    #[serde(rename = "alone")]
    NoOtherNode,
    /// No other node has labels and taints that allow the pod.
    #[serde(rename = "unsuitable")]
    NoMatchingNode,
    /// No suitable node has enough free resources.
    #[serde(rename = "full")]
    InsufficientResources,
    /// Some nodes have room, but the pods that move before this one use it up.
    TakenByOthers,
    /// The nodes with room would violate the pod's topology spread constraints.
    Spread,
    /// The nodes with room would violate a pod affinity or anti-affinity.
    Affinity,
    /// The nodes with room cannot attach the pod's volumes.
    Volume,
    /// On the nodes with room, one of the pod's host ports is in use.
    Port,
    /// The pod fits only on nodes that are likely to be removed soon, or that were launched for the pods of other
    /// nodes.
    #[serde(rename = "short_lived")]
    OnlyShortLivedNodes,
}

impl KeepReason {
    /// Whether this reason only postpones a replacement in progress that is to remove the machine, rather than
    /// cancelling it.
    pub const fn only_delays_a_replacement(&self) -> bool {
        matches!(self, Self::BeingRemoved | Self::NeededByPending | Self::DrainFailed)
    }
}
