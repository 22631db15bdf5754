//! Corrects the idle time of Ray nodes. Ray counts from the end of a node's last task, but a pending placement group or
//! headroom (spare capacity) may have needed the node since. The idle timeout should start only when that need ends.

use super::input::PreparedInput;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_model::{Millis, Node, NodeId, WorkloadState};
use ostler_scaling::ray::types::{Decision, KeepReason};

/// For how long the node has been both idle and not needed by pending demand or headroom.
pub(super) fn idle_time(draft: &Draft<'_>, node: &Node) -> Millis {
    let memory = &draft.memory.ray;
    if memory.needed.contains(&node.id) {
        return Millis(0);
    }

    match memory.last_needed_at.elapsed(&node.id, draft.snapshot.now) {
        Some(unneeded_for) => unneeded_for.min(node.idle),
        None => node.idle,
    }
}

/// Stores which nodes the decision keeps for pending demand or headroom, and when that ended for the others.
pub(super) fn update(
    draft: &mut Draft<'_>,
    state: &WorkloadState,
    prepared: &PreparedInput,
    decision: &Decision,
) {
    let needed: BTreeSet<NodeId> = decision
        .kept
        .iter()
        .filter(|(_, reason)| matches!(reason, KeepReason::NeededByDemand | KeepReason::Headroom))
        .filter_map(|&(machine, _)| prepared.input.machines[machine].node.as_ref())
        .map(|node| node.id.clone())
        .collect();

    let memory = &mut draft.memory.ray;
    for node in memory.needed.difference(&needed) {
        memory.last_needed_at.insert(node.clone(), draft.snapshot.now);
    }

    // Once a node has run a task again, Ray's own idle time is the more recent one.
    let idle: BTreeSet<&NodeId> =
        state.nodes.iter().filter(|node| node.idle > Millis(0)).map(|node| &node.id).collect();
    memory.last_needed_at.retain(|node, _| idle.contains(node) && !needed.contains(node));
    memory.needed = needed;
}
