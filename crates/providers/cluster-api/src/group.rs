//! A snapshot of one MachineDeployment or MachineSet with its Machines, and the patches that scale it.

use crate::annotation::{self, ANNOTATION};
use crate::management_cluster::{ManagementCluster, OPENSHIFT, SizeLimit, request_error};
use kube::ResourceExt;
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use ostler_kube_client::status_code;
use ostler_model::CloudId;
use ostler_provider::ProviderError;
use ostler_replicas::Ledger;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The value that Ostler gives the `delete-machine` annotation, to distinguish its marks from those that users set.
const DELETE_MARK: &str = "ostler";
/// The field manager of the controller that applies a ClusterClass.
const TOPOLOGY_MANAGER: &str = "capi-topology";

/// A pool's MachineDeployment or MachineSet, as it was just read from the API server.
pub(crate) struct Group {
    /// The kind of `object`: `MachineDeployment` or `MachineSet`.
    pub(crate) kind: &'static str,
    /// The MachineDeployment or MachineSet.
    pub(crate) object: DynamicObject,
    /// The group's Machines, oldest first.
    pub(crate) machines: Vec<DynamicObject>,
    pub(crate) management: ManagementCluster,
    /// The API for objects of the same kind as `object`.
    pub(crate) group_api: Api<DynamicObject>,
    pub(crate) machine_api: Api<DynamicObject>,
}

impl Group {
    pub(crate) fn replicas(&self) -> i64 {
        self.object.data["spec"]["replicas"].as_i64().unwrap_or(0)
    }

    /// The group's size limit from Cluster Autoscaler's annotations. `None` if the annotation is missing.
    pub(crate) fn size_limit(&self, limit: SizeLimit) -> Result<Option<i64>, ProviderError> {
        let size = self.management.size_limit(&self.object, limit)?;
        Ok(size.map(|size| i64::try_from(size).unwrap_or(i64::MAX)))
    }

    /// Finds a Machine by its name or its provider ID.
    pub(crate) fn find(&self, name_or_id: &str) -> Option<&DynamicObject> {
        let matches = |machine: &&DynamicObject| {
            machine.metadata.name.as_deref() == Some(name_or_id) || provider_id(machine) == Some(name_or_id)
        };
        self.machines.iter().find(matches)
    }

    /// The Machines that are not being deleted.
    pub(crate) fn active_machines(&self) -> impl Iterator<Item = &DynamicObject> {
        self.machines.iter().filter(|machine| !is_deleted(machine))
    }

    /// The names of the Machines that are being deleted but still occupy a replica. Cluster API creates no replacement
    /// for them until they are gone. The result is empty on OpenShift, which replaces a deleted Machine at once, and
    /// during a rollout, when another MachineSet creates the replacement.
    pub(crate) fn lingering_machines(&self) -> Vec<String> {
        if self.management.api_group == OPENSHIFT || self.is_rolling_out() {
            return Vec::new();
        }
        self.machines.iter().filter(|machine| is_deleted(machine)).map(ResourceExt::name_any).collect()
    }

    /// Why lowering the replica count would not remove the Machines that have the `delete-machine` annotation now, or
    /// `None` if it would.
    pub(crate) fn removal_blocker(&self) -> Option<String> {
        let name = self.object.name_any();
        if self.is_rolling_out() {
            return Some(format!("{name} is being rolled out"));
        }
        self.is_paused().then(|| format!("{name} or its Cluster is paused"))
    }

    /// Whether the group or its Cluster is paused. A paused Cluster only shows in the `Paused` condition.
    /// `spec.paused` is ignored, because it stops rollouts but not scaling.
    fn is_paused(&self) -> bool {
        let status = &self.object.data["status"];
        let conditions = [&status["conditions"], &status["v1beta2"]["conditions"]];
        let mut conditions = conditions.into_iter().filter_map(Value::as_array).flatten();
        self.object.annotations().contains_key(&format!("{}/paused", self.management.api_group))
            || conditions.any(|condition| condition["type"] == "Paused" && condition["status"] == "True")
    }

    /// Whether the rollout strategy is `OnDelete`, which waits for a user to delete the old Machines. The field has a
    /// different path in v1beta2.
    pub(crate) fn rolls_out_on_delete(&self) -> bool {
        let spec = &self.object.data["spec"];
        spec["rollout"]["strategy"]["type"] == "OnDelete" || spec["strategy"]["type"] == "OnDelete"
    }

    /// Whether the Machines belong to several MachineSets. Cluster API then chooses which set shrinks, and a
    /// `delete-machine` mark only has effect within its set.
    pub(crate) fn is_rolling_out(&self) -> bool {
        let owners = self.machines.iter().flat_map(ResourceExt::owner_references);
        let machine_sets: BTreeSet<_> =
            owners.filter(|owner| owner.kind == "MachineSet").map(|owner| &owner.name).collect();
        machine_sets.len() > 1
    }

    /// Whether a ClusterClass topology sets the replicas. Its controller would undo every change.
    pub(crate) fn is_scaled_by_topology(&self) -> bool {
        self.object.managed_fields().iter().any(|entry| {
            entry.manager.as_deref() == Some(TOPOLOGY_MANAGER)
                && entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"]["f:replicas"].is_object())
        })
    }

    /// Sets the replica count in one patch with the ledger, which records the launch that each replica is for. Returns
    /// `false` if the group was changed or deleted since it was read.
    pub(crate) async fn scale(&self, replicas: i64, ledger: &Ledger) -> Result<bool, ProviderError> {
        let annotations = json!({(ANNOTATION): annotation::serialize(ledger)});
        let patch = json!({
            "metadata": {"resourceVersion": self.object.resource_version(), "annotations": annotations},
            "spec": {"replicas": replicas},
        });
        try_patch(&self.group_api, &self.object, &patch).await
    }

    /// Adds annotations to a Machine. Returns `false` if the Machine no longer exists.
    pub(crate) async fn annotate(
        &self,
        machine: &DynamicObject,
        annotations: Value,
    ) -> Result<bool, ProviderError> {
        try_patch(&self.machine_api, machine, &json!({"metadata": {"annotations": annotations}})).await
    }

    /// Marks the `chosen` Machines, so that Cluster API deletes them first when the replica count falls. Removes marks
    /// that a crash has left on other Machines. Returns `false` if a Machine no longer exists.
    pub(crate) async fn mark_for_deletion(&self, chosen: &[CloudId]) -> Result<bool, ProviderError> {
        let key = format!("{}/delete-machine", self.management.api_group);
        for machine in self.active_machines() {
            let is_marked = machine.annotations().get(&key).is_some_and(|mark| mark == DELETE_MARK);
            let is_chosen = chosen.contains(&machine_id(machine));
            if is_marked == is_chosen {
                continue;
            }
            // In a merge patch, `null` removes the annotation.
            let value = if is_chosen { Some(DELETE_MARK) } else { None };
            if !self.annotate(machine, json!({ (&key): value })).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

pub(crate) fn is_deleted(machine: &DynamicObject) -> bool {
    machine.metadata.deletion_timestamp.is_some()
}

/// The id of a Machine: its provider ID once the cloud has created it, and its name until then.
pub(crate) fn machine_id(machine: &DynamicObject) -> CloudId {
    provider_id(machine).map_or_else(|| CloudId::new(machine.name_any()), CloudId::from)
}

fn provider_id(machine: &DynamicObject) -> Option<&str> {
    machine.data["spec"]["providerID"].as_str().filter(|id| !id.is_empty())
}

/// Applies a merge patch. Returns `false` if the object no longer exists or the patch conflicts.
async fn try_patch(
    objects: &Api<DynamicObject>,
    object: &DynamicObject,
    patch: &Value,
) -> Result<bool, ProviderError> {
    let name = object.name_any();
    match objects.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await {
        Err(error) if matches!(status_code(&error), Some(404 | 409)) => Ok(false),
        result => result.map(|_| true).map_err(|error| request_error(&format!("change {name}"), &error)),
    }
}
