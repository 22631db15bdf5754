//! The best of several plans.
//!
//! What Ray places must be placed. Of the plans that do so the best leaves the least waiting, then uses what is there,
//! then needs the least room that is a last resort,
//! then passes over the fewest preferred labels, then launches the fewest machines with custom resources that nothing asks
//! for, then is the cheapest, then leaves the fewest accelerators idle (without prices this comes before custom resources),
//! then is the smallest. Among equals Ray's documented score wins, which is tried first.

use super::MOST_NEW;
use super::anew;
use super::bounds::{Standing, standing};
use super::ledger::{View, slots};
use super::plan::Plan;
use super::rays;
use super::run::{Way, run};
use super::search;
use super::world::World;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// Which plans may be taken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Candidates {
    All,
    /// Those that are made again in the same way once their machines are on their way.
    Repeatable,
}

pub(super) fn best(world: &World<'_>, candidates: Candidates) -> Plan {
    let standing = Rc::new(standing(world));
    let free = slots(world, &standing.stays, View::Free);
    let scored = run(world, Way::Scored, &standing, &free);
    if scored.left.is_empty() && !launches_for_demand(&scored) {
        return scored;
    }
    let asks_ray = can_ask_ray(world, &scored);
    let rays = |standing: &Rc<Standing>| asks_ray.then(|| rays::plan(world, standing)).flatten();
    let ray = rays(&standing).unwrap_or_else(|| scored.clone());
    let coming = anew::coming(world, &standing);
    let nothing_coming = coming.iter().all(Vec::is_empty);
    let mut plans: Vec<Plan> = Vec::new();
    if candidates == Candidates::All || nothing_coming {
        plans.push(scored);
        plans.extend(Way::others(world).map(|way| run(world, way, &standing, &free)));
        plans.push(ray.clone());
    }
    if !nothing_coming {
        let standing_anew = Rc::new(standing.without(world, &coming));
        let free = slots(world, &standing_anew.stays, View::Free);
        let ways = [Way::Scored]
            .into_iter()
            .chain(Way::others(world))
            .map(|way| run(world, way, &standing_anew, &free));
        let anew = ways.chain(rays(&standing_anew));
        plans.extend(anew.filter_map(|plan| anew::take_off(world, &standing, &coming, plan)));
    }
    plans.retain(|plan| plan.places_all_of(&ray) && !is_more_than(world, plan, &ray));
    // `min_by_key` takes the first of equals.
    search::improve(world, plans.into_iter().min_by_key(|plan| quality(world, plan)).unwrap_or(ray))
}

/// Ray's plan is made machine by machine, and its counts may overflow: absurd problems are decided without it. So
/// are placement groups during a shortage, of which Ray knows nothing.
fn can_ask_ray(world: &World<'_>, scored: &Plan) -> bool {
    if world.has_shortage() {
        return false;
    }
    let requests =
        world.items(LaunchCause::Demand).chain(world.items(LaunchCause::Floor)).map(|item| item.left);
    let launches = scored.launches.values().copied();
    requests.fold(0, u64::saturating_add) < u64::MAX && launches.fold(0, u64::saturating_add) <= MOST_NEW
}

/// What is there, or on its way, is used before anything is launched, whatever was preferred: so what was launched
/// in one decision is not found wanting in the next.
fn quality(world: &World<'_>, plan: &Plan) -> impl Ord + use<> {
    let launches = launches_for_demand(plan);
    let Plan { passed_over, idle_custom, price, idle_accelerators, weight, .. } = *plan;
    // Prices tell what an accelerator costs; without them it is dear.
    let spared = if world.has_prices { 0 } else { idle_accelerators };
    (
        plan.unplaced(),
        plan.unproven.len(),
        launches,
        plan.deferred(),
        passed_over,
        spared,
        idle_custom,
        price,
        idle_accelerators,
        weight,
    )
}

fn launches_for_demand(plan: &Plan) -> bool {
    plan.launches.keys().any(|(_, cause)| *cause != LaunchCause::Min)
}

/// Launches all that `ray` launches and more, and places no more for it.
fn is_more_than(world: &World<'_>, plan: &Plan, ray: &Plan) -> bool {
    let (mine, rays) = (plan.by_offering(world.fresh.len()), ray.by_offering(world.fresh.len()));
    mine != rays && mine.iter().zip(&rays).all(|(a, b)| a >= b) && plan.unplaced() >= ray.unplaced()
}
