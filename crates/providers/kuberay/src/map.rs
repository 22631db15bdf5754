//! From KubeRay's objects to what the rules need to know. Pure.

use crate::node_layer::Told;
use crate::object::{Condition, Pod, RayCluster, WorkerGroup};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::{FailureClass, Timestamp};
use ostler_provider::one_line;

/// Labels that the operator puts on pods.
pub(crate) const CLUSTER: &str = "ray.io/cluster";
pub(crate) const KIND: &str = "ray.io/node-type";
const GROUP: &str = "ray.io/group";
/// The hosts of one replica of a multi-host group share its value.
const REPLICA: &str = "ray.io/worker-group-replica-name";
/// Set by the operator when it could not create a pod.
const REPLICA_FAILURE: &str = "ReplicaFailure";

/// A worker group of the RayCluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Group {
    pub(crate) name: String,
    /// As it is written; the operator stays within `min` and `max` whatever it says.
    pub(crate) replicas: Option<i64>,
    pub(crate) min: i64,
    pub(crate) max: i64,
    /// Pods of one replica.
    pub(crate) hosts: i64,
    pub(crate) suspended: bool,
    /// `scaleStrategy.workersToDelete`
    pub(crate) to_delete: Vec<String>,
    /// `scaleStrategy.scaleGate`, with which other controllers say that the group cannot grow.
    pub(crate) gates: Vec<String>,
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

    /// The replicas that the operator provides.
    pub(crate) fn target(&self) -> i64 {
        self.replicas.unwrap_or(self.min).clamp(self.min, self.max)
    }
}

pub(crate) fn groups(cluster: &RayCluster) -> Vec<Group> {
    let suspended = [cluster.spec.suspend, cluster.spec.idle_suspend].contains(&Some(true));
    let groups = cluster.spec.worker_group_specs.iter().flatten();
    groups.map(|group| Group::new(group, suspended)).collect()
}

/// Why the operator cannot create pods, if it has already looked at the newest version of the RayCluster.
pub(crate) fn creation_failure(cluster: &RayCluster) -> Option<Trouble> {
    let status = cluster.status.as_ref()?;
    let is_current = status.observed_generation == cluster.metadata.generation;
    let mut conditions = status.conditions.iter().flatten();
    let failed =
        conditions.find(|it| it.kind == REPLICA_FAILURE && it.status == "True").filter(|_| is_current)?;
    let says = |text: &str| failed.message.contains(text);
    // Other troubles, such as an API server that does not answer, may pass.
    let class = match () {
        () if says("exceeded quota") => FailureClass::Quota,
        () if says("forbidden") || says("denied the request") || says("is invalid") => {
            FailureClass::Permanent
        }
        () => return None,
    };
    Some(Trouble { class, text: quoted(&failed.message) })
}

/// Why there is no machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trouble {
    pub(crate) class: FailureClass,
    pub(crate) text: String,
}

/// A worker pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Worker {
    pub(crate) name: String,
    pub(crate) group: String,
    /// The same for all hosts of a replica.
    pub(crate) replica: String,
    pub(crate) created_at: Timestamp,
    pub(crate) address: String,
    pub(crate) node: Option<String>,
    pub(crate) stage: Stage,
    pub(crate) told: Told,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Stage {
    /// No node has been found for it yet.
    Unscheduled(Trouble),
    Starting,
    Running,
    /// It ends or has ended; the operator removes it.
    Ending,
}

impl Worker {
    pub(crate) fn new(pod: &Pod) -> Option<Self> {
        let name = pod.metadata.name.clone().filter(|_| !pod.is_head())?;
        let replica = pod.label(REPLICA).unwrap_or(&name).to_owned();
        Some(Self {
            group: pod.label(GROUP)?.to_owned(),
            replica,
            created_at: created_at(&pod.metadata),
            address: pod.status.pod_ip.clone().unwrap_or_default(),
            node: pod.spec.node_name.clone(),
            stage: stage(pod),
            told: Told::new(pod),
            name,
        })
    }

    /// It has a node and stays.
    pub(crate) fn is_up(&self) -> bool {
        matches!(self.stage, Stage::Starting | Stage::Running)
    }
}

fn stage(pod: &Pod) -> Stage {
    match pod.status.phase.as_deref() {
        _ if pod.metadata.deletion_timestamp.is_some() => Stage::Ending,
        Some("Failed" | "Succeeded") => Stage::Ending,
        Some("Running") if has_stopped(pod) => Stage::Ending,
        Some("Running") => Stage::Running,
        _ if pod.spec.node_name.is_some() => Stage::Starting,
        _ => Stage::Unscheduled(unscheduled(pod)),
    }
}

/// Ray is the first container. If it may not start again, the operator replaces the pod.
fn has_stopped(pod: &Pod) -> bool {
    let ray = pod.spec.containers.first().map(|container| &container.name);
    let mut containers = pod.status.container_statuses.iter().flatten();
    let ray = containers.find(|container| Some(&container.name) == ray);
    let terminated = ray.and_then(|ray| ray.state.as_ref()).is_some_and(|state| state.terminated.is_some());
    terminated && pod.spec.restart_policy.as_deref() == Some("Never")
}

fn unscheduled(pod: &Pod) -> Trouble {
    let gates: Vec<&str> =
        pod.spec.scheduling_gates.iter().flatten().map(|gate| gate.name.as_str()).collect();
    if !gates.is_empty() {
        return Trouble { class: FailureClass::Quota, text: format!("held by {}", gates.join(", ")) };
    }
    let scheduled = |it: &&Condition| it.kind == "PodScheduled" && it.status == "False";
    let reason = pod.status.conditions.iter().flatten().find(scheduled);
    let text = match reason {
        Some(condition) if !condition.message.is_empty() => quoted(&condition.message),
        Some(condition) => condition.reason.clone(),
        None => "no scheduler has looked at it".to_owned(),
    };
    Trouble { class: FailureClass::OutOfCapacity, text }
}

fn created_at(metadata: &ObjectMeta) -> Timestamp {
    let created = metadata.creation_timestamp.as_ref();
    Timestamp(created.and_then(|time| u64::try_from(time.0.as_millisecond()).ok()).unwrap_or(0))
}

/// Who else wrote the worker groups last, by the name that the API server keeps.
pub(crate) fn other_writer(cluster: &RayCluster, ours: &str) -> Option<String> {
    let wrote_groups = |fields: &serde_json::Value| fields["f:spec"]["f:workerGroupSpecs"].is_object();
    let writers = cluster.metadata.managed_fields.iter().flatten();
    let others = writers.filter(|writer| {
        writer.fields_v1.as_ref().is_some_and(|fields| wrote_groups(&fields.0))
            && writer.manager.as_deref().is_some_and(|manager| manager != ours)
    });
    others.max_by_key(|writer| writer.time.as_ref().map(|time| time.0))?.manager.clone()
}

/// A sentence of somebody else, as a part of ours.
pub(crate) fn quoted(sentence: &str) -> String {
    one_line(sentence.trim().trim_end_matches('.'))
}
