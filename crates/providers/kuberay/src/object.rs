//! The fields of a RayCluster and of its pods that Ostler reads. All others are skipped.

use crate::map::KIND;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use serde::Deserialize;
use serde::de::IgnoredAny;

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

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct List<T> {
    pub(crate) items: Vec<T>,
}

/// An object of which only the name is read.
#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Metadata {
    pub(crate) metadata: Named,
}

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

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct Container {
    pub(crate) name: String,
    pub(crate) state: Option<ContainerState>,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct ContainerState {
    pub(crate) terminated: Option<IgnoredAny>,
}

impl Pod {
    pub(crate) fn is_head(&self) -> bool {
        self.label(KIND) == Some("head")
    }

    pub(crate) fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    pub(crate) fn label(&self, name: &str) -> Option<&str> {
        self.metadata.labels.as_ref()?.get(name).map(String::as_str)
    }
}
