//! Extracts what scaling needs from the API objects: a [`Group`] for each worker group of the RayCluster, and a
//! [`Worker`] for each worker pod.

use crate::node_autoscaler::NodeSignals;
use crate::object::{Pod, RayCluster, WorkerGroup};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::{FailureClass, Timestamp};
use ostler_provider::one_line;

/// The label in which the KubeRay operator records the RayCluster of a pod.
pub(crate) const CLUSTER_LABEL: &str = "ray.io/cluster";
/// The pod label whose value is `head` or `worker`.
pub(crate) const NODE_TYPE_LABEL: &str = "ray.io/node-type";
/// The pod label with the name of the worker group.
const GROUP_LABEL: &str = "ray.io/group";
/// The pod label whose value is shared by all hosts of one replica in a multi-host group.
const REPLICA_LABEL: &str = "ray.io/worker-group-replica-name";

/// The RayCluster condition that the operator sets when it cannot create a pod.
const REPLICA_FAILURE: &str = "ReplicaFailure";

/// A worker group of the RayCluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// `replicas` as written in the spec. See [`Self::target`] for the effective count.
    pub(crate) replicas: Option<i64>,
    pub(crate) min: i64,
    pub(crate) max: i64,
    /// `numOfHosts`: the number of pods in one replica.
    pub(crate) hosts: i64,
    /// Whether the group or the whole RayCluster is suspended.
    pub(crate) suspended: bool,
    /// `scaleStrategy.workersToDelete`: the names of the pods that the operator should delete.
    pub(crate) to_delete: Vec<String>,
    /// The types in `scaleStrategy.scaleGate`, with which other controllers signal that the group cannot grow.
    pub(crate) gates: Vec<String>,
    /// Whether the spec has a `scaleStrategy`. If not, a patch has to create it.
    pub(crate) has_scale_strategy: bool,
}

impl Group {
    fn new(spec: &WorkerGroup, cluster_suspended: bool) -> Self {
        let min = spec.min_replicas.unwrap_or(0).max(0);
        let strategy = spec.scale_strategy.clone().unwrap_or_default();
        Self {
            name: spec.group_name.clone(),
            replicas: spec.replicas,
            min,
            max: spec.max_replicas.unwrap_or(i64::from(i32::MAX)).max(min),
            hosts: spec.num_of_hosts.unwrap_or(1).max(1),
            suspended: cluster_suspended || spec.suspend.unwrap_or(false),
            to_delete: strategy.workers_to_delete.unwrap_or_default(),
            gates: strategy.scale_gate.into_iter().flatten().map(|gate| one_line(&gate.kind)).collect(),
            has_scale_strategy: spec.scale_strategy.is_some(),
        }
    }

    /// Returns the number of replicas that the operator maintains: `replicas`, clamped to the group's limits.
    pub(crate) fn target(&self) -> i64 {
        self.replicas.unwrap_or(self.min).clamp(self.min, self.max)
    }
}

/// Returns the worker groups in the order of `spec.workerGroupSpecs`.
pub(crate) fn worker_groups(cluster: &RayCluster) -> Vec<Group> {
    let suspended = cluster.spec.suspend == Some(true) || cluster.spec.idle_suspend == Some(true);
    let groups = cluster.spec.worker_group_specs.iter().flatten();
    groups.map(|group| Group::new(group, suspended)).collect()
}

/// Returns the reason why the operator cannot create pods, if it has reported a lasting one for the current spec.
pub(crate) fn creation_failure(cluster: &RayCluster) -> Option<PodFailure> {
    let status = cluster.status.as_ref()?;
    if status.observed_generation != cluster.metadata.generation {
        return None;
    }
    let mut conditions = status.conditions.iter().flatten();
    let condition =
        conditions.find(|condition| condition.kind == REPLICA_FAILURE && condition.status == "True")?;

    let message = &condition.message;
    let class = if message.contains("exceeded quota") {
        FailureClass::Quota
    } else if ["forbidden", "denied the request", "is invalid"].iter().any(|text| message.contains(text)) {
        FailureClass::Permanent
    } else {
        // Other failures, such as an unreachable API server, may be temporary.
        return None;
    };
    Some(PodFailure { class, text: inline_message(message) })
}

/// Why a pod was not created or not scheduled.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PodFailure {
    pub(crate) class: FailureClass,
    pub(crate) text: String,
}

/// A worker pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Worker {
    pub(crate) name: String,
    pub(crate) group: String,
    /// The name that all hosts of a multi-host replica share, or else the pod's own name.
    pub(crate) replica: String,
    pub(crate) created_at: Timestamp,
    /// The pod's IP address. Empty until it has one.
    pub(crate) address: String,
    /// The Kubernetes node on which the pod is scheduled.
    pub(crate) node: Option<String>,
    pub(crate) phase: WorkerPhase,
    /// What the node autoscaler has reported: that the pod's node is being drained, or whether one is being launched.
    pub(crate) signals: NodeSignals,
}

/// Where a worker pod is in its lifecycle.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum WorkerPhase {
    /// The pod has no node yet, for this reason.
    Unscheduled(PodFailure),
    /// The pod has a node, but is not running yet.
    Starting,
    Running,
    /// The pod is being deleted, or has exited and will be deleted by the operator.
    Terminating,
}

impl Worker {
    /// Returns `None` for the head pod, and for a pod without a name or a worker group.
    pub(crate) fn from_pod(pod: &Pod) -> Option<Self> {
        if pod.is_head() {
            return None;
        }
        let name = pod.metadata.name.clone()?;
        Some(Self {
            group: pod.label(GROUP_LABEL)?.to_owned(),
            replica: pod.label(REPLICA_LABEL).unwrap_or(&name).to_owned(),
            created_at: created_at(&pod.metadata),
            address: pod.status.pod_ip.clone().unwrap_or_default(),
            node: pod.spec.node_name.clone(),
            phase: worker_phase(pod),
            signals: NodeSignals::from_pod(pod),
            name,
        })
    }

    /// Whether the pod is scheduled and not terminating.
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.phase, WorkerPhase::Starting | WorkerPhase::Running)
    }
}

fn worker_phase(pod: &Pod) -> WorkerPhase {
    if pod.metadata.deletion_timestamp.is_some() {
        return WorkerPhase::Terminating;
    }
    match pod.status.phase.as_deref() {
        Some("Failed" | "Succeeded") => WorkerPhase::Terminating,
        Some("Running") if has_ray_exited(pod) => WorkerPhase::Terminating,
        Some("Running") => WorkerPhase::Running,
        _ if pod.spec.node_name.is_some() => WorkerPhase::Starting,
        _ => WorkerPhase::Unscheduled(scheduling_failure(pod)),
    }
}

/// Whether the Ray container has exited and will not be restarted, in which case the operator replaces the pod.
fn has_ray_exited(pod: &Pod) -> bool {
    // By KubeRay's convention, Ray runs in the first container.
    let Some(ray_container) = pod.spec.containers.first() else { return false };
    let status =
        pod.status.container_statuses.iter().flatten().find(|status| status.name == ray_container.name);
    let state = status.and_then(|status| status.state.as_ref());
    state.is_some_and(|state| state.terminated.is_some())
        && pod.spec.restart_policy.as_deref() == Some("Never")
}

/// Explains why a pod has no node yet.
fn scheduling_failure(pod: &Pod) -> PodFailure {
    // Queueing systems such as Kueue hold a pod with a scheduling gate until it has quota.
    let gates: Vec<&str> =
        pod.spec.scheduling_gates.iter().flatten().map(|gate| gate.name.as_str()).collect();
    if !gates.is_empty() {
        return PodFailure { class: FailureClass::Quota, text: format!("held by {}", gates.join(", ")) };
    }

    let mut conditions = pod.status.conditions.iter().flatten();
    let text =
        match conditions.find(|condition| condition.kind == "PodScheduled" && condition.status == "False") {
            Some(condition) if !condition.message.is_empty() => inline_message(&condition.message),
            Some(condition) => condition.reason.clone(),
            None => "no scheduler has looked at it".to_owned(),
        };
    PodFailure { class: FailureClass::OutOfCapacity, text }
}

/// Returns an object's creation time, or the Unix epoch if it has none.
fn created_at(metadata: &ObjectMeta) -> Timestamp {
    let created = metadata.creation_timestamp.as_ref();
    Timestamp(created.and_then(|time| u64::try_from(time.0.as_millisecond()).ok()).unwrap_or(0))
}

/// Returns the field manager, other than `own_manager`, that last wrote the worker groups according to `managedFields`.
pub(crate) fn other_writer(cluster: &RayCluster, own_manager: &str) -> Option<String> {
    let entries = cluster.metadata.managed_fields.iter().flatten();
    let other_entries = entries.filter(|entry| {
        entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"]["f:workerGroupSpecs"].is_object())
            && entry.manager.as_deref().is_some_and(|manager| manager != own_manager)
    });
    let latest = other_entries.max_by_key(|entry| entry.time.as_ref().map(|time| time.0))?;
    latest.manager.clone()
}

/// Prepares another component's message for use inside one of Ostler's: on one line, and without a final period.
pub(crate) fn inline_message(message: &str) -> String {
    one_line(message.trim().trim_end_matches('.'))
}
