//! Detects that a whole Ray cluster has been idle for the time set in `idle_stop`.
//!
//! The step first reports a warning, and then that the cluster is due to stop. The daemon reacts to the latter by
//! running the user's stop command.

use crate::draft::Draft;
use crate::memory::Idle;
use crate::plan::Subject;
use crate::reason::Reason;
use ostler_model::{Millis, Node, NodeStatus, Timestamp, WorkloadState};

/// Updates the cluster's idle timer, and reports an upcoming or due stop.
pub(crate) fn report_idle_cluster(draft: &mut Draft<'_>, state: &WorkloadState, observed_at: Timestamp) {
    let now = draft.snapshot.now;
    // The timer is taken out of the memory, so each early return below resets it.
    let previous_timer = draft.memory.ray.idle.take();
    let Some(settings) = draft.snapshot.policy.ray().and_then(|ray| ray.idle_stop) else { return };

    // Never stop a cluster while scaling is on hold or paused, or while an operator protects one of its nodes.
    let overrides = &draft.memory.overrides;
    if draft.report.hold.is_some() || !overrides.protected.is_empty() || overrides.is_paused_in_any_way() {
        return;
    }
    let Some(idle_for) = cluster_idle_time(state) else { return };

    // Start a new timer if Ray's idle times show that work ran between two observations.
    let last_busy_at = observed_at - idle_for;
    let mut timer = match previous_timer {
        Some(timer) if last_busy_at <= timer.since => timer,
        _ => Idle { since: now, warned_at: None },
    };

    // The warning is due one warning period before the stop: after 50 minutes if `after` is 60 and `warning` is 10.
    let since = timer.since;
    if now + settings.warning >= since + settings.after {
        timer.warned_at.get_or_insert(now);
    } else {
        timer.warned_at = None;
    }
    draft.memory.ray.idle = Some(timer);

    // Users get the full warning period, even if Ostler was not running when the warning was due.
    let Some(warned_at) = timer.warned_at else { return };
    let stop_at = (warned_at + settings.warning).max(since + settings.after);
    let reason = if observed_at < stop_at {
        Reason::IdleWarning { since, at: stop_at }
    } else {
        Reason::IdleStop { since }
    };
    draft.warn(Subject::Workload, reason);
}

/// How long all nodes have been idle. `None` if any work is running or pending, or if part of the state was unreadable.
fn cluster_idle_time(state: &WorkloadState) -> Option<Millis> {
    let demand = &state.demand;
    let mut requests =
        demand.tasks.iter().chain(demand.explicit_requests.iter().flat_map(|request| &request.tasks));
    let has_demand = requests.any(|task| task.count > 0) || !demand.gangs.is_empty();
    if has_demand || !state.skipped.is_empty() || !state.nodes.iter().all(allows_stop) {
        return None;
    }
    state.nodes.iter().filter(|node| node.status == NodeStatus::Idle).map(|node| node.idle).min()
}

/// Whether nothing on the node stands in the way of stopping the cluster.
fn allows_stop(node: &Node) -> bool {
    match node.status {
        // Users protect a node with the label `ostler.dev/keep=true`.
        NodeStatus::Idle => !node.is_marked_keep(),
        // The status of a draining node does not show whether it is busy, but its free resources do.
        NodeStatus::Draining => node.total.iter().all(|(name, amount)| node.available.get(name) >= amount),
        NodeStatus::Drained | NodeStatus::Dead => true,
        _ => false,
    }
}
