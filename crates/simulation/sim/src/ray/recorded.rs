//! What the simulation of a recording needs of the cluster, beyond the events of a scenario.

use super::{Kind, Stage, VirtualRay, Work};
use crate::recorded::hours;
use ostler_model::{Millis, NodeId, Resources, Shape, Timestamp};
use ostler_savings::Usage;

impl VirtualRay {
    /// Keeps only the waits and the usage of work that is over, so that a long recording does not slow the cluster down.
    pub(crate) fn put_away_finished_work(&mut self, now: Timestamp) {
        // A placement group that waits is known to Ostler by its place in the list.
        let is_known = |work: &Work| matches!((&work.kind, &work.stage), (Kind::Gang { .. }, Stage::Waiting));
        let fixed = self.work.iter().rposition(is_known).map_or(0, |place| place + 1);

        for work in self.work.extract_if(fixed.., |work| work.is_done()) {
            self.put_away.extend(work.started.map(|started| started.since(work.arrives)));
            self.put_away_usage += work.usage(now);
        }
        self.open = self.open.min(fixed);
        self.started = self.started.min(fixed);
    }

    /// The requested resource-hours that have run.
    pub(crate) fn usage(&self, now: Timestamp) -> Usage {
        self.put_away_usage + self.work.iter().map(|work| work.usage(now)).sum()
    }

    /// Starts or ends an actor without resources on the node.
    pub(crate) fn set_pinned(&mut self, node: &NodeId, is_pinned: bool, now: Timestamp) {
        let Some(node) = self.nodes.get_mut(node) else { return };
        let actor = Shape { resources: Resources::default(), selectors: Vec::new() };

        if is_pinned { node.take(&actor) } else { node.give_back(&actor, now) }
    }
}

impl Work {
    fn usage(&self, now: Timestamp) -> Usage {
        let left = match self.stage {
            Stage::Waiting => self.lasts,
            Stage::Running { until, .. } => until.since(now),
            Stage::Done { .. } => Millis(0),
        };
        self.kind.requests().times(hours(self.lasts) - hours(left))
    }
}

impl Kind {
    /// What it takes while it runs.
    pub(crate) fn requests(&self) -> Usage {
        match self {
            Self::Task(shape) => Usage::of(&shape.resources),
            Self::Gang { shape, count, .. } => Usage::of(&shape.resources).times(*count as f64),
            Self::Floor { .. } => Usage::default(),
        }
    }
}
