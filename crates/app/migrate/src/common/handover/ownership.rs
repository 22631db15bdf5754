//! Kubernetes records who last changed each field, and refuses a server-side apply that would overwrite someone else's
//! change. A handover edits the user's own objects, so it gives up its ownership of those fields afterwards.

use kube::api::{Api, Patch, PatchParams};
use kube::{Resource, ResourceExt};
use ostler_kube_client::status;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fmt::Debug;

const MANAGER: &str = "ostler-handover";
/// Controllers write the status of an object right after its change.
const TRIES: usize = 5;

/// Which of the written fields are given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disown {
    /// The spec stays protected, so that an old manifest conflicts instead of starting the old autoscaler.
    Metadata,
    Everything,
}

/// Applies a merge patch.
///
/// # Errors
/// The patch has failed. Fields that cannot be given up only need `--force-conflicts` later, so that is no error.
pub async fn write_and_disown<K: Resource + Clone + DeserializeOwned + Debug>(
    objects: &Api<K>,
    name: &str,
    patch: &Value,
    disown: Disown,
) -> Result<(), kube::Error> {
    let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
    let mut object = objects.patch(name, &params, &Patch::Merge(patch)).await?;

    for _ in 0..TRIES {
        let Some(managers) = without_ours(json!(object.managed_fields()), disown) else { break };
        let patch =
            json!({"metadata": {"resourceVersion": object.resource_version(), "managedFields": managers}});

        let written = objects.patch(name, &params, &Patch::Merge(patch)).await;
        if !written.is_err_and(|error| status(&error) == Some(409)) {
            break;
        }
        let Ok(newer) = objects.get(name).await else { break };
        object = newer;
    }
    Ok(())
}

/// `None` if there is nothing to give up.
fn without_ours(mut managers: Value, disown: Disown) -> Option<Value> {
    let entries = managers.as_array_mut()?;
    let ours = entries.iter().position(|entry| entry["manager"] == MANAGER)?;

    match disown {
        Disown::Metadata => drop(entries[ours]["fieldsV1"].as_object_mut()?.remove("f:metadata")?),
        Disown::Everything => drop(entries.remove(ours)),
    }
    // The API server ignores an empty list, and clears the managers for a list with one empty entry.
    if entries.is_empty() {
        entries.push(json!({}));
    }
    Some(managers)
}
