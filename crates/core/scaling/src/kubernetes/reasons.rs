//! The reasons for which a Kubernetes node is not removed. They are part of the API's JSON.

use alloc::sync::Arc;
use ostler_model::EndCause;
use ostler_model::kube::EvictionBlocker;
use serde::{Deserialize, Serialize};

/// Why a machine stays.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Keep {
    /// Not ours.
    NotOurs,
    /// On its way.
    Coming,
    /// On its way: its node is there, and not ready.
    NodeNotReady {
        /// The node's name.
        node: Arc<str>,
    },
    /// On its way: its node is ready, and has a taint that the nodes of its pool do not keep.
    NodeTainted {
        /// The node's name.
        node: Arc<str>,
        /// The taint, as kubectl writes it.
        taint: Arc<str>,
    },
    /// Already on its way out.
    Leaving,
    /// Pending pods fit here.
    NeededByPending,
    /// It provides the configured headroom.
    Headroom,
    /// Its pool would fall below its minimum.
    Min,
    /// It is used more than the threshold, and its pool is not consolidated.
    Used {
        /// How much, in percent.
        percent: u32,
    },
    /// Moving its pods would cost more than it saves.
    MovesCostMore,
    /// The last move of its pods did not help.
    Bounced,
    /// It takes the pods of nodes that are to be removed.
    TakesPods,
    /// A pod on it fits nowhere else.
    NoPlace {
        pod: Arc<str>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        why: Option<Elsewhere>,
    },
    /// Without it, all replicas with a soft topology spread would be in one domain.
    Spread {
        /// One of them.
        pod: Arc<str>,
    },
    /// It is due to be removed, but a pod on it fits nowhere else.
    Due {
        /// Why it is to go.
        cause: EndCause,
        pod: Arc<str>,
    },
    /// It is due to be replaced, after other nodes that its pods could use have started or left.
    AwaitsTurn {
        /// Why it is to go.
        cause: EndCause,
    },
    /// A pod on it may not be moved.
    Blocked { pod: Arc<str>, by: EvictionBlocker },
    /// Unneeded, but not for long enough.
    NotLongEnough,
    /// A node was added or could not be drained recently.
    Quiet,
    /// A pod is pending that could run here, or any pod with `while_pending: strict`.
    PendingPod { pod: Arc<str> },
    /// The drain budget is used up.
    DrainBudget,
    /// It is protected, or its node is `held`.
    Held,
    /// It could not be drained recently.
    DrainFailed,
    /// It is not ready, like too many others.
    TooManyUnready,
    /// Its provider or pool cannot be seen.
    Unseen,
    /// Its provider would refuse to terminate it.
    CannotRemove,
    /// Removing nodes is switched off.
    Off,
    /// An operator has paused disruption.
    Paused,
    /// Somebody else is replacing the nodes of its pool.
    Rollout {
        /// A node that shows it.
        node: Arc<str>,
        /// The key of its taint.
        taint: Arc<str>,
    },
    /// It replaces others that have not gone yet.
    Replacing,
    /// It goes once the machine is up that takes what is on it.
    ReplacementComing,
    /// There was no time to examine it. A later plan will.
    NotLookedAt,
    /// Ostler cannot judge something on it.
    CannotJudge { what: Arc<str> },
}

/// Why a pod cannot move to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Elsewhere {
    /// No other node stays.
    Alone,
    /// No other node that stays has the labels and taints that it needs.
    Unsuitable,
    /// None of the suitable ones has enough free.
    Full,
    /// Some have, but not once the pods before it have moved there.
    TakenByOthers,
    /// Those with room would break its topology spread constraints.
    Spread,
    /// Those with room would break a pod affinity or anti-affinity.
    Affinity,
    /// Those with room cannot have its volumes.
    Volume,
    /// Those with room have one of its host ports in use.
    Port,
    /// It fits only on nodes that are likely to be removed soon.
    ShortLived,
}

impl Keep {
    /// Whether a replacement that has begun goes on although this keeps its old machine for now.
    pub const fn only_delays_a_replacement(&self) -> bool {
        matches!(self, Self::Leaving | Self::NeededByPending | Self::DrainFailed)
    }
}
