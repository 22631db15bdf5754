//! Plans as if nothing were on its way, and subtracts the machines on their way from what such a plan launches. So the
//! next plan recognizes the machines that this one launched, however they were chosen.

use super::bounds::Standing;
use super::ledger::warmth;
use super::plan::{Need, Plan};
use super::world::World;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Machines on their way that stay, by offering, those that are nearest to being there first.
pub(super) fn coming(world: &World<'_>, standing: &Standing) -> Vec<Vec<usize>> {
    let mut coming = alloc::vec![Vec::new(); world.fresh.len()];
    for &n in world.canonical.iter().filter(|&&n| standing.stays[n]) {
        if let Some(offering) = world.offering_of[n].filter(|_| world.problem.machines[n].stage.is_coming()) {
            coming[offering].push(n);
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
    for (offering, comes_from) in sources(world, coming) {
        let free = &mut free[comes_from];
        // The machines of a minimum are filled before others of their offering are launched, so they are needed as much.
        let of_offering = plan.launches.iter().filter(|((of, _), count)| *of == offering && **count > 0);
        let need_of_minimum =
            of_offering.map(|(&(_, cause), _)| Need::of(cause)).max().unwrap_or(Need::Nobody);
        for cause in [LaunchCause::Min, LaunchCause::Floor, LaunchCause::Gang, LaunchCause::Demand] {
            let Some(count) = plan.launches.get_mut(&(offering, cause)) else { continue };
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
    let (new, mut supply) = (plan.by_offering(world.fresh.len()), standing.whole_supply());
    if !OfferingIx::enumerate(new).all(|(offering, count)| supply.take_up_to(offering, count) == count) {
        return None;
    }
    plan.ledger.supply = supply;
    plan.standing = Rc::clone(standing);
    plan.add_up(world);
    Some(plan)
}

/// Pairs each offering with those whose machines count for its launches: first itself, then the spot markets that they may
/// have been spread to.
fn sources(world: &World<'_>, coming: &[Vec<usize>]) -> Vec<(OfferingIx, OfferingIx)> {
    let offering = |n: OfferingIx| &world.problem.offerings[n].offering;
    let are_alike = |a: OfferingIx, b: OfferingIx| {
        offering(a).is_spot()
            && offering(b).is_spot()
            && offering(a).pool.name == offering(b).pool.name
            && offering(a).resources == offering(b).resources
            && world.fresh[a].class == world.fresh[b].class
    };

    let in_use = || OfferingIx::all(coming.len()).filter(|&n| !coming[n].is_empty());
    let pairs = in_use().flat_map(|market| OfferingIx::all(coming.len()).map(move |other| (other, market)));
    in_use().map(|n| (n, n)).chain(pairs.filter(|&(a, b)| a != b && are_alike(a, b))).collect()
}
