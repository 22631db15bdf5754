//! The store of parsed Kubernetes objects, with one map for each kind. The "facts" of an object are the few fields of
//! it that Ostler needs.

use super::attachment::AttachmentFacts;
use super::capacity::CapacityFacts;
use super::devices::DeviceFacts;
use super::node::NodeFacts;
use super::pod::PodFacts;
use super::provisioning::RequestFacts;
use super::templates::{BufferFacts, DaemonFacts, ScalableFacts, ScalableRef, TemplateFacts};
use super::volume::{ClaimFacts, ClassFacts, CsiFacts, VolumeFacts};
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{Budget, PodGroup};
use ostler_model::{Labels, NodeId};
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// The maximum number of skipped objects that are reported by name.
const SKIPPED_MAX: usize = 100;

/// An object's namespace and name. The namespace is empty for a cluster-scoped object.
pub type Key = (Arc<str>, Arc<str>);

/// Why an object could not be parsed, and the node that it is bound to, if any.
pub type Odd = (Arc<str>, Option<NodeId>);

/// All objects of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Named<T> {
    /// The objects that were parsed successfully.
    pub good: Objects<T>,
    /// The objects that could not be parsed.
    pub bad: BTreeMap<Key, Odd>,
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

impl<T> Default for Named<T> {
    fn default() -> Self {
        Self { good: Objects(Arc::default()), bad: BTreeMap::new() }
    }
}

impl<T: PartialEq> Named<T> {
    /// Stores the result of parsing an object. `Ok(None)` removes the object. Returns whether anything has changed.
    ///
    /// An unchanged object keeps its allocation, so that callers can detect changes by comparing addresses.
    pub fn set(&mut self, key: Key, result: Result<Option<T>, Odd>) -> bool {
        match result {
            Ok(Some(facts)) => {
                let was_invalid = self.bad.remove(&key).is_some();
                if self.good.get(&key).is_some_and(|stored| **stored == facts) {
                    return was_invalid;
                }
                self.good.insert(key, Arc::new(facts));
                true
            }
            Ok(None) => {
                let was_parsed = self.good.remove(&key).is_some();
                let was_invalid = self.bad.remove(&key).is_some();
                was_parsed || was_invalid
            }
            Err(error) => {
                let was_parsed = self.good.remove(&key).is_some();
                let previous_error = self.bad.insert(key, error.clone());
                was_parsed || previous_error != Some(error)
            }
        }
    }
}

impl<T> Named<T> {
    /// Looks up a parsed object. Pass an empty namespace for a cluster-scoped kind.
    pub(crate) fn get(&self, namespace: &str, name: &str) -> Option<&Arc<T>> {
        self.good.get(&(namespace.into(), name.into()))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Key, &T)> {
        self.good.iter().map(|(key, facts)| (key, &**facts))
    }

    /// One message for each object that could not be parsed.
    fn error_messages<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = String> + 'a {
        self.bad.iter().map(move |(key, (error, _))| format!("{kind} {}: {error}", display_key(key)))
    }
}

/// The parsed objects of all kinds that Ostler reads.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub pods: Named<PodFacts>,
    pub nodes: Named<NodeFacts>,
    pub csi_nodes: Named<CsiFacts>,
    pub budgets: Named<Budget>,
    pub claims: Named<ClaimFacts>,
    pub volumes: Named<VolumeFacts>,
    pub classes: Named<ClassFacts>,
    pub attachments: Named<AttachmentFacts>,
    pub daemons: Named<DaemonFacts>,
    pub namespaces: Named<Labels>,
    pub buffers: Named<BufferFacts>,
    pub templates: Named<TemplateFacts>,
    pub requests: Named<RequestFacts>,
    pub groups: Named<PodGroup>,
    /// The CSIDrivers that publish their storage capacity.
    pub drivers: Named<()>,
    pub capacities: Named<CapacityFacts>,
    pub devices: DeviceFacts,
    /// The workloads that CapacityBuffers name in their `scalableRef`.
    pub scalables: BTreeMap<ScalableRef, Arc<ScalableFacts>>,
    /// Whether each pod that requests a surge can have one, by pod UID. `None` if its Deployment has other replicas.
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
        errors.extend(self.daemons.error_messages("DaemonSet"));
        errors.extend(self.claims.error_messages("PersistentVolumeClaim"));
        errors.extend(self.volumes.error_messages("PersistentVolume"));
        errors.extend(self.classes.error_messages("StorageClass"));
        errors.extend(self.namespaces.error_messages("namespace"));
        errors.extend(self.attachments.error_messages("VolumeAttachment"));
        errors.extend(self.drivers.error_messages("CSIDriver"));
        errors.extend(self.capacities.error_messages("CSIStorageCapacity"));
        errors.extend(self.devices.classes.error_messages("DeviceClass"));
        errors.extend(self.devices.slices.error_messages("ResourceSlice"));
        errors.extend(self.devices.claims.error_messages("ResourceClaim"));
        errors.extend(self.devices.templates.error_messages("ResourceClaimTemplate"));
        errors.extend(self.requests.error_messages("ProvisioningRequest"));
        errors.extend(self.groups.error_messages("PodGroup"));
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
        let mut first = Named::default();
        first.set(key.clone(), Ok(Some(1)));
        let mut copy = first.clone();
        assert!(!copy.set(key.clone(), Ok(Some(1))));
        assert!(Arc::ptr_eq(&first.good.0, &copy.good.0));
        assert!(copy.set(key.clone(), Ok(Some(2))));
        assert_eq!((*first.good[&key], *copy.good[&key]), (1, 2));
    }
}
