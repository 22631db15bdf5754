//! Gangs: placed as a whole or not at all, the most constrained and largest first, versions in order.
//!
//! A provider may give fewer machines than a group needs. The others would then wait until they are removed as idle, and
//! be launched again. [`Shortage`] says what a group does instead.

use super::book::{book, cheapen};
use super::bounds::limit;
use super::fit::{Ask, Item};
use super::ledger::{FillOrder, View, slots};
use super::pass::{Pick, Placed};
use super::plan::Plan;
use super::problem::Shortage;
use super::run::{Run, Way};
use super::world::World;
use crate::fleet::Stage;
use crate::supply::Supply;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{Gang, LaunchCause, OfferingIx, Strategy};

/// Places each of the chosen gangs that can be placed.
pub(super) fn place_all(run: &mut Run<'_, '_>, is_chosen: impl Fn(usize) -> bool) {
    let gangs = &run.world.problem.gangs;
    let mut queue: Vec<usize> = (0..gangs.len()).filter(|&n| is_chosen(n)).collect();
    queue.sort_by(|&a, &b| rank(&gangs[b]).cmp(&rank(&gangs[a])).then_with(|| gangs[a].id.cmp(&gangs[b].id)));
    for n in queue {
        place_one(run, n);
    }
}

/// Number of constraints, number of bundles.
fn rank(gang: &Gang) -> (u64, u64) {
    let strict = matches!(gang.strategy, Strategy::StrictPack | Strategy::StrictSpread);
    (if strict { gang.size() } else { 0 }, gang.size())
}

fn place_one(run: &mut Run<'_, '_>, gang: usize) {
    let (world, id, mut supply) = (run.world, (LaunchCause::Gang, gang), supply(run));
    if let Some((ask, placed)) = attempt(run, gang, Some(&supply)) {
        if world.packed_accelerators(gang) != 0 {
            let existing =
                placed.picks.iter().filter(|pick| run.plan.ledger.slots[pick.slot].cause.is_none());
            let new = placed.nodes().saturating_sub(existing.map(|pick| pick.count).sum());
            run.plan.group_nodes.insert(gang, new);
        }
        return commit(run, &ask, placed, &[gang]);
    }
    run.plan.left.insert(id, world.wants[&id][0].clone());
    let held = || world.problem.shortages.iter().filter(|(_, one)| **one == Shortage::Hold);
    held().for_each(|(&offering, _)| supply.uncap(offering, limit(world, offering)));
    if let Some((ask, placed)) = held().next().and_then(|_| attempt(run, gang, Some(&supply))) {
        // Tasks may use the nodes meanwhile, so only a copy of the ledger is booked.
        book(world, &mut run.plan.ledger.clone(), &mut run.plan.needed, &ask, &placed);
    }
}

/// What gangs may count on.
pub(super) fn supply(run: &Run<'_, '_>) -> Supply {
    let mut supply = run.plan.ledger.supply.clone();
    for (&offering, shortage) in run.world.problem.shortages.iter().filter(|_| run.world.has_shortage()) {
        let Shortage::Only(most) = *shortage else { continue };
        let has = limit(run.world, offering).saturating_sub(supply.left_in_offering(offering));
        supply.cap(offering, most.saturating_sub(has));
    }
    supply
}

/// Books the placement of these gangs. If it counts on a machine that a provider has refused and not given since,
/// their other new machines wait for that one.
pub(super) fn commit(run: &mut Run<'_, '_>, ask: &Ask, mut placed: Placed, gangs: &[usize]) {
    let (world, plan) = (run.world, &mut run.plan);
    let shortage = |offering: OfferingIx| world.problem.shortages.get(&offering);
    let is_in_doubt = |&n: &usize| {
        world.problem.machines[n].stage <= Stage::Requested
            && world.offering_of[n].and_then(shortage).is_some()
    };
    // A plan that is made as if nothing were on its way launches the machines in doubt again.
    let is_asked =
        |offering| world.canonical.iter().any(|n| world.offering_of[*n] == Some(offering) && is_in_doubt(n));
    let is_probe = |pick: &Pick<OfferingIx>| {
        shortage(pick.slot).is_some_and(|one| *one == Shortage::Probe || is_asked(pick.slot))
    };
    let on_doubtful = |pick: &Pick| plan.ledger.slots[pick.slot].machines().iter().any(is_in_doubt);
    if world.has_shortage() && (placed.fresh.iter().any(is_probe) || placed.picks.iter().any(on_doubtful)) {
        let waits = |pick: &mut Pick<OfferingIx>| pick.cause(ask) == LaunchCause::Gang && !is_probe(pick);
        let withheld: Vec<Pick<OfferingIx>> = placed.fresh.extract_if(.., waits).collect();
        plan.unproven.extend(gangs.iter().filter(|_| !withheld.is_empty()));
        for Pick { slot: offering, count, .. } in withheld {
            *plan.launches.entry((offering, LaunchCause::Gang)).or_default() += count;
            *plan.withheld.entry(offering).or_default() += count;
            plan.ledger.supply.take(offering, count);
        }
    }
    run.commit(ask, &placed);
}

/// The gangs that fit on the nodes that are up, each on its own.
pub(super) fn startable(world: &World<'_>, plan: &Plan) -> Vec<usize> {
    if world.problem.gangs.is_empty() {
        return Vec::new();
    }
    let mut run =
        Run::new(world, Way::Scored, &plan.standing, &slots(world, &plan.standing.stays, View::Free));
    run.plan.ledger.slots.retain(|slot| slot.order != FillOrder::Coming);
    (0..world.problem.gangs.len()).filter(|&gang| attempt(&run, gang, None).is_some()).collect()
}

/// The first version of the gang of which everything finds a place. The domains of a topology are equally good, so
/// the cheapest of them is taken.
fn attempt(run: &Run<'_, '_>, gang: usize, supply: Option<&Supply>) -> Option<(Ask, Placed)> {
    let world = run.world;
    let prefers_apart = world.problem.gangs[gang].strategy == Strategy::Spread;
    let mut possible = world.wants[&(LaunchCause::Gang, gang)].iter().filter_map(|items| {
        let apart =
            || place_whole(run, items.iter().map(|item| Item { apart: Some(gang), ..*item }).collect(), None);
        prefers_apart
            .then(apart)
            .flatten()
            .or_else(|| on_fewest_nodes(run, items, world.packed_accelerators(gang), supply))
    });
    if world.problem.gangs[gang].topology.is_none() {
        return possible.next();
    }
    possible.min_by_key(|(_, placed)| (!placed.fresh.is_empty(), placed.cost(world)))
}

fn place_whole(run: &Run<'_, '_>, items: Vec<Item>, supply: Option<&Supply>) -> Option<(Ask, Placed)> {
    let mut ask = Ask::of(run.world, items);
    let placed = run.attempt(&mut ask, supply);
    ask.is_done().then_some((ask, placed))
}

/// Tries machines with ever more of these accelerators, for as long as the bundles need several new ones. Fewer
/// nodes are not worth more unused accelerators.
fn on_fewest_nodes(
    run: &Run<'_, '_>,
    items: &[Item],
    accelerators: u128,
    supply: Option<&Supply>,
) -> Option<(Ask, Placed)> {
    let world = run.world;
    let mut best = place_whole(run, items.to_vec(), supply)?;
    let Some(supply) = supply.filter(|_| accelerators != 0) else { return Some(best) };

    let size = |offering: OfferingIx| world.amount(offering, accelerators);
    let offerings = || OfferingIx::all(world.fresh.len());
    let bought = |placed: &Placed| {
        placed
            .fresh
            .iter()
            .map(|pick| size(pick.slot).saturating_mul(pick.count.into()))
            .fold(0, i128::saturating_add)
    };
    let mut large = supply.clone();
    for too_small in offerings().map(size).collect::<BTreeSet<_>>() {
        if matches!(best.1.fresh[..], [] | [Pick { count: 1, .. }]) {
            break;
        }
        offerings()
            .filter(|&offering| size(offering) == too_small)
            .for_each(|offering| large.defer(offering, u64::MAX));
        let Some((ask, mut placed)) = place_whole(run, items.to_vec(), Some(&large)) else { continue };

        // The last machine may hold so little that a small one will do.
        let mut left = supply.clone();
        placed.fresh.iter().for_each(|pick| left.take(pick.slot, pick.count));
        placed.fresh = cheapen(world, &mut left, &ask, placed.fresh);
        if placed.nodes() < best.1.nodes() && bought(&placed) <= bought(&best.1) {
            best = (ask, placed);
        }
    }
    Some(best)
}
