//! The parts that the decisions of all scaling policies have in common: machines to launch, machines to remove, and the
//! reasons why demand cannot be placed.
//!
//! A pool is a named group of machines in the configuration, and an *offering* is one kind of machine that a pool can
//! launch.

use crate::fleet::MachineIx;
use alloc::boxed::Box;
use alloc::string::String;
use ostler_model::{LaunchCause, LimitKind, OfferingIx, Quantity, RemovalCause};
use serde::{Deserialize, Serialize};

/// `count` new machines of one offering.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Launch {
    /// An index into the offerings of the policy's input.
    pub offering: OfferingIx,
    pub count: u64,
    pub cause: LaunchCause,
}

/// A machine to remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Removal {
    pub machine: MachineIx,
    pub cause: RemovalCause,
}

/// Why a pod or a Ray request cannot run on a node, or why an offering cannot launch a machine for it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Unfit {
    /// The request needs more of a resource than an empty machine has.
    TooLarge {
        resource: String,
        /// The requested amount.
        asked: Quantity,
        /// The amount that an empty machine of the offering has.
        has: Quantity,
        /// The amount that the pool declares, if that would be enough but its nodes were observed to have less.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<Box<Quantity>>,
    },
    /// The pod would fit on an empty machine, but not beside the machine's DaemonSet pods.
    #[serde(rename = "taken_by_daemons")]
    TakenByDaemonSets {
        resource: String,
        /// The requested amount.
        asked: Quantity,
        /// The amount that an empty machine of the offering has.
        has: Quantity,
        /// The amount that the pool declares, if that would be enough but its nodes were observed to have less.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        declared: Option<Box<Quantity>>,
        /// The amount that the DaemonSet pods request together.
        taken: Quantity,
        /// The names of the DaemonSets, with the largest request first.
        daemons: String,
    },
    /// The offering's labels match none of the request's label selectors.
    Labels,
    /// The request should fit, but kube-scheduler or Ray did not place it on a machine of the offering.
    #[serde(rename = "not_taken")]
    NotScheduled,
    /// The offering has reached its own maximum number of machines.
    #[serde(rename = "pool_at_max")]
    OfferingAtMax { max: u32 },
    /// The cluster has reached its maximum number of machines.
    TotalAtMax {
        /// The maximum, including the head of a Ray cluster.
        max: u64,
    },
    /// Another machine would exceed one of the configured `limits` on total resources or cost.
    AtLimit { limit: LimitKind },
    /// Launches of the offering are paused, because the provider refused one recently.
    BackingOff,
    /// Each bundle of a placement group fits on its own, but not all of them as the group's strategy requires.
    Strategy,
    /// The offering is that of the Ray head, and allows no workers.
    HeadPool,
    /// The pool is reserved for work that requests its accelerators or custom resources.
    Reserved,
    /// The offering has accelerators that the work does not request. Ostler waits instead for an offering with fewer,
    /// whose launch failed and will soon be retried.
    AwaitsRetry,
    /// The offerings of the pool have together reached the pool's maximum number of machines.
    #[serde(rename = "group_at_max")]
    WholePoolAtMax { max: u32 },
    /// Another autoscaler, such as Karpenter, scales the offering's pool.
    Suspended,
    /// The node does not have enough of a resource free.
    NoRoom {
        resource: String,
        /// The requested amount.
        asked: Quantity,
        /// The free amount, which is negative if the node is overcommitted.
        free: Quantity,
    },
    /// The node is cordoned.
    Unschedulable,
    /// The node has a taint that the pod does not tolerate.
    Taint {
        /// The taint, in the format of kubectl.
        taint: String,
    },
    /// The node does not match the pod's node selector or required node affinity.
    NodeSelector {
        /// The key of a label that does not match. It is empty if no single label is the cause.
        label: String,
        /// The pod's requirement for that label, such as `fast` or `NotIn a, b`.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        wanted: String,
    },
    /// A host port that the pod needs is in use.
    Port { port: u16 },
    /// The node's topology domain has no pod that satisfies the pod's required affinity.
    Affinity {
        /// The topology key of the affinity term.
        topology: String,
    },
    /// The pod's required anti-affinity, or that of another pod, rules out the node's topology domain.
    AntiAffinity {
        /// The topology key of the anti-affinity term.
        topology: String,
    },
    /// The pod would violate a topology spread constraint.
    Spread {
        /// The topology key of the constraint.
        topology: String,
    },
    /// One of the pod's volumes cannot be reached from the node.
    #[serde(rename = "volume_place")]
    VolumeUnreachable {
        /// The name of the volume or claim.
        volume: String,
    },
    /// The node has reached its limit of attached volumes for this CSI driver.
    VolumeLimit { driver: String },
    /// One of the pod's volumes is in use by another pod, and cannot be shared.
    VolumeInUse { volume: String },
    /// One of the pod's volume claims is missing, or is in a state in which the pod cannot be scheduled.
    VolumeMissing {
        /// A description of what is missing.
        what: String,
    },
    /// The node does not declare a feature that the pod needs.
    Feature { feature: String },
    /// Ostler cannot simulate whether the pod fits.
    #[serde(rename = "cannot_judge")]
    CannotSimulate {
        /// A description of what Ostler cannot simulate.
        what: String,
    },
}
