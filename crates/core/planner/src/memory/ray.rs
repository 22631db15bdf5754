//! The planner's state for a Ray cluster: measured node sizes, the timers of nodes, and the history of demand.

use super::{Retries, Timers};
use crate::headroom::GrowthHistory;
use alloc::collections::{BTreeMap, BTreeSet};
use ostler_model::{GangId, InstanceId, Millis, Node, NodeId, OfferingId, Resources, Shape, Timestamp};
use serde::{Deserialize, Serialize};

/// The part of the planner's persisted state that only Ray workloads use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RayMemory {
    /// The measured resources of the node types whose configuration declares none, or omits `memory`.
    pub measured: BTreeMap<OfferingId, crate::ray::sizes::MeasuredSize>,
    /// The nodes that the last plan kept for pending demand or headroom (spare capacity).
    pub needed: BTreeSet<NodeId>,
    /// When each idle node was last in `needed`. Its idle timeout counts from then.
    pub last_needed_at: Timers<NodeId>,
    /// When each machine that was still booting became unneeded for any demand.
    pub unneeded_since: Timers<InstanceId>,
    /// The idle nodes on which pending tasks fit but have not started.
    pub unscheduled_tasks: BTreeMap<NodeId, UnscheduledTasks>,
    /// How many extra nodes were launched for each shape of task that Ray left pending although it fitted.
    pub task_retries: Retries,
    /// Since when pending tasks have fitted a node's free accelerators only in sum. For example, a task needs one GPU,
    /// and the node has two GPUs that are each half free.
    pub fragmented_since: Timers<NodeId>,
    /// The nodes whose load could run elsewhere. Empty unless the setting `consolidate` is on.
    pub underused: BTreeMap<NodeId, Underused>,
    /// Since when each pending placement group has waited for a node to join, because only closed nodes could hold it.
    pub parked_groups: Timers<GangId>,
    /// The recent growth of demand, for `headroom: auto`.
    pub growth: GrowthHistory<Shape>,
    /// Set while the whole cluster is idle. Always `None` unless the setting `idle_stop` is configured.
    pub idle: Option<Idle>,
}

impl RayMemory {
    /// For how long the cluster could have done without a node that is now closed. Zero for any other node.
    pub(crate) fn spare_time(&self, node: &Node, now: Timestamp) -> Millis {
        match self.underused.get(&node.id) {
            Some(underused) if node.is_closed() => now.since(underused.since),
            _ => Millis(0),
        }
    }
}

/// An ongoing period in which a node's load has always fitted on other nodes, or on a cheaper node type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Underused {
    pub since: Timestamp,
    /// The highest load for which the other nodes had no room. A replacement must be large enough for it.
    pub peak: Resources,
    /// Whether the node is closed to new work.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_closed: bool,
}

/// An ongoing period in which a cluster has had no running or pending work.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Idle {
    /// When the cluster was first observed to be idle.
    pub since: Timestamp,
    /// When Ostler warned that it will stop the cluster. `None` if it has not yet.
    pub warned_at: Option<Timestamp>,
}

/// Pending tasks that Ray has not started on an idle node although they fit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnscheduledTasks {
    /// The resources and label selectors of each task.
    pub shape: Shape,
    /// The lowest number of pending tasks of this shape at any observation since `since`.
    pub count: u64,
    /// When the tasks were first observed to fit on the node.
    pub since: Timestamp,
}
