//! Idle machines give way to cheaper ones for a standing `request_resources`, if the plan is better without them.

use super::bounds::is_free_to_go;
use super::choose::{self, Candidates};
use super::idle::is_unused;
use super::plan::{Need, Plan};
use super::victims::{self, is_busy};
use super::world::World;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use alloc::collections::BTreeMap;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{EndCause, LaunchCause, Offering, OfferingIx, Quantity};

/// How many prices are tried in one plan, the highest first. Each costs a plan of its own.
const PRICES: usize = 3;

/// Moves a standing request from machines that are kept only for it to cheaper ones. The old ones stay until the new
/// ones are up, because the request is a promise of capacity.
pub(super) fn to_cheaper(world: &mut World<'_>, candidates: Candidates, plan: Plan) -> Plan {
    if !plan.needed.contains(&Need::Floor) {
        return plan;
    }
    // Without prices, only accelerators are known to be expensive.
    let cost = |world: &World<'_>, n: usize| {
        let known = |&offering: &OfferingIx| world.has_prices || world.has_idle_accelerators(offering, 0);
        world.offering_of[n].filter(known).map_or(0, |offering| world.cost(offering))
    };
    let unused = spare(world, &plan, |n| plan.needed[n] != Need::Demand && is_unused(world, n));
    let held = unused.iter().filter(|&&n| plan.needed[n] == Need::Floor);
    let prices: BTreeSet<u64> = held.map(|&n| cost(world, n)).collect();
    let cheapest = OfferingIx::all(world.fresh.len()).map(|offering| world.cost(offering)).min().unwrap_or(0);
    for price in prices.into_iter().rev().filter(|&price| price > cheapest).take(PRICES) {
        let old: Vec<usize> = unused.iter().copied().filter(|&n| cost(world, n) >= price).collect();
        let other = without(world, candidates, &old).map(|other| beside(world, &plan, other, &old));
        let Some(mut other) = other.filter(|other| is_better(world, other, &plan)) else { continue };
        let given_up =
            old.iter().filter(|&&n| plan.needed[n] == Need::Floor && other.needed[n] != Need::Floor);
        let new = other.launches.iter().filter(|((_, cause), _)| *cause == LaunchCause::Floor);
        if only_changes_markets(
            world,
            given_up.filter_map(|&n| Some((world.offering_of[n]?, 1))).collect(),
            new.map(|(&(offering, _), &count)| (offering, count)).collect(),
        ) {
            continue;
        }

        let is_coming =
            |n: usize| other.needed[n] == Need::Floor && world.problem.machines[n].stage.is_coming();
        if other.launches.keys().any(|(_, cause)| *cause == LaunchCause::Floor)
            || (0..other.needed.len()).any(is_coming)
        {
            old.iter().for_each(|&n| other.needed[n] = other.needed[n].max(plan.needed[n]));
        }
        return other;
    }
    plan
}

/// Whether spot machines would be exchanged for as many spot cores. The launches are [spread](crate::markets) afterwards,
/// so they may end up in the old markets again.
pub(super) fn only_changes_markets(
    world: &World<'_>,
    old: Vec<(OfferingIx, u64)>,
    new: Vec<(OfferingIx, u64)>,
) -> bool {
    let spot_cores = |machines: Vec<(OfferingIx, u64)>| {
        machines.into_iter().try_fold(Quantity::ZERO, |sum, (offering, count)| {
            let offering = &world.problem.offerings[offering].offering;
            offering.is_spot().then(|| sum + offering.resources.cpus().times(count))
        })
    };
    !new.is_empty() && spot_cores(old).zip(spot_cores(new)).is_some_and(|(old, new)| new >= old)
}

/// The `other` plan with the `old` machines there after all. They take the place of new ones of their offerings.
fn beside(world: &World<'_>, plan: &Plan, mut other: Plan, old: &[usize]) -> Plan {
    let (held, rest): (Vec<usize>, Vec<usize>) = old.iter().partition(|&&n| plan.needed[n] == Need::Floor);
    for n in held.into_iter().chain(rest) {
        let new =
            world.offering_of[n].and_then(|offering| other.launches.get_mut(&(offering, LaunchCause::Floor)));
        if let Some(count) = new.filter(|count| **count > 0) {
            (*count, other.needed[n]) = (*count - 1, Need::Floor);
        }
    }
    other.launches.retain(|_, count| *count > 0);
    other.standing = plan.standing.clone();
    other.add_up(world);
    other
}

fn is_better(world: &World<'_>, other: &Plan, plan: &Plan) -> bool {
    let cost = |plan: &Plan| {
        let kept = (0..plan.needed.len()).filter(|&n| plan.needed[n] != Need::Nobody && !is_busy(world, n));
        let kept = kept.filter(|&n| is_free_to_go(world, n)).filter_map(|n| Some((world.offering_of[n]?, 1)));
        let all = plan.launches.iter().map(|(&(offering, _), &count)| (offering, count)).chain(kept);
        all.map(|(offering, count)| u128::from(world.cost(offering)) * u128::from(count)).sum::<u128>()
    };
    other.places_all_of(plan)
        && cost(other) < cost(plan)
        && other.deferred() <= plan.deferred()
        && plan.standing.whole_supply().allows(OfferingIx::enumerate(other.by_offering(world.fresh.len())))
}

/// Nodes for which `wanted` holds and which their offerings can spare, the first to go in front.
pub(super) fn spare(world: &World<'_>, plan: &Plan, wanted: impl Fn(usize) -> bool) -> Vec<usize> {
    let is_up = |&n: &usize| plan.standing.stays[n] && world.problem.machines[n].stage == Stage::Up;
    let up: Vec<usize> = world.canonical.iter().copied().filter(is_up).collect();
    let is_of_use = |n: usize| !world.problem.machines[n].takes_no_work();
    let offering_of = |n: usize| Some(&world.problem.offerings[world.offering_of[n]?].offering);
    let mut above: BTreeMap<&str, i64> = BTreeMap::new();
    for (n, offering) in up.iter().filter_map(|&n| Some((n, offering_of(n)?))) {
        *above.entry(holder_of_minimum(offering)).or_insert(-must_keep(offering)) += i64::from(is_of_use(n));
    }

    let mut spare = victims::ranked(world, &up.into_iter().filter(|&n| wanted(n)).collect::<Vec<_>>());
    spare.retain(|&n| {
        world.offering_of[n].is_none_or(|offering| {
            let above =
                above.entry(holder_of_minimum(&world.problem.offerings[offering].offering)).or_default();
            *above -= i64::from(is_of_use(n));
            // A node that takes no work can be spared if its replacement can be launched.
            *above >= 0 || !is_of_use(n) && !plan.standing.lacks.contains_key(&offering)
        })
    });
    spare
}

fn holder_of_minimum(offering: &Offering) -> &str {
    if offering.pool.min > 0 { offering.pool.name.as_str() } else { offering.id.as_str() }
}

/// A shared minimum that is also the maximum gives up one node, or work could never get another offering.
fn must_keep(offering: &Offering) -> i64 {
    let shared = i64::from(offering.pool.min) - i64::from(offering.pool.has_fixed_size());
    shared.max(offering.min.into())
}

/// The best plan if these machines were leaving; `None` if there are none.
pub(super) fn without(world: &mut World<'_>, candidates: Candidates, machines: &[usize]) -> Option<Plan> {
    let before = world.released.len();
    world.released.extend(machines.iter().copied().map(removal));
    let plan = (!machines.is_empty()).then(|| choose::best(world, candidates));
    world.released.truncate(before);
    plan
}

pub(super) const fn removal(machine: usize) -> Removal {
    Removal { machine: MachineIx(machine), cause: EndCause::Idle }
}
