//! What the planner remembers about a Kubernetes cluster.

use super::Nodes;
use crate::evidence::partition::Partition;
use crate::headroom::Growth;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{Disruption, PodSpec, Taint};
use ostler_model::{InstanceId, Labels, NodeId, Offering, OfferingId, Resources, Timestamp};
use ostler_scaling::kubernetes::problem::{Seats, Turn};
use serde::Serialize;

/// What the planner remembers about the nodes of a Kubernetes cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(into = "super::format_1::StoredKube")]
pub struct KubeMemory {
    pub nodes: Nodes,
    /// The disruptions in progress.
    pub changes: Vec<ActiveChange>,
    pub(crate) retired: super::format_1::Retired,
    /// By the unique id of a controller whose pods were moved to save money.
    pub last_moves: BTreeMap<Arc<str>, LastMove>,
    /// Set while too many nodes are not ready or missing.
    pub partition: Option<Partition>,
    /// When that ended, until `unready` has passed.
    pub healed_at: Option<Timestamp>,
    /// Recent drains that budgets still count, oldest first.
    pub recent_drains: Vec<Disruption>,
    /// What nodes of each offering are really like.
    pub learned: BTreeMap<OfferingId, Learned>,
    /// Pods that the scheduler does not place where they should fit.
    pub not_taken: Vec<NotTaken>,
    /// The pending pods that each new machine is for.
    pub seats: BTreeMap<InstanceId, Seats>,
    /// How demand has grown recently.
    pub growth: Growth<PodSpec>,
    /// Where the next plan begins if there are too many nodes to examine at once.
    pub turn: Option<TakenTurn>,
}

/// One disruption, from the plan that chooses it until its nodes are gone or it has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveChange {
    /// The nodes that are still to be removed.
    pub old: BTreeSet<NodeId>,
    /// The records of the machines that replace them. A plain removal has none.
    pub new: BTreeSet<InstanceId>,
    /// When the change was chosen, or when one of its nodes was last removed.
    pub progress_at: Timestamp,
    /// The node that each pod of a draining node is expected to move to, by the pod's unique id.
    pub moves: BTreeMap<Arc<str>, Arc<str>>,
}

impl ActiveChange {
    pub(crate) const fn begin(old: BTreeSet<NodeId>, new: BTreeSet<InstanceId>, now: Timestamp) -> Self {
        Self { old, new, progress_at: now, moves: BTreeMap::new() }
    }

    pub fn is_replacement(&self) -> bool {
        !self.new.is_empty()
    }
}

impl KubeMemory {
    pub(crate) fn stop_removing(&mut self, node: &NodeId) {
        for change in &mut self.changes {
            change.old.remove(node);
        }
    }

    /// The expected moves of all changes.
    pub(crate) fn moves(&self) -> BTreeMap<Arc<str>, Arc<str>> {
        self.changes.iter().flat_map(|change| change.moves.clone()).collect()
    }
}

/// When the pods of one controller were last moved, and what came of such moves.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LastMove {
    pub at: Timestamp,
    /// How many pods the controller had then.
    pub replicas: u32,
    /// How many pods the cluster had then. `None` once that has changed.
    pub load: Option<u32>,
    /// How often in a row its moved pods needed a machine again.
    pub bounces: u32,
    pub bounced_at: Timestamp,
    /// The unique ids of the pods that bounced the last time. Empty means all of them.
    pub pods: BTreeSet<Arc<str>>,
}

/// Where a plan began and ended. Planning the same moment again must give the same plan, so it begins there again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TakenTurn {
    pub at: Timestamp,
    /// Where it began.
    pub from: Turn,
    /// Where a later one begins.
    pub next: Turn,
}

/// What nodes of an offering are really like.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Learned {
    /// Their usual allocatable, without what DaemonSet and static pods take beyond their template.
    pub allocatable: Resources,
    /// Labels that all of them have, beside their own names.
    pub labels: Labels,
    /// Taints that all of them have.
    pub taints: Vec<Taint>,
    /// Labels that are declared and that none of them has.
    pub lacks: BTreeSet<Arc<str>>,
    /// The launch hash of their offering at that time.
    pub launch_hash: String,
    /// The resources that their offering declared at that time.
    pub declared: Resources,
    /// Since when the offering has had no machine.
    pub vacant_since: Option<Timestamp>,
    /// How many volumes they can attach, by driver.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// The features that their kubelets declare.
    pub features: BTreeSet<Arc<str>>,
    /// The serial number of the newest of their records.
    pub newest: u64,
    /// `taints` and `lacks` say nothing, because no node has settled yet or because they are out of date.
    pub is_unsettled: bool,
}

/// Pods that the scheduler did not place on a node of an offering although they should fit. Until this is forgotten, no node
/// of the offering is launched for them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotTaken {
    /// What the pods ask for.
    pub spec: PodSpec,
    /// The offering, or the node if it is of none.
    pub by: Arc<str>,
    pub node: NodeId,
    /// When this was noticed.
    pub at: Timestamp,
    /// How the offering was configured.
    pub offering: Option<Offering>,
    /// Such pods that ran there all the same.
    pub running: u32,
}
