//! Graceful pod termination in the simulated Kubernetes cluster. A deleted or evicted pod keeps its resources on its
//! node until its grace period ends. Its controller replaces it at once, except for a StatefulSet, which waits.

use super::{PodState, SimKube};
use ostler_model::{Millis, NodeId, Timestamp};
use std::sync::Arc;

/// A pod in its grace period.
#[derive(Debug, Clone)]
pub(super) struct TerminatingPod {
    pub(super) pod: PodState,
    /// The end of the grace period.
    pub(super) until: Timestamp,
    /// Whether the pod remains after its grace period, because its kubelet cannot stop it.
    is_stuck: bool,
    /// Whether the grace period has ended.
    pub(super) is_overdue: bool,
}

impl SimKube {
    /// Deletes a pod gracefully. A pod that is pending, or has no grace period and is not stuck, disappears at once.
    pub(crate) fn terminate_pod(&mut self, now: Timestamp, name: &Arc<str>) {
        self.mark_changed();
        let Some(mut pod) = self.pods.remove(name) else { return };
        if pod.node.is_none() {
            self.abandoned_waits.push(now.since(pod.created_at));
            return;
        }
        let Some(app) = self.apps.get(&pod.app) else { return };
        if app.grace_period == Millis(0) && !app.is_stuck {
            return;
        }

        // Copy the spec, because later events may change or remove the app.
        pod.old_spec.get_or_insert_with(|| Arc::new(app.spec.clone()));
        self.terminating.insert(
            name.clone(),
            TerminatingPod { pod, until: now + app.grace_period, is_stuck: app.is_stuck, is_overdue: false },
        );
    }

    /// Whether the grace period of a pod has ended since the last call of [`Self::remove_stopped_pods`].
    pub(super) fn has_pod_that_stops(&self, now: Timestamp) -> bool {
        self.terminating.values().any(|pod| !pod.is_overdue && pod.until <= now)
    }

    /// Removes the pods whose grace period has ended, unless they are stuck.
    pub(super) fn remove_stopped_pods(&mut self, now: Timestamp) {
        for pod in self.terminating.values_mut() {
            pod.is_overdue = pod.until <= now;
        }

        let before = self.terminating.len();
        self.terminating.retain(|_, pod| pod.is_stuck || !pod.is_overdue);
        if self.terminating.len() < before {
            self.mark_changed();
        }
    }

    /// The number of the app's pods that are terminating.
    pub(super) fn terminating_count(&self, app: &str) -> usize {
        self.terminating.values().filter(|terminating| *terminating.pod.app == *app).count()
    }

    /// The pods of all apps, including terminating ones, with their names.
    pub(super) fn listed_pods(&self) -> impl Iterator<Item = (&Arc<str>, &PodState)> {
        self.pods.iter().chain(self.terminating.iter().map(|(name, terminating)| (name, &terminating.pod)))
    }

    /// Removes all pods of a node that is gone, and returns how many there were.
    pub(super) fn remove_pods_on(&mut self, node: &NodeId) -> usize {
        let before = self.pods.len() + self.terminating.len();
        self.pods.retain(|_, pod| pod.node.as_ref() != Some(node));
        self.terminating.retain(|_, terminating| terminating.pod.node.as_ref() != Some(node));
        before - self.pods.len() - self.terminating.len()
    }
}
