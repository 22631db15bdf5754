//! Simulates a surge, which moves the pod of a single-replica Deployment without downtime. Ostler triggers a rolling
//! update, so the replacement starts before the old pod stops. The real counterpart is in the crate
//! `workload-kubernetes`.

use super::{App, PodState, SimKube};
use ostler_model::NodeId;
use ostler_model::kube::moves::Surge;
use std::sync::Arc;

impl SimKube {
    /// Whether a surge of this pod has begun, is possible, or is impossible because another rolling update is running.
    /// `None` unless the pod has a node, and is the only replica of an app that allows surges.
    pub(super) fn surge_of(&self, name: &str, pod: &PodState, app: &App) -> Option<Surge> {
        if !app.surges || app.replicas != 1 || pod.node.is_none() {
            return None;
        }
        if self.surging.contains(name) {
            return Some(Surge::Begun);
        }
        let is_rolling_out = self.pods.values().any(|other| other.app == pod.app && other.old_spec.is_some());
        Some(if is_rolling_out { Surge::Impossible } else { Surge::Possible })
    }

    /// Marks the pod as belonging to an old revision, so that its Deployment starts a replacement.
    pub(super) fn begin_surge(&mut self, name: &Arc<str>, node: &NodeId) {
        let Some(pod) = self.pods.get_mut(name) else { return };
        let app = pod.app.clone();
        let Some(spec) = self.apps.get(&app).filter(|app| app.surges).map(|app| app.spec.clone()) else {
            return;
        };

        pod.old_spec = Some(Arc::new(spec));
        self.surging.insert(name.clone());
        self.count_eviction(node, &app, name);
        self.mark_changed();
    }

    /// Rolls back each surge whose node is no longer draining. The old pod becomes the current revision again, so its
    /// Deployment deletes the replacement.
    pub(super) fn undo_surges(&mut self) {
        for name in std::mem::take(&mut self.surging) {
            let Some(pod) = self.pods.get_mut(&name) else { continue };
            if pod.node.as_ref().is_some_and(|node| self.draining.contains_key(node)) {
                self.surging.insert(name);
            } else {
                pod.old_spec = None;
                self.mark_changed();
            }
        }
    }
}
