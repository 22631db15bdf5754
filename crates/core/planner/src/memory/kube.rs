//! The planner's state for a Kubernetes cluster: the disruptions in progress, the outcome of past pod moves, and what
//! it has learned about the nodes of each offering. An offering is one kind of machine of a pool, and an instance is
//! Ostler's record of one machine.

use super::Nodes;
use crate::evidence::partition::Partition;
use crate::headroom::GrowthHistory;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::kube::{MovingApps, PodSpec, RecentDrain, Taint};
use ostler_model::{InstanceId, Labels, NodeId, Offering, OfferingId, Resources, Timestamp};
use ostler_scaling::kubernetes::types::{PlannedPlacements, ScanCursor};
use serde::Serialize;

/// The part of the planner's memory that only Kubernetes workloads use.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[serde(into = "super::format_1::StoredKube")]
pub struct KubeMemory {
    /// The timers and failed drains of each node.
    pub nodes: Nodes,
    /// The disruptions in progress.
    pub changes: Vec<ActiveChange>,
    /// Fields of older releases, which are only preserved for a rollback.
    pub(crate) retired: super::format_1::Retired,
    /// The last move of each controller whose pods were moved to save money, by the controller's UID.
    pub last_moves: BTreeMap<Arc<str>, LastMove>,
    /// The apps without a PodDisruptionBudget whose replicas are being moved, and how many of those must stay ready.
    pub moving_apps: MovingApps,
    /// Set while so many nodes are unready or missing that a network partition is likely.
    pub partition: Option<Partition>,
    /// When the last partition ended. Cleared once the `unready` timeout has passed.
    pub partition_ended_at: Option<Timestamp>,
    /// The recent drains that disruption budgets still count, oldest first.
    pub recent_drains: Vec<RecentDrain>,
    /// What was observed on the nodes of each offering.
    pub learned: BTreeMap<OfferingId, LearnedNode>,
    /// The pods that kube-scheduler has left pending although they fit in the simulation.
    pub unscheduled_pods: Vec<UnscheduledPods>,
    /// The planned placements: the pending pods for which each new machine was launched.
    pub planned_placements: BTreeMap<InstanceId, PlannedPlacements>,
    /// The recent growth of demand, for `headroom: auto`.
    pub growth: GrowthHistory<PodSpec>,
    /// The progress of scale-down through a cluster that is too large to examine in one plan. `None` for smaller ones.
    pub last_scan: Option<ScanProgress>,
}

/// One removal or replacement of nodes, from the plan that chooses it until its nodes are gone or it has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActiveChange {
    /// The nodes that are still to be removed.
    pub old: BTreeSet<NodeId>,
    /// The instances that replace the old nodes. Empty for a plain removal.
    pub new: BTreeSet<InstanceId>,
    /// When the change was chosen, or when one of its nodes was last removed.
    pub progress_at: Timestamp,
    /// The name of the node to which each pod on a draining node is expected to move, by the pod's UID.
    pub moves: BTreeMap<Arc<str>, Arc<str>>,
}

impl ActiveChange {
    pub(crate) const fn new(old: BTreeSet<NodeId>, new: BTreeSet<InstanceId>, now: Timestamp) -> Self {
        Self { old, new, progress_at: now, moves: BTreeMap::new() }
    }

    pub fn is_replacement(&self) -> bool {
        !self.new.is_empty()
    }
}

impl KubeMemory {
    /// Takes the node out of every change, so that it is no longer due to be removed.
    pub(crate) fn cancel_removal(&mut self, node: &NodeId) {
        for change in &mut self.changes {
            change.old.remove(node);
        }
    }

    /// The [`ActiveChange::moves`] of all changes together.
    pub(crate) fn expected_moves(&self) -> BTreeMap<Arc<str>, Arc<str>> {
        self.changes.iter().flat_map(|change| change.moves.clone()).collect()
    }
}

/// The last time that consolidation moved the pods of one controller, and the backoff after moves that did not help.
///
/// A move has *bounced* if its drain timed out, or if the moved pods needed a new machine again.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LastMove {
    pub at: Timestamp,
    /// How many pods the controller had at the time.
    pub replicas: u32,
    /// How many long-running pods the cluster had at the time. `None` once that number has changed significantly.
    pub load: Option<u32>,
    /// How many moves have bounced in a row.
    pub bounces: u32,
    /// When the last bounce began. Meaningless while `bounces` is zero.
    pub bounced_at: Timestamp,
    /// The UIDs of the pods in the last bounce. Empty means all pods of the controller.
    pub pods: BTreeSet<Arc<str>>,
}

/// The range of nodes that one plan has examined for scale-down. The start is stored too, so that a second plan with
/// the same timestamp examines the same nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScanProgress {
    /// The time of the plan.
    pub at: Timestamp,
    /// Where the plan began its scan.
    pub from: ScanCursor,
    /// Where a later plan continues.
    pub next: ScanCursor,
}

/// What was observed on the nodes of one offering, which may differ from what the offering declares.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LearnedNode {
    /// The nodes' median allocatable, minus what static pods request and what DaemonSet pods request beyond their
    /// template.
    pub allocatable: Resources,
    /// The labels that all of the nodes share, except for the host name.
    pub labels: Labels,
    /// The undeclared taints that all of the nodes have.
    pub taints: Vec<Taint>,
    /// The keys of the expected labels that none of the nodes has.
    pub missing_labels: BTreeSet<Arc<str>>,
    /// The hash of the offering's launch settings at the time of the observation.
    pub launch_hash: String,
    /// The resources that the offering declared at the time of the observation.
    pub declared: Resources,
    /// Since when the offering has had no machine. `None` while it has one.
    pub vacant_since: Option<Timestamp>,
    /// How many volumes a node can attach, by CSI driver.
    pub attach_limits: BTreeMap<Arc<str>, u32>,
    /// The features that the nodes' kubelets declare.
    pub features: BTreeSet<Arc<str>>,
    /// The serial number of the newest instance whose node was observed. Instances are numbered in order of creation.
    pub newest_serial: u64,
    /// Whether the taints and the missing labels are unknown, because no node has been ready for `node_settle` yet, or
    /// because they are out of date.
    pub is_unsettled: bool,
}

/// Pods that kube-scheduler did not place on a node although they fit in the simulation. While this entry exists, no
/// node of the same offering is launched for them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UnscheduledPods {
    /// The requests and constraints of the pods.
    pub spec: PodSpec,
    /// The id of the excluded offering, or the name of the node if it is unmanaged.
    pub exclusion_key: Arc<str>,
    /// The node on which the pods should have fitted.
    pub node: NodeId,
    /// When the entry was created.
    pub at: Timestamp,
    /// The offering's configuration at the time. `None` if the node has no configured offering.
    pub offering: Option<Offering>,
    /// How many pods of the spec ran on the nodes of this offering, or on the unmanaged node. A higher number shows
    /// that the scheduler does place them there, and drops the entry.
    pub running: u32,
}
