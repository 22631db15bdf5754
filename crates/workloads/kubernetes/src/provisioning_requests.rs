//! Writes the planner's decisions about ProvisioningRequests into their status conditions.

use crate::cache::Cache;
use crate::error::request_error;
use crate::nodes::format_time;
use crate::now;
use crate::object::{self, Object};
use crate::retries::Retries;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_model::kube::ProvisioningStatus;
use ostler_workload::WorkloadError;
use parking_lot::Mutex;
use std::sync::Arc;

/// Patches each request whose conditions differ from its entry in `statuses`. Both `statuses` and `retries` are keyed
/// by UID. A failed patch does not stop the others, and the last error is returned.
pub(crate) async fn update_statuses(
    client: &Client,
    cache: &Cache,
    statuses: &[(String, ProvisioningStatus)],
    retries: &Mutex<Retries<Arc<str>>>,
) -> Result<(), WorkloadError> {
    retries.lock().retain(|failed_uid| statuses.iter().any(|(uid, _)| **uid == **failed_uid));

    let mut result = Ok(());
    for ((namespace, name), request) in cache.provisioning_requests() {
        let Some(&(_, status)) = statuses.iter().find(|(uid, _)| **uid == *request.uid) else { continue };
        let Some(patch) = request.status_patch(status, &format_time(now())) else { continue };
        if !retries.lock().is_due(&request.uid) {
            continue;
        }

        let api: Api<Object> =
            Api::namespaced_with(client.clone(), &namespace, &object::PROVISIONING_REQUESTS.resource());
        let patched = api.patch_status(&name, &PatchParams::default(), &Patch::Merge(patch)).await;
        retries.lock().record(request.uid.clone(), patched.is_ok());
        if let Err(error) = patched {
            result = Err(request_error(&format!("update ProvisioningRequest {namespace}/{name}"), &error));
        }
    }
    result
}
