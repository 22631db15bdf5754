//! Measures how long the recorded machines took to start and to stop. The simulated machines get the same times.

use super::nodes::NodeLife;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, Millis};
use ostler_planner::Snapshot;
use ostler_wire::changes::Kind;
use std::collections::BTreeMap;

/// The time from pending work to a ready node, if the recording has no launch that shows it.
const ASSUMED_STARTUP: Millis = Millis::secs(60);
/// If work has waited for longer than this when its node appears, a maximum or a quota held it up, not the launch.
const LEAD_TIME_MAX: Millis = Millis::secs(900);
/// The time from a change in the simulated cluster until Ostler observes it.
pub(super) const NOTICE: Millis = Millis(500);

/// How long a node takes to start and to stop. Each time is the median over the recorded nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timing {
    /// From pending work to a registered node. It includes the time that the autoscaler took to react.
    pub(super) appears: Millis,
    /// From the node's registration until it is ready.
    pub(super) boots: Millis,
    /// From the end of the last pod on a node that is being removed, until the node is gone.
    pub(super) stops: Millis,
    /// Whether `appears` is an assumption, because no node was launched for pending work.
    pub(super) is_assumed: bool,
}

impl Timing {
    /// Computes the medians. `lead_times` says how long work had been pending when a node appeared for it.
    pub(super) fn observed(kind: Kind, nodes: &[NodeLife], lead_times: Vec<Millis>) -> Self {
        // Only a Kubernetes node registers before it is ready.
        let launched = nodes.iter().filter(|node| node.is_launched);
        let boot_times = launched.filter_map(|node| Some(between(node.from, node.ready_at?)));
        let boots = if kind == Kind::Kubernetes {
            median(boot_times.collect()).unwrap_or_default()
        } else {
            Millis(0)
        };

        let stop_times =
            nodes.iter().filter_map(|node| Some(between(node.leaving_since?.max(node.emptied_at), node.to?)));
        let appears = median(lead_times.into_iter().filter(|&time| time <= LEAD_TIME_MAX).collect());

        Self {
            appears: appears.unwrap_or(between(boots, ASSUMED_STARTUP)),
            boots,
            stops: median(stop_times.collect()).unwrap_or_default(),
            is_assumed: appears.is_none(),
        }
    }

    /// Takes the startup time from Ostler's instance records, which is more exact than inferring it from pending work.
    pub(super) fn learn_from(&mut self, passes: &[&Snapshot]) {
        let records = passes.iter().flat_map(|pass| &pass.instances);
        let newest: BTreeMap<&InstanceId, &Instance> = records.map(|record| (record.id(), record)).collect();
        let startup_time = |record: &Instance| {
            let entered =
                |state| record.history().iter().find(|entry| entry.state == state).map(|entry| entry.at);
            Some(entered(StateName::Running)?.since(entered(StateName::Requested)?))
        };
        let Some(startup) = median(newest.into_values().filter_map(startup_time).collect()) else { return };

        self.boots = self.boots.min(startup);
        self.appears = between(self.boots, startup);
        self.is_assumed = false;
    }

    /// The time from a launch to a registered node.
    pub(super) const fn launch(self) -> Millis {
        between(NOTICE, self.appears)
    }

    /// The longest wait that a launch explains: twice the startup time, plus ten seconds. Work that waits for longer is
    /// held up by something else, such as a maximum.
    pub(super) const fn patience(self) -> Millis {
        Millis(Millis::secs(10).0 + 2 * self.start().0)
    }

    /// The time from pending work to a ready node.
    pub(super) const fn start(self) -> Millis {
        Millis(self.appears.0 + self.boots.0)
    }
}

/// `later - earlier`, or zero if that would be negative.
pub(super) const fn between(earlier: Millis, later: Millis) -> Millis {
    Millis(later.0.saturating_sub(earlier.0))
}

pub(crate) fn hours(span: Millis) -> f64 {
    span.0 as f64 / 3_600_000.0
}

/// The middle value, or the higher of the two middle ones. `None` for an empty list.
pub(super) fn median(mut spans: Vec<Millis>) -> Option<Millis> {
    spans.sort_unstable();
    spans.get(spans.len() / 2).copied()
}
