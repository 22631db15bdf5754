//! What Ray 2.60.0 itself would launch on the same state: the measure of our own plans, and one of them.

use super::bounds::{Standing, limit};
use super::fit::Item;
use super::labels::Class;
use super::plan::{Need, Plan};
use super::world::World;
use crate::ray_exact::adapter::{self, GangLabels};
use crate::ray_exact::{self as ray, Demand, Instance, Kind, NodeRef, State};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// A machine that Ray would launch, and what it would put there.
struct New {
    offering: OfferingIx,
    cause: LaunchCause,
    requests: Vec<usize>,
}

/// Ray's plan for the machines that stay. Bounds, minimums and idle machines are our own matter. `None` if it
/// breaks a rule that Ray does not know: a weighted limit, or a reservation.
pub(super) fn plan(world: &World<'_>, standing: &Rc<Standing>) -> Option<Plan> {
    plan_with(world, standing, 1)
}

/// The offerings of which Ray launches more than it would with the priorities ignored or reversed.
pub(super) fn chosen_by_priority(world: &World<'_>, standing: &Rc<Standing>, rays: &Plan) -> Vec<OfferingIx> {
    if !world.has_priorities() {
        return Vec::new();
    }
    let launches = |plan: &Plan| plan.by_offering(world.fresh.len());
    let usual = launches(rays);
    let others: Vec<_> = [0, -1]
        .into_iter()
        .filter_map(|sign| plan_with(world, standing, sign))
        .map(|plan| launches(&plan))
        .collect();
    OfferingIx::all(usual.len())
        .filter(|&offering| others.iter().any(|other| other[offering] < usual[offering]))
        .collect()
}

fn plan_with(world: &World<'_>, standing: &Rc<Standing>, sign_of_priorities: i8) -> Option<Plan> {
    let labels = GangLabels::of(world.problem);
    let mut input = adapter::input(world.problem, &labels);
    let minimum = standing.minimum.iter().flat_map(|&(offering, count)| (0..count).map(move |_| offering));
    let minimum: Vec<OfferingIx> = minimum.collect();
    let there: Vec<usize> = world.canonical.iter().copied().filter(|&n| standing.stays[n]).collect();
    let mut known: Vec<Option<Instance<'_>>> = input.instances.drain(..).map(Some).collect();
    let known = there.iter().filter_map(|&n| known[n].take());
    input.instances = minimum.iter().map(|&offering| queued(world, offering)).chain(known).collect();
    for (n, offering) in OfferingIx::enumerate(&mut input.pools) {
        let launched: u64 =
            standing.minimum.iter().filter(|(offering, _)| *offering == n).map(|(_, count)| count).sum();
        let most =
            standing.count(world, Some(n)).saturating_add(launched).saturating_add(standing.supply.left(n));
        offering.priority = offering.priority.saturating_mul(sign_of_priorities.into());
        let head = limit(world, n) - u64::from(world.problem.offerings[n].offering.max);
        (offering.min_workers, offering.max_workers, offering.idle_timeout_s) =
            (0, most.saturating_sub(head), None);
    }
    // Ray does not count machines whose node type is no longer configured.
    let now = (there.iter().filter(|&&n| world.offering_of[n].is_some()).count() + minimum.len()) as u64;
    input.max_nodes = world.problem.max_machines.map(|_| now.saturating_add(standing.supply.left_in_total()));
    (input.idle_timeout_s, input.pending_idle, input.disable_launch_config_check) = (None, None, true);
    let (decision, _) = ray::decide(&input, &ray::Memory::default());
    read(world, standing, &decision, &minimum, &there)
}

fn queued<'a>(world: &World<'a>, offering: OfferingIx) -> Instance<'a> {
    Instance {
        pool: world.problem.offerings[offering].offering.id.as_str(),
        state: State::Queued,
        kind: Kind::Worker,
        launch_config_hash: "",
        has_ray_node_id: false,
        node: None,
    }
}

fn read(
    world: &World<'_>,
    standing: &Rc<Standing>,
    decision: &ray::Decision,
    minimum: &[OfferingIx],
    there: &[usize],
) -> Option<Plan> {
    let mut plan = Plan::new(world, standing, Vec::new());
    let mut new: BTreeMap<usize, New> = BTreeMap::new();
    let floors: Vec<Item> = world.items(LaunchCause::Floor).collect();
    let whole = |cause, n: usize| &world.wants[&(cause, n)][0];
    let mut group_nodes = BTreeSet::new();
    for placed in &decision.placed {
        if let (Demand::Gang(gang), NodeRef::New(node, _)) = (placed.demand, placed.node)
            && world.packed_accelerators(gang) != 0
            && group_nodes.insert((gang, node))
        {
            *plan.group_nodes.entry(gang).or_default() += 1;
        }
        // Of a gang it is not known which of its requests this is.
        let (cause, items) = match placed.demand {
            Demand::Request(n) => (LaunchCause::Demand, &whole(LaunchCause::Demand, n)[..]),
            Demand::Gang(n) => (LaunchCause::Gang, &whole(LaunchCause::Gang, n)[..]),
            Demand::Constraint(n) => (LaunchCause::Floor, floors.get(n..=n).unwrap_or_default()),
        };
        let requests: Vec<usize> = items.iter().map(|item| item.request).collect();
        let class = match placed.node {
            NodeRef::New(number, offering) => {
                let one = new.entry(number).or_insert_with(|| New {
                    offering: OfferingIx(offering),
                    cause,
                    requests: Vec::new(),
                });
                one.requests.extend(&requests);
                if cause == LaunchCause::Demand {
                    plan.purchase.hold(one.cause, requests[0], placed.count);
                }
                world.fresh[offering].class
            }
            NodeRef::Instance(n) => match n.checked_sub(minimum.len()) {
                None => world.fresh[minimum[n]].class,
                Some(n) => {
                    plan.needed[there[n]] = plan.needed[there[n]].max(Need::of(cause));
                    world.hosts[there[n]].as_ref().map_or(0, |(spec, _)| world.specs[*spec].class)
                }
            },
        };
        let refuses = |class: &Class| requests.iter().all(|&n| class.refuses(world.requests.all[n].mask));
        if matches!(placed.node, NodeRef::Instance(_))
            && !requests.is_empty()
            && world.classes.get(class).is_some_and(refuses)
        {
            return None;
        }
        let passed = requests.iter().filter_map(|&request| world.rank(request, class)).max().unwrap_or(0);
        plan.passed_over = plan.passed_over.saturating_add(u64::from(passed).saturating_mul(placed.count));
    }
    for New { offering, cause, requests } in new.into_values() {
        *plan.launches.entry((offering, cause)).or_default() += 1;
        plan.purchase.launch(world, cause, offering, 1);
        plan.ledger.supply.take(offering, 1);
        let touched = requests.iter().fold(0, |mask, &n| mask | world.requests.all[n].mask);
        if plan.ledger.supply.is_overdrawn(offering)
            || world.classes[world.fresh[offering].class].refuses(touched)
        {
            return None;
        }
        plan.judge(world, offering, 1, touched, requests.iter().all(|&n| world.elsewhere[n]));
    }
    for left in decision.infeasible_requests.iter().filter(|left| left.count > 0) {
        let item = Item { left: left.count, ..whole(LaunchCause::Demand, left.request)[0] };
        plan.left.insert((LaunchCause::Demand, left.request), alloc::vec![item]);
    }
    let gangs = decision.infeasible_gangs.iter().map(|&n| (LaunchCause::Gang, n));
    let floors = (0..world.problem.floors.len()).filter(|_| decision.infeasible_constraint);
    let waiting = gangs.chain(floors.map(|n| (LaunchCause::Floor, n)));
    plan.left
        .extend(waiting.map(|id| (id, whole(id.0, id.1).clone())).filter(|(_, items)| !items.is_empty()));
    plan.add_up(world);
    Some(plan)
}
