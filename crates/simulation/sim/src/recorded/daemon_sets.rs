//! Tracks the DaemonSets of a recording. A LimitRange or a VerticalPodAutoscaler may give their pods other requests
//! than their templates have, so each DaemonSet gets the requests of its largest pod.
//!
//! A recording is a sequence of [`Frame`]s, each with the changes since the previous observation of the cluster.

use ostler_model::kube::PodSpec;
use ostler_model::{Resources, SpecIx};
use ostler_wire::changes::Frame;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The `NAMESPACE/NAME` of each DaemonSet, and the spec of its pods.
pub(super) type DaemonSets = Vec<(Arc<str>, PodSpec)>;

/// Follows the DaemonSets and their pods from frame to frame.
#[derive(Debug, Default)]
pub(super) struct DaemonSetTracker {
    /// The DaemonSets with the requests of their templates.
    templates: DaemonSets,
    /// The DaemonSet and the requests of each DaemonSet pod, by its UID.
    pods: BTreeMap<Arc<str>, (String, Resources)>,
    /// The requests and UIDs of each DaemonSet's pods, the largest last.
    by_size: BTreeMap<String, BTreeSet<(Resources, Arc<str>)>>,
    /// What `read` has last returned.
    current: DaemonSets,
}

impl DaemonSetTracker {
    /// Reads a frame, whose pods refer to `specs`. Returns all DaemonSets if the frame has changed any.
    pub(super) fn read(&mut self, frame: &Frame, specs: &[Arc<PodSpec>]) -> Option<DaemonSets> {
        let mut may_have_changed = frame.daemons.is_some();
        if let Some(daemon_sets) = &frame.daemons {
            let spec = |index: SpecIx| specs.get(index.index()).map(|spec| PodSpec::clone(spec));
            self.templates = daemon_sets
                .iter()
                .filter_map(|daemon_set| Some((daemon_set.name.clone(), spec(daemon_set.spec)?)))
                .collect();
        }

        for uid in frame.pods.removed_keys(&self.pods, frame.is_whole) {
            may_have_changed |= self.remove_pod(uid);
        }
        for (uid, pod) in &frame.pods.set {
            if let Some(owner) = &pod.owner
                && &*owner.kind == "DaemonSet"
                && let Some(spec) = specs.get(pod.spec.index())
            {
                self.insert_pod(uid, format!("{}/{}", spec.namespace, owner.name), &spec.requests);
                may_have_changed = true;
            }
        }
        if !may_have_changed {
            return None;
        }

        let daemon_sets = self.with_real_requests();
        if daemon_sets == self.current {
            return None;
        }
        self.current.clone_from(&daemon_sets);
        Some(daemon_sets)
    }

    fn insert_pod(&mut self, uid: &Arc<str>, daemon_set: String, requests: &Resources) {
        self.remove_pod(uid.clone());
        self.by_size.entry(daemon_set.clone()).or_default().insert((requests.clone(), uid.clone()));
        self.pods.insert(uid.clone(), (daemon_set, requests.clone()));
    }

    /// Stops tracking a pod. Returns whether it belonged to a DaemonSet.
    fn remove_pod(&mut self, uid: Arc<str>) -> bool {
        let Some((daemon_set, requests)) = self.pods.remove(&uid) else { return false };
        self.by_size.entry(daemon_set).or_default().remove(&(requests, uid))
    }

    /// The DaemonSets, each with the requests of its largest pod if it has any pods.
    fn with_real_requests(&self) -> DaemonSets {
        let mut daemon_sets = self.templates.clone();
        for (name, spec) in &mut daemon_sets {
            if let Some((largest, _)) = self.by_size.get(&**name).and_then(BTreeSet::last) {
                spec.requests = largest.clone();
            }
        }
        daemon_sets
    }
}
