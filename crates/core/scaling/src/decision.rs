//! What every policy answers: machines to launch, machines to end, and why demand has no place.

use crate::fleet::MachineIx;
use alloc::boxed::Box;
use alloc::string::String;
use ostler_model::{EndCause, LaunchCause, OfferingIx, Quantity, Total};
use serde::{Deserialize, Serialize};

/// `count` new machines of one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Launch {
    /// Its place in the question's list of offerings.
    pub offering: OfferingIx,
    pub count: u64,
    /// What they are for.
    pub cause: LaunchCause,
}

/// A machine to end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    pub machine: MachineIx,
    pub cause: EndCause,
}

/// Why a shape does not fit on a machine, or a pool may not give one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unfit {
    /// Asks for more of a resource than a whole machine has.
    TooLarge {
        resource: String,
        /// What is asked for.
        asked: Quantity,
        /// What an empty machine of the pool has.
        has: Quantity,
        /// What the pool declares, if that would be enough and its nodes have been observed to have less.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<Box<Quantity>>,
    },
    /// A whole machine would do, were it not for what its DaemonSets take.
    TakenByDaemons {
        resource: String,
        /// What is asked for.
        asked: Quantity,
        /// What an empty machine of the pool has.
        has: Quantity,
        /// What the pool declares, if that would be enough and its nodes have been observed to have less.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<Box<Quantity>>,
        /// What their pods take of it.
        taken: Quantity,
        /// Which, those that take the most first.
        daemons: String,
    },
    /// None of the acceptable labels are on the pool's machines.
    Labels,
    /// It was not run on a machine of the pool that should do.
    NotTaken,
    /// The pool is at its maximum.
    PoolAtMax {
        /// The maximum.
        max: u32,
    },
    /// All pools together are at the maximum.
    TotalAtMax {
        /// The maximum, the head included.
        max: u64,
    },
    /// Another machine would exceed one of the workload's `limits`.
    AtLimit { limit: Total },
    /// The provider refused a moment ago.
    BackingOff,
    /// Its parts fit one by one, but not as the strategy wants them.
    Strategy,
    /// The head's pool gives no workers.
    HeadPool,
    /// The pool is reserved for work that asks for its accelerators or custom resources.
    Reserved,
    /// It has accelerators that the work does not request, and a type without them is about to be tried again.
    AwaitsRetry,
    /// The pools of its group together are at the maximum.
    GroupAtMax {
        /// The maximum.
        max: u32,
    },
    /// Not enough of a resource is free.
    NoRoom {
        resource: String,
        /// What is asked for.
        asked: Quantity,
        /// What is free, below zero if more is taken than there is.
        free: Quantity,
    },
    /// The node is cordoned.
    Unschedulable,
    /// The node has a taint that the pod does not bear.
    Taint {
        /// The taint, as kubectl writes it.
        taint: String,
    },
    /// The node is not what the pod's node selector or required node affinity asks for.
    NodeSelector {
        /// A label that is asked for and that the node does not have so; empty if there is no single one.
        label: String,
        /// What the pod asks of it: `fast`, or `NotIn a, b`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        wanted: String,
    },
    /// A port of the host is taken.
    Port { port: u16 },
    /// No pod of those that it must be with is in the node's place.
    Affinity {
        /// The label of the place.
        topology: String,
    },
    /// A pod that it must not be with is in the node's place, or one there must not be with it.
    AntiAffinity {
        /// The label of the place.
        topology: String,
    },
    /// Its like would lie too unevenly.
    Spread {
        /// The label of the place.
        topology: String,
    },
    /// A volume cannot be reached from the node.
    VolumePlace {
        /// The volume or claim.
        volume: String,
    },
    /// The node has as many volumes attached as it can.
    VolumeLimit { driver: String },
    /// A volume is in use by a pod that does not share it.
    VolumeInUse { volume: String },
    /// A claim of the pod is not what it could be placed with.
    VolumeMissing {
        /// What is missing.
        what: String,
    },
    /// The node does not declare something that the pod needs.
    Feature { feature: String },
    /// Nobody here can say whether it fits.
    CannotJudge {
        /// Because of this.
        what: String,
    },
}
