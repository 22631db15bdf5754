//! The kinds that Ostler reads.

use kube::core::ApiResource;
pub(crate) use ostler_kube_client::Object;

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
