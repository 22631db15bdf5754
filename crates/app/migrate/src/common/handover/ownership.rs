//! Patches an object without becoming the field manager of the patched fields.
//!
//! Kubernetes records in `managedFields` who last changed each field, and rejects a server-side apply that would
//! overwrite another manager's change. `ostler handover`, which stops the previous autoscaler or starts it again, edits
//! the user's own NodePools and Deployments. So it gives up the ownership of those fields afterwards.

use kube::api::{Api, Patch, PatchParams};
use kube::{Resource, ResourceExt};
use ostler_kube_client::status_code;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::fmt::Debug;

const FIELD_MANAGER: &str = "ostler-handover";
/// How many times the update of `managedFields` is tried. It can conflict with a controller that writes the object's
/// status right after the patch.
const ATTEMPTS: usize = 5;

/// Which of the patched fields the handover gives up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disown {
    /// Only labels and annotations. The handover keeps owning the spec, so that applying an old manifest conflicts
    /// instead of restarting the old autoscaler.
    Metadata,
    /// All patched fields, including those of the spec.
    Everything,
}

/// Applies a merge patch, and then gives up the ownership of the fields that `disown` names.
///
/// # Errors
/// The patch has failed. A failure to give up ownership is ignored, since it only requires `--force-conflicts` later.
pub async fn write_and_disown<K: Resource + Clone + DeserializeOwned + Debug>(
    objects: &Api<K>,
    name: &str,
    patch: &Value,
    disown: Disown,
) -> Result<(), kube::Error> {
    let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
    let mut object = objects.patch(name, &params, &Patch::Merge(patch)).await?;

    for _ in 0..ATTEMPTS {
        let Some(managers) = without_handover(json!(object.managed_fields()), disown) else { break };
        let patch =
            json!({"metadata": {"resourceVersion": object.resource_version(), "managedFields": managers}});

        let written = objects.patch(name, &params, &Patch::Merge(patch)).await;
        // Retry only after a conflict (409). Success and any other error end the loop.
        if !written.is_err_and(|error| status_code(&error) == Some(409)) {
            break;
        }
        let Ok(newer) = objects.get(name).await else { break };
        object = newer;
    }
    Ok(())
}

/// Removes the handover's ownership from a `managedFields` list. `None` if there is nothing to remove.
fn without_handover(mut managers: Value, disown: Disown) -> Option<Value> {
    let entries = managers.as_array_mut()?;
    let index = entries.iter().position(|entry| entry["manager"] == FIELD_MANAGER)?;

    match disown {
        Disown::Metadata => {
            entries[index]["fieldsV1"].as_object_mut()?.remove("f:metadata")?;
        }
        Disown::Everything => {
            entries.remove(index);
        }
    }

    // The API server ignores an empty list, and clears the managers for a list with one empty entry.
    if entries.is_empty() {
        entries.push(json!({}));
    }
    Some(managers)
}
