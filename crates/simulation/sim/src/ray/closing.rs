//! Closed nodes of the simulated Ray cluster. Ostler closes a node by resizing it to the CPUs that it has in use, and
//! repeats that for the CPUs that finished work frees.

use super::{SimRay, WorkKind, WorkState};
use ostler_model::{Millis, Timestamp};
use ostler_planner::{HoldReason, Report};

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

    /// Takes the freed CPUs away from the closed nodes, unless Ostler has stopped observing the cluster.
    pub(super) fn repeat_closing(&mut self, now: Timestamp) {
        if now > self.last_observed_at + self.speed.poll + CLOSING_OUTLASTS_POLL {
            return;
        }
        for node in self.nodes.values_mut().filter(|node| node.is_closed) {
            node.close();
        }
    }

    /// Whether tasks have been waiting since an earlier step. Ray queues those on full nodes, closed ones too, and
    /// starts them there as soon as CPUs are freed.
    pub(super) fn has_queued_tasks(&self) -> bool {
        self.work[self.first_pending..].iter().any(|work| {
            matches!((&work.kind, &work.state), (WorkKind::Task(_), WorkState::Waiting))
                && work.submitted_at < self.last_step_at
        })
    }
}
