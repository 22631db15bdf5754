//! Annotates a pod without changing its spec.
//!
//! Every write passes through admission control. A mutating policy that rewrites images on updates would restart the
//! containers of a pod that is older than the policy, and no PodDisruptionBudget would prevent that. So each write is
//! first sent as a dry run, and is skipped if the resulting spec differs from the stored one.

use kube::api::{ListParams, Patch, PatchParams};
use kube::core::{Request, Status};
use kube::{Client, Error};
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The reason in the error that [`annotate_pod`] creates if admission would change the spec.
const SPEC_CHANGE_REASON: &str = "AdmissionChangesSpec";

/// Patches a pod's metadata, and returns the patched pod.
///
/// # Errors
/// A request fails, or the write [would change the spec](would_change_spec).
pub async fn annotate_pod<P: DeserializeOwned>(
    client: &Client,
    namespace: &str,
    name: &str,
    params: &PatchParams,
    patch: &Patch<Value>,
) -> Result<P, Error> {
    let pods = Request::new(format!("/api/v1/namespaces/{namespace}/pods"));
    let patch_request = |params: &PatchParams| pods.patch(name, params, patch).map_err(Error::BuildRequest);
    let dry_run_result: Value = client.request(patch_request(&params.clone().dry_run())?).await?;

    // Read the stored pod with a list, because Ostler's role does not allow `get` on pods.
    let by_name = ListParams::default().fields(&format!("metadata.name={name}"));
    let list: Value = client.request(pods.list(&by_name).map_err(Error::BuildRequest)?).await?;
    let stored = list["items"].as_array().into_iter().flatten().find(|pod| pod["metadata"]["name"] == name);

    // If the specs differ, either another writer or an admission policy has caused that. A dry run stores nothing, so
    // only another writer can have changed the `resourceVersion`.
    let version = |pod: &Value| pod["metadata"]["resourceVersion"].clone();
    let (code, reason, message) = match stored {
        Some(stored) if stored["spec"] == dry_run_result["spec"] => {
            return client.request(patch_request(params)?).await;
        }
        Some(stored) if version(stored) != version(&dry_run_result) => {
            (409, "Conflict", "the pod has changed")
        }
        Some(_) => {
            (422, SPEC_CHANGE_REASON, "an admission policy would change the pod's spec with any write")
        }
        None => (404, "NotFound", "the pod is gone"),
    };
    Err(Error::Api(Status::failure(message, reason).with_code(code).boxed()))
}

/// Whether [`annotate_pod`] has skipped the write, because admission would have changed the pod's spec.
pub fn would_change_spec(error: &Error) -> bool {
    matches!(error, Error::Api(status) if status.reason == SPEC_CHANGE_REASON)
}
