//! Pods that were deleted or evicted, and have yet to stop. They keep their room and their node, but their controller has
//! already replaced them.

use super::{PodState, VirtualKube};
use ostler_model::{Millis, NodeId, Timestamp};
use std::sync::Arc;

/// A pod in its grace period.
#[derive(Debug, Clone)]
pub(super) struct Terminating {
    pub(super) pod: PodState,
    pub(super) until: Timestamp,
    /// Its kubelet cannot end it.
    is_stuck: bool,
    pub(super) is_overdue: bool,
}

impl VirtualKube {
    /// A pod without a node has nothing to stop.
    pub(crate) fn terminate(&mut self, now: Timestamp, name: &Arc<str>) {
        self.touch();
        let Some(mut pod) = self.pods.remove(name) else { return };
        if pod.node.is_none() {
            self.abandoned.push(now.since(pod.created_at));
        }
        let Some(app) = self
            .apps
            .get(&pod.app)
            .filter(|app| (app.grace_period > Millis(0) || app.is_stuck) && pod.node.is_some())
        else {
            return;
        };
        // Later events change the app, or remove it.
        pod.old_spec.get_or_insert_with(|| Arc::new(app.spec.clone()));
        self.terminating.insert(
            name.clone(),
            Terminating { pod, until: now + app.grace_period, is_stuck: app.is_stuck, is_overdue: false },
        );
    }

    /// Removes the pods whose grace period is over.
    pub(super) fn stop_pods(&mut self, now: Timestamp) {
        let before = self.terminating.len();
        self.terminating.retain(|_, one| {
            one.is_overdue = one.until <= now;
            one.is_stuck || !one.is_overdue
        });
        if self.terminating.len() < before {
            self.touch();
        }
    }

    /// Every pod that the API server lists.
    pub(super) fn listed_pods(&self) -> impl Iterator<Item = (&Arc<str>, &PodState)> {
        self.pods.iter().chain(self.terminating.iter().map(|(name, one)| (name, &one.pod)))
    }

    /// Removes all pods of a node that is gone, and returns how many there were.
    pub(super) fn lose_pods(&mut self, node: &NodeId) -> usize {
        let before = self.pods.len() + self.terminating.len();
        self.pods.retain(|_, pod| pod.node.as_ref() != Some(node));
        self.terminating.retain(|_, one| one.pod.node.as_ref() != Some(node));
        before - self.pods.len() - self.terminating.len()
    }
}
