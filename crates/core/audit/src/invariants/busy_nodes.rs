//! The invariant `busy_nodes_stay`: a busy node is removed only for a cause that allows it, and is always drained
//! first.
//!
//! A *transition* is a step of the plan that changes the state of Ostler's record of a machine. Polars workers, and all
//! machines after the deadline of `ostler down`, are terminated without a drain.

use crate::replay::{ReplayedPlan, Transition};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::{InstanceId, NodeStatus, RemovalCause};

/// Reports busy nodes that are drained as if they were idle, Ray nodes whose consolidation could lose work, and running
/// machines that are terminated without a drain.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    replay.transitions().filter_map(|transition| check_transition(replay, transition)).collect()
}

/// Returns a message if the transition violates the invariant.
fn check_transition(replay: &ReplayedPlan<'_>, transition: Transition<'_>) -> Option<String> {
    let id = &transition.step.instance;
    let policy = &replay.snapshot.policy;
    match (transition.event, transition.from) {
        // An underused Ray node is closed, and then removed as idle.
        (Event::DrainRequested { cause: RemovalCause::Consolidated, .. }, State::Running { .. })
            if policy.ray().is_some() =>
        {
            Some(format!("{id} would be consolidated, although that could cost work"))
        }
        // Without a deadline, a Ray node is drained only if nothing would be lost.
        (Event::DrainRequested { cause, deadline: None, .. }, State::Running { node, .. })
            if policy.ray().is_some()
                && !policy.is_ray_exact()
                && replay.nodes.get(node).is_some_and(|node| node.holds_results()) =>
        {
            Some(format!("{id} holds results and would be drained as {cause}"))
        }
        (Event::DrainRequested { cause, .. }, State::Running { node, .. }) => {
            // An idle node has the status `Idle`, so `Running` means that it has work.
            let is_busy = replay.nodes.get(node).is_some_and(|node| node.status == NodeStatus::Running);
            if !is_busy || may_drain_busy_node(replay, id, *cause) {
                return None;
            }
            Some(format!("{id} is busy and would be drained as {cause}"))
        }
        // Polars workers are not drained, because the scheduler's request says which of them may be removed.
        (Event::TerminationRequested { .. }, State::Running { .. }) if policy.polars().is_some() => None,
        (Event::TerminationRequested { cause: RemovalCause::Shutdown }, _) if replay.shutdown_is_due() => {
            None
        }
        // Otherwise, a machine may be terminated only after its node has been observed as drained or gone.
        (Event::TerminationRequested { cause }, State::Running { .. } | State::Draining { .. }) => {
            Some(format!("{id} runs and would be terminated as {cause} without a drain"))
        }
        _ => None,
    }
}

/// Whether the cause justifies draining a node that has work. `Asked` is a request of an operator or a scheduler, and
/// `PoolGone` means that the pool is no longer configured.
fn may_drain_busy_node(replay: &ReplayedPlan<'_>, id: &InstanceId, cause: RemovalCause) -> bool {
    match cause {
        RemovalCause::MaxPerPool
        | RemovalCause::MaxTotal
        | RemovalCause::Outdated
        | RemovalCause::Expired
        | RemovalCause::Broken
        | RemovalCause::RemovedFromConfig
        | RemovalCause::Requested
        | RemovalCause::Shutdown => true,
        // These causes move the pods of a Kubernetes node to other nodes.
        RemovalCause::Underused | RemovalCause::Consolidated | RemovalCause::Unready => true,
        // The provider's listing must confirm the interruption.
        RemovalCause::Reclaimed => {
            replay.before.get(id).is_some_and(|record| replay.notice(record).is_some())
        }
        _ => false,
    }
}
