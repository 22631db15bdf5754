//! Lone replicas that move by a rolling update, as `workload-kubernetes` begins and undoes it.

use super::{App, PodState, VirtualKube};
use ostler_model::NodeId;
use ostler_model::kube::moves::Surge;
use std::sync::Arc;

impl VirtualKube {
    pub(super) fn surge_of(&self, name: &str, pod: &PodState, app: &App) -> Option<Surge> {
        if !app.surges || app.replicas != 1 || pod.node.is_none() {
            return None;
        }
        let is_rolling = || self.pods.values().any(|other| other.app == pod.app && other.old_spec.is_some());
        Some(match () {
            () if self.surging.contains(name) => Surge::Begun,
            () if is_rolling() => Surge::Impossible,
            () => Surge::Possible,
        })
    }

    /// Changes the template of the pod's Deployment, which then starts a successor.
    pub(super) fn surge(&mut self, name: &Arc<str>, node: &NodeId) {
        let Some(pod) = self.pods.get_mut(name) else { return };
        let app = pod.app.clone();
        let Some(spec) = self.apps.get(&app).filter(|app| app.surges).map(|app| app.spec.clone()) else {
            return;
        };

        pod.old_spec = Some(Arc::new(spec));
        self.surging.insert(name.clone());
        self.count_eviction(node, &app, name);
        self.touch();
    }

    /// A pod whose drain has ended is the current one again, so its Deployment deletes the successor.
    pub(super) fn undo_surges(&mut self) {
        for name in std::mem::take(&mut self.surging) {
            let Some(pod) = self.pods.get_mut(&name) else { continue };
            if pod.node.as_ref().is_some_and(|node| self.draining.contains_key(node)) {
                self.surging.insert(name);
            } else {
                pod.old_spec = None;
                self.touch();
            }
        }
    }
}
