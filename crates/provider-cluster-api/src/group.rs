//! A MachineDeployment or MachineSet with its machines.

use crate::book::{BOOK, Book, is_deleted};
use crate::place::{Place, failed};
use kube::ResourceExt;
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use ostler_kube_client::status;
use ostler_model::Timestamp;
use ostler_provider::ProviderError;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// The value of `delete-machine`, which tells Ostler's marks from those that people set.
const OUR_MARK: &str = "ostler";

/// The group of a pool, as it is now.
pub(crate) struct Group {
    pub(crate) object: DynamicObject,
    pub(crate) machines: Vec<DynamicObject>,
    /// New machines that no launch has asked for.
    pub(crate) older: BTreeSet<String>,
    pub(crate) book: Book,
    pub(crate) now: Timestamp,
    pub(crate) place: Place,
    pub(crate) groups: Api<DynamicObject>,
    pub(crate) all_machines: Api<DynamicObject>,
}

impl Group {
    pub(crate) fn replicas(&self) -> u64 {
        self.object.data["spec"]["replicas"].as_u64().unwrap_or(0)
    }

    /// `min` or `max`, as Cluster Autoscaler's users set it.
    pub(crate) fn bound(&self, which: &str) -> Result<Option<u64>, ProviderError> {
        self.place.bound(&self.object, which)
    }

    /// Changes the number of replicas and the book in one step. `false`: somebody else has changed the group since it was read.
    pub(crate) async fn scale(&self, replicas: u64, book: &Book) -> Result<bool, ProviderError> {
        let book = serde_json::to_string(book).unwrap_or_default(); // plain data: it cannot fail
        let change = json!({
            "metadata": {"resourceVersion": self.object.resource_version(), "annotations": {(BOOK): book}},
            "spec": {"replicas": replicas},
        });
        changed(&self.groups, &self.object, &change).await
    }

    /// Annotates a machine. `false`: it is gone, or somebody else has changed it since it was read.
    pub(crate) async fn annotate(
        &self,
        machine: &DynamicObject,
        annotations: Value,
    ) -> Result<bool, ProviderError> {
        let version = machine.resource_version();
        let change = json!({"metadata": {"resourceVersion": version, "annotations": annotations}});
        changed(&self.all_machines, machine, &change).await
    }

    /// Has Cluster API delete this machine when the number of replicas falls.
    pub(crate) async fn choose(&self, machine: &DynamicObject) -> Result<bool, ProviderError> {
        let key = format!("{}/delete-machine", self.place.api_group);
        // A machine that was marked just before a crash could be deleted instead.
        for other in self.machines.iter().filter(|other| other.name_any() != machine.name_any()) {
            let is_marked = other.annotations().get(&key).is_some_and(|mark| mark == OUR_MARK);
            if is_marked && !is_deleted(other) && !self.annotate(other, json!({ (&key): null })).await? {
                return Ok(false);
            }
        }
        self.annotate(machine, json!({ (key): OUR_MARK })).await
    }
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
