//! The store of parsed Kubernetes objects, with one map for each kind. The "facts" of an object are the few fields of
//! it that Ostler needs.

use super::attachment::AttachmentFacts;
use super::capacity::CapacityFacts;
use super::devices::DeviceFacts;
use super::node::NodeFacts;
use super::pod::PodFacts;
use super::provisioning::ProvisioningRequestFacts;
use super::templates::{BufferFacts, DaemonSetFacts, ScalableFacts, ScalableRef, TemplateFacts};
use super::volume::{AttachLimits, StorageClassFacts, VolumeClaimFacts, VolumeFacts};
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{DisruptionBudget, PodGroup};
use ostler_model::{Labels, NodeId};
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// The maximum number of skipped objects that are reported by name.
const SKIPPED_MAX: usize = 100;

/// An object's namespace and name. The namespace is empty for a cluster-scoped object.
pub type Key = (Arc<str>, Arc<str>);

/// Why an object could not be parsed, and the node that it is bound to, if any.
pub type InvalidObject = (Arc<str>, Option<NodeId>);

/// All objects of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectStore<T> {
    /// The objects that were parsed successfully.
    pub parsed: Objects<T>,
    /// The objects that could not be parsed.
    pub invalid: BTreeMap<Key, InvalidObject>,
}

/// A copy-on-write map of objects. [`Facts`] is cloned whenever a watch event arrives during an observation, and a
/// node's heartbeat must not cause a copy of all pods.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Objects<T>(Arc<BTreeMap<Key, Arc<T>>>);

impl<T> Deref for Objects<T> {
    type Target = BTreeMap<Key, Arc<T>>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<T> DerefMut for Objects<T> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        Arc::make_mut(&mut self.0)
    }
}

impl<T> Default for ObjectStore<T> {
    fn default() -> Self {
        Self { parsed: Objects(Arc::default()), invalid: BTreeMap::new() }
    }
}

impl<T: PartialEq> ObjectStore<T> {
    /// Stores the result of parsing an object. `Ok(None)` removes the object. Returns whether anything has changed.
    ///
    /// An unchanged object keeps its allocation, so that callers can detect changes by comparing addresses.
    pub fn set(&mut self, key: Key, result: Result<Option<T>, InvalidObject>) -> bool {
        match result {
            Ok(Some(facts)) => {
                let was_invalid = self.invalid.remove(&key).is_some();
                if self.parsed.get(&key).is_some_and(|stored| **stored == facts) {
                    return was_invalid;
                }
                self.parsed.insert(key, Arc::new(facts));
                true
            }
            Ok(None) => {
                let was_parsed = self.parsed.remove(&key).is_some();
                let was_invalid = self.invalid.remove(&key).is_some();
                was_parsed || was_invalid
            }
            Err(error) => {
                let was_parsed = self.parsed.remove(&key).is_some();
                let previous_error = self.invalid.insert(key, error.clone());
                was_parsed || previous_error != Some(error)
            }
        }
    }
}

impl<T> ObjectStore<T> {
    /// Looks up a parsed object. Pass an empty namespace for a cluster-scoped kind.
    pub(crate) fn get(&self, namespace: &str, name: &str) -> Option<&Arc<T>> {
        self.parsed.get(&(namespace.into(), name.into()))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &T)> {
        self.parsed.iter().map(|(key, facts)| (key, &**facts))
    }

    /// One message for each object that could not be parsed.
    fn error_messages<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = String> + 'a {
        self.invalid.iter().map(move |(key, (error, _))| format!("{kind} {}: {error}", display_key(key)))
    }
}

/// The parsed objects of all kinds that Ostler reads.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub pods: ObjectStore<PodFacts>,
    pub nodes: ObjectStore<NodeFacts>,
    pub csi_nodes: ObjectStore<AttachLimits>,
    pub budgets: ObjectStore<DisruptionBudget>,
    pub claims: ObjectStore<VolumeClaimFacts>,
    pub volumes: ObjectStore<VolumeFacts>,
    pub storage_classes: ObjectStore<StorageClassFacts>,
    pub attachments: ObjectStore<AttachmentFacts>,
    pub daemon_sets: ObjectStore<DaemonSetFacts>,
    pub namespaces: ObjectStore<Labels>,
    pub buffers: ObjectStore<BufferFacts>,
    pub templates: ObjectStore<TemplateFacts>,
    pub provisioning_requests: ObjectStore<ProvisioningRequestFacts>,
    pub pod_groups: ObjectStore<PodGroup>,
    /// The CSIDrivers that publish their storage capacity. Only their names matter, so the values are empty.
    pub drivers: ObjectStore<()>,
    pub capacities: ObjectStore<CapacityFacts>,
    pub devices: DeviceFacts,
    /// The workloads that CapacityBuffers name in their `scalableRef`.
    pub scalables: BTreeMap<ScalableRef, Arc<ScalableFacts>>,
    /// For each pod that has opted in to surges, by UID: whether it can be moved by starting its replacement first. The
    /// value is `None` if its Deployment has other replicas, so that the pod is evicted normally.
    pub surges: Arc<BTreeMap<Arc<str>, Option<Surge>>>,
}

impl Facts {
    /// One message for each object of any kind that could not be parsed.
    pub(super) fn parse_errors(&self) -> Vec<String> {
        let mut errors = Vec::new();
        errors.extend(self.pods.error_messages("pod"));
        errors.extend(self.nodes.error_messages("node"));
        errors.extend(self.csi_nodes.error_messages("CSINode"));
        errors.extend(self.budgets.error_messages("PodDisruptionBudget"));
        errors.extend(self.daemon_sets.error_messages("DaemonSet"));
        errors.extend(self.claims.error_messages("PersistentVolumeClaim"));
        errors.extend(self.volumes.error_messages("PersistentVolume"));
        errors.extend(self.storage_classes.error_messages("StorageClass"));
        errors.extend(self.namespaces.error_messages("namespace"));
        errors.extend(self.attachments.error_messages("VolumeAttachment"));
        errors.extend(self.drivers.error_messages("CSIDriver"));
        errors.extend(self.capacities.error_messages("CSIStorageCapacity"));
        errors.extend(self.devices.classes.error_messages("DeviceClass"));
        errors.extend(self.devices.slices.error_messages("ResourceSlice"));
        errors.extend(self.devices.claims.error_messages("ResourceClaim"));
        errors.extend(self.devices.templates.error_messages("ResourceClaimTemplate"));
        errors.extend(self.provisioning_requests.error_messages("ProvisioningRequest"));
        errors.extend(self.pod_groups.error_messages("PodGroup"));
        errors.extend(self.buffers.error_messages("CapacityBuffer"));
        errors.extend(self.templates.error_messages("PodTemplate"));
        errors
    }
}

/// Formats a key with [`qualified_name`].
pub(super) fn display_key((namespace, name): &Key) -> String {
    qualified_name(namespace, name)
}

/// Returns `namespace/name`, or only the name for a cluster-scoped object.
pub(super) fn qualified_name(namespace: &str, name: &str) -> String {
    if namespace.is_empty() { name.to_owned() } else { format!("{namespace}/{name}") }
}

/// Keeps the first [`SKIPPED_MAX`] messages, and replaces the rest with their count.
pub(super) fn truncate_skipped(mut skipped: Vec<String>) -> Vec<String> {
    let more = skipped.len().saturating_sub(SKIPPED_MAX);
    if more > 0 {
        skipped.truncate(SKIPPED_MAX);
        skipped.push(format!("and {more} more"));
    }
    skipped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_shares_its_objects_until_one_changes() {
        let key: Key = ("shop".into(), "web".into());
        let mut first = ObjectStore::default();
        first.set(key.clone(), Ok(Some(1)));
        let mut copy = first.clone();
        assert!(!copy.set(key.clone(), Ok(Some(1))));
        assert!(Arc::ptr_eq(&first.parsed.0, &copy.parsed.0));
        assert!(copy.set(key.clone(), Ok(Some(2))));
        assert_eq!((*first.parsed[&key], *copy.parsed[&key]), (1, 2));
    }
}
