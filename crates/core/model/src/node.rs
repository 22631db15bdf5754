//! A node as its workload reports it.

use crate::id::{CloudId, NodeId, OfferingId};
use crate::label::Labels;
use crate::quantity::Resources;
use crate::time::Millis;
use alloc::string::String;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// One member of the workload's cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The workload's id.
    pub id: NodeId,
    /// The provider's id of its machine, if the node knows it.
    pub cloud: Option<CloudId>,
    /// The pool that it claims to belong to.
    pub pool: Option<OfferingId>,
    /// It runs the workload's control plane, and is never removed.
    pub head: bool,
    /// What it is doing.
    pub status: NodeStatus,
    /// For how long it has been idle; zero if it is not.
    pub idle: Millis,
    /// Capacity.
    pub total: Resources,
    /// Free capacity. Nothing is free of resources that are not listed.
    pub available: Resources,
    /// Its labels, including those that come and go with placement groups.
    pub labels: Labels,
    /// Address, for people.
    pub address: String,
    /// The provider's machine type, for people.
    pub instance_type: String,
    /// Why it is not idle, in the workload's words.
    pub activity: Vec<String>,
    /// It has actors or bundles of a placement group, or that could not be ruled out. Ray only.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_stateful: bool,
    /// Set if the node is known to hold nothing but tasks: no actor, bundle, driver or object. Ray is only asked for that
    /// with `consolidate`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_tasks: Option<RunningTasks>,
}

/// The tasks on a Ray node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct RunningTasks {
    /// For how long the oldest has run.
    pub longest: Millis,
    /// The most that one of them uses of each resource.
    pub largest: Resources,
}

impl RunningTasks {
    pub fn add(&mut self, age: Millis, uses: &Resources) {
        self.longest = self.longest.max(age);
        self.largest.raise_to(uses);
    }
}

/// What a node is doing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeStatus {
    /// At work.
    Running,
    /// Up, with nothing to do.
    Idle,
    /// Known, but unable to take work: it has just started, or lost its connection. The record of its machine stays as
    /// it is.
    NotReady,
    /// Accepts no new work.
    Draining,
    /// Accepts no new work, and has none left. Its machine may be terminated.
    Drained,
    /// Gone.
    Dead,
    /// A status that this version does not know.
    Unknown(i32),
}

impl Node {
    /// Has its user labelled it `ostler.dev/keep=true`?
    pub fn is_marked_keep(&self) -> bool {
        self.labels.get("ostler.dev/keep").is_some_and(|value| &**value == "true")
    }
}

impl NodeStatus {
    /// Is it up, and does it accept work?
    pub const fn is_up(self) -> bool {
        matches!(self, Self::Running | Self::Idle)
    }
}

/// Is a machine the workload's head or one of its workers?
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeKind {
    /// Runs the workload's control plane; never removed by us.
    Head,
    /// Everything else.
    #[default]
    Worker,
}
