//! Finds the RayClusters in a file of Kubernetes manifests, for `ostler check`.

use super::{File, KubeConnection, KubeRayOptions, load_kuberay};
use crate::{Code, Diagnostics, Loaded, Overrides, Place, load_manifests};
use serde_json::{Value as Json, json};
use std::path::Path;

/// Each kind of object with a cluster, and where it has the cluster's spec.
const KINDS: [(&str, &str); 3] =
    [("RayCluster", "/spec"), ("RayJob", "/spec/rayClusterSpec"), ("RayService", "/spec/rayClusterConfig")];

/// Reads each cluster as `ostler kuberay-autoscaler` would. Returns `None` if the text has no Kubernetes objects.
pub fn load_kuberay_manifests(
    text: &str,
    path: &Path,
    overrides: &Overrides,
) -> Option<Result<Vec<Loaded>, Diagnostics>> {
    let manifests = load_manifests(text, path).ok()?;
    manifests.iter().find(|one| one.object["apiVersion"].is_string() && one.object["kind"].is_string())?;

    let clusters: Vec<Json> = manifests.iter().filter_map(|one| cluster_of(&one.object)).collect();
    if clusters.is_empty() {
        let file = File::new(path, text, &|_| None, overrides);
        let is_of_karpenter =
            |object: &Json| object["apiVersion"].as_str().is_some_and(|api| api.starts_with("karpenter."));
        let (message, hint) = if manifests.iter().any(|one| is_of_karpenter(&one.object)) {
            (
                "these are Karpenter's objects, and not a configuration of Ostler",
                crate::reader::karpenter_hints::CONVERT,
            )
        } else {
            (
                "none of these Kubernetes objects defines a Ray cluster",
                "`ostler check` reads an ostler.yaml, a Ray cluster file (with --ray), or a RayCluster, RayJob or RayService",
            )
        };
        file.error(Code::BadForm, Place::START, message.to_owned(), hint);
        return Some(file.verdict().map(|_| Vec::new()));
    }

    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    Some(
        clusters
            .iter()
            .map(|cluster| load_kuberay(cluster, &options, &|name| variable(cluster, name), overrides))
            .collect(),
    )
}

fn cluster_of(object: &Json) -> Option<Json> {
    let (_, spec) = KINDS.iter().find(|(kind, _)| object["kind"] == *kind)?;
    let metadata = &object["metadata"];
    let name = metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or("unnamed");
    let metadata = json!({"name": name, "annotations": metadata["annotations"]});
    Some(json!({"metadata": without_nulls(&metadata), "spec": without_nulls(object.pointer(spec)?)}))
}

/// The API server drops fields without a value.
fn without_nulls(value: &Json) -> Json {
    match value {
        Json::Object(fields) => fields
            .iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(key, value)| (key.clone(), without_nulls(value)))
            .collect(),
        Json::Array(items) => items.iter().map(without_nulls).collect(),
        other => other.clone(),
    }
}

/// An environment variable of the autoscaler's container.
fn variable(cluster: &Json, name: &str) -> Option<String> {
    let all = cluster["spec"]["autoscalerOptions"]["env"].as_array()?;
    all.iter().find(|one| one["name"] == name)?["value"].as_str().map(str::to_owned)
}
