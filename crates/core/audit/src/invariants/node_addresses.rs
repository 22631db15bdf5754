//! The invariant `addressed_machines_stay`: a machine is not terminated or set up for lack of a node while a live node
//! has the machine's address. Such a node probably runs on the machine, and merely fails to report the machine's id.
//!
//! To set a machine up is to install and start the workload's software on it. A *record* is Ostler's stored state of
//! one machine, and `cloud` is the provider's id of that machine.

use crate::replay::{MachineKey, ReplayedPlan, Transition, listed_machines};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, State};
use ostler_model::{NodeId, NodeStatus, RemovalCause};

/// The live nodes that are not known to run on any particular machine, by their address.
#[derive(Default)]
struct UnmatchedNodes<'a> {
    workers: BTreeMap<&'a str, &'a NodeId>,
    heads: BTreeMap<&'a str, &'a NodeId>,
}

/// Reports machines that the plan terminates or sets up although an unmatched node has their address. Checks nothing
/// once the grace period of `ostler down` is over.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    // Collect the machines that the plan treats as having no node, each with the event that does so.
    let mut events: BTreeMap<MachineKey<'_>, &Event> = BTreeMap::new();
    for Transition { step, event, from } in replay.transitions() {
        if assumes_no_node(event, from)
            && let Some(cloud) = from.cloud_id()
        {
            events.insert((cloud, &step.offering), event);
        }
    }
    if events.is_empty() || replay.shutdown_is_due() {
        return Vec::new();
    }

    let unmatched = find_unmatched_nodes(replay);
    let mut violations = Vec::new();
    for listed in listed_machines(replay.snapshot) {
        let Some(&event) = events.get(&(&listed.id, &listed.offering)) else { continue };
        let address = listed.address.as_str();
        // A worker may be set up on the same host as the head, so the head matters only for terminations.
        let head = if *event == Event::InstallStarted { None } else { unmatched.heads.get(address) };
        if let Some(node) = unmatched.workers.get(address).or(head) {
            let machine = &listed.id;
            violations
                .push(format!("machine {machine} would be terminated while node {node} has its address"));
        }
    }
    violations
}

/// Finds the live nodes that no record names, and that report the id of no machine in a provider's listing.
fn find_unmatched_nodes<'r>(replay: &'r ReplayedPlan<'_>) -> UnmatchedNodes<'r> {
    let listed_ids: BTreeSet<_> = listed_machines(replay.snapshot).map(|machine| &machine.id).collect();
    let records = replay.before.values().copied().chain(replay.after.values());
    let recorded_nodes: BTreeSet<_> = records.filter_map(|record| record.state().node()).collect();

    let mut unmatched = UnmatchedNodes::default();
    for node in replay.nodes.values() {
        if matches!(node.status, NodeStatus::Dead | NodeStatus::Drained) || node.address.is_empty() {
            continue;
        }
        // A head's loopback address says nothing about which machine it runs on.
        let is_loopback_head = node.head && matches!(node.address.as_str(), "127.0.0.1" | "::1");
        let is_matched = recorded_nodes.contains(&node.id)
            || node.cloud.as_ref().is_some_and(|id| listed_ids.contains(id));
        if is_loopback_head || is_matched {
            continue;
        }

        let by_address = if node.head { &mut unmatched.heads } else { &mut unmatched.workers };
        by_address.insert(node.address.as_str(), &node.id);
    }
    unmatched
}

/// Whether the event terminates or sets up a machine whose record has never had a node. Interruptions are exempt.
fn assumes_no_node(event: &Event, from: &State) -> bool {
    use State::{Allocated, AllocationTimedOut, InstallFailed, Installing};
    let is_termination =
        matches!(event, Event::TerminationRequested { cause } if *cause != RemovalCause::Reclaimed);
    (is_termination || *event == Event::InstallStarted)
        && matches!(
            from,
            Allocated { .. } | Installing { .. } | AllocationTimedOut { .. } | InstallFailed { .. }
        )
}
