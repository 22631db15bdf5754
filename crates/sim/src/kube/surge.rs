//! Lone replicas that move by a rolling update, as `workload-kubernetes` begins and undoes it.

use super::{App, PodState, VirtualKube};
use ostler_model::kube::moves::Surge;
use ostler_model::{NodeId, Timestamp};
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

    /// Starts the successor of a pod that has to leave. Returns whether the pod waits for that, instead of being evicted.
    pub(super) fn surge(&mut self, now: Timestamp, name: &Arc<str>, node: &NodeId) -> bool {
        let pod = &self.pods[name];
        let Some(app) = self.apps.get(&pod.app).filter(|_| pod.is_available(now)) else { return false };
        match self.surge_of(name, pod, app) {
            Some(Surge::Possible) => {
                let spec = Arc::new(app.spec.clone());
                self.pods.entry(name.clone()).and_modify(|pod| pod.old_spec = Some(spec));
                self.surging.insert(name.clone());
                self.count_eviction(node);
                self.touch();
                true
            }
            surge => surge == Some(Surge::Begun),
        }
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
