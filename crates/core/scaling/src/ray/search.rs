//! Uses the backtracking search of [`crate::search`] for Ray demand that greedy placement leaves pending.
//!
//! The search places a set of requests completely or not at all. [`place_leftovers`] therefore adds one pending demand
//! at a time to what a plan already places, and keeps each addition for which the search finds a solution.
//!
//! A *demand* is a set of identical tasks, a placement group (gang) or a `request_resources` call. A [`MachineGroup`]
//! is a number of identical machines, and an *offering* is a kind of machine that can be launched.

use super::builder::{Heuristic, PlanBuilder};
use super::cluster::{CapacityView, MachineGroup, group_machines};
use super::context::{Context, MachineSpec};
use super::demand::DemandId;
use super::fit::{PendingRequest, RequestBatch, labels_allow};
use super::gang;
use super::placement::{Assignment, Placement};
use super::plan::Plan;
use crate::limits::LaunchLimits;
use crate::search::{Bin, BinSource, REQUEST_GROUPS_MAX, RequestGroup, find_cheapest_packing};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// How many steps all searches of one [`place_leftovers`] call may take together.
const SEARCH_STEPS: u32 = 100_000;
/// With more groups of existing machines than this, [`place_leftovers`] is skipped. [`place_all`] is then used only to
/// choose new machines.
const MACHINE_GROUPS_MAX: usize = 64;

/// Tries to place the demand that `plan` leaves pending, by rearranging all demand at once. Returns `plan` unchanged if
/// nothing more can be placed, or if there are too many demands or machine groups to search.
pub(super) fn place_leftovers(ctx: &Context<'_>, mut plan: Plan) -> Plan {
    if plan.unplaced.is_empty() || ctx.demands.len() > REQUEST_GROUPS_MAX {
        return plan;
    }

    // A full machine can still serve a `request_resources` call, which counts the total capacity.
    let view = if ctx.input.explicit_requests.is_empty() {
        CapacityView::Free
    } else {
        CapacityView::FreeIncludingFull
    };
    let groups = group_machines(ctx, &plan.fleet.is_retained, view);
    let empty = PlanBuilder::new(ctx, Heuristic::Score, &plan.fleet, &groups);
    if empty.plan.cluster.groups.len() > MACHINE_GROUPS_MAX {
        return plan;
    }

    ctx.search_steps_left.set(SEARCH_STEPS);

    // These limits also cap the offerings of which the provider has refused to launch more.
    let limits = gang::limits_for_gangs(&empty);
    for (demand, unplaced) in plan.unplaced.clone() {
        let mut improved = replan_with(&empty, &plan, &limits, demand, None);

        // If none of several identical tasks is placed, placing even one of them is progress.
        if improved.is_none() && demand.cause == LaunchCause::Demand {
            let tasks = unplaced[0];
            let is_none_placed = tasks.count == ctx.first_alternative(demand)[0].count;
            if is_none_placed && tasks.count > 1 {
                let all_but_one = PendingRequest { count: tasks.count - 1, ..tasks };
                improved = replan_with(&empty, &plan, &limits, demand, Some(all_but_one));
            }
        }
        if let Some(improved) = improved {
            plan = improved;
        }
    }
    plan
}

/// Searches for a plan that places everything that `current` places, and also `demand` apart from `still_pending`.
/// `empty` is a plan that has placed nothing yet.
fn replan_with(
    empty: &PlanBuilder<'_, '_>,
    current: &Plan,
    limits: &LaunchLimits,
    demand: DemandId,
    still_pending: Option<PendingRequest>,
) -> Option<Plan> {
    let ctx = empty.ctx;
    let mut builder = empty.clone();
    builder.plan.unplaced = current.unplaced.clone();
    builder.plan.unplaced.remove(&demand);
    if let Some(pending) = still_pending {
        builder.plan.unplaced.insert(demand, alloc::vec![pending]);
    }

    let batch = RequestBatch::new(ctx, builder.plan.placed_requests(ctx));
    let placement = place_all(ctx, &builder.plan.cluster.groups, &batch, limits)?;
    let placed_gangs: Vec<usize> =
        (0..ctx.input.gangs.len()).filter(|&gang| !builder.plan.is_unplaced(DemandId::gang(gang))).collect();
    gang::commit_gangs(&mut builder, &batch, placement, &placed_gangs);
    Some(builder.finish())
}

/// Places all of `batch` on `groups` and on new machines. `None` if the search finds no way within its budget, or if
/// the batch has more than [`REQUEST_GROUPS_MAX`] different requests.
///
/// To the search, a machine has three sets of dimensions: its free amounts, for tasks and placement groups (gangs); its
/// total amounts, for `request_resources`; and one unit for each STRICT_SPREAD gang, so that it receives at most one
/// bundle of that gang.
pub(super) fn place_all(
    ctx: &Context<'_>,
    groups: &[MachineGroup],
    batch: &RequestBatch,
    limits: &LaunchLimits,
) -> Option<Placement> {
    let active: Vec<(usize, &PendingRequest)> =
        batch.pending.iter().enumerate().filter(|(_, pending)| pending.count > 0).collect();
    if active.len() > REQUEST_GROUPS_MAX {
        return None;
    }
    let request_groups: Vec<RequestGroup> =
        active.iter().map(|(_, pending)| request_group(ctx, pending, &active)).collect();

    // There is one bin (kind of machine) for each group of existing machines, followed by one for each offering.
    let spread_units = &[1; REQUEST_GROUPS_MAX][..active.len()];
    let bin = |source, spec: &MachineSpec, free: &[i128]| Bin {
        source,
        free: [free, &spec.total, spread_units].concat(),
        accepts: active.iter().map(|(_, pending)| labels_allow(ctx, pending, spec.label_class)).collect(),
    };
    let mut bins = Vec::with_capacity(groups.len() + ctx.templates.len());
    for group in groups {
        bins.push(bin(BinSource::Existing { count: group.count }, group.spec(ctx), &group.free));
    }
    for (offering, spec) in OfferingIx::enumerate(&ctx.templates) {
        bins.push(bin(BinSource::Offering { offering, price: ctx.cost(offering) }, spec, &spec.total));
    }

    let mut steps_left = ctx.search_steps_left.get();
    let machines = find_cheapest_packing(&request_groups, &bins, limits, &mut steps_left);
    ctx.search_steps_left.set(steps_left);

    // Translate the search's bins and request groups back.
    let mut placement = Placement::default();
    for machine in machines? {
        let positions = active.iter().map(|&(position, _)| position);
        let load = positions.zip(machine.counts).filter(|&(_, count)| count > 0).collect();
        match machine.bin.checked_sub(groups.len()) {
            None => placement.on_groups.push(Assignment { target: machine.bin, count: 1, load }),
            Some(offering) => {
                placement.on_new.push(Assignment { target: OfferingIx(offering), count: 1, load })
            }
        }
    }
    Some(placement)
}

/// Converts one of the `active` requests to the dimensions that [`place_all`] describes. With 3 resources, dimensions 0
/// to 2 are the free amounts, 3 to 5 the total amounts, and those from 6 on the units of STRICT_SPREAD gangs.
fn request_group(
    ctx: &Context<'_>,
    pending: &PendingRequest,
    active: &[(usize, &PendingRequest)],
) -> RequestGroup {
    let resource_count = ctx.resources.len();
    let offset = if pending.cause == LaunchCause::ExplicitRequest { resource_count } else { 0 };
    let resources = ctx.requests.all[pending.request]
        .amounts
        .iter()
        .map(|&(resource, amount)| (offset + resource, amount));

    // All bundles of a spread gang share one dimension, which is numbered after the first of them.
    let spread_unit = active
        .iter()
        .position(|(_, other)| pending.spread_gang.is_some() && other.spread_gang == pending.spread_gang)
        .map(|first_bundle| (2 * resource_count + first_bundle, 1));
    RequestGroup { amounts: resources.chain(spread_unit).collect(), count: pending.count }
}
