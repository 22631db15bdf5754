//! The last step of Ray's scheduler: terminates the nodes that have been idle for longer than their timeout.
//!
//! The GCS reports the idle time of running nodes. For pending nodes, which are not running yet, this module keeps
//! timers in [`Memory`], the state that is passed from one decision to the next.

use alloc::borrow::ToOwned;
use alloc::vec::Vec;

use super::context::{ListEntry, NodeStatus, ScheduleContext, SchedulingNode};
use super::decision::{Memory, TerminationCause};
use super::input::InstanceStatus;
use super::limits::TerminationRank;

/// Terminates unneeded workers whose idle timeout has passed, in the order of [`TerminationRank`]. No node type falls
/// below its `min_workers`, toward which the nodes to launch count too.
pub(super) fn terminate_idle(ctx: &mut ScheduleContext<'_, '_>) {
    let mut counts = ctx.node_counts_by_type();
    let mut expired: Vec<ListEntry> = ctx
        .entries
        .iter()
        .copied()
        .filter(|&entry| {
            is_unneeded_worker(ctx, ctx.node(entry)) && is_past_idle_timeout(ctx, ctx.node(entry))
        })
        .collect();
    expired.sort_by_cached_key(|&entry| TerminationRank::new(ctx, entry));

    for entry in expired {
        let node_type = ctx.node(entry).node_type;
        let min_workers = ctx.type_config(node_type).map_or(0, |config| config.min_workers);
        if counts[node_type as usize] > min_workers {
            counts[node_type as usize] -= 1;
            let node = &mut ctx.nodes[entry.node as usize];
            node.status = NodeStatus::ToTerminate(TerminationCause::Idle { idle_ms: node.idle_ms });
        }
    }
}

/// Whether the node is a worker that is kept so far, but has received no requests in this decision.
fn is_unneeded_worker(ctx: &ScheduleContext<'_, '_>, node: &SchedulingNode) -> bool {
    node.status == NodeStatus::Schedulable && !node.is_head && !ctx.has_placed_requests(node)
}

/// Whether the node has been idle for longer than its timeout. Pending nodes have a timeout of their own.
fn is_past_idle_timeout(ctx: &ScheduleContext<'_, '_>, node: &SchedulingNode) -> bool {
    let timeout_s = if cancellation_order(node).is_some() {
        ctx.input.pending_idle.map(|pending_idle| pending_idle.timeout_s)
    } else {
        ctx.type_config(node.node_type).and_then(|config| config.idle_timeout_s).or(ctx.input.idle_timeout_s)
    };
    timeout_s.is_some_and(|timeout_s| node.idle_ms as f64 > timeout_s * 1000.0)
}

/// For a pending node that can be terminated without a drain, a key that is lowest for the cheapest to cancel. `None`
/// for all other nodes, including `Requested` ones, because a request to the provider cannot be recalled.
fn cancellation_order(node: &SchedulingNode) -> Option<u8> {
    match node.instance_status? {
        InstanceStatus::Queued => Some(0),
        InstanceStatus::Allocated => Some(1),
        InstanceStatus::Installing => Some(2),
        _ => None,
    }
}

/// Sets the idle time of unneeded pending nodes from the timers in `memory`, and starts or drops timers as needed. Does
/// nothing if no timeout for pending nodes is configured.
///
/// Timers belong to a node type, not to a node, because it is arbitrary which of several equal nodes receives demand.
/// The oldest timer is applied to the node that is cheapest to cancel.
pub(super) fn update_pending_timers(ctx: &mut ScheduleContext<'_, '_>, memory: &mut Memory) {
    let Some(pending_idle) = ctx.input.pending_idle else { return };

    let mut unneeded_by_type = alloc::vec![Vec::new(); ctx.type_count];
    for &entry in &ctx.entries {
        let node = ctx.node(entry);
        if cancellation_order(node).is_some() && is_unneeded_worker(ctx, node) {
            unneeded_by_type[node.node_type as usize].push(entry);
        }
    }

    let mut old_timers = core::mem::take(&mut memory.unneeded_since_s);
    for (node_type, mut entries) in unneeded_by_type.into_iter().enumerate() {
        let Some(config) = ctx.type_config(node_type as u32) else { continue };
        if entries.is_empty() {
            continue;
        }
        entries.sort_by_key(|&entry| cancellation_order(ctx.node(entry)));

        // Keep one timer for each unneeded node, oldest first. For example, at time 90 the timers [10, 40] become
        // [10, 40, 90] for three nodes, and [10] for one.
        let mut timers = old_timers.remove(config.name).unwrap_or_default();
        timers.resize(entries.len(), pending_idle.now_s);
        for (entry, since_s) in entries.into_iter().zip(&timers) {
            ctx.nodes[entry.node as usize].idle_ms = ((pending_idle.now_s - since_s) * 1000.0) as i64;
        }
        memory.unneeded_since_s.insert(config.name.to_owned(), timers);
    }
}

/// Drops the oldest timer for each pending node that is terminated as idle, so that no other node inherits it.
pub(super) fn drop_timers_of_terminated(ctx: &ScheduleContext<'_, '_>, memory: &mut Memory) {
    if ctx.input.pending_idle.is_none() {
        return;
    }
    for &entry in &ctx.entries {
        let node = ctx.node(entry);
        if matches!(node.status, NodeStatus::ToTerminate(TerminationCause::Idle { .. }))
            && cancellation_order(node).is_some()
            && let Some(config) = ctx.type_config(node.node_type)
            && let Some(timers) = memory.unneeded_since_s.get_mut(config.name)
            && !timers.is_empty()
        {
            timers.remove(0);
        }
    }
}
