//! The eviction of one pod.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, PostParams};
use serde::de::IgnoredAny;
use serde_json::json;

/// Evicts a pod, unless another pod has taken its name. kube's own call sends the precondition as `delete_options`, which the API
/// server ignores.
///
/// # Errors
/// The API server refuses, for example because of a disruption budget, or does not answer.
pub async fn evict(pods: &Api<Pod>, name: &str, uid: &str) -> Result<(), kube::Error> {
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name},
        "deleteOptions": {"preconditions": {"uid": uid}},
    });
    pods.create_subresource::<_, IgnoredAny>("eviction", name, &PostParams::default(), &eviction)
        .await
        .map(drop)
}
