//! The steps of Ray's scheduler that enforce the configuration before any demand is placed: terminating outdated nodes,
//! `min_workers`, the maximum of each node type, and the maximum of the cluster.
//!
//! Each step also reorders the node list (`ctx.entries`) as Ray does, because that order breaks ties later. A
//! [`ListEntry`] points to a node in `ctx.nodes`. For an existing node, the entry's `id` is the index of its instance.

use alloc::vec::Vec;
use core::cmp::Reverse;

use super::context::{ListEntry, NodeStatus, ScheduleContext};
use super::decision::TerminationCause;
use super::input::{InstanceStatus, Node};
use super::score::OrderedFloat;

/// Terminates the workers whose node type is no longer configured, or has another launch configuration now. A type with
/// an empty hash is never outdated. Does nothing if `disable_launch_config_check` is set.
pub(super) fn terminate_outdated(ctx: &mut ScheduleContext<'_, '_>) {
    if ctx.input.disable_launch_config_check {
        return;
    }
    for position in 0..ctx.entries.len() {
        let entry = ctx.entries[position];
        let node = ctx.node(entry);
        let is_outdated = ctx.type_config(node.node_type).is_none_or(|config| {
            !config.launch_config_hash.is_empty()
                && config.launch_config_hash != launch_config_hash(ctx, entry)
        });
        if node.status == NodeStatus::Schedulable && !node.is_head && is_outdated {
            ctx.nodes[entry.node as usize].status = NodeStatus::ToTerminate(TerminationCause::Outdated);
        }
    }
}

/// The hash of a node's launch configuration. It is empty for a node that is not running, unless
/// [`knows_launch_config`](super::Input::knows_launch_config) is set.
fn launch_config_hash<'a>(ctx: &ScheduleContext<'_, 'a>, entry: ListEntry) -> &'a str {
    match ctx.input.instances.get(entry.id as usize) {
        Some(instance) if instance.status == InstanceStatus::Running || ctx.input.knows_launch_config => {
            instance.launch_config_hash
        }
        _ => "",
    }
}

/// Inserts new nodes at the front of the node list until each node type has its `min_workers`. As in Ray, the new
/// entries of one type share a single node object.
pub(super) fn enforce_min_workers(ctx: &mut ScheduleContext<'_, '_>) {
    let counts = ctx.node_counts_by_type();
    let mut entries = Vec::new();
    for node_type in ctx.usable_types() {
        let missing =
            ctx.input.node_types[node_type as usize].min_workers.saturating_sub(counts[node_type as usize]);
        if missing == 0 {
            continue;
        }

        let shared_node = ctx.nodes.len() as u32;
        let node = ctx.node_to_launch(node_type);
        ctx.nodes.push(node);
        for _ in 0..missing {
            entries.push(ListEntry { id: ctx.next_new_node_id(node_type), node: shared_node });
        }
    }
    entries.append(&mut ctx.entries);
    ctx.entries = entries;
}

/// Terminates the nodes above the maximum of their type. Afterwards, the node list has the nodes to terminate first,
/// and then the others grouped by type.
pub(super) fn enforce_max_per_type(ctx: &mut ScheduleContext<'_, '_>) {
    let (mut terminating, remaining) = partition_by_termination(ctx);

    // Ray visits the types in the order in which they first appear in the list.
    let mut type_order: Vec<u32> = Vec::new();
    let mut entries_by_type = alloc::vec![Vec::new(); ctx.type_count];
    for entry in remaining {
        let node_type = ctx.node(entry).node_type;
        if entries_by_type[node_type as usize].is_empty() {
            type_order.push(node_type);
        }
        entries_by_type[node_type as usize].push(entry);
    }

    let mut kept = Vec::new();
    for node_type in type_order {
        let mut entries = core::mem::take(&mut entries_by_type[node_type as usize]);
        // A type has no configuration here only if it was left out of the decision because Ray would raise an exception
        // on it. Such a type has no maximum. Nodes of unknown types are already terminated or left out.
        let max = ctx.type_config(node_type).map_or(u64::MAX, |config| ctx.input.max_nodes_of(config));
        let excess = (entries.len() as u64).saturating_sub(max);
        if excess > 0 {
            terminating.extend(terminate_lowest_ranked(
                ctx,
                &mut entries,
                excess as usize,
                TerminationCause::MaxNodesPerPool { max },
            ));
        }
        kept.extend(entries);
    }
    terminating.extend(kept);
    ctx.entries = terminating;
}

/// Terminates the nodes above the cluster's maximum, and moves all nodes to terminate to the front of the list. If the
/// maximum is not exceeded, the order is unchanged. As in Ray, a maximum of 0 means no limit in this step.
pub(super) fn enforce_max_nodes(ctx: &mut ScheduleContext<'_, '_>) {
    let (mut terminating, mut remaining) = partition_by_termination(ctx);
    let max = ctx.input.max_nodes.filter(|&max| max > 0).unwrap_or(u64::MAX);
    let excess = (remaining.len() as u64).saturating_sub(max);
    if excess == 0 {
        return;
    }
    terminating.extend(terminate_lowest_ranked(
        ctx,
        &mut remaining,
        excess as usize,
        TerminationCause::MaxNodes { max },
    ));
    terminating.extend(remaining);
    ctx.entries = terminating;
}

/// Splits the node list into the nodes that are to be terminated, and the others.
fn partition_by_termination(ctx: &ScheduleContext<'_, '_>) -> (Vec<ListEntry>, Vec<ListEntry>) {
    ctx.entries.iter().partition(|&&entry| ctx.node(entry).is_to_terminate())
}

/// Sorts `entries` by [`TerminationRank`], and terminates, removes and returns the first `count`. The head is never
/// terminated, and moves to the end of `entries`.
fn terminate_lowest_ranked(
    ctx: &mut ScheduleContext<'_, '_>,
    entries: &mut Vec<ListEntry>,
    count: usize,
    cause: TerminationCause,
) -> Vec<ListEntry> {
    entries.sort_by_cached_key(|&entry| TerminationRank::new(ctx, entry));
    let head_position = entries.iter().position(|&entry| ctx.node(entry).is_head);
    let head = head_position.map(|position| entries.remove(position));

    let terminated: Vec<ListEntry> = entries.drain(..count.min(entries.len())).collect();
    entries.extend(head);
    for entry in &terminated {
        ctx.nodes[entry.node as usize].status = NodeStatus::ToTerminate(cause);
    }
    terminated
}

/// Ray's sort key for terminations. The fields are compared in order, and the lowest rank is terminated first: nodes on
/// which Ray is not running, then those that have been idle the longest, then the least utilized.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TerminationRank {
    is_running_ray: bool,
    idle_ms: Reverse<i64>,
    mean_utilization: OrderedFloat,
}

impl TerminationRank {
    pub(super) fn new(ctx: &ScheduleContext<'_, '_>, entry: ListEntry) -> Self {
        let node = ctx.node(entry);
        let instance = node.instance.map(|index| &ctx.input.instances[index as usize]);
        let running = instance.filter(|instance| instance.status == InstanceStatus::Running);
        let utilization = running.and_then(|instance| instance.node.as_ref()).map_or(0.0, mean_utilization);
        Self {
            is_running_ray: running.is_some_and(|instance| instance.has_ray_node_id),
            idle_ms: Reverse(node.idle_ms),
            // Adding 0.0 turns -0.0 into 0.0.
            mean_utilization: OrderedFloat(utilization + 0.0),
        }
    }
}

/// The mean utilization over all of a node's resources. One that is missing from the available ones is fully used.
///
/// This reads the amounts that the GCS reported, without the requests that this decision places. That makes no
/// difference: nodes are ranked for a maximum before demand is placed, and as idle only if they have received none.
fn mean_utilization(node: &Node<'_>) -> f64 {
    let mut totals: Vec<_> = node.total.iter().filter(|&&(_, total)| total > 0.0).collect();
    if totals.is_empty() {
        return 0.0;
    }
    totals.sort_unstable_by_key(|&&(name, _)| name);

    let mut sum = 0.0;
    for &&(name, total) in &totals {
        let free =
            node.available.iter().find(|&&(other, _)| other == name).map_or(0.0, |&(_, amount)| amount);
        sum += (total - free) / total;
    }
    sum / totals.len() as f64
}
