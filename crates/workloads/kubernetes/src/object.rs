//! The kinds that Ostler reads, and an untyped object for listing and watching any of them.

use crate::trimmed::Trimmed;
use kube::Resource;
use kube::core::{ApiResource, DynamicResourceScope, ObjectMeta};
use serde::de::DeserializeSeed;
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use std::borrow::Cow;
use std::sync::Arc;

/// A kind of Kubernetes object, with its API group, version and resource name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Kind {
    pub(crate) name: &'static str,
    pub(crate) group: &'static str,
    pub(crate) version: &'static str,
    pub(crate) plural: &'static str,
}

/// A kind in the core API group.
const fn core(name: &'static str, plural: &'static str) -> Kind {
    Kind { name, group: "", version: "v1", plural }
}

/// A kind in version `v1` of another API group.
const fn grouped(group: &'static str, name: &'static str, plural: &'static str) -> Kind {
    Kind { name, group, version: "v1", plural }
}

pub(crate) const PODS: Kind = core("Pod", "pods");
pub(crate) const NODES: Kind = core("Node", "nodes");
pub(crate) const NAMESPACES: Kind = core("Namespace", "namespaces");
pub(crate) const VOLUME_CLAIMS: Kind = core("PersistentVolumeClaim", "persistentvolumeclaims");
pub(crate) const VOLUMES: Kind = core("PersistentVolume", "persistentvolumes");
pub(crate) const POD_TEMPLATES: Kind = core("PodTemplate", "podtemplates");
pub(crate) const STORAGE_CLASSES: Kind = grouped("storage.k8s.io", "StorageClass", "storageclasses");
pub(crate) const CSI_NODES: Kind = grouped("storage.k8s.io", "CSINode", "csinodes");
pub(crate) const VOLUME_ATTACHMENTS: Kind =
    grouped("storage.k8s.io", "VolumeAttachment", "volumeattachments");
pub(crate) const DAEMON_SETS: Kind = grouped("apps", "DaemonSet", "daemonsets");
pub(crate) const DEPLOYMENTS: Kind = grouped("apps", "Deployment", "deployments");
pub(crate) const POD_DISRUPTION_BUDGETS: Kind =
    grouped("policy", "PodDisruptionBudget", "poddisruptionbudgets");
pub(crate) const CSI_DRIVERS: Kind = grouped("storage.k8s.io", "CSIDriver", "csidrivers");
pub(crate) const CSI_STORAGE_CAPACITIES: Kind =
    grouped("storage.k8s.io", "CSIStorageCapacity", "csistoragecapacities");
pub(crate) const DEVICE_CLASSES: Kind = grouped("resource.k8s.io", "DeviceClass", "deviceclasses");
pub(crate) const RESOURCE_SLICES: Kind = grouped("resource.k8s.io", "ResourceSlice", "resourceslices");
pub(crate) const RESOURCE_CLAIMS: Kind = grouped("resource.k8s.io", "ResourceClaim", "resourceclaims");
pub(crate) const RESOURCE_CLAIM_TEMPLATES: Kind =
    grouped("resource.k8s.io", "ResourceClaimTemplate", "resourceclaimtemplates");
pub(crate) const PROVISIONING_REQUESTS: Kind =
    grouped("autoscaling.x-k8s.io", "ProvisioningRequest", "provisioningrequests");
/// The supported API versions of CapacityBuffer, newest first.
pub(crate) const CAPACITY_BUFFERS: [Kind; 2] = [
    Kind { version: "v1beta1", ..grouped("autoscaling.x-k8s.io", "CapacityBuffer", "capacitybuffers") },
    Kind { version: "v1alpha1", ..grouped("autoscaling.x-k8s.io", "CapacityBuffer", "capacitybuffers") },
];
/// The supported API versions of PodGroup, newest first.
pub(crate) const POD_GROUPS: [Kind; 3] = [
    Kind { version: "v1beta1", ..grouped("scheduling.k8s.io", "PodGroup", "podgroups") },
    Kind { version: "v1alpha3", ..grouped("scheduling.k8s.io", "PodGroup", "podgroups") },
    Kind { version: "v1alpha2", ..grouped("scheduling.k8s.io", "PodGroup", "podgroups") },
];
/// The kinds that a CapacityBuffer's `scalableRef` may name.
pub(crate) const SCALABLES: [Kind; 5] = [
    DEPLOYMENTS,
    grouped("apps", "ReplicaSet", "replicasets"),
    grouped("apps", "StatefulSet", "statefulsets"),
    grouped("batch", "Job", "jobs"),
    core("ReplicationController", "replicationcontrollers"),
];

impl Kind {
    pub(crate) fn api_version(&self) -> String {
        if self.group.is_empty() {
            self.version.to_owned()
        } else {
            format!("{}/{}", self.group, self.version)
        }
    }

    /// The kind as kube's dynamic API needs it.
    pub(crate) fn resource(&self) -> ApiResource {
        ApiResource {
            group: self.group.to_owned(),
            version: self.version.to_owned(),
            api_version: self.api_version(),
            kind: self.name.to_owned(),
            plural: self.plural.to_owned(),
        }
    }
}

/// An object of any kind as JSON, with just enough typed metadata to be watched. Any JSON value decodes, so one
/// malformed object cannot break a whole list or watch.
#[derive(Debug, Clone)]
pub(crate) struct Object {
    meta: ObjectMeta,
    /// The whole object, except for the large fields that [`Trimmed`] drops.
    pub(crate) value: Value,
}

impl Object {
    /// The namespace, which is empty for a cluster-scoped object, and the name.
    pub(crate) fn key(&self) -> crate::map::Key {
        let or_empty = |field: &Option<String>| Arc::from(field.as_deref().unwrap_or_default());
        (or_empty(&self.meta.namespace), or_empty(&self.meta.name))
    }

    /// The string at a JSON pointer, such as `/spec/nodeName`.
    pub(crate) fn text(&self, pointer: &str) -> Option<&str> {
        self.value.pointer(pointer).and_then(Value::as_str)
    }
}

impl<'de> Deserialize<'de> for Object {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = Trimmed::Object.deserialize(deserializer)?;
        let text = |name: &str| value.get("metadata")?.get(name)?.as_str().map(str::to_owned);
        let meta = ObjectMeta {
            name: text("name"),
            namespace: text("namespace"),
            uid: text("uid"),
            resource_version: text("resourceVersion"),
            ..ObjectMeta::default()
        };
        Ok(Self { meta, value })
    }
}

impl Resource for Object {
    type DynamicType = ApiResource;
    type Scope = DynamicResourceScope;
    fn kind(kind: &ApiResource) -> Cow<'_, str> {
        kind.kind.as_str().into()
    }
    fn group(kind: &ApiResource) -> Cow<'_, str> {
        kind.group.as_str().into()
    }
    fn version(kind: &ApiResource) -> Cow<'_, str> {
        kind.version.as_str().into()
    }
    fn plural(kind: &ApiResource) -> Cow<'_, str> {
        kind.plural.as_str().into()
    }
    fn meta(&self) -> &ObjectMeta {
        &self.meta
    }
    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.meta
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::{ObjectList, WatchEvent};

    #[test]
    fn a_malformed_object_breaks_neither_a_list_nor_a_watch() {
        let list = r#"{"kind": "PodList", "apiVersion": "v1", "metadata": {"resourceVersion": "7"}, "items": [
            {"metadata": {"name": "a", "namespace": "n", "creationTimestamp": "when?", "labels": [1]}, "spec": 4},
            {"metadata": 5}, 6, {"metadata": {"name": "b"}}]}"#;
        let list: ObjectList<Object> = serde_json::from_str(list).unwrap();
        let keys: Vec<_> = list.items.iter().map(|object| object.key().1.to_string()).collect();
        assert_eq!(keys, ["a", "", "", "b"]);

        let event =
            r#"{"type": "MODIFIED", "object": {"kind": "Pod", "metadata": {"name": 3}, "spec": null}}"#;
        std::assert_matches!(serde_json::from_str(event).unwrap(), WatchEvent::<Object>::Modified(_));
        let event = r#"{"object": {"kind": "Pod", "metadata": {"name": "c"}}, "type": "DELETED"}"#;
        assert!(
            matches!(serde_json::from_str(event).unwrap(), WatchEvent::<Object>::Deleted(o) if &*o.key().1 == "c")
        );
    }
}
