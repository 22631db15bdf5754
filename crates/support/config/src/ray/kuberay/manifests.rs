//! Finds the RayClusters in a file of Kubernetes manifests, for `ostler check`.

use super::{KubeConnection, KubeRayOptions, SourceFile, load_kuberay};
use crate::reader::karpenter_hints;
use crate::{Code, Diagnostics, Loaded, Location, Overrides, load_manifests};
use serde_json::{Value as Json, json};
use std::path::Path;

/// The kinds of object that define a Ray cluster, each with the JSON pointer to the cluster's spec.
const KINDS: [(&str, &str); 3] =
    [("RayCluster", "/spec"), ("RayJob", "/spec/rayClusterSpec"), ("RayService", "/spec/rayClusterConfig")];

/// Reads each Ray cluster in a file of manifests as `ostler kuberay-autoscaler` would. Returns `None` if the text has
/// no Kubernetes objects, and an error if none of its objects defines a Ray cluster.
pub fn load_kuberay_manifests(
    text: &str,
    path: &Path,
    overrides: &Overrides,
) -> Option<Result<Vec<Loaded>, Diagnostics>> {
    let manifests = load_manifests(text, path).ok()?;
    if !manifests.iter().any(|manifest| is_kubernetes_object(&manifest.object)) {
        return None;
    }

    let clusters: Vec<Json> =
        manifests.iter().filter_map(|manifest| to_ray_cluster(&manifest.object)).collect();
    if clusters.is_empty() {
        let file = SourceFile::new(path, text, &|_| None, overrides);
        if !karpenter_hints::report_karpenter_objects(text, path, &file) {
            let message = "none of these Kubernetes objects defines a Ray cluster";
            let hint = "`ostler check` reads an ostler.yaml, a Ray cluster file (with --ray), or a RayCluster, RayJob or RayService";
            file.error(Code::BadForm, Location::START, message.to_owned(), hint);
        }
        return Some(file.into_result().map(|_| Vec::new()));
    }

    let connection = KubeConnection { kubeconfig: None, context: None };
    let options = KubeRayOptions { give_up_after: None, mark_busy: None, unmark_after: None, connection };
    let load =
        |cluster| load_kuberay(cluster, &options, &|name| autoscaler_env_var(cluster, name), overrides);
    Some(clusters.iter().map(load).collect())
}

fn is_kubernetes_object(object: &Json) -> bool {
    object["apiVersion"].is_string() && object["kind"].is_string()
}

/// The RayCluster that an object defines, as the API server would return it. `None` if it defines none.
fn to_ray_cluster(object: &Json) -> Option<Json> {
    let (_, spec_pointer) = KINDS.iter().find(|(kind, _)| object["kind"] == *kind)?;
    let metadata = &object["metadata"];
    let name = metadata["name"].as_str().or(metadata["generateName"].as_str()).unwrap_or("unnamed");
    let metadata = json!({"name": name, "annotations": metadata["annotations"]});
    Some(json!({"metadata": without_nulls(&metadata), "spec": without_nulls(object.pointer(spec_pointer)?)}))
}

/// Removes null fields recursively, as the API server does.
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

/// The value that a RayCluster gives to an environment variable of its autoscaler container.
fn autoscaler_env_var(cluster: &Json, name: &str) -> Option<String> {
    let env = cluster["spec"]["autoscalerOptions"]["env"].as_array()?;
    env.iter().find(|entry| entry["name"] == name)?["value"].as_str().map(str::to_owned)
}
