//! Writes the answers to ProvisioningRequests into their status.

use crate::cache::Cache;
use crate::error::explain;
use crate::nodes::written;
use crate::now;
use crate::object::{self, Object};
use crate::retries::Retries;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_model::kube::Provisioning;
use ostler_workload::WorkloadError;
use parking_lot::Mutex;
use std::sync::Arc;

/// A request that cannot be written does not hold up the others.
pub(crate) async fn answer(
    client: &Client,
    cache: &Cache,
    answers: &[(String, Provisioning)],
    retries: &Mutex<Retries<Arc<str>>>,
) -> Result<(), WorkloadError> {
    retries.lock().retain(|failed| answers.iter().any(|(uid, _)| **uid == **failed));
    let mut result = Ok(());
    for ((namespace, name), request) in cache.requests() {
        let answer = answers.iter().find(|(uid, _)| **uid == *request.uid);
        let patch = answer.and_then(|&(_, answer)| request.patch(answer, &written(now())));
        let Some(patch) = patch.filter(|_| retries.lock().is_due(&request.uid)) else { continue };
        let api: Api<Object> = Api::namespaced_with(client.clone(), &namespace, &object::REQUESTS.resource());
        let patched = api.patch_status(&name, &PatchParams::default(), &Patch::Merge(patch)).await;
        retries.lock().note(request.uid.clone(), patched.is_ok());
        if let Err(error) = patched {
            result = Err(explain(&format!("update ProvisioningRequest {namespace}/{name}"), &error));
        }
    }
    result
}
