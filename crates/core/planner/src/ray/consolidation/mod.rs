//! Consolidates underused Ray nodes to save money. Ray spreads tasks and placement groups over all nodes, so after a
//! peak none becomes idle. This module chooses the nodes whose load fits on the others, and [`closing`] closes them.
//! If the load fits only on a cheaper node type, a node of that type is launched first.
//!
//! No work is moved. A closed node takes no new work, and is removed once it is empty and has been underused for its
//! idle timeout. The scaling policy sees it at its full size, and plans pending work on it after the open nodes and
//! before any launch. The node is then reopened.
//!
//! An *offering* is one node type or other kind of machine, and a `Serial` is the key of Ostler's record of a machine.

mod room;

use super::input::PreparedInput;
use super::removals::OfferingSurplus;
use super::{closing, parked_groups};
use crate::draft::Draft;
use crate::memory::Underused;
use crate::memory::former_offerings::idle_timeout_of;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{LaunchCause, Millis, Node, NodeStatus, Offering, OfferingIx, RayPolicy, Resources};
use ostler_scaling::decision::Launch;
use ostler_scaling::ray::types::{Decision, KeepReason, Machine};
pub(super) use room::cost;
use room::{Load, Room};

/// How long a node's load must have fitted elsewhere before the node is closed. Reopening delays work by a poll or two,
/// so a gap between two stages of a job should close nothing.
const CLOSE_AFTER: Millis = Millis::secs(10);

/// A node that could be closed, and that no minimum, headroom or `request_resources` call keeps.
struct Candidate<'a> {
    machine: &'a Machine,
    node: &'a Node,
    offering: &'a Offering,
    idle_timeout: Millis,
    /// Whether the scaling policy has planned pending work on the node.
    is_needed: bool,
    underused: Underused,
}

/// Stores in the planner's memory which nodes are underused and which of them are closed. Returns the launch of a
/// cheaper replacement, if a node needs one.
pub(super) fn consolidate(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    prepared: &PreparedInput,
    decision: &Decision,
) -> Option<Launch> {
    if !draft.snapshot.policy.consolidates_tasks() || policy.shadow {
        draft.memory.ray.underused.clear();
        return None;
    }

    let candidates = candidates(draft, policy, prepared, decision);
    let mut room =
        Room::new(draft, prepared, decision, candidates.iter().map(|candidate| &candidate.node.id));
    let mut surplus = OfferingSurplus::new(draft, prepared);
    let is_settled = is_settled(prepared, decision);
    let can_launch = parked_groups::offering_to_launch(draft, &prepared.input, None).is_some();

    let mut underused = BTreeMap::new();
    let mut launch = None;
    for mut candidate in candidates {
        let Candidate { node, offering, .. } = candidate;
        if !surplus.allows_removing(candidate.machine) || !room.can_lose(node, offering) {
            continue;
        }

        // The work that follows a closed node's tasks already runs on the other nodes, so its peak would count twice.
        let no_peak = Resources::default();
        let peak = if candidate.underused.is_closed { &no_peak } else { &candidate.underused.peak };
        let load = Load::new(draft, node, offering, peak);
        let underused_for = draft.snapshot.now.since(candidate.underused.since);
        if room.take(&load) {
            let has_substitute =
                room.other_nodes(node).any(|other| closing::can_substitute(draft, other, offering));
            candidate.underused.is_closed = if has_substitute {
                underused_for >= CLOSE_AFTER.min(candidate.idle_timeout) && !candidate.is_needed
            } else {
                let has_open_cpus = room.other_nodes(node).any(|other| !other.resources.get("CPU").is_zero());
                can_launch && has_open_cpus && candidate.may_close_as_last_of_its_kind(underused_for)
            };
        } else if let Some(cheaper) = room.cheaper_offering(&load) {
            if launch.is_none() && is_settled && candidate.is_worth_replacing(underused_for) {
                launch = replacement(draft, prepared, cheaper);
            }
            candidate.underused.peak.raise_to(&load.amounts);
            candidate.underused.is_closed = false;
        } else {
            continue;
        }

        room.lose(node);
        surplus.subtract(candidate.machine);
        underused.insert(node.id.clone(), candidate.underused);
    }

    draft.memory.ray.underused = underused;
    launch
}

/// Whether the record is a replacement that is still starting. No demand waits for it, so the scaling policy would
/// otherwise give it up as unneeded.
pub(super) fn awaits(draft: &Draft<'_>, record: &Instance) -> bool {
    record.launch_cause() == Some(LaunchCause::Replacement)
        && matches!(
            record.state().name(),
            StateName::Requested | StateName::Allocated | StateName::Installing
        )
        && !draft.memory.ray.underused.is_empty()
}

/// The launch of one replacement. `None` unless the limits allow a further launch after it, without which the old node
/// could not be closed (see [`parked_groups`]).
fn replacement(draft: &Draft<'_>, prepared: &PreparedInput, offering: OfferingIx) -> Option<Launch> {
    let has_room = draft.launch_limits(|_| true).remaining(offering) > 0
        && parked_groups::offering_to_launch(draft, &prepared.input, Some(offering)).is_some();
    has_room.then_some(Launch { offering, count: 1, cause: LaunchCause::Replacement })
}

/// Whether no work and no node is about to start. Otherwise, the free resources of the nodes are about to change.
fn is_settled(prepared: &PreparedInput, decision: &Decision) -> bool {
    decision.launches.is_empty()
        && decision.kept.iter().all(|&(_, keep)| keep != KeepReason::NeededByDemand)
        && !prepared.input.machines.iter().any(|machine| machine.stage.is_starting())
}

/// The nodes that could be closed, the first to close in front.
fn candidates<'s: 'a, 'a>(
    draft: &Draft<'s>,
    policy: &RayPolicy,
    prepared: &'a PreparedInput,
    decision: &Decision,
) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for &(index, keep) in &decision.kept {
        let machine = &prepared.input.machines[index];
        let Some(serial) = prepared.serials[index] else { continue };
        let record = &draft.instances[&serial];
        let Some(node) = draft.node_of(record) else { continue };
        let Some(offering) = draft.offering(record.offering()) else { continue };
        let Some(idle_timeout) = idle_timeout_of(Some(offering), policy) else { continue };

        let has_movable_work = node.closing.as_ref().is_some_and(|closing| closing.largest_work.is_some());
        if !has_movable_work
            || !matches!(keep, KeepReason::Busy | KeepReason::NotIdleLongEnough | KeepReason::NeededByDemand)
            || machine.protected
            || idle_timeout == Millis::NEVER
            || policy.hosts_per_slice.contains_key(&offering.id)
        {
            continue;
        }

        let underused = match draft.memory.ray.underused.get(&node.id) {
            Some(earlier) => earlier.clone(),
            None => Underused { since: draft.snapshot.now, peak: Resources::default(), is_closed: false },
        };
        // Pending work reopens a closed node. An open node keeps its timer, because Ray also reports a task as pending
        // while its worker process starts.
        let is_needed = keep == KeepReason::NeededByDemand;
        if !(is_needed && underused.is_closed) {
            candidates.push(Candidate { machine, node, offering, idle_timeout, is_needed, underused });
        }
    }

    // Among equally expensive nodes, idle ones come first, and then those that were chosen earlier. Ranking by load
    // alone would choose other nodes whenever a task ends.
    candidates.sort_by_cached_key(|candidate| {
        let Candidate { node, offering, underused, .. } = candidate;
        let is_unused = node.idle >= CLOSE_AFTER || (underused.is_closed && node.status == NodeStatus::Idle);
        let emptiest_first = Reverse(node.available.ray_size());
        (
            Reverse(cost(&prepared.input, offering)),
            !is_unused,
            !underused.is_closed,
            underused.since,
            emptiest_first,
        )
    });
    candidates
}

impl Candidate<'_> {
    /// Whether the node may be closed although no open node could run all that it can. A placement group that needs
    /// the node then has to wait for a launch. So the node is closed only when it would have been removed as idle, had
    /// its load run elsewhere.
    fn may_close_as_last_of_its_kind(&self, underused_for: Millis) -> bool {
        // An idle node without a known load is left to its idle timeout.
        let has_load = self.node.status == NodeStatus::Running || !self.underused.peak.0.is_empty();
        underused_for > self.idle_timeout && (has_load || self.underused.is_closed) && !self.is_needed
    }

    /// Whether a replacement would get work. Running tasks stay where they are, so they must be short ones.
    fn is_worth_replacing(&self, underused_for: Millis) -> bool {
        let has_short_tasks =
            self.node.only_tasks.as_ref().is_some_and(|tasks| tasks.longest < self.idle_timeout);
        self.node.status == NodeStatus::Running && has_short_tasks && underused_for > self.idle_timeout
    }
}
