//! How long machines took to come and to go. Ostler's are given the same times.

use super::nodes::NodeLife;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Millis};
use ostler_planner::Snapshot;
use ostler_wire::changes::Kind;
use std::collections::BTreeMap;

/// A recording in which no node came for waiting work does not show how long that takes.
const ASSUMED_START: Millis = Millis::secs(60);

/// Work that has waited for longer than this when its node appears was kept waiting by a maximum or a quota.
const LAUNCH_MAX: Millis = Millis::secs(900);
/// The time from a change to Ostler's look at it.
pub(super) const NOTICE: Millis = Millis(500);

/// Medians over all nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    /// From work that waits to a node that exists. It includes the time that the autoscaler took to notice.
    pub(super) appears: Millis,
    /// From then until the node is ready.
    pub(super) boots: Millis,
    /// From the last pod's end on a node that is being removed, until the node is gone.
    pub(super) stops: Millis,
    pub(super) is_assumed: bool,
}

impl Timing {
    /// `leads` are the times for which work had waited when a node appeared for it.
    pub(super) fn observed(kind: Kind, nodes: &[NodeLife], leads: Vec<Millis>) -> Self {
        let new = nodes.iter().filter(|node| node.is_launched);
        let boots = median(new.filter_map(|node| Some(between(node.from, node.ready_at?))).collect());
        let stops =
            nodes.iter().filter_map(|node| Some(between(node.leaving_since?.max(node.emptied_at), node.to?)));
        let appears = median(leads.into_iter().filter(|&lead| lead <= LAUNCH_MAX).collect());

        let boots = boots.filter(|_| kind == Kind::Kubernetes).unwrap_or_default();
        Self {
            appears: appears.unwrap_or(between(boots, ASSUMED_START)),
            boots,
            stops: median(stops.collect()).unwrap_or_default(),
            is_assumed: appears.is_none(),
        }
    }

    /// Ostler's records have the time of each launch, so nothing needs to be inferred from waiting work.
    pub(super) fn learn_from(&mut self, passes: &[&Snapshot]) {
        let records = passes.iter().flat_map(|pass| &pass.instances);
        let newest: BTreeMap<&InstanceId, &Instance> = records.map(|record| (record.id(), record)).collect();
        let took = |record: &Instance| {
            let entered =
                |state| record.history().iter().find(|entry| entry.state == state).map(|entry| entry.at);
            Some(entered(StateName::Running)?.since(entered(StateName::Requested)?))
        };
        let Some(whole) = median(newest.into_values().filter_map(took).collect()) else { return };

        self.boots = self.boots.min(whole);
        self.appears = between(self.boots, whole);
        self.is_assumed = false;
    }

    /// From a launch to a node that exists.
    pub(super) const fn launch(self) -> Millis {
        between(NOTICE, self.appears)
    }

    /// Work that waits for longer than this does not wait for a launch.
    pub(super) const fn patience(self) -> Millis {
        Millis(Millis::secs(10).0 + 2 * self.start().0)
    }

    /// From work that waits to a node that is ready.
    pub(super) const fn start(self) -> Millis {
        Millis(self.appears.0 + self.boots.0)
    }
}

/// Zero if `later` is not.
pub(super) const fn between(earlier: Millis, later: Millis) -> Millis {
    Millis(later.0.saturating_sub(earlier.0))
}

pub(crate) fn hours(span: Millis) -> f64 {
    span.0 as f64 / 3_600_000.0
}

pub(super) fn median(mut spans: Vec<Millis>) -> Option<Millis> {
    spans.sort_unstable();
    spans.get(spans.len() / 2).copied()
}
