//! Nodes as a workload reports them, in a form that Ray, Kubernetes and Polars share.

use crate::demand::Bundle;
use crate::id::{CloudId, GangId, NodeId, OfferingId};
use crate::label::Labels;
use crate::quantity::Resources;
use crate::time::Millis;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// One node of a workload's cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    pub id: NodeId,
    /// The provider's id of the node's machine, if the node reports one.
    pub cloud: Option<CloudId>,
    /// The offering (the kind of machine within a pool) that the node reports that it belongs to.
    #[serde(rename = "pool")]
    pub offering: Option<OfferingId>,
    /// Whether the node runs the workload's control plane. A head is never removed.
    pub head: bool,
    pub status: NodeStatus,
    /// How long the node has been idle, or zero if it is not idle.
    pub idle: Millis,
    /// The node's total capacity.
    pub total: Resources,
    /// The node's free capacity. A resource that is not listed has none free.
    pub available: Resources,
    /// The node's labels, including the dynamic labels of placement groups.
    pub labels: Labels,
    /// The node's network address.
    pub address: String,
    /// The provider's machine type, for display.
    pub instance_type: String,
    /// The workload's descriptions of what keeps the node busy.
    pub activity: Vec<String>,
    /// Whether the node has, or may have, actors or bundles of a placement group. Ray only.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_stateful: bool,
    /// The bundles that each placement group has on the node. Ray does not report their label selectors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub bundles: BTreeMap<GangId, Vec<Bundle>>,
    /// Set if the node is known to hold only tasks: no actor, bundle, driver or object. Ostler queries this from Ray
    /// only if `consolidate` is enabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_tasks: Option<RunningTasks>,
    /// Set if Ostler has closed this Ray worker, or could. It cannot if Ray is too old, or if somebody else has resized
    /// the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closing: Option<Closing>,
}

/// What decides whether a Ray node is closed or reopened. A closed node is resized to the CPUs that it has in use, so
/// that it takes no new work. Its [`Node::total`] and [`Node::available`] are nevertheless those of the open node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Closing {
    pub state: ClosingState,
    /// Whether the node stores objects, or has a worker that owns objects, actors or tasks. They would be lost with it.
    pub holds_results: bool,
    /// How many tasks have started on the closed node since it last became smaller.
    pub refills: u32,
    /// For each resource, the largest amount that one task or bundle on the node uses. `None` if that is unknown, or if
    /// the node has work that is not expected to end: a driver, or an actor outside a placement group.
    pub largest_work: Option<Resources>,
}

/// After this many refills in a row, a closed node is taken to hold Ray's queue. Any other node is refilled only if a
/// task arrives before the next resize, which happens at most about every second time.
const REFILLS_OF_QUEUE: u32 = 10;

/// Whether a Ray node takes new work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClosingState {
    Open,
    Closed,
    /// The node is open, but was closed until a few seconds ago.
    Reopened,
}

/// A summary of the tasks on a Ray node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RunningTasks {
    /// How long the oldest task has been running.
    pub longest: Millis,
    /// For each resource, the largest amount that a single task uses.
    pub largest: Resources,
}

impl RunningTasks {
    /// Adds a task that has run for `age` and uses the given resources.
    pub fn add(&mut self, age: Millis, uses: &Resources) {
        self.longest = self.longest.max(age);
        self.largest.raise_to(uses);
    }
}

/// The status of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeStatus {
    /// The node is up and has work.
    Running,
    /// The node is up and has no work.
    Idle,
    /// The node is registered but cannot accept work, because it has just started or has lost its connection. This
    /// status does not change the state in Ostler's record of the machine.
    NotReady,
    /// The node accepts no new work.
    Draining,
    /// The node accepts no new work and has none left. Its machine may be terminated.
    Drained,
    /// The node has stopped for good.
    Dead,
    /// A status code that this version of Ostler does not know.
    Unknown(i32),
}

impl Node {
    /// Whether this is a Ray node that Ostler has closed to new work.
    pub fn is_closed(&self) -> bool {
        self.closing.as_ref().is_some_and(|closing| closing.state == ClosingState::Closed)
    }

    /// Whether this is a closed Ray node on which tasks queue. If all nodes are full and the driver's is too small for
    /// a task, Ray queues the task on one of a few workers. Such a worker starts it the moment that CPUs are freed, so
    /// closing has no effect.
    pub fn holds_queue(&self) -> bool {
        self.closing.as_ref().is_some_and(|closing| closing.refills >= REFILLS_OF_QUEUE)
    }

    /// Whether this Ray node is known to store objects, or to have a worker that owns objects, actors or tasks.
    pub fn holds_results(&self) -> bool {
        self.closing.as_ref().is_some_and(|closing| closing.holds_results)
    }

    /// Whether the node has the label `ostler.dev/keep=true`, with which users protect it from scale-down.
    pub fn is_marked_keep(&self) -> bool {
        self.labels.get("ostler.dev/keep").is_some_and(|value| &**value == "true")
    }
}

impl NodeStatus {
    /// Whether the node is up and accepts work.
    pub const fn is_up(self) -> bool {
        matches!(self, Self::Running | Self::Idle)
    }
}

/// Whether a machine is the workload's head or one of its workers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeKind {
    /// Runs the workload's control plane. Ostler never removes a head.
    Head,
    #[default]
    Worker,
}
