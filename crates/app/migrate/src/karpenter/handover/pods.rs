//! Helpers with which `ostler handover`, which drains the nodes of the previous autoscaler, lists pods and reads their
//! controllers. They also convert pods to the daemon's parsed form (`PodFacts`, `Facts`), so that the daemon's eviction
//! logic (the evictor) can be reused.

use super::failed;
pub(super) use crate::common::handover::is_ostler;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::core::GroupVersionKind;
use kube::{Client, ResourceExt};
use ostler_kube_client::KubeError;
use ostler_workload_kubernetes::map::{self, Facts, Key, PodFacts, Release};
use serde_json::json;
use std::collections::BTreeSet;

/// A field selector for the pods that have not terminated.
pub(super) const NOT_TERMINATED: &str = "status.phase!=Succeeded,status.phase!=Failed";
/// The annotations that the kubelet sets on the mirror pod of a static pod.
const MIRROR_ANNOTATIONS: [&str; 2] = ["kubernetes.io/config.source", "kubernetes.io/config.mirror"];

/// The replica counts of a controller.
pub(super) struct Replicas {
    /// `spec.replicas`.
    pub(super) desired: u64,
    /// `status.replicas`.
    pub(super) created: u64,
}

/// Lists the pods that need another node if this one is removed.
pub(super) async fn on_node(client: &Client, node: &str) -> Result<Vec<Pod>, KubeError> {
    let mut pods = all_on_node(client, node).await?;
    pods.retain(must_move);
    Ok(pods)
}

/// Lists all pods of the node that have not terminated.
pub(super) async fn all_on_node(client: &Client, node: &str) -> Result<Vec<Pod>, KubeError> {
    let selector = ListParams::default().fields(&format!("spec.nodeName={node},{NOT_TERMINATED}"));
    Ok(Api::all(client.clone()).list(&selector).await.map_err(failed("list pods"))?.items)
}

/// Whether the pod needs another node if its own is removed. A pod that cannot be parsed counts, so that a drain does
/// not overlook it.
pub(super) fn must_move(pod: &Pod) -> bool {
    match facts(pod) {
        Ok(Some(facts)) => facts.to_drain_pod(None).pod.is_movable(),
        Ok(None) => false,
        Err(_) => true,
    }
}

/// Parses a pod as the daemon does. `None` if it has terminated. The Kubernetes release is assumed to be the newest,
/// since a handover uses nothing in which releases differ.
pub(super) fn facts(pod: &Pod) -> Result<Option<PodFacts>, String> {
    // A manifest that was copied from a static pod has the annotations of a mirror pod, but is not owned by a Node.
    let mut pod = pod.clone();
    if controller(&pod).is_none_or(|owner| owner.kind != "Node") {
        pod.annotations_mut().retain(|key, _| !MIRROR_ANNOTATIONS.contains(&key.as_str()));
    }
    map::parse_pod(json!(pod), Release::NEWEST)
}

/// Builds the cluster state from which the evictor counts the ready replicas of each app.
pub(super) fn to_cluster_facts(pods: &[Pod]) -> Facts {
    let mut cluster = Facts::default();
    for pod in pods {
        cluster.pods.set(key(pod), Ok(facts(pod).unwrap_or_default()));
    }
    cluster
}

/// Adds the PodDisruptionBudgets of these namespaces to the cluster state. The evictor uses them to cancel the drain of
/// a node on which evicted pods have started again.
///
/// Errors are ignored, so a handover needs no permission to list budgets. The API server enforces them on each
/// eviction.
pub(super) async fn add_budgets(client: &Client, namespaces: &BTreeSet<String>, cluster: &mut Facts) {
    for namespace in namespaces {
        let api = Api::<PodDisruptionBudget>::namespaced(client.clone(), namespace);
        let Ok(budgets) = api.list(&ListParams::default()).await else { continue };
        for budget in budgets {
            cluster.budgets.set(key(&budget), Ok(map::parse_budget(json!(budget)).ok()));
        }
    }
}

/// The namespace and name under which [`Facts`] stores an object.
fn key(object: &impl ResourceExt) -> Key {
    (object.namespace().unwrap_or_default().into(), object.name_any().into())
}

/// Lists all pods of these namespaces that have not terminated.
pub(super) async fn in_namespaces(
    client: &Client,
    namespaces: &BTreeSet<String>,
) -> Result<Vec<Pod>, KubeError> {
    let mut found = Vec::new();
    for namespace in namespaces {
        let pods = Api::<Pod>::namespaced(client.clone(), namespace);
        found.extend(
            pods.list(&ListParams::default().fields(NOT_TERMINATED)).await.map_err(failed("list pods"))?,
        );
    }
    Ok(found)
}

/// Reads the replica counts of the pod's ReplicaSet, StatefulSet or ReplicationController. `None` if the pod has no
/// controller of these kinds, or if it cannot be read.
pub(super) async fn replicas(client: &Client, pod: &Pod) -> Option<Replicas> {
    let owner = controller(pod)?;
    let group = match (&*owner.api_version, &*owner.kind) {
        ("apps/v1", "ReplicaSet" | "StatefulSet") => "apps",
        ("v1", "ReplicationController") => "",
        _ => return None,
    };
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", &owner.kind));
    let owners: Api<DynamicObject> = Api::namespaced_with(client.clone(), &pod.namespace()?, &kind);
    let found = owners.get(&owner.name).await.ok()?.data;
    Some(Replicas {
        desired: found["spec"]["replicas"].as_u64()?,
        created: found["status"]["replicas"].as_u64()?,
    })
}

pub(super) fn controller(pod: &Pod) -> Option<&OwnerReference> {
    pod.owner_references().iter().find(|owner| owner.controller == Some(true))
}

/// The first pod of each controller. All pods without a controller count as one group.
pub(super) fn one_per_controller(pods: &[Pod]) -> Vec<&Pod> {
    let mut controllers = BTreeSet::new();
    let mut representatives = Vec::new();
    for pod in pods {
        if controllers.insert(controller(pod).map(|owner| &owner.uid)) {
            representatives.push(pod);
        }
    }
    representatives
}

/// Whether two pods have the same controller, or both have none.
pub(super) fn are_siblings(pod: &Pod, other: &Pod) -> bool {
    controller(pod).map(|owner| &owner.uid) == controller(other).map(|owner| &owner.uid)
}

/// Whether `pods` contains another ready pod of the same controller.
pub(super) fn has_ready_sibling(pod: &Pod, pods: &[Pod]) -> bool {
    pods.iter().any(|other| are_siblings(pod, other) && other.uid() != pod.uid() && is_ready(other))
}

pub(super) fn is_terminating(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

/// Whether the pod is ready and not terminating.
pub(super) fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    !is_terminating(pod)
        && conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// The pod's `NAMESPACE/NAME`.
pub(super) fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())
}

/// The pod's controller for messages, such as `ReplicaSet shop/web`. Empty if the pod has none.
pub(super) fn controller_name(pod: &Pod) -> String {
    let named = |owner: &OwnerReference| {
        format!("{} {}/{}", owner.kind, pod.namespace().unwrap_or_default(), owner.name)
    };
    controller(pod).map(named).unwrap_or_default()
}
