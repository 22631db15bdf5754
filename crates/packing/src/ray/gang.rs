//! Gangs: placed as a whole or not at all, the most constrained and largest first, versions in order.
//!
//! A provider may give fewer machines than a group needs. The others would then wait until they are removed as idle, and
//! be launched again. [`Shortage`] says what a group does instead.

use super::book::book;
use super::bounds::limit;
use super::fit::Ask;
use super::order;
use super::pass::{Pick, Placed};
use super::plan::Need;
use super::problem::Shortage;
use super::run::Run;
use super::world::BundleSet;
use crate::fleet::Stage;
use crate::supply::Supply;
use alloc::vec::Vec;
use ostler_model::{Gang, LaunchCause, Strategy};

/// Places every gang of these strategies that can be placed.
pub(super) fn place_all(run: &mut Run<'_, '_>, of: impl Fn(Strategy) -> bool) {
    let gangs = &run.world.problem.gangs;
    let mut queue: Vec<usize> = (0..gangs.len()).filter(|&n| of(gangs[n].strategy)).collect();
    queue.sort_by(|&a, &b| rank(&gangs[b]).cmp(&rank(&gangs[a])).then_with(|| gangs[a].id.cmp(&gangs[b].id)));
    for n in queue {
        run.plan.gangs_left[n] = !place_one(run, n);
    }
}

/// Number of constraints, number of bundles.
fn rank(gang: &Gang) -> (u64, u64) {
    let strict = matches!(gang.strategy, Strategy::StrictPack | Strategy::StrictSpread);
    (if strict { gang.size() } else { 0 }, gang.size())
}

/// Returns whether all machines of the gang exist or are launched.
fn place_one(run: &mut Run<'_, '_>, gang: usize) -> bool {
    let world = run.world;
    let (shortages, mut supply) = (&world.problem.shortages, run.plan.ledger.supply.clone());
    for (&pool, shortage) in shortages {
        let Shortage::Only(most) = *shortage else { continue };
        let has = limit(world, pool).saturating_sub(supply.left_in_pool(pool));
        supply.cap(pool, most.saturating_sub(has));
    }
    if let Some((ask, mut placed)) = attempt(run, gang, &supply).or_else(|| of_one_pool(run, gang, &supply)) {
        let machines = placed.fresh.len();
        if is_unproven(run, &placed) {
            placed.fresh.retain(|pick| shortages.get(&pick.slot) == Some(&Shortage::Probe));
        }
        run.commit(&ask, &placed, LaunchCause::Gang, Need::Demand);
        return placed.fresh.len() == machines;
    }
    let held = || shortages.iter().filter(|(_, one)| **one == Shortage::Hold).map(|(&pool, _)| pool);
    held().for_each(|pool| supply.uncap(pool, limit(world, pool)));
    if let Some((ask, placed)) = held().next().and_then(|_| attempt(run, gang, &supply)) {
        // Tasks may use the nodes meanwhile, so only a copy of the ledger is booked.
        let needed = &mut run.plan.needed;
        let keep = |machine: usize| needed[machine] = Need::Demand;
        book(world, &mut run.plan.ledger.clone(), &ask, &placed, LaunchCause::Gang, keep);
    }
    false
}

/// The best machines for the first bundles can use up a limit that smaller ones would have stayed within.
fn of_one_pool(run: &Run<'_, '_>, gang: usize, supply: &Supply) -> Option<(Ask, Placed)> {
    let pools = || 0..run.world.problem.pools.len();
    pools().filter(|&pool| !run.world.problem.allowances.is_empty() && supply.left(pool) > 0).find_map(
        |only| {
            let mut supply = supply.clone();
            for pool in pools().filter(|&pool| pool != only) {
                supply.cap(pool, 0);
            }
            attempt(run, gang, &supply)
        },
    )
}

/// Does the placement count on a machine that the provider refused last time, and has not given since?
fn is_unproven(run: &Run<'_, '_>, placed: &Placed) -> bool {
    let world = run.world;
    let probes = |pool: usize| world.problem.shortages.get(&pool) == Some(&Shortage::Probe);
    let is_probe = |&n: &usize| {
        world.problem.machines[n].stage <= Stage::Requested && world.pool_of[n].is_some_and(probes)
    };
    let on_probe = |pick: &Pick| run.plan.ledger.slots[pick.slot].machines().iter().any(is_probe);
    world.has_shortage()
        && (placed.fresh.iter().any(|pick| probes(pick.slot)) || placed.picks.iter().any(on_probe))
}

/// The first version of the gang of which everything finds a place.
fn attempt(run: &Run<'_, '_>, gang: usize, supply: &Supply) -> Option<(Ask, Placed)> {
    let all = |parts: &[(usize, u64)], apart: Option<usize>, supply: Option<&Supply>| {
        let mut ask = Ask::of(run.world, order::sorted(run.world, parts.iter().copied()), apart);
        let placed = run.attempt(&mut ask, supply);
        ask.is_done().then_some((ask, placed))
    };
    run.world.gangs[gang].iter().find_map(|BundleSet { parts, whole }| {
        let on_one = whole.and_then(|whole| all(&[(whole, 1)], None, Some(supply)));
        on_one.or_else(|| match run.world.problem.gangs[gang].strategy {
            Strategy::StrictSpread => all(parts, Some(gang), Some(supply)),
            Strategy::Spread => all(parts, Some(gang), None).or_else(|| all(parts, None, Some(supply))),
            _ => all(parts, None, Some(supply)),
        })
    })
}
