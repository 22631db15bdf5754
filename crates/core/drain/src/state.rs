//! The cluster state that a drain is based on: the draining nodes with their annotations and pods, and a view of the
//! rest of the cluster. The daemon fills these types from its watch caches, and the simulator from its model.

use crate::roster::Roster;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use ostler_model::kube::{App, DisruptionBudget, Pod, PodSpec};
use ostler_model::{DrainMotive, NodeId, Timestamp};

/// The state of a drain that is stored on its node, so that the drain can continue after Ostler restarts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DrainAnnotations {
    /// Why the node is removed, which decides what the drain may disrupt.
    pub motive: DrainMotive,
    /// Whether the last ready replica of an app may be evicted if the other replicas are unschedulable. This comes from
    /// the pool's setting `drain_first`. That setting drains a node before its replacement is launched, so no other
    /// replica could start.
    pub drain_first: bool,
    /// When the drain began. `None` for a drain from Ostler's first release, which did not store the time.
    pub started_at: Option<Timestamp>,
    /// When the drain times out, unless it has made progress. For an interruption, this is when the machine is
    /// reclaimed.
    pub deadline: Timestamp,
    /// When the node was excluded from external load balancers. `None` while it is still included.
    pub excluded_at: Option<Timestamp>,
    /// The pods that the drain evicts.
    pub roster: Roster,
}

impl DrainAnnotations {
    /// When the provider will reclaim the machine. `None` if the drain is not for an interruption.
    pub fn interruption_at(&self) -> Option<Timestamp> {
        (self.motive == DrainMotive::Interruption).then_some(self.deadline)
    }
}

/// A drain in progress, with the current state of its node.
#[derive(Debug, Clone)]
pub struct Drain {
    pub node: NodeId,
    pub annotations: DrainAnnotations,
    /// Whether the node's kubelet has stopped reporting its status.
    pub is_unreachable: bool,
    /// Whether an annotation or another autoscaler forbids removing the node.
    pub is_protected: bool,
    /// The pods on the node.
    pub pods: Vec<DrainPod>,
    /// The name of a pod on the node that could not be parsed. Such a pod blocks the drain.
    pub unreadable_pod: Option<String>,
}

/// A pod on a draining node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrainPod {
    pub pod: Pod,
    pub spec: Arc<PodSpec>,
    /// The app of which the pod is a replica, if any.
    pub app: Option<App>,
    pub is_ready: bool,
    /// The end of the pod's grace period. `None` if the pod is not being deleted.
    pub deletion_timestamp: Option<Timestamp>,
    /// Whether this is a DaemonSet pod that requests to be evicted before its machine is terminated.
    pub wants_daemon_eviction: bool,
}

impl fmt::Display for DrainPod {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "pod {}/{}", self.spec.namespace, self.pod.name)
    }
}

/// A pod of an [`App`], anywhere in the cluster. A terminating pod is a replica only if [its successor is created once
/// it is gone](Pod::has_late_successor), and it is then not ready.
#[derive(Debug, Clone)]
pub struct Replica {
    pub uid: Arc<str>,
    /// `None` if the pod has not been scheduled.
    pub node: Option<NodeId>,
    pub is_ready: bool,
    pub created_at: Timestamp,
}

/// Queries about the rest of the cluster. They are made only when a decision needs them, because they scan all pods.
pub trait ClusterView {
    /// The replicas of each of these apps.
    fn replicas(&self, apps: &BTreeSet<&App>) -> BTreeMap<App, Vec<Replica>>;

    /// All PodDisruptionBudgets.
    fn budgets(&self) -> Vec<DisruptionBudget>;
}
