//! What the planner remembers about a Ray cluster.

use super::{Retries, Timers};
use crate::headroom::Growth;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_model::{InstanceId, NodeId, OfferingId, Resources, Shape, Timestamp};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RayMemory {
    /// The sizes of Ray node types that declare no resources.
    pub measured: BTreeMap<OfferingId, crate::ray::sizes::Measured>,
    /// Nodes that pending demand needed at the last observation.
    pub needed: BTreeSet<NodeId>,
    /// When idle nodes were last needed.
    pub needed_until: Timers<NodeId>,
    /// Since when during its boot a machine has had no use.
    pub unneeded_since: Timers<InstanceId>,
    /// Free nodes on which pending tasks should run and do not.
    pub passed_over: BTreeMap<NodeId, PassedOver>,
    /// How often such tasks have been tried again.
    pub task_retries: Retries,
    /// Since when pending tasks have seemed to fit on the partly used accelerators of a node.
    pub fragmented_since: Timers<NodeId>,
    /// The nodes whose tasks could run elsewhere. Only with `consolidate`.
    pub underused: BTreeMap<NodeId, Underused>,
    /// How demand has grown recently.
    pub growth: Growth<Shape>,
    /// The whole cluster is idle. Only with `idle_stop`.
    pub idle: Option<Idle>,
}

/// A time in which the load of a node has always fitted on other nodes, or on a cheaper type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Underused {
    pub since: Timestamp,
    /// The highest load for which the other nodes had no room. A replacement must hold it.
    pub peak: Resources,
}

/// A time in which nothing ran or waited in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Idle {
    /// When this was first observed.
    pub since: Timestamp,
    /// When its stop was announced.
    pub warned_at: Option<Timestamp>,
}

/// Tasks that a free node did not take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PassedOver {
    /// What each of them needs.
    pub shape: Shape,
    /// The fewest that were pending since then.
    pub count: u64,
    pub since: Timestamp,
}
