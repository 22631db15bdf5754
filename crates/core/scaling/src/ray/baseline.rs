//! Computes the plan that Ray 2.60.0 itself would choose, by running [`ray_exact`] on the retained machines: those that
//! are running or starting, and are not being removed.
//!
//! This baseline is one of the candidate plans, and the others must place at least what it places. Ray's scheduler
//! decides only where demand runs. Its minimums, idle timeouts and check for outdated machines are turned off, and its
//! maximums remove nothing, because this policy handles all of those itself.
//!
//! An *offering* is a kind of machine, which Ray calls a node type. A *gang* is a placement group. The *fleet* is the
//! retained machines. Machines have the same *label class* if the same requests may run on them.

use super::context::Context;
use super::demand::DemandId;
use super::fit::PendingRequest;
use super::plan::{NeededBy, Plan};
use super::retained_fleet::RetainedFleet;
use super::usage::Usage;
use crate::ray_exact::adapter::{self, GangLabels};
use crate::ray_exact::{self, Demand, Instance, InstanceStatus, NodeKind, NodeRef};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// How Ray's scheduler sees the pools' priorities. The value is the factor by which they are multiplied.
#[derive(Clone, Copy)]
enum Priorities {
    AsConfigured = 1,
    Ignored = 0,
    Reversed = -1,
}

/// What the instances in the input of Ray's scheduler stand for. Those for minimums come first.
struct InstanceList {
    /// The offering of each machine that is launched for a minimum.
    for_minimums: Vec<OfferingIx>,
    /// The index of each retained machine.
    retained: Vec<usize>,
}

/// A machine that Ray would launch.
struct NewNode {
    offering: OfferingIx,
    cause: LaunchCause,
    /// The indices of the requests that Ray would place on the machine.
    requests: Vec<usize>,
}

/// Ray's plan for the retained machines. `None` if it breaks a rule that Ray does not know: a limit on total resources
/// or prices (a weighted limit), or a pool being reserved for work that requests its accelerators or custom resources.
pub(super) fn plan(ctx: &Context<'_>, fleet: &Rc<RetainedFleet>) -> Option<Plan> {
    run_ray_scheduler(ctx, fleet, Priorities::AsConfigured)
}

/// The offerings of which `baseline` launches more than Ray would with the priorities ignored or reversed.
pub(super) fn offerings_chosen_by_priority(
    ctx: &Context<'_>,
    fleet: &Rc<RetainedFleet>,
    baseline: &Plan,
) -> Vec<OfferingIx> {
    if !ctx.has_priorities() {
        return Vec::new();
    }

    let baseline_counts = baseline.launches_per_offering(ctx);
    let other_counts: Vec<Vec<u64>> = [Priorities::Ignored, Priorities::Reversed]
        .into_iter()
        .filter_map(|priorities| run_ray_scheduler(ctx, fleet, priorities))
        .map(|plan| plan.launches_per_offering(ctx))
        .collect();
    ctx.offerings()
        .filter(|&offering| other_counts.iter().any(|counts| counts[offering] < baseline_counts[offering]))
        .collect()
}

/// Runs Ray's scheduler on the retained machines, and converts its decision to a plan. `None` as for [`plan`].
fn run_ray_scheduler(ctx: &Context<'_>, fleet: &Rc<RetainedFleet>, priorities: Priorities) -> Option<Plan> {
    let gang_labels = GangLabels::new(ctx.input);
    let mut ray_input = adapter::to_ray_input(ctx.input, &gang_labels);

    // Ray sees the launches for minimums as queued instances, and does not see the machines that are being removed.
    let instances = InstanceList {
        for_minimums: fleet
            .minimum_launches
            .iter()
            .flat_map(|&(offering, count)| (0..count).map(move |_| offering))
            .collect(),
        retained: ctx.machines_by_id.iter().copied().filter(|&machine| fleet.is_retained[machine]).collect(),
    };
    let mut by_machine: Vec<Option<Instance<'_>>> = ray_input.instances.drain(..).map(Some).collect();
    for &offering in &instances.for_minimums {
        ray_input.instances.push(queued_instance(ctx, offering));
    }
    for &machine in &instances.retained {
        ray_input.instances.extend(by_machine[machine].take());
    }

    // Each maximum becomes the current count plus what the limits still allow, so that Ray removes nothing.
    for (offering, node_type) in OfferingIx::enumerate(&mut ray_input.node_types) {
        let for_minimum: u64 = fleet
            .minimum_launches
            .iter()
            .filter(|&&(other, _)| other == offering)
            .map(|&(_, count)| count)
            .sum();
        let max_machines = fleet
            .count(ctx, offering)
            .saturating_add(for_minimum)
            .saturating_add(fleet.limits.remaining(offering));
        // Ray's `max_workers` does not count the head.
        let head_count = u64::from(ctx.head_offering() == Some(offering));

        node_type.priority = node_type.priority.saturating_mul(priorities as i64);
        node_type.min_workers = 0;
        node_type.max_workers = max_machines.saturating_sub(head_count);
        node_type.idle_timeout_s = None;
    }
    if ctx.input.max_machines.is_some() {
        // Ray does not count machines whose node type is no longer configured.
        let known = instances.retained.iter().filter(|&&machine| ctx.offering_of[machine].is_some()).count();
        let current = (known + instances.for_minimums.len()) as u64;
        ray_input.max_nodes = Some(current.saturating_add(fleet.limits.remaining_in_total()));
    }
    // Turn off all other removals.
    ray_input.idle_timeout_s = None;
    ray_input.pending_idle = None;
    ray_input.disable_launch_config_check = true;

    let (decision, _timers) = ray_exact::decide(&ray_input, &ray_exact::Memory::default());
    let mut plan = Plan::new(ctx, fleet, Vec::new());
    let new_nodes = record_placements(ctx, &mut plan, &decision, &instances)?;
    record_launches(ctx, &mut plan, new_nodes)?;
    record_unplaced(ctx, &mut plan, &decision);
    plan.update_totals(ctx);
    Some(plan)
}

/// An instance of the offering whose launch is decided, but has not been requested yet.
fn queued_instance<'a>(ctx: &Context<'a>, offering: OfferingIx) -> Instance<'a> {
    Instance {
        node_type: ctx.input.offerings[offering].offering.id.as_str(),
        status: InstanceStatus::Queued,
        kind: NodeKind::Worker,
        launch_config_hash: "",
        has_ray_node_id: false,
        node: None,
    }
}

/// Copies Ray's placements into `plan`, and returns the new nodes by their number in Ray's decision. Returns `None` if
/// Ray uses an instance that is reserved for other work.
///
/// In Ray's decision, a `Request` is a task or an actor, and a `Constraint` is one request of `request_resources`.
fn record_placements(
    ctx: &Context<'_>,
    plan: &mut Plan,
    decision: &ray_exact::Decision,
    instances: &InstanceList,
) -> Option<BTreeMap<usize, NewNode>> {
    let explicit_bundles: Vec<PendingRequest> = ctx.requests_of_kind(LaunchCause::ExplicitRequest).collect();
    let mut new_nodes: BTreeMap<usize, NewNode> = BTreeMap::new();
    let mut counted_pack_nodes = BTreeSet::new();

    for placed in &decision.placed {
        // Count each new node of a PACK placement group with accelerators once. Plans are compared by this number,
        // because such a group runs faster on fewer nodes.
        if let Demand::Gang(gang) = placed.demand
            && let NodeRef::New(node, _) = placed.node
            && ctx.pack_accelerator_mask(gang) != 0
            && counted_pack_nodes.insert((gang, node))
        {
            *plan.pack_group_nodes.entry(gang).or_default() += 1;
        }

        // Ray's decision does not say which bundle of a placement group (gang) was placed, so all of them count.
        // `first_alternative` gives the requests of a task, or the bundles of a gang without its fallbacks.
        let (cause, pending) = match placed.demand {
            Demand::Request(task) => (LaunchCause::Demand, ctx.first_alternative(DemandId::task(task))),
            Demand::Gang(gang) => (LaunchCause::Gang, ctx.first_alternative(DemandId::gang(gang))),
            Demand::Constraint(index) => {
                (LaunchCause::ExplicitRequest, explicit_bundles.get(index..=index).unwrap_or_default())
            }
        };
        let requests: Vec<usize> = pending.iter().map(|pending| pending.request).collect();

        // Add the requests to their new node, or mark their existing machine as needed.
        let label_class = match placed.node {
            NodeRef::New(number, offering) => {
                let node = new_nodes.entry(number).or_insert_with(|| NewNode {
                    offering: OfferingIx(offering),
                    cause,
                    requests: Vec::new(),
                });
                node.requests.extend(&requests);
                if cause == LaunchCause::Demand {
                    plan.launch_cost.add_requests(node.cause, requests[0], placed.count);
                }
                ctx.templates[offering].label_class
            }
            NodeRef::Instance(index) => {
                // The launches for minimums come first among the instances, followed by the retained machines.
                let label_class = match index.checked_sub(instances.for_minimums.len()) {
                    None => ctx.templates[instances.for_minimums[index]].label_class,
                    Some(position) => {
                        let machine = instances.retained[position];
                        plan.needed_by[machine] = plan.needed_by[machine].max(NeededBy::from_cause(cause));
                        let capacity = ctx.capacities[machine].as_ref();
                        // Ray places demand only on machines that have a capacity, so the default is not used.
                        capacity.map_or(0, |capacity| ctx.existing_specs[capacity.spec].label_class)
                    }
                };
                if is_reserved_against_all(ctx, label_class, &requests) {
                    return None;
                }
                label_class
            }
        };

        // Count the preferred label selectors that the node does not match. A rank of 2 means that it matches only the
        // third selector.
        let skipped =
            requests.iter().filter_map(|&request| ctx.selector_rank(request, label_class)).max().unwrap_or(0);
        plan.skipped_selectors =
            plan.skipped_selectors.saturating_add(u64::from(skipped).saturating_mul(placed.count));
    }
    Some(new_nodes)
}

/// Whether there are requests, and machines of the label class are reserved for resources that none of them needs.
fn is_reserved_against_all(ctx: &Context<'_>, label_class: usize, requests: &[usize]) -> bool {
    let Some(class) = ctx.label_classes.get(label_class) else { return false };
    !requests.is_empty()
        && requests.iter().all(|&request| class.is_reserved_against(ctx.requests.all[request].resource_mask))
}

/// Adds Ray's new nodes to `plan`. Returns `None` if one exceeds a weighted limit, or is reserved for other work.
fn record_launches(ctx: &Context<'_>, plan: &mut Plan, new_nodes: BTreeMap<usize, NewNode>) -> Option<()> {
    for NewNode { offering, cause, requests } in new_nodes.into_values() {
        *plan.launches.entry((offering, cause)).or_default() += 1;
        plan.launch_cost.add_machines(ctx, cause, offering, 1);
        plan.cluster.limits.reserve(offering, 1);

        let usage = Usage::from_requests(ctx, requests);
        let label_class = &ctx.label_classes[ctx.templates[offering].label_class];
        if plan.cluster.limits.exceeds_weighted_limit(offering)
            || label_class.is_reserved_against(usage.resource_mask)
        {
            return None;
        }
        plan.record_waste(ctx, offering, 1, usage);
    }
    Some(())
}

/// Adds the demand that Ray finds infeasible to `plan`.
fn record_unplaced(ctx: &Context<'_>, plan: &mut Plan, decision: &ray_exact::Decision) {
    for infeasible in decision.infeasible_requests.iter().filter(|infeasible| infeasible.count > 0) {
        let task = DemandId::task(infeasible.request);
        let pending = PendingRequest { count: infeasible.count, ..ctx.first_alternative(task)[0] };
        plan.unplaced.insert(task, alloc::vec![pending]);
    }

    // Ray treats all `request_resources` calls as one constraint, which it meets completely or not at all.
    let unmet_request_count =
        if decision.infeasible_constraint { ctx.input.explicit_requests.len() } else { 0 };
    let gangs = decision.infeasible_gangs.iter().copied().map(DemandId::gang);
    for demand in gangs.chain((0..unmet_request_count).map(DemandId::explicit_request)) {
        let requests = ctx.first_alternative(demand);
        if !requests.is_empty() {
            plan.unplaced.insert(demand, requests.to_vec());
        }
    }
}
