//! Evicts a pod through the Eviction API.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, PostParams};
use serde::de::IgnoredAny;
use serde_json::json;

/// Evicts the pod with this name and UID. The UID protects a newer pod of the same name.
///
/// kube's own `evict` is not used, because it sends the precondition as `delete_options`, which the API server ignores.
///
/// # Errors
/// The API server rejects the eviction, for example because of a PodDisruptionBudget, or does not respond.
pub async fn evict(pods: &Api<Pod>, name: &str, uid: &str) -> Result<(), kube::Error> {
    let eviction = json!({
        "apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name},
        "deleteOptions": {"preconditions": {"uid": uid}},
    });
    pods.create_subresource::<_, IgnoredAny>("eviction", name, &PostParams::default(), &eviction)
        .await
        .map(drop)
}
