//! Operations on the simulated Ray cluster that only the replay of a recording needs. A recording holds the nodes and
//! the demand of a real cluster over time, and its replay shows how Ostler would have scaled that cluster.

use super::{SimRay, Work, WorkKind, WorkState};
use crate::recorded::hours;
use ostler_model::{Millis, NodeId, Resources, Shape, Timestamp};
use ostler_savings::Usage;

impl SimRay {
    /// Removes finished work and keeps only its waiting time and usage, so that a long recording does not slow down.
    pub(crate) fn archive_finished_work(&mut self, now: Timestamp) {
        // The id of a pending placement group is its index in `work`, so nothing before the last one may be removed.
        let is_pending_gang = |work: &Work| {
            matches!((&work.kind, &work.state), (WorkKind::PlacementGroup { .. }, WorkState::Waiting))
        };
        let first_removable = self.work.iter().rposition(is_pending_gang).map_or(0, |index| index + 1);

        for work in self.work.extract_if(first_removable.., |work| work.is_done()) {
            if let Some(started) = work.started_at {
                self.archived_waits.push(started.since(work.submitted_at));
            }
            self.archived_usage += work.usage(now);
        }
        self.first_unfinished = self.first_unfinished.min(first_removable);
        self.first_pending = self.first_pending.min(first_removable);
    }

    /// The requested resource-hours of all work that has run so far.
    pub(crate) fn usage(&self, now: Timestamp) -> Usage {
        self.archived_usage + self.work.iter().map(|work| work.usage(now)).sum()
    }

    /// Starts or ends an actor that requests no resources, and only keeps the node from being idle.
    pub(crate) fn set_pinned(&mut self, node: &NodeId, is_pinned: bool, now: Timestamp) {
        let Some(node) = self.nodes.get_mut(node) else { return };
        let actor = Shape { resources: Resources::default(), selectors: Vec::new() };

        if is_pinned { node.allocate(&actor) } else { node.release(&actor, now) }
    }
}

impl Work {
    /// The requested resources times the hours for which the current attempt has run.
    fn usage(&self, now: Timestamp) -> Usage {
        let remaining = match self.state {
            WorkState::Waiting => self.duration,
            WorkState::Running { until, .. } => until.since(now),
            WorkState::Done { .. } => Millis(0),
        };
        self.kind.requests().times(hours(self.duration) - hours(remaining))
    }
}

impl WorkKind {
    /// The resources that work of this kind occupies while it runs.
    pub(crate) fn requests(&self) -> Usage {
        match self {
            Self::Task(shape) => Usage::from_resources(&shape.resources),
            Self::PlacementGroup { shape, count, .. } => {
                Usage::from_resources(&shape.resources).times(*count as f64)
            }
            Self::RequestResources { .. } => Usage::default(),
        }
    }
}
