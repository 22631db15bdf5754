//! Says when a whole Ray cluster has been idle for long enough. The daemon then runs the user's command.

use crate::draft::Draft;
use crate::memory::Idle;
use crate::plan::Subject;
use crate::reason::Reason;
use ostler_model::{Millis, Node, NodeStatus, Timestamp, WorkloadState};

/// The warning always has its full time, also if Ostler was not running when it was due.
pub(crate) fn idle_stop(draft: &mut Draft<'_>, state: &WorkloadState, seen_at: Timestamp) {
    let (now, known) = (draft.snapshot.now, draft.memory.ray.idle.take());
    let Some(stop) = draft.snapshot.policy.ray().and_then(|ray| ray.idle_stop) else { return };
    let overrides = &draft.memory.overrides;
    let may_stop = draft.report.hold.is_none() && overrides.protected.is_empty() && !overrides.has_a_pause();
    let Some(span) = idle_for(state).filter(|_| may_stop) else { return };
    // Work may have come and gone between two observations.
    let known = known.filter(|known| seen_at - span <= known.since);
    let since = known.map_or(now, |known| known.since);
    let warns = now + stop.warning >= since + stop.after;
    let warned_at = warns.then(|| known.and_then(|known| known.warned_at).unwrap_or(now));
    draft.memory.ray.idle = Some(Idle { since, warned_at });
    if let Some(warned_at) = warned_at {
        let at = (warned_at + stop.warning).max(since + stop.after);
        let reason =
            if seen_at < at { Reason::IdleWarning { since, at } } else { Reason::IdleStop { since } };
        draft.warn(Subject::Workload, reason);
    }
}

/// For how long no node has worked. `None` if anything runs, waits or cannot be read.
fn idle_for(state: &WorkloadState) -> Option<Millis> {
    let demand = &state.demand;
    let mut requests = demand.tasks.iter().chain(demand.floors.iter().flat_map(|floor| &floor.tasks));
    if requests.any(|task| task.count > 0) || !demand.gangs.is_empty() || !state.skipped.is_empty() {
        return None;
    }
    let is_unused = |node: &Node| match node.status {
        NodeStatus::Idle => !node.is_marked_keep(),
        NodeStatus::Draining => node.total.iter().all(|(name, amount)| node.available.get(name) >= amount),
        status => matches!(status, NodeStatus::Drained | NodeStatus::Dead),
    };
    let idle = state.nodes.iter().filter(|node| node.status == NodeStatus::Idle);
    idle.map(|node| node.idle).min().filter(|_| state.nodes.iter().all(is_unused))
}
