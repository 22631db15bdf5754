//! Annotates a pod without changing its spec.
//!
//! Every write passes through admission. A policy that rewrites images on updates would restart the containers of a pod that
//! is older than the policy, and no PodDisruptionBudget applies to that. So each write is tried as a dry run first.

use kube::api::{ListParams, Patch, PatchParams};
use kube::core::{Request, Status};
use kube::{Client, Error};
use serde::de::DeserializeOwned;
use serde_json::Value;

const CHANGES_THE_SPEC: &str = "AdmissionChangesSpec";

/// Sends a patch of a pod's metadata, and returns the pod.
///
/// # Errors
/// The API server refuses or does not answer, or the write [would change the spec](would_change_spec).
pub async fn annotate_pod<P: DeserializeOwned>(
    client: &Client,
    namespace: &str,
    name: &str,
    params: &PatchParams,
    patch: &Patch<Value>,
) -> Result<P, Error> {
    let pods = Request::new(format!("/api/v1/namespaces/{namespace}/pods"));
    let write = |params: &PatchParams| pods.patch(name, params, patch).map_err(Error::BuildRequest);
    let tried: Value = client.request(write(&params.clone().dry_run())?).await?;

    // Ostler's role allows it to list pods, but not to get one.
    let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
    let list: Value = client.request(pods.list(&by_name).map_err(Error::BuildRequest)?).await?;
    let stored = list["items"].as_array().into_iter().flatten().find(|pod| pod["metadata"]["name"] == name);

    let version = |pod: &Value| pod["metadata"]["resourceVersion"].clone();
    let (code, reason, message) = match stored {
        Some(stored) if stored["spec"] == tried["spec"] => return client.request(write(params)?).await,
        Some(stored) if version(stored) != version(&tried) => (409, "Conflict", "the pod has changed"),
        Some(_) => (422, CHANGES_THE_SPEC, "an admission policy would change the pod's spec with any write"),
        None => (404, "NotFound", "the pod is gone"),
    };
    Err(Error::Api(Status::failure(message, reason).with_code(code).boxed()))
}

/// Whether [`annotate_pod`] has left the pod alone, because admission would have changed more than its metadata.
pub fn would_change_spec(error: &Error) -> bool {
    matches!(error, Error::Api(status) if status.reason == CHANGES_THE_SPEC)
}
