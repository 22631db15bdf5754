//! Consolidates underused Ray nodes to save money. Ray spreads a steady stream of tasks over all nodes, so none becomes
//! idle. This module drains the nodes whose tasks would have fitted on other nodes for a whole idle timeout. If the
//! tasks fit only on a cheaper node type, a node of that type is launched first.
//!
//! No task is moved: the drained node takes no new tasks, and is terminated when its last one has finished.
//!
//! An *offering* is one node type or other kind of machine, and a `Serial` is the key of Ostler's record of a machine.

mod room;

use super::input::PreparedInput;
use super::removals::OfferingSurplus;
use crate::draft::{Draft, Serial};
use crate::memory::Underused;
use crate::memory::former_offerings::idle_timeout_of;
use crate::steps::scale::execute;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{
    LaunchCause, Millis, Node, NodeStatus, Offering, OfferingIx, RayPolicy, RemovalCause, Resources,
    Timestamp,
};
use ostler_scaling::decision::Launch;
use ostler_scaling::ray::types::{Decision, KeepReason, Machine};
use room::{Load, Room};

/// A drain cannot be taken back, and the node is paid for until its last task ends. So the load must have been low for so
/// many times the age of its oldest task.
const TASK_AGES: u64 = 3;

/// A node that holds only tasks, and that nothing else keeps.
struct Candidate<'a> {
    serial: Serial,
    machine: &'a Machine,
    node: &'a Node,
    offering: &'a Offering,
    underused: Underused,
}

/// Drains the nodes that are due, and returns the launch of a replacement if one needs it.
pub(super) fn consolidate(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    question: &PreparedInput,
    decision: &Decision,
    seen_at: Timestamp,
) -> Option<Launch> {
    if !draft.snapshot.policy.consolidates_tasks() {
        draft.memory.ray.underused.clear();
        return None;
    }

    let candidates = candidates(draft, policy, question, decision);
    let mut room = Room::of(draft, question, decision, candidates.iter().map(|one| &one.node.id));
    let mut spare = OfferingSurplus::new(draft, question);
    let is_settled = is_settled(question, decision);

    let mut underused = BTreeMap::new();
    let mut launch = None;
    for mut one in candidates {
        if !spare.allows_removing(one.machine) || !room.can_lose(one.node, one.offering) {
            continue;
        }

        let load = Load::of(draft, one.node, one.offering, &one.underused.peak);
        let is_due = is_settled && one.is_due(draft, policy);
        if room.take(&load) {
            if is_due {
                execute::start_removal(draft, one.serial, RemovalCause::Consolidated, seen_at);
            }
        } else if let Some(offering) = room.cheaper_type(&load) {
            if is_due && !one.has_refused_a_drain(draft) {
                launch = launch.or_else(|| replacement(draft, offering));
            }
            one.underused.peak = load.amounts;
        } else {
            continue;
        }

        room.lose(one.node);
        spare.subtract(one.machine);
        underused.insert(one.node.id.clone(), one.underused);
    }

    draft.memory.ray.underused = underused;
    launch
}

/// Nothing waits for a replacement, so it would otherwise be given up as unneeded.
pub(super) fn awaits(draft: &Draft<'_>, record: &Instance) -> bool {
    record.launch_cause() == Some(LaunchCause::Replacement)
        && matches!(
            record.state().name(),
            StateName::Requested | StateName::Allocated | StateName::Installing
        )
        && !draft.memory.ray.underused.is_empty()
}

fn replacement(draft: &Draft<'_>, offering: OfferingIx) -> Option<Launch> {
    let has_room = draft.launch_limits(|_| true).remaining(offering) > 0;
    has_room.then_some(Launch { offering, count: 1, cause: LaunchCause::Replacement })
}

/// While work is about to start, the free room is not what it seems.
fn is_settled(question: &PreparedInput, decision: &Decision) -> bool {
    decision.launches.is_empty()
        && decision.kept.iter().all(|&(_, keep)| keep != KeepReason::NeededByDemand)
        && !question.input.machines.iter().any(|machine| machine.stage.is_starting())
}

/// The most expensive come first, and then those that have been underused for the longest time.
fn candidates<'s: 'a, 'a>(
    draft: &Draft<'s>,
    policy: &RayPolicy,
    question: &'a PreparedInput,
    decision: &Decision,
) -> Vec<Candidate<'a>> {
    let consolidated: Vec<&Instance> = draft.instances.values().filter(|one| is_consolidated(one)).collect();

    let mut found = Vec::new();
    for &(index, keep) in &decision.kept {
        let machine = &question.input.machines[index];
        let Some(serial) = question.serials[index].filter(|_| !machine.protected) else { continue };
        let record = &draft.instances[&serial];
        let Some((node, offering)) = draft.node_of(record).zip(draft.offering(record.offering())) else {
            continue;
        };

        let earlier = draft.memory.ray.underused.get(&node.id).filter(|one| one.since >= record.since());
        let is_in_use = node.status == NodeStatus::Running || earlier.is_some();
        if !is_in_use
            || !matches!(keep, KeepReason::Busy | KeepReason::NotIdleLongEnough | KeepReason::NeededByDemand)
            || node.only_tasks.is_none()
            || node.is_stateful
            || policy.hosts_per_slice.contains_key(&offering.id)
            || was_needed_again(record, &consolidated)
        {
            continue;
        }

        let underused =
            earlier.cloned().unwrap_or(Underused { since: draft.snapshot.now, peak: Resources::default() });
        found.push(Candidate { serial, machine, node, offering, underused });
    }

    found.sort_by_cached_key(|one| {
        let cost = room::cost(&question.input, one.offering);
        (Reverse(cost), one.underused.since, Reverse(one.node.available.ray_size()))
    });
    found
}

fn is_consolidated(record: &Instance) -> bool {
    record.state().removal_cause() == Some(RemovalCause::Consolidated)
}

/// Whether work has asked for this node after another of its type was drained. Its tasks may need more than Ray shows, so
/// it stays for as long as the record of the other does.
fn was_needed_again(record: &Instance, consolidated: &[&Instance]) -> bool {
    let Some(launched) = record.history().first() else { return false };
    let mut of_its_type = consolidated.iter().filter(|old| old.offering() == record.offering());
    of_its_type.any(|old| drain_requested_at(old).is_some_and(|at| at < launched.at))
}

fn drain_requested_at(record: &Instance) -> Option<Timestamp> {
    record
        .history()
        .iter()
        .rfind(|entered| entered.state == StateName::DrainRequested)
        .map(|entered| entered.at)
}

impl Candidate<'_> {
    /// An idle node is left to its idle timeout.
    fn is_due(&self, draft: &Draft<'_>, policy: &RayPolicy) -> bool {
        let Some((tasks, timeout)) =
            self.node.only_tasks.as_ref().zip(idle_timeout_of(Some(self.offering), policy))
        else {
            return false;
        };

        let wait = timeout.max(Millis(tasks.longest.0.saturating_mul(TASK_AGES)));
        self.node.status == NodeStatus::Running && draft.snapshot.now.since(self.underused.since) > wait
    }

    fn has_refused_a_drain(&self, draft: &Draft<'_>) -> bool {
        drain_requested_at(&draft.instances[&self.serial]).is_some()
    }
}
