//! Minimal serde types for the Kubernetes objects that the KubeRay provider reads: the RayCluster, pods, nodes and
//! events. The field names are those of the API, and all other fields are skipped.

use crate::workers::NODE_TYPE_LABEL;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use serde::Deserialize;
use serde::de::IgnoredAny;

/// KubeRay's `ray.io/v1` RayCluster.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct RayCluster {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: ClusterSpec,
    pub(crate) status: Option<ClusterStatus>,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterSpec {
    pub(crate) enable_in_tree_autoscaling: Option<bool>,
    pub(crate) suspend: Option<bool>,
    pub(crate) idle_suspend: Option<bool>,
    pub(crate) worker_group_specs: Option<Vec<WorkerGroup>>,
}

/// An entry of `spec.workerGroupSpecs`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct WorkerGroup {
    pub(crate) group_name: String,
    pub(crate) replicas: Option<i64>,
    pub(crate) min_replicas: Option<i64>,
    pub(crate) max_replicas: Option<i64>,
    pub(crate) num_of_hosts: Option<i64>,
    pub(crate) suspend: Option<bool>,
    pub(crate) scale_strategy: Option<ScaleStrategy>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ScaleStrategy {
    pub(crate) workers_to_delete: Option<Vec<String>>,
    pub(crate) scale_gate: Option<Vec<ScaleGate>>,
}

/// An entry of `scaleStrategy.scaleGate`, with which another controller signals that a worker group cannot grow.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct ScaleGate {
    #[serde(rename = "type")]
    pub(crate) kind: String,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ClusterStatus {
    pub(crate) observed_generation: Option<i64>,
    pub(crate) conditions: Option<Vec<Condition>>,
}

/// A status condition of a RayCluster or a pod.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Condition {
    #[serde(rename = "type")]
    pub(crate) kind: String,
    pub(crate) status: String,
    #[serde(default)]
    pub(crate) reason: String,
    #[serde(default)]
    pub(crate) message: String,
}

/// The response to a list request.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct List<T> {
    pub(crate) items: Vec<T>,
}

/// Any object of which only `metadata.name` is read, such as a node.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) metadata: Named,
}

/// A `core/v1` Event.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Event {
    pub(crate) involved_object: Named,
    #[serde(default)]
    pub(crate) reason: String,
    #[serde(default)]
    pub(crate) message: String,
    pub(crate) last_timestamp: Option<Time>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Pod {
    pub(crate) metadata: ObjectMeta,
    pub(crate) spec: PodSpec,
    pub(crate) status: PodStatus,
}

#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PodSpec {
    pub(crate) node_name: Option<String>,
    pub(crate) restart_policy: Option<String>,
    pub(crate) scheduling_gates: Option<Vec<Named>>,
    pub(crate) containers: Vec<Named>,
}

/// Any structure of which only the field `name` is read.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Named {
    pub(crate) name: String,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct PodStatus {
    pub(crate) phase: Option<String>,
    #[serde(rename = "podIP")]
    pub(crate) pod_ip: Option<String>,
    pub(crate) conditions: Option<Vec<Condition>>,
    pub(crate) container_statuses: Option<Vec<Container>>,
}

/// An entry of `status.containerStatuses`.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Container {
    pub(crate) name: String,
    pub(crate) state: Option<ContainerState>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct ContainerState {
    /// Present if the container has exited. The details are not read.
    pub(crate) terminated: Option<IgnoredAny>,
}

impl Pod {
    /// Whether the pod is the Ray head, and not a worker.
    pub(crate) fn is_head(&self) -> bool {
        self.label(NODE_TYPE_LABEL) == Some("head")
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.metadata.labels.as_ref()?.get(name).map(String::as_str)
    }
}
