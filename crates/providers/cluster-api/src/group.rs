//! A MachineDeployment or MachineSet with its machines.

use crate::annotation::{self, ANNOTATION};
use crate::place::{OPENSHIFT, Place, failed};
use kube::ResourceExt;
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use ostler_kube_client::status;
use ostler_model::CloudId;
use ostler_provider::ProviderError;
use ostler_replicas::Ledger;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The value of `delete-machine`, which tells Ostler's marks from those that people set.
const OUR_MARK: &str = "ostler";
/// The field manager of the controller that applies a ClusterClass.
const TOPOLOGY: &str = "capi-topology";

/// The group of a pool, as it is now.
pub(crate) struct Group {
    pub(crate) object: DynamicObject,
    /// The oldest first.
    pub(crate) machines: Vec<DynamicObject>,
    pub(crate) place: Place,
    pub(crate) groups: Api<DynamicObject>,
    pub(crate) all_machines: Api<DynamicObject>,
}

impl Group {
    pub(crate) fn replicas(&self) -> i64 {
        self.object.data["spec"]["replicas"].as_i64().unwrap_or(0)
    }

    /// `min` or `max`, as Cluster Autoscaler's users set it.
    pub(crate) fn bound(&self, which: &str) -> Result<Option<i64>, ProviderError> {
        Ok(self.place.bound(&self.object, which)?.map(|bound| i64::try_from(bound).unwrap_or(i64::MAX)))
    }

    /// A machine by its name or its id.
    pub(crate) fn find(&self, wanted: &str) -> Option<&DynamicObject> {
        let is_it = |machine: &&DynamicObject| {
            machine.metadata.name.as_deref() == Some(wanted) || provider_id(machine) == Some(wanted)
        };
        self.machines.iter().find(is_it)
    }

    /// Machines that are not being deleted.
    pub(crate) fn living(&self) -> impl Iterator<Item = &DynamicObject> {
        self.machines.iter().filter(|machine| !is_deleted(machine))
    }

    /// Machines that are being deleted and still fill a replica. OpenShift replaces such a machine at once, and during a rollout
    /// another MachineSet does.
    pub(crate) fn lingering(&self) -> Vec<String> {
        if self.place.api_group == OPENSHIFT || self.is_rolling_out() {
            return Vec::new();
        }
        self.machines.iter().filter(|machine| is_deleted(machine)).map(ResourceExt::name_any).collect()
    }

    /// Why a lower number of replicas would not remove the marked machines.
    pub(crate) fn blocker(&self) -> Option<String> {
        let name = self.object.name_any();
        if self.is_rolling_out() {
            return Some(format!("{name} is being rolled out"));
        }
        self.is_paused().then(|| format!("{name} or its Cluster is paused"))
    }

    /// Only the condition shows that the Cluster is paused. `spec.paused` stops rollouts, but not scaling.
    fn is_paused(&self) -> bool {
        let status = &self.object.data["status"];
        let conditions = [&status["conditions"], &status["v1beta2"]["conditions"]];
        let mut conditions = conditions.into_iter().filter_map(Value::as_array).flatten();
        self.object.annotations().contains_key(&format!("{}/paused", self.place.api_group))
            || conditions.any(|condition| condition["type"] == "Paused" && condition["status"] == "True")
    }

    /// Whether a rollout lasts until somebody deletes the old machines. The field has moved in v1beta2.
    pub(crate) fn rolls_out_on_delete(&self) -> bool {
        let spec = &self.object.data["spec"];
        spec["rollout"]["strategy"]["type"] == "OnDelete" || spec["strategy"]["type"] == "OnDelete"
    }

    /// A mark counts only within one MachineSet, and with several of them Cluster API chooses which one shrinks.
    pub(crate) fn is_rolling_out(&self) -> bool {
        let owners = self.machines.iter().flat_map(ResourceExt::owner_references);
        owners
            .filter(|owner| owner.kind == "MachineSet")
            .map(|owner| &owner.name)
            .collect::<BTreeSet<_>>()
            .len()
            > 1
    }

    /// Whether a ClusterClass topology sets the replicas. Its controller would undo every change.
    pub(crate) fn is_scaled_by_topology(&self) -> bool {
        self.object.managed_fields().iter().any(|entry| {
            entry.manager.as_deref() == Some(TOPOLOGY)
                && entry.fields_v1.as_ref().is_some_and(|fields| fields.0["f:spec"]["f:replicas"].is_object())
        })
    }

    /// Changes the replicas and the ledger in one step. `false`: somebody else has changed the group since it was read.
    pub(crate) async fn scale(&self, replicas: i64, ledger: &Ledger) -> Result<bool, ProviderError> {
        let annotations = json!({(ANNOTATION): annotation::text(ledger)});
        let change = json!({
            "metadata": {"resourceVersion": self.object.resource_version(), "annotations": annotations},
            "spec": {"replicas": replicas},
        });
        changed(&self.groups, &self.object, &change).await
    }

    /// Annotates a machine. `false`: it is gone.
    pub(crate) async fn annotate(
        &self,
        machine: &DynamicObject,
        annotations: Value,
    ) -> Result<bool, ProviderError> {
        changed(&self.all_machines, machine, &json!({"metadata": {"annotations": annotations}})).await
    }

    /// Has Cluster API delete these machines when the replicas fall. Marks that a crash has left on others are removed.
    pub(crate) async fn mark(&self, chosen: &[CloudId]) -> Result<bool, ProviderError> {
        let key = format!("{}/delete-machine", self.place.api_group);
        for machine in self.living() {
            let is_marked = machine.annotations().get(&key).is_some_and(|mark| mark == OUR_MARK);
            let goes = chosen.contains(&id(machine));
            if is_marked != goes
                && !self.annotate(machine, json!({ (&key): goes.then_some(OUR_MARK) })).await?
            {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

pub(crate) fn is_deleted(machine: &DynamicObject) -> bool {
    machine.metadata.deletion_timestamp.is_some()
}

/// What its node calls the machine once the cloud has created it, and until then its name.
pub(crate) fn id(machine: &DynamicObject) -> CloudId {
    provider_id(machine).map_or_else(|| CloudId::new(machine.name_any()), CloudId::from)
}

fn provider_id(machine: &DynamicObject) -> Option<&str> {
    machine.data["spec"]["providerID"].as_str().filter(|id| !id.is_empty())
}

async fn changed(
    objects: &Api<DynamicObject>,
    object: &DynamicObject,
    change: &Value,
) -> Result<bool, ProviderError> {
    let name = object.name_any();
    match objects.patch(&name, &PatchParams::default(), &Patch::Merge(change)).await {
        Err(error) if matches!(status(&error), Some(404 | 409)) => Ok(false),
        done => done.map(|_| true).map_err(|error| failed(&format!("change {name}"), &error)),
    }
}
