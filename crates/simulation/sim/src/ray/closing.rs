//! Closed nodes of the simulated Ray cluster. Ostler closes a node by resizing it to the CPUs that it has in use, and
//! repeats that for the CPUs that finished work frees.

use super::{SimRay, WorkKind, WorkState, hybrid};
use ostler_model::{Millis, NodeId, Timestamp};
use ostler_planner::{HoldReason, Report};
use std::collections::BTreeSet;

/// How long after its next poll was due Ostler stops closing nodes, because it has crashed or cannot reach the head.
const CLOSING_OUTLASTS_POLL: Millis = Millis::secs(5);

impl SimRay {
    /// Closes the nodes that a plan's report lists, and reopens all others.
    pub(crate) fn apply_report(&mut self, now: Timestamp, report: &Report) {
        if !self.faults.is_head_reachable(now) || matches!(report.hold, Some(HoldReason::Unobserved { .. })) {
            return;
        }
        for node in self.nodes.values_mut() {
            if report.closed_nodes.contains(&node.id) {
                node.close();
            } else {
                node.reopen(now);
            }
        }
    }

    /// Takes the freed CPUs away from the closed nodes, unless Ostler has stopped observing the cluster. The nodes in
    /// `too_late` give theirs to queued tasks first.
    pub(super) fn repeat_closing(&mut self, now: Timestamp, too_late: &[NodeId]) {
        if now > self.last_observed_at + self.speed.poll + CLOSING_OUTLASTS_POLL {
            return;
        }
        for node in self.nodes.values_mut().filter(|node| node.is_closed && !too_late.contains(&node.id)) {
            node.close();
        }
    }

    /// The nodes on which tasks have been waiting since an earlier step, as far as that matters for closed nodes.
    pub(super) fn nodes_with_queue(&self, now: Timestamp) -> Vec<NodeId> {
        if !self.nodes.values().any(|node| node.is_closed) {
            return Vec::new();
        }

        let mut shapes = BTreeSet::new();
        for work in &self.work[self.first_pending..] {
            if let (WorkKind::Task(shape), WorkState::Waiting) = (&work.kind, &work.state)
                && work.submitted_at < self.last_step_at
            {
                shapes.insert(shape);
            }
        }
        shapes.into_iter().flat_map(|shape| hybrid::queueing_nodes(&self.nodes, shape, now)).collect()
    }
}
