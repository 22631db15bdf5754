//! Measures how long the machines in a recording of a real cluster took to start and to stop. When the recording is
//! replayed, the simulated machines get the same times.

use super::nodes::RecordedNode;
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
pub(super) const OBSERVATION_DELAY: Millis = Millis(500);

/// How long a node takes to start and to stop. Each time is the median over the recorded nodes.
#[derive(Debug, Clone, Copy)]
pub(super) struct NodeTiming {
    /// From pending work to a registered node. It includes the time that the autoscaler took to react.
    pub(super) registration: Millis,
    /// From the node's registration until it is ready.
    pub(super) boot: Millis,
    /// From the end of the last pod on a node that is being removed, until the node is gone.
    pub(super) shutdown: Millis,
    /// Whether `registration` is an assumption, because no node was launched for pending work.
    pub(super) is_assumed: bool,
}

impl NodeTiming {
    /// Computes the medians. `lead_times` says how long work had been pending when a node appeared for it.
    pub(super) fn from_nodes(kind: Kind, nodes: &[RecordedNode], lead_times: Vec<Millis>) -> Self {
        // Only a Kubernetes node registers before it is ready.
        let launched = nodes.iter().filter(|node| node.is_launched);
        let boot_times = launched.filter_map(|node| Some(time_between(node.from, node.ready_at?)));
        let boot = if kind == Kind::Kubernetes {
            median(boot_times.collect()).unwrap_or_default()
        } else {
            Millis(0)
        };

        let stop_time = |node: &RecordedNode| {
            let empty_and_draining_since = node.draining_since?.max(node.emptied_at);
            Some(time_between(empty_and_draining_since, node.to?))
        };
        let stop_times = nodes.iter().filter_map(stop_time);
        let registration = median(lead_times.into_iter().filter(|&time| time <= LEAD_TIME_MAX).collect());

        Self {
            registration: registration.unwrap_or(saturating_sub(ASSUMED_STARTUP, boot)),
            boot,
            shutdown: median(stop_times.collect()).unwrap_or_default(),
            is_assumed: registration.is_none(),
        }
    }

    /// Takes the startup time from the recorded inputs of Ostler's planner, whose record of each machine has the times
    /// of its launch request and of its node running. That is more exact than inferring it from pending work.
    pub(super) fn learn_from(&mut self, passes: &[&Snapshot]) {
        let records = passes.iter().flat_map(|pass| &pass.instances);
        let newest: BTreeMap<&InstanceId, &Instance> = records.map(|record| (record.id(), record)).collect();
        let startup_time = |record: &Instance| {
            let entered =
                |state| record.history().iter().find(|entry| entry.state == state).map(|entry| entry.at);
            Some(entered(StateName::Running)?.since(entered(StateName::Requested)?))
        };
        let Some(startup) = median(newest.into_values().filter_map(startup_time).collect()) else { return };

        self.boot = self.boot.min(startup);
        self.registration = saturating_sub(startup, self.boot);
        self.is_assumed = false;
    }

    /// The time from a launch to a registered node. The simulated Ostler needs [`OBSERVATION_DELAY`] to react, so that
    /// is subtracted.
    pub(super) const fn launch_time(self) -> Millis {
        saturating_sub(self.registration, OBSERVATION_DELAY)
    }

    /// The longest wait that a launch explains: twice the startup time, plus ten seconds. Work that waits for longer is
    /// held up by something else, such as a maximum.
    pub(super) const fn longest_launch_wait(self) -> Millis {
        Millis(Millis::secs(10).0 + 2 * self.startup_time().0)
    }

    /// The time from pending work to a ready node.
    pub(super) const fn startup_time(self) -> Millis {
        Millis(self.registration.0 + self.boot.0)
    }
}

/// `later - earlier`, or zero if that would be negative.
pub(super) const fn time_between(earlier: Millis, later: Millis) -> Millis {
    Millis(later.0.saturating_sub(earlier.0))
}

/// `time` less `duration`, or zero if that would be negative.
pub(super) const fn saturating_sub(time: Millis, duration: Millis) -> Millis {
    Millis(time.0.saturating_sub(duration.0))
}

pub(crate) fn hours(span: Millis) -> f64 {
    span.0 as f64 / 3_600_000.0
}

/// The middle value, or the higher of the two middle ones. `None` for an empty list.
pub(super) fn median(mut spans: Vec<Millis>) -> Option<Millis> {
    spans.sort_unstable();
    spans.get(spans.len() / 2).copied()
}
