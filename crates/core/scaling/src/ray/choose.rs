//! The best of several plans.
//!
//! What Ray places must be placed. Of the plans that do so, the one with the best [`Goals`] is taken. Among equals, Ray's
//! documented score wins, which is tried first.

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
use ostler_model::{LaunchCause, OfferingIx};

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
    let by_priority = if asks_ray { rays::chosen_by_priority(world, &standing, &ray) } else { Vec::new() };
    let unavoidable = unavoidable_idle_accelerators(world, &plans);
    let goals = |plan: &Plan| Goals::of(world, plan, &ray, &by_priority, unavoidable);
    // `min_by_key` takes the first of equals.
    search::improve(world, plans.into_iter().min_by_key(goals).unwrap_or(ray))
}

/// The cost of idle accelerators in the plan that spends least on machines with accelerators. A plan that has less has
/// spared none: it has only spread the work that needs them over more expensive machines.
fn unavoidable_idle_accelerators(world: &World<'_>, plans: &[Plan]) -> u128 {
    let spent = |plan: &Plan| {
        plan.launches
            .iter()
            .filter(|&(&(offering, _), _)| world.has_idle_accelerators(offering, 0))
            .map(|(&(offering, _), &count)| u128::from(world.cost(offering)) * u128::from(count))
            .fold(0, u128::saturating_add)
    };

    let most_frugal = plans.iter().min_by_key(|plan| (plan.unplaced(), spent(plan), plan.idle_accelerators));
    most_frugal.map_or(0, |plan| plan.idle_accelerators)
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

/// The goals of a plan, the most important first. Less is better. `docs/internals/ray-differences.md` lists them too.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Goals {
    waiting_requests: u64,
    unproven_groups: usize,
    /// Machines that exist or are starting come before all preferences, or the next decision would launch again.
    launches: bool,
    cost_of_idle_accelerators: u128,
    last_resorts: u64,
    ignored_label_preferences: u64,
    ignored_priorities: u64,
    idle_custom_resources: u64,
    groups_split_more_than_by_ray: usize,
    /// Fewer nodes are not worth more accelerators. This counts only if there are such groups.
    accelerators_beyond_rays: i128,
    nodes_of_packed_groups: u64,
    price: u128,
    size: i128,
}

impl Goals {
    fn of(world: &World<'_>, plan: &Plan, ray: &Plan, by_priority: &[OfferingIx], unavoidable: u128) -> Self {
        let ignored_priorities = ignored_priorities(world, plan, ray, by_priority);
        // The user's own wishes come first, so a plan gains nothing by ignoring them to spare accelerators.
        let ignores_the_user = ignored_priorities > 0 || plan.passed_over > ray.passed_over;
        let at_least = if ignores_the_user { ray.idle_accelerators } else { 0 };

        Self {
            waiting_requests: plan.unplaced(),
            unproven_groups: plan.unproven.len(),
            launches: launches_for_demand(plan),
            cost_of_idle_accelerators: plan.idle_accelerators.max(at_least).max(unavoidable),
            last_resorts: plan.deferred(),
            ignored_label_preferences: plan.passed_over,
            idle_custom_resources: plan.idle_custom,
            ignored_priorities,
            groups_split_more_than_by_ray: ray
                .group_nodes
                .iter()
                .filter(|&(gang, nodes)| plan.group_nodes.get(gang) > Some(nodes))
                .count(),
            accelerators_beyond_rays: if ray.group_nodes.is_empty() {
                0
            } else {
                (accelerators(world, plan) - accelerators(world, ray)).max(0)
            },
            nodes_of_packed_groups: plan.group_nodes.values().copied().fold(0, u64::saturating_add),
            price: plan.price,
            size: plan.weight,
        }
    }
}

/// How many of Ray's machines of these offerings the plan replaces by ones with a lower priority.
fn ignored_priorities(world: &World<'_>, plan: &Plan, ray: &Plan, by_priority: &[OfferingIx]) -> u64 {
    let (own, rays) = (plan.by_offering(world.fresh.len()), ray.by_offering(world.fresh.len()));
    let replaced = |&offering: &OfferingIx| {
        let lower =
            OfferingIx::all(own.len()).filter(|&other| world.priority(other) < world.priority(offering));
        let instead = lower.map(|other| own[other].saturating_sub(rays[other])).sum();
        rays[offering].saturating_sub(own[offering]).min(instead)
    };

    by_priority.iter().map(replaced).sum()
}

fn accelerators(world: &World<'_>, plan: &Plan) -> i128 {
    let each = |offering| world.amount(offering, world.names.accelerators());
    plan.launches
        .iter()
        .map(|(&(offering, _), &count)| each(offering).saturating_mul(count.into()))
        .fold(0, i128::saturating_add)
}

fn launches_for_demand(plan: &Plan) -> bool {
    plan.launches.keys().any(|(_, cause)| *cause != LaunchCause::Min)
}

/// Launches all that `ray` launches and more, and places no more for it.
fn is_more_than(world: &World<'_>, plan: &Plan, ray: &Plan) -> bool {
    let (mine, rays) = (plan.by_offering(world.fresh.len()), ray.by_offering(world.fresh.len()));
    mine != rays && mine.iter().zip(&rays).all(|(a, b)| a >= b) && plan.unplaced() >= ray.unplaced()
}
