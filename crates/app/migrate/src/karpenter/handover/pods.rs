//! Pods and their controllers.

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

pub(super) const ALIVE: &str = "status.phase!=Succeeded,status.phase!=Failed";
const MIRROR_ANNOTATIONS: [&str; 2] = ["kubernetes.io/config.source", "kubernetes.io/config.mirror"];

/// What a controller says of its number of pods.
pub(super) struct Replicas {
    pub(super) wanted: u64,
    pub(super) created: u64,
}

/// The pods that must move if the node goes.
pub(super) async fn on_node(client: &Client, node: &str) -> Result<Vec<Pod>, KubeError> {
    let mut pods = all_on_node(client, node).await?;
    pods.retain(must_move);
    Ok(pods)
}

/// All pods of the node that have not ended.
pub(super) async fn all_on_node(client: &Client, node: &str) -> Result<Vec<Pod>, KubeError> {
    let here = ListParams::default().fields(&format!("spec.nodeName={node},{ALIVE}"));
    Ok(Api::all(client.clone()).list(&here).await.map_err(failed("list pods"))?.items)
}

/// Whether it would need another node if its own were removed. A pod that cannot be read counts, so that it is not overlooked.
pub(super) fn must_move(pod: &Pod) -> bool {
    match facts(pod) {
        Ok(Some(facts)) => facts.for_a_drain(None).pod.is_movable(),
        Ok(None) => false,
        Err(_) => true,
    }
}

/// The pod as the daemon reads it, or `None` if it has ended. Versions of Kubernetes differ in nothing that is used here.
pub(super) fn facts(pod: &Pod) -> Result<Option<PodFacts>, String> {
    // A manifest that was copied from a static pod has the annotations of a mirror pod. A real one is owned by its node.
    let mut pod = pod.clone();
    if controller(&pod).is_none_or(|owner| owner.kind != "Node") {
        pod.annotations_mut().retain(|key, _| !MIRROR_ANNOTATIONS.contains(&key.as_str()));
    }
    map::pod(json!(pod), Release::NEWEST)
}

/// The cluster in which a drain counts the ready replicas of each app.
pub(super) fn as_cluster(pods: &[Pod]) -> Facts {
    let mut cluster = Facts::default();
    for pod in pods {
        cluster.pods.set(key(pod), Ok(facts(pod).unwrap_or_default()));
    }
    cluster
}

/// Adds the PodDisruptionBudgets of these namespaces. They keep a node on which evicted pods have started again.
///
/// A handover does not require the permission to list them, since the API server applies them to each eviction anyway.
pub(super) async fn add_budgets(client: &Client, namespaces: &BTreeSet<String>, cluster: &mut Facts) {
    for namespace in namespaces {
        let api = Api::<PodDisruptionBudget>::namespaced(client.clone(), namespace);
        let Ok(budgets) = api.list(&ListParams::default()).await else { continue };
        for budget in budgets {
            cluster.budgets.set(key(&budget), Ok(map::budget(json!(budget)).ok()));
        }
    }
}

fn key(object: &impl ResourceExt) -> Key {
    (object.namespace().unwrap_or_default().into(), object.name_any().into())
}

/// All pods of these namespaces that have not ended.
pub(super) async fn in_namespaces(
    client: &Client,
    namespaces: &BTreeSet<String>,
) -> Result<Vec<Pod>, KubeError> {
    let mut found = Vec::new();
    for namespace in namespaces {
        let pods = Api::<Pod>::namespaced(client.clone(), namespace);
        found.extend(pods.list(&ListParams::default().fields(ALIVE)).await.map_err(failed("list pods"))?);
    }
    Ok(found)
}

/// `None` if the pod's controller is not one of those of Kubernetes that keep a number of pods, or cannot be read.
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
        wanted: found["spec"]["replicas"].as_u64()?,
        created: found["status"]["replicas"].as_u64()?,
    })
}

pub(super) fn controller(pod: &Pod) -> Option<&OwnerReference> {
    pod.owner_references().iter().find(|owner| owner.controller == Some(true))
}

/// One pod of each controller.
pub(super) fn examples(pods: &[Pod]) -> Vec<&Pod> {
    let mut seen = BTreeSet::new();
    pods.iter().filter(|pod| seen.insert(controller(pod).map(|owner| owner.uid.clone()))).collect()
}

pub(super) fn are_siblings(one: &Pod, other: &Pod) -> bool {
    controller(one).map(|owner| &owner.uid) == controller(other).map(|owner| &owner.uid)
}

/// Whether another one of these pods is ready to do its work.
pub(super) fn has_stand_in(pod: &Pod, pods: &[Pod]) -> bool {
    pods.iter().any(|other| are_siblings(pod, other) && other.uid() != pod.uid() && is_ready(other))
}

pub(super) fn is_leaving(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_some()
}

pub(super) fn is_ready(pod: &Pod) -> bool {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    !is_leaving(pod) && conditions.any(|one| one.type_ == "Ready" && one.status == "True")
}

pub(super) fn full_name(pod: &Pod) -> String {
    format!("{}/{}", pod.namespace().unwrap_or_default(), pod.name_any())
}

/// Such as `ReplicaSet shop/web`.
pub(super) fn controller_name(pod: &Pod) -> String {
    let named = |owner: &OwnerReference| {
        format!("{} {}/{}", owner.kind, pod.namespace().unwrap_or_default(), owner.name)
    };
    controller(pod).map(named).unwrap_or_default()
}
