//! Plans as if nothing were on its way, and subtracts the machines on their way from what such a plan launches. So the
//! next plan recognizes the machines that this one launched, however they were chosen.

use super::bounds::Standing;
use super::ledger::warmth;
use super::plan::{Need, Plan};
use super::world::World;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// Machines on their way that stay, by pool, those that are nearest to being there first.
pub(super) fn coming(world: &World<'_>, standing: &Standing) -> Vec<Vec<usize>> {
    let mut coming = alloc::vec![Vec::new(); world.fresh.len()];
    for &n in world.canonical.iter().filter(|&&n| standing.stays[n]) {
        if let Some(pool) = world.pool_of[n].filter(|_| world.problem.machines[n].stage.is_coming()) {
            coming[pool].push(n);
        }
    }
    coming.iter_mut().for_each(|list| list.sort_by_key(|&n| warmth(world, n)));
    coming
}

/// Takes the machines on their way off the launches; `None` if more would then exist than may.
pub(super) fn take_off(
    world: &World<'_>,
    standing: &Rc<Standing>,
    coming: &[Vec<usize>],
    mut plan: Plan,
) -> Option<Plan> {
    let mut free: Vec<_> = coming.iter().map(|machines| machines.iter().copied()).collect();
    for (pool, comes_from) in sources(world, coming) {
        let free = &mut free[comes_from];
        // The machines of a minimum are filled before others of their pool are launched, so they are needed as much.
        let of_pool = plan.launches.iter().filter(|((of, _), count)| *of == pool && **count > 0);
        let need_of_minimum = of_pool.map(|(&(_, cause), _)| Need::of(cause)).max().unwrap_or(Need::Nobody);
        for cause in [LaunchCause::Min, LaunchCause::Floor, LaunchCause::Gang, LaunchCause::Demand] {
            let Some(count) = plan.launches.get_mut(&(pool, cause)) else { continue };
            let need = if cause == LaunchCause::Min { need_of_minimum } else { Need::of(cause) };
            while *count > 0
                && let Some(machine) = free.next()
            {
                plan.needed[machine] = need;
                *count -= 1;
            }
        }
    }
    plan.launches.retain(|_, count| *count > 0);
    let (new, mut supply) = (plan.by_pool(world.fresh.len()), standing.whole_supply());
    if !new.into_iter().enumerate().all(|(pool, count)| supply.take_up_to(pool, count) == count) {
        return None;
    }
    plan.ledger.supply = supply;
    plan.standing = Rc::clone(standing);
    plan.add_up(world);
    Some(plan)
}

/// Pairs each pool with those whose machines count for its launches: first itself, then the spot markets that they may
/// have been spread to.
fn sources(world: &World<'_>, coming: &[Vec<usize>]) -> Vec<(usize, usize)> {
    let pool = |n: usize| &world.problem.pools[n].pool;
    let are_alike = |a: usize, b: usize| {
        pool(a).is_spot()
            && pool(b).is_spot()
            && pool(a).group() == pool(b).group()
            && pool(a).resources == pool(b).resources
            && world.fresh[a].class == world.fresh[b].class
    };

    let in_use = || (0..coming.len()).filter(|&n| !coming[n].is_empty());
    let pairs = in_use().flat_map(|market| (0..coming.len()).map(move |other| (other, market)));
    in_use().map(|n| (n, n)).chain(pairs.filter(|&(a, b)| a != b && are_alike(a, b))).collect()
}
