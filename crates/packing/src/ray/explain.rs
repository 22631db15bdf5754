//! Why demand found no place, pool by pool.

use super::plan::Plan;
use super::problem::{Decision, PoolOption, Unplaced};
use super::world::World;
use crate::decision::Unfit;
use crate::supply::Supply;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{PoolId, Quantity};

/// Reports everything that is left.
pub(super) fn unplaced(world: &World<'_>, plan: &Plan, decision: &mut Decision) {
    for (index, &count) in plan.tasks_left.iter().enumerate().filter(|(_, count)| **count > 0) {
        let why = pools(world, plan, world.tasks[index]);
        decision.unplaced_tasks.push(Unplaced { index, count, why });
    }
    for (index, _) in plan.gangs_left.iter().enumerate().filter(|(_, left)| **left) {
        decision.unplaced_gangs.push(Unplaced { index, count: 1, why: gang(world, plan, index) });
    }
    for (index, missing) in plan.floors_left.iter().enumerate() {
        let Some((request, _)) = missing else { continue };
        decision.unmet_floors.push(Unplaced { index, count: 1, why: pools(world, plan, *request) });
    }
}

fn pools(world: &World<'_>, plan: &Plan, request: usize) -> Vec<(PoolId, Unfit)> {
    let all = world.problem.configured().iter().enumerate();
    all.map(|(pool, option)| (option.pool.id.clone(), unfit(world, &plan.ledger.supply, pool, request)))
        .collect()
}

/// The first part of the gang that a pool cannot take. If it can take each, the gang would need more of its machines
/// than some limit allows.
fn gang(world: &World<'_>, plan: &Plan, gang: usize) -> Vec<(PoolId, Unfit)> {
    let parts: Vec<usize> =
        world.gangs[gang].first().into_iter().flat_map(|set| &set.parts).map(|p| p.0).collect();
    let mut supply = plan.ledger.supply.clone();
    let of_pool = |(pool, option): (usize, &PoolOption)| {
        let mut reasons = parts.iter().map(|&part| unfit(world, &supply, pool, part));
        let why = match reasons.find(|why| *why != Unfit::Strategy) {
            None | Some(Unfit::PoolAtMax { .. }) if world.problem.shortages.contains_key(&pool) => {
                Some(Unfit::BackingOff)
            }
            None if !world.has_shortage() => {
                supply.take_up_to(pool, world.problem.gangs[gang].size().saturating_sub(1));
                supply.blocker(pool).map(|why| as_configured(option, why))
            }
            why => why,
        };
        (option.pool.id.clone(), why.unwrap_or(Unfit::Strategy))
    };
    world.problem.configured().iter().enumerate().map(of_pool).collect()
}

/// The supply counts the head toward its pool, and `max` does not.
fn as_configured(option: &PoolOption, why: Unfit) -> Unfit {
    if let Unfit::PoolAtMax { .. } = why { Unfit::PoolAtMax { max: option.pool.max } } else { why }
}

/// `Strategy` if nothing speaks against one more machine of this pool.
fn unfit(world: &World<'_>, supply: &Supply, pool: usize, request: usize) -> Unfit {
    let problem = world.problem;
    let option = &problem.pools[pool];
    if world.head_pool() == Some(pool) && option.pool.max == 0 {
        return Unfit::HeadPool;
    }
    let (spec, wanted) = (&world.fresh[pool], &world.requests.all[request]);
    if let Some(&(r, amount)) = wanted.need.iter().find(|(r, amount)| spec.total[*r] < *amount) {
        return Unfit::TooLarge {
            resource: world.names.name(r).to_string(),
            asked: Quantity::ten_thousandths(amount),
            has: Quantity::ten_thousandths(spec.total[r]),
        };
    }
    if world.classes[spec.class].refuses(wanted.mask) {
        return Unfit::Reserved;
    }
    if world.rank(request, spec.class).is_none() {
        return Unfit::Labels;
    }
    if option.backing_off {
        return Unfit::BackingOff;
    }
    supply.blocker(pool).map_or(Unfit::Strategy, |why| as_configured(option, why))
}
