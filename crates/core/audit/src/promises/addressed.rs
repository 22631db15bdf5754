//! `addressed_machines_stay`

use crate::world::World;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::{EndCause, Node, NodeStatus};

/// Machines that the plan terminates or sets up as if they had no node, while a live node that is not known to run on another
/// machine has their address.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    let ended = world.moves().filter(|(_, event, from)| ends_without_a_node(event, from));
    // The value says whether the head counts: it may share its host with a worker that is set up beside it.
    let ended: BTreeMap<_, _> = ended
        .filter_map(|(step, event, from)| {
            Some(((from.cloud()?, &step.pool), *event != Event::InstallStarted))
        })
        .collect();
    if ended.is_empty() || world.shutdown_is_due() {
        return Vec::new();
    }
    let machines = world.snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let listed: BTreeSet<_> = machines.clone().map(|machine| &machine.id).collect();
    let records = world.before.values().copied().chain(world.after.values());
    let recorded: BTreeSet<_> = records.filter_map(|record| record.state().node()).collect();
    let is_placed = |node: &Node| {
        let on_loopback = node.head && matches!(node.address.as_str(), "127.0.0.1" | "::1");
        on_loopback
            || recorded.contains(&node.id)
            || node.cloud.as_ref().is_some_and(|id| listed.contains(id))
    };
    let live =
        world.nodes.values().filter(|node| !matches!(node.status, NodeStatus::Dead | NodeStatus::Drained));
    let unplaced = live.filter(|node| !node.address.is_empty() && !is_placed(node));
    let at: BTreeMap<_, _> = unplaced.map(|node| ((&node.address, node.head), &node.id)).collect();
    let found = machines.filter_map(|machine| {
        let head_counts = *ended.get(&(&machine.id, &machine.pool))?;
        let head = at.get(&(&machine.address, true)).filter(|_| head_counts);
        Some((&machine.id, at.get(&(&machine.address, false)).or(head)?))
    });
    found
        .map(|(machine, node)| {
            format!("machine {machine} would be terminated while node {node} has its address")
        })
        .collect()
}

fn ends_without_a_node(event: &Event, from: &State) -> bool {
    use State::{Allocated, AllocationTimedOut, InstallFailed, Installing};
    let ends = matches!(event, Event::TerminationRequested { cause } if *cause != EndCause::Reclaimed);
    (ends || *event == Event::InstallStarted)
        && matches!(
            from,
            Allocated { .. } | Installing { .. } | AllocationTimedOut { .. } | InstallFailed { .. }
        )
}
