//! Converts Kubernetes objects to Ostler's model, without any I/O. An object that cannot be parsed is skipped and
//! reported, and the others are still used.
//!
//! The conversion has two stages. Whenever an object changes, a `parse_*` function reduces it to the fields that Ostler
//! needs (its "facts"), which are stored in [`Facts`]. For each observation, [`StateBuilder`] then joins the facts of
//! all objects: pods with their volumes and devices, and nodes with their pods.

mod affinity;
mod attachment;
mod budget;
mod capacity;
mod device_class;
mod device_use;
mod devices;
mod drains;
mod facts;
mod group;
mod interner;
mod join;
mod load;
pub mod manifests;
mod moves;
mod names;
mod namespace;
mod node;
mod pod;
mod provisioning;
pub(crate) mod quantity;
mod release;
mod requests;
mod selector;
mod specs;
mod templates;
mod unstarted;
mod volume;

pub use attachment::{AttachmentFacts, parse_attachment};
pub use budget::parse_budget;
pub use capacity::{CapacityFacts, parse_capacity, parse_csi_driver};
pub use device_class::{DeviceClassFacts, parse_device_class};
pub use devices::{
    DeviceFacts, DeviceRequest, ResourceClaimFacts, ResourceClaimRef, ResourceSliceFacts,
    parse_claim_template, parse_resource_claim, parse_resource_slice,
};
pub use facts::{Facts, InvalidObject, Key, ObjectStore, Objects};
pub use group::parse_pod_group;
pub use interner::Interner;
pub use join::{StateBuilder, workload_state};
pub use moves::SurgeFacts;
pub use names::*;
pub use namespace::parse_namespace;
pub(crate) use node::is_closing_taint;
pub(crate) use node::parse_time;
pub use node::{NodeFacts, parse_node};
pub use pod::{EphemeralClaim, PodFacts, Unstarted, VolumeClaim, parse_pod};
pub use provisioning::{ProvisioningRequestFacts, parse_provisioning_request};
pub use release::Release;
pub use selector::node_selector;
pub use templates::{
    BufferFacts, DaemonSetFacts, ScalableFacts, ScalableRef, TemplateFacts, parse_buffer, parse_daemon_set,
    parse_pod_template, parse_scalable,
};
pub use volume::{
    AttachLimits, StorageClassFacts, VolumeClaimFacts, VolumeFacts, parse_csi_node, parse_storage_class,
    parse_volume, parse_volume_claim,
};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time};
use ostler_model::{Labels, Timestamp};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum length of a deserialization error, which can otherwise quote a whole object.
const ERROR_BYTES_MAX: usize = 300;

fn deserialize<T: DeserializeOwned>(object: Value) -> Result<T, String> {
    serde_json::from_value(object).map_err(|error| {
        let mut message = error.to_string();
        let end = (0..=ERROR_BYTES_MAX).rev().find(|&n| message.is_char_boundary(n)).unwrap_or(0);
        message.truncate(end);
        message
    })
}

fn to_timestamp(time: Option<&Time>) -> Option<Timestamp> {
    time.and_then(|time| u64::try_from(time.0.as_millisecond()).ok()).map(Timestamp)
}

/// The object's `creationTimestamp`, or the epoch if it has none.
fn creation_time(meta: &ObjectMeta) -> Timestamp {
    to_timestamp(meta.creation_timestamp.as_ref()).unwrap_or_default()
}

fn to_labels(map: Option<BTreeMap<String, String>>) -> Labels {
    map.into_iter().flatten().map(|(key, value)| (Arc::from(key), Arc::from(value))).collect()
}

fn name_of(meta: &ObjectMeta) -> Result<Arc<str>, String> {
    meta.name.as_deref().map(Arc::from).ok_or_else(|| "it has no name".to_owned())
}

/// The object's namespace, which is empty for a cluster-scoped object.
fn namespace_of(meta: &ObjectMeta) -> Arc<str> {
    meta.namespace.as_deref().unwrap_or_default().into()
}

/// The value of the first of these annotations that the object has.
fn annotation<'a>(meta: &'a ObjectMeta, names: &[&str]) -> Option<&'a str> {
    let annotations = meta.annotations.as_ref()?;
    names.iter().find_map(|&name| annotations.get(name)).map(String::as_str)
}

fn to_shared_strings(list: Option<Vec<String>>) -> Vec<Arc<str>> {
    list.into_iter().flatten().map(Arc::from).collect()
}

#[cfg(test)]
mod tests;
