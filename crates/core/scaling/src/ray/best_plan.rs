//! Builds several plans for the same demand, and chooses the best.
//!
//! The candidates are one plan for each [`Heuristic`], and the [`baseline`] that Ray itself would choose. If machines
//! are starting, each plan is also built [as if they were not](starting). Candidates that leave something pending
//! which the baseline places are dropped. Of the rest, the one with the lowest [`Objectives`] wins. Among equals the
//! first wins, which is the plan of [`Heuristic::Score`].
//!
//! An *offering* is a kind of machine that a pool can launch, and a *gang* is a placement group. The *fleet* is the
//! machines that are running or starting, and are not being removed. A plan's *shortfall* is the number of requests
//! that it leaves pending, plus the machines that are missing from minimums.

use super::builder::{Heuristic, build_plan};
use super::cluster::{CapacityView, group_machines};
use super::context::Context;
use super::idle::idle_removal;
use super::plan::Plan;
use super::retained_fleet::RetainedFleet;
use super::{LAUNCHES_TO_EXAMINE_MAX, baseline, search, starting};
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Which candidate plans may be chosen.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum AllowedPlans {
    All,
    /// Only plans that are built as if no machine were starting. The next decision builds the same plan again, so it
    /// launches nothing more.
    Repeatable,
}

/// The best plan, in which the machines in [`Context::assumed_removals`] are treated as already removed. If the first
/// plan places everything, and launches only for minimums, no other is built.
pub(super) fn find(ctx: &Context<'_>, allowed: AllowedPlans) -> Plan {
    let fleet = Rc::new(RetainedFleet::new(ctx));
    let groups = group_machines(ctx, &fleet.is_retained, CapacityView::Free);

    // Usually everything fits on the existing machines, and there is nothing to compare.
    let scored = build_plan(ctx, Heuristic::Score, &fleet, &groups);
    if scored.unplaced.is_empty() && !launches_for_demand(&scored) {
        return scored;
    }

    // Ray's own plan is the baseline. If there is none, the plan by score takes its place.
    let use_ray = can_run_ray_scheduler(ctx, &scored);
    let ray_plan = if use_ray { baseline::plan(ctx, &fleet) } else { None };
    let baseline = ray_plan.unwrap_or_else(|| scored.clone());

    // Collect the candidates, and drop those that place less than the baseline, or only add machines to it.
    let starting = starting::machines_by_offering(ctx, &fleet);
    let has_starting = starting.iter().any(|machines| !machines.is_empty());
    let mut plans: Vec<Plan> = Vec::new();
    if allowed == AllowedPlans::All || !has_starting {
        plans.push(scored);
        for heuristic in Heuristic::alternatives(ctx) {
            plans.push(build_plan(ctx, heuristic, &fleet, &groups));
        }
        plans.push(baseline.clone());
    }
    if has_starting {
        for plan in plans_ignoring_starting(ctx, &fleet, &starting, use_ray) {
            if let Some(plan) = starting::subtract_from_launches(ctx, &fleet, &starting, plan) {
                plans.push(plan);
            }
        }
    }
    plans.retain(|plan| plan.places_all_of(&baseline) && !launches_needless_extra(ctx, plan, &baseline));

    // Choose the best candidate, and search for a way to place what it leaves pending.
    let priority_offerings =
        if use_ray { baseline::offerings_chosen_by_priority(ctx, &fleet, &baseline) } else { Vec::new() };
    let unavoidable_waste = unavoidable_accelerator_waste(ctx, &plans);
    // `min_by_key` returns the first of equal plans.
    let best = plans
        .into_iter()
        .min_by_key(|plan| Objectives::new(ctx, plan, &baseline, &priority_offerings, unavoidable_waste));
    search::place_leftovers(ctx, best.unwrap_or(baseline))
}

/// One plan for each heuristic, and Ray's if `use_ray` is set, all built as if the starting machines did not exist.
fn plans_ignoring_starting(
    ctx: &Context<'_>,
    fleet: &RetainedFleet,
    starting: &[Vec<usize>],
    use_ray: bool,
) -> Vec<Plan> {
    let fleet = Rc::new(fleet.without_starting(ctx, starting));
    let groups = group_machines(ctx, &fleet.is_retained, CapacityView::Free);

    let mut plans = alloc::vec![build_plan(ctx, Heuristic::Score, &fleet, &groups)];
    for heuristic in Heuristic::alternatives(ctx) {
        plans.push(build_plan(ctx, heuristic, &fleet, &groups));
    }
    if use_ray && let Some(plan) = baseline::plan(ctx, &fleet) {
        plans.push(plan);
    }
    plans
}

/// The waste of the plan that spends least on machines with accelerators, among the plans with the lowest shortfall.
/// *Waste* is the cost of the new machines with accelerators that nothing on them requests.
///
/// When plans are compared, lower waste is raised to this value. A plan with less waste has saved no accelerators: it
/// has only spread the work that needs them over more expensive machines.
fn unavoidable_accelerator_waste(ctx: &Context<'_>, plans: &[Plan]) -> u128 {
    let accelerator_spend = |plan: &Plan| {
        plan.launches
            .iter()
            .filter(|&(&(offering, _), _)| ctx.has_conserved_accelerators(offering))
            .map(|(&(offering, _), &count)| u128::from(ctx.cost(offering)) * u128::from(count))
            .fold(0, u128::saturating_add)
    };

    plans
        .iter()
        .min_by_key(|plan| (plan.total_shortfall(), accelerator_spend(plan), plan.wasted_accelerator_cost))
        .map_or(0, |plan| plan.wasted_accelerator_cost)
}

/// Whether Ray's scheduler can provide a baseline for this input.
fn can_run_ray_scheduler(ctx: &Context<'_>, scored: &Plan) -> bool {
    // A shortage means that a provider has refused launches. Ray's scheduler does not know that, so its plan for
    // placement groups would count on the refused machines.
    if ctx.has_gangs_during_shortage() {
        return false;
    }

    // Ray's scheduler plans one machine at a time, and its counts can overflow, so huge inputs are decided without it.
    let request_count = ctx
        .requests_of_kind(LaunchCause::Demand)
        .chain(ctx.requests_of_kind(LaunchCause::ExplicitRequest))
        .map(|pending| pending.count)
        .fold(0, u64::saturating_add);
    let launch_count = scored.launches.values().copied().fold(0, u64::saturating_add);
    request_count < u64::MAX && launch_count <= LAUNCHES_TO_EXAMINE_MAX
}

/// What plans are compared by, the most important field first. Less is better.
/// `docs/internals/ray-differences.md` has the same list.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Objectives {
    /// Pending requests, and machines that are missing from minimums.
    shortfall: u64,
    /// Placement groups that wait for a probe: a launch that tests whether an offering that the provider refused is
    /// available again.
    gangs_awaiting_probe: usize,
    /// Whether the plan launches anything beyond minimums. Using running and starting machines comes before all
    /// preferences, or else every decision would launch again.
    launches_for_demand: bool,
    /// The cost of the new machines with a kind of accelerator that nothing on them requests.
    wasted_accelerator_cost: u128,
    /// Launches that wait for a terminating machine, or that use an offering that is sold out or failed recently.
    last_resort_launches: u64,
    /// How many preferred label selectors are skipped in favour of a fallback.
    skipped_selectors: u64,
    /// Machines that the baseline chooses by `priority`, and that the plan replaces with ones of a lower priority.
    ignored_priorities: u64,
    /// New machines with a custom resource that nothing on them requests.
    machines_wasting_custom: u64,
    /// PACK groups with accelerators that the plan puts on more new nodes than the baseline does.
    pack_groups_split_more: usize,
    /// Accelerators beyond those of the baseline, because fewer nodes for a PACK group are not worth more accelerators.
    /// This is 0 if the baseline has no PACK group with accelerators.
    extra_accelerators: i128,
    /// The new nodes of all PACK groups with accelerators.
    pack_group_nodes: u64,
    /// The hourly price of the new machines.
    price: u128,
    /// The total size of the new machines, which decides if prices are equal or missing.
    size: i128,
}

impl Objectives {
    fn new(
        ctx: &Context<'_>,
        plan: &Plan,
        baseline: &Plan,
        priority_offerings: &[OfferingIx],
        unavoidable_waste: u128,
    ) -> Self {
        let ignored_priorities = count_ignored_priorities(ctx, plan, baseline, priority_offerings);

        // Waste is compared before priorities and selectors, but must not override those choices of the user. So a plan
        // that follows them less than the baseline does is charged at least the baseline's waste.
        let mut wasted_accelerator_cost = plan.wasted_accelerator_cost.max(unavoidable_waste);
        if ignored_priorities > 0 || plan.skipped_selectors > baseline.skipped_selectors {
            wasted_accelerator_cost = wasted_accelerator_cost.max(baseline.wasted_accelerator_cost);
        }

        let pack_groups_split_more = baseline
            .pack_group_nodes
            .iter()
            .filter(|&(gang, nodes)| plan.pack_group_nodes.get(gang) > Some(nodes))
            .count();
        let extra_accelerators = if baseline.pack_group_nodes.is_empty() {
            0
        } else {
            (launched_accelerators(ctx, plan) - launched_accelerators(ctx, baseline)).max(0)
        };

        Self {
            shortfall: plan.total_shortfall(),
            gangs_awaiting_probe: plan.gangs_awaiting_probe.len(),
            launches_for_demand: launches_for_demand(plan),
            wasted_accelerator_cost,
            last_resort_launches: plan.last_resort_launches(),
            skipped_selectors: plan.skipped_selectors,
            ignored_priorities,
            machines_wasting_custom: plan.machines_wasting_custom,
            pack_groups_split_more,
            extra_accelerators,
            pack_group_nodes: plan.pack_group_nodes.values().copied().fold(0, u64::saturating_add),
            price: plan.price,
            size: plan.size,
        }
    }
}

/// How many of the baseline's machines of `priority_offerings` the plan replaces with ones of a lower priority.
/// `priority_offerings` are those of which Ray launches more because of their pool's `priority`.
fn count_ignored_priorities(
    ctx: &Context<'_>,
    plan: &Plan,
    baseline: &Plan,
    priority_offerings: &[OfferingIx],
) -> u64 {
    let plan_counts = plan.launches_per_offering(ctx);
    let baseline_counts = baseline.launches_per_offering(ctx);

    let mut ignored = 0;
    for &offering in priority_offerings {
        // For example, a plan with 3 fewer machines of this offering and 2 more of a lower priority has replaced 2.
        let dropped = baseline_counts[offering].saturating_sub(plan_counts[offering]);
        let added_at_lower_priority = ctx
            .offerings()
            .filter(|&other| ctx.priority(other) < ctx.priority(offering))
            .map(|other| plan_counts[other].saturating_sub(baseline_counts[other]))
            .sum();
        ignored += dropped.min(added_at_lower_priority);
    }
    ignored
}

/// The total amount of accelerators on the plan's new machines.
fn launched_accelerators(ctx: &Context<'_>, plan: &Plan) -> i128 {
    let mut total: i128 = 0;
    for (&(offering, _), &count) in &plan.launches {
        let per_machine = ctx.total_amount(offering, ctx.resources.accelerator_mask);
        total = total.saturating_add(per_machine.saturating_mul(count.into()));
    }
    total
}

/// Whether the plan launches anything apart from the machines for minimums.
fn launches_for_demand(plan: &Plan) -> bool {
    plan.launches.keys().any(|&(_, cause)| cause != LaunchCause::Min)
}

/// Whether the plan launches all of the baseline's machines and more, without placing more demand.
fn launches_needless_extra(ctx: &Context<'_>, plan: &Plan, baseline: &Plan) -> bool {
    let plan_counts = plan.launches_per_offering(ctx);
    let baseline_counts = baseline.launches_per_offering(ctx);
    plan_counts != baseline_counts
        && plan_counts.iter().zip(&baseline_counts).all(|(count, baseline_count)| count >= baseline_count)
        && plan.total_shortfall() >= baseline.total_shortfall()
}

/// The best plan if these machines were removed. `None` if `machines` is empty.
pub(super) fn find_without(ctx: &mut Context<'_>, allowed: AllowedPlans, machines: &[usize]) -> Option<Plan> {
    if machines.is_empty() {
        return None;
    }
    let checkpoint = ctx.assumed_removals.len();
    ctx.assumed_removals.extend(machines.iter().copied().map(idle_removal));
    let plan = find(ctx, allowed);
    ctx.assumed_removals.truncate(checkpoint);
    Some(plan)
}
