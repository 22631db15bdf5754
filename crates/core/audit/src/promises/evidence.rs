//! `ends_need_evidence`

use crate::world::World;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, State};
use ostler_model::{CloudInstance, CloudPhase, ClusterMark, EndCause};
use ostler_planner::Step;

/// Machines that the plan ends or sets up for lack of a node, although they may have one in another cluster, and drains
/// of machines that cannot be removed afterwards.
pub(crate) fn judge(world: &World<'_>) -> Vec<String> {
    if world.snapshot.policy.shutdown.is_some() || world.snapshot.policy.polars().is_some() {
        return Vec::new();
    }
    let mut found: Vec<String> = world.moves().filter_map(|one| guessed(world, one)).collect();
    let (before, after) = (&world.snapshot.memory.identity.unconfirmed, &world.memory().identity.unconfirmed);
    let found_now = world.births().filter(|record| record.launched_for().is_none());
    let doubted_before = before.iter().filter_map(|id| world.after.get(id));
    for record in found_now.chain(doubted_before).filter(|record| !after.contains(record.id())) {
        if world.machine(record).is_some_and(|machine| !is_confirmed(world, record, machine)) {
            found.push(format!(
                "{} would count as this cluster's, and nothing ties its machine to it",
                record.id()
            ));
        }
    }
    found
}

fn guessed(world: &World<'_>, (step, event, from): (&Step, &Event, &State)) -> Option<String> {
    let id = &step.instance;
    let machine = world.machines_by_id.get(&(from.cloud()?, &step.pool))?;
    let memory = world.memory();
    let never_joined = match event {
        Event::DrainRequested { cause, .. }
            if *cause != EndCause::Reclaimed && machine.cannot_end.is_some() =>
        {
            return Some(format!("{id} would be drained, and its provider cannot remove it"));
        }
        _ if !matches!(from, State::Allocated { .. } | State::Installing { .. }) => return None,
        Event::AllocationTimedOut => true,
        Event::InstallStarted => false,
        Event::TerminationRequested { cause } if *cause != EndCause::Reclaimed => false,
        _ => return None,
    };
    if memory.is_adopted(&machine.id) || world.has_node(machine) {
        return None;
    }
    let pool_is_here =
        || world.machines_by_id.values().any(|one| one.pool == step.pool && world.has_node(one));
    if let Some(node) = machine.joined_as.as_ref().filter(|_| !pool_is_here()) {
        return Some(format!("{id} has joined some cluster as {node}, and would be removed by {event}"));
    }
    let has_not_started = never_joined && machine.phase == CloudPhase::Pending;
    (memory.identity.unconfirmed.contains(id) && !has_not_started)
        .then(|| format!("{id} may belong to another cluster, and would be removed by {event}"))
}

/// Does anything tie a machine that Ostler found to the observed cluster?
fn is_confirmed(world: &World<'_>, record: &Instance, machine: &CloudInstance) -> bool {
    let ownership = &world.snapshot.policy.ownership;
    let mut listings = world.snapshot.listings.iter();
    let provider = listings.find(|(_, listing)| listing.result.iter().flatten().any(|one| one == machine));
    let is_ours_by_provider = provider.is_some_and(|(provider, _)| {
        ownership.needs_proof(provider, machine)
            || machine.launched_for.is_some() && !ownership.reachable.contains(provider)
    });
    let is_launched_here = record.launched_for().is_some();
    let was_on_record = world.before.values().any(|old| {
        old.state().cloud() == Some(&machine.id)
            && old.id() != record.id()
            && old.offering() == record.offering()
    });
    let is_kin = |other: &CloudInstance| match store_of(machine).filter(|_| !machine.in_named_group) {
        Some(store) => store_of(other) == Some(store),
        None => other.pool == machine.pool,
    };
    // Until Ostler follows to another session, its cluster is the one in the memory.
    let memory = world.memory();
    let mark = format!("-{}", memory.mark.unwrap_or_else(|| ClusterMark::of(&memory.session)));
    let has_our_mark = machine.launched_for.as_ref().is_some_and(|(name, _)| name.as_str().ends_with(&mark));
    world.has_node(machine)
        || has_our_mark
        || is_ours_by_provider
        || is_launched_here
        || was_on_record
        || world.memory().is_adopted(&machine.id)
        || machine.launched_for.as_ref().is_some_and(|(name, _)| super::owned::is_our_name(world, name))
        || world.machines_by_id.values().any(|other| is_kin(other) && world.has_node(other))
}

/// The part of a machine's name that all machines of one store share.
fn store_of(machine: &CloudInstance) -> Option<&str> {
    let (name, _) = machine.launched_for.as_ref()?;
    name.as_str().strip_prefix("i-")?.split('-').next().filter(|seed| seed.len() == 8)
}
