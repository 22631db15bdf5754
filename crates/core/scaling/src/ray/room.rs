//! Idle machines go before their timeout if a want or a minimum needs their room under a limit.

use super::bounds::limit;
use super::choose::Candidates;
use super::fit::fits;
use super::idle::timeout;
use super::plan::{Need, Plan};
use super::world::World;
use super::yielding::{removal, spare, without};
use crate::decision::Removal;
use crate::fleet::Stage;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx};

/// How often a plan is made again with fewer machines going.
const ROUNDS: usize = 3;

/// The machines that must go now; `None` if that helps nobody. It may add a probe to `plan`.
pub(super) fn make(world: &mut World<'_>, candidates: Candidates, plan: &mut Plan) -> Option<Vec<Removal>> {
    plan.missing().next()?;
    let mut idle = spare(world, plan, |n| may_give_way(world, plan, n));
    idle.sort_by_key(|&n| (!world.problem.machines[n].takes_no_work(), plan.needed[n]));
    // Machines that the waiting work could use are tried last, and last of all those that cannot be had again.
    let rank = |n: usize| match world.offering_of[n] {
        _ if !is_usable(world, plan, n) => 0,
        Some(offering) if !world.problem.offerings[offering].backing_off => 1,
        _ => 2,
    };
    let up_to = |most| idle.iter().copied().filter(|&n| rank(n) <= most).collect();
    let mut choices: Vec<Vec<usize>> = (0..=2).map(up_to).collect();
    choices.dedup();
    // Machines above a maximum go in any case. Otherwise they would take the room of the idle ones.
    let (forced, before) = (plan.standing.removals.clone(), world.released.len());
    world.released.extend_from_slice(&forced);
    let found = choices.into_iter().find_map(|gone| fewest(world, candidates, plan, gone));
    world.released.truncate(before);
    let (gone, other) = found?;
    let gone = for_a_probe(world, plan, &other, &gone).unwrap_or(gone);
    let forced = forced.into_iter().filter(|_| !gone.is_empty());
    Some(forced.chain(gone.iter().copied().map(removal)).collect())
}

fn may_give_way(world: &World<'_>, plan: &Plan, n: usize) -> bool {
    let (problem, machine) = (world.problem, &world.problem.machines[n]);
    let is_idle = machine.up.as_ref().filter(|up| !up.busy).is_some_and(|up| match plan.needed[n] {
        Need::Nobody => up.idle > Millis(0),
        Need::Headroom | Need::Floor => up.unused > Millis(0),
        Need::Demand => false,
    });
    let has_shared_limit = problem.max_machines.is_some() || !problem.allowances.is_empty();
    let may_expire =
        plan.needed[n] == Need::Headroom || timeout(world, n).is_some_and(|timeout| timeout < Millis::NEVER);
    is_idle && (machine.takes_no_work() || has_shared_limit && may_expire)
}

/// Does a floor have its place on it, or could a part of what waits?
fn is_usable(world: &World<'_>, plan: &Plan, n: usize) -> bool {
    let mut waiting = plan.left.values().flatten().map(|item| &world.requests.all[item.request]);
    plan.needed[n] == Need::Floor
        || world.hosts[n].as_ref().is_some_and(|(_, free)| waiting.any(|request| fits(request, free)))
}

/// Those of the machines that are in the way of a better plan, and that plan.
fn fewest(
    world: &mut World<'_>,
    candidates: Candidates,
    plan: &Plan,
    mut gone: Vec<usize>,
) -> Option<(Vec<usize>, Plan)> {
    let mut found = None;
    for round in 0..=ROUNDS {
        let Some(other) = without(world, candidates, &gone).filter(|other| helps(other, plan, &gone)) else {
            break;
        };
        let fewer = in_the_way(world, &other, &gone);
        let is_final = fewer.len() == gone.len();
        // The first plan may buy again what it has removed.
        found = (is_final || round > 0).then_some((core::mem::replace(&mut gone, fewer), other));
        if is_final {
            break;
        }
    }
    // A plan avoids offerings whose machines are terminating, so it may have replaced usable machines by other types.
    let ((mut gone, mut other), mut too_few) = (found?, 0);
    while gone.len() > too_few + 1 && gone.iter().any(|&n| is_usable(world, plan, n)) {
        let middle = too_few.midpoint(gone.len());
        match without(world, candidates, &gone[..middle]).filter(|next| next.places_all_of(&other)) {
            Some(next) => (gone, other) = (gone[..middle].to_vec(), next),
            None => too_few = middle,
        }
    }
    Some((gone, other))
}

/// A floor is short while its machines are exchanged. That is not worth it for a floor that stays short.
fn helps(other: &Plan, plan: &Plan, gone: &[usize]) -> bool {
    let exchanges = gone.iter().any(|&n| plan.needed[n] == Need::Floor);
    let missing = |plan: &Plan| {
        let count = |((cause, _), count)| if exchanges && cause == LaunchCause::Floor { 1 } else { count };
        plan.missing().map(count).fold(0, u64::saturating_add)
    };
    missing(other) < missing(plan) && other.places_all_of(plan)
}

/// Leaves out the machines that can stand in for a launch of the `other` plan, or have room beside its launches.
fn in_the_way(world: &World<'_>, other: &Plan, gone: &[usize]) -> Vec<usize> {
    let (mut supply, mut new) = (other.ledger.supply.clone(), other.by_offering(world.fresh.len()));
    let mut stays = |n: usize, offering: OfferingIx| {
        if new[offering] > 0 && !world.problem.machines[n].takes_no_work() {
            new[offering] -= 1;
            return true;
        }
        // The machine exists, so it needs no new room of an offering that is closed.
        supply.uncap(offering, limit(world, offering));
        supply.take_up_to(offering, 1) == 1
    };
    let last_first = gone.iter().rev().copied();
    let mut fewer: Vec<usize> =
        last_first.filter(|&n| !world.offering_of[n].is_some_and(|offering| stays(n, offering))).collect();
    fewer.reverse();
    fewer
}

/// An offering that has refused is asked for one machine at first, so only that one gets room. `None` if the `other` plan
/// counts on no such offering.
fn for_a_probe(world: &World<'_>, plan: &mut Plan, other: &Plan, gone: &[usize]) -> Option<Vec<usize>> {
    let (machines, launched) = (&world.problem.machines, plan.by_offering(world.fresh.len()));
    let more = other.by_offering(world.fresh.len());
    let is_probed = |offering: OfferingIx| {
        world.problem.probed.contains(&offering) && more[offering] > launched[offering]
    };
    let probe = other.launches.keys().copied().find(|&(offering, _)| is_probed(offering));
    if probe.is_none() && other.unproven.is_empty() {
        return None;
    }
    let asked: Vec<usize> = (0..machines.len()).filter(|&n| machines[n].stage <= Stage::Requested).collect();
    asked.iter().for_each(|&n| plan.needed[n] = plan.needed[n].max(other.needed[n]));
    let is_asked =
        |offering| launched[offering] > 0 || asked.iter().any(|&n| world.offering_of[n] == Some(offering));
    let Some((offering, cause)) = probe.filter(|&(offering, _)| !is_asked(offering)) else {
        return Some(Vec::new());
    };
    let mut supply = plan.ledger.supply.clone();
    plan.launches.extend((supply.left(offering) > 0).then_some(((offering, cause), 1)));
    let is_needed = |&n: &usize| {
        let is_full = supply.left(offering) == 0;
        supply.give_back(world.offering_of[n], 1);
        is_full
    };
    Some(gone.iter().copied().take_while(is_needed).collect())
}
