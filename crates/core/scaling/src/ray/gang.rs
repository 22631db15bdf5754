//! Places Ray's placement groups (gangs), each completely or not at all.
//!
//! The most constrained and largest gangs come first. A gang's alternatives (lists of bundles, of which it needs one)
//! are tried in order, and the first one that fits is committed to the plan.
//!
//! A provider may launch fewer machines than a gang needs. The gang's other machines would then sit idle, be removed,
//! and be launched again. To avoid that, an *offering* (a kind of machine) that the provider has refused has a
//! [`Shortage`], in one of three states:
//!
//! - `AwaitsRetry`: the launch will soon be retried. Until then, the gang keeps the nodes that it has.
//! - `Probe`: the refused machines are launched first, as a *probe* of the provider's capacity. The gang's other
//!   launches wait for them.
//! - `AtMost(n)`: the gang must be planned with at most `n` machines of the offering.

use super::builder::{Heuristic, PlanBuilder};
use super::cluster::{CapacityView, FillOrder, group_machines};
use super::context::Context;
use super::demand::DemandId;
use super::downsize::downsize_all;
use super::fit::{PendingRequest, RequestBatch};
use super::placement::{Assignment, Placement};
use super::plan::Plan;
use super::types::Shortage;
use crate::fleet::Stage;
use crate::limits::LaunchLimits;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{Gang, LaunchCause, OfferingIx, Strategy};

/// A placement of all bundles of one gang, with the batch that it refers to.
struct GangPlacement {
    batch: RequestBatch,
    placement: Placement,
}

/// Places the gangs whose index `is_selected` accepts, and records those that do not fit as unplaced.
pub(super) fn place_gangs(builder: &mut PlanBuilder<'_, '_>, is_selected: impl Fn(usize) -> bool) {
    let gangs = &builder.ctx.input.gangs;
    let mut queue: Vec<usize> = (0..gangs.len()).filter(|&gang| is_selected(gang)).collect();
    queue.sort_by_key(|&gang| (Reverse(difficulty(&gangs[gang])), &gangs[gang].id));
    for gang in queue {
        place_gang(builder, gang);
    }
}

/// Ray's sort key for gangs: the number of bundles with a placement constraint, then the number of all bundles.
fn difficulty(gang: &Gang) -> (u64, u64) {
    let is_strict = matches!(gang.strategy, Strategy::StrictPack | Strategy::StrictSpread);
    (if is_strict { gang.size() } else { 0 }, gang.size())
}

/// Commits the gang to the plan if all of its bundles fit, and otherwise records it as unplaced. An unplaced gang
/// that only waits for a retry of refused launches still marks its existing nodes as needed.
fn place_gang(builder: &mut PlanBuilder<'_, '_>, gang: usize) {
    let ctx = builder.ctx;
    let mut limits = limits_for_gangs(builder);

    if let Some(GangPlacement { batch, placement }) = try_place_gang(builder, gang, Some(&limits)) {
        // Plans are compared by the number of new nodes that a PACK group with accelerators is split over.
        if ctx.pack_accelerator_mask(gang) != 0 {
            let existing_nodes = placement
                .on_groups
                .iter()
                .filter(|assignment| builder.plan.cluster.groups[assignment.target].launch_cause.is_none())
                .map(|assignment| assignment.count)
                .sum();
            let new_nodes = placement.machine_count().saturating_sub(existing_nodes);
            builder.plan.pack_group_nodes.insert(gang, new_nodes);
        }
        commit_gangs(builder, &batch, placement, &[gang]);
        return;
    }

    let demand = DemandId::gang(gang);
    builder.plan.unplaced.insert(demand, ctx.first_alternative(demand).to_vec());

    // If the gang would fit once the refused machines are requested again, it keeps the nodes that it has until then.
    // The refusal has lowered the offering's maximum to stop launches, so test that with the configured maximum.
    let mut will_retry = false;
    for (&offering, &shortage) in &ctx.input.shortages {
        if shortage == Shortage::AwaitsRetry {
            limits.set_max(offering, ctx.max_machines(offering));
            will_retry = true;
        }
    }
    if will_retry
        && let Some(GangPlacement { batch, placement }) = try_place_gang(builder, gang, Some(&limits))
    {
        // Tasks may use the nodes meanwhile, so the placement is applied to a copy, only to mark them as needed.
        builder.plan.cluster.clone().apply(ctx, &mut builder.plan.needed_by, &batch, &placement);
    }
}

/// The plan's current limits, with each refused offering capped at its [`Shortage::AtMost`].
pub(super) fn limits_for_gangs(builder: &PlanBuilder<'_, '_>) -> LaunchLimits {
    let ctx = builder.ctx;
    let mut limits = builder.plan.cluster.limits.clone();
    if !ctx.has_gangs_during_shortage() {
        return limits;
    }
    for (&offering, &shortage) in &ctx.input.shortages {
        if let Shortage::AtMost(max) = shortage {
            // For example, with `AtMost(5)` and 3 machines that exist or are planned, the gang may launch 2 more.
            let used = ctx.max_machines(offering).saturating_sub(limits.remaining_in_offering(offering));
            limits.cap(offering, max.saturating_sub(used));
        }
    }
    limits
}

/// Commits the placement of these gangs to the plan.
///
/// If the placement depends on a probe, the gangs' other launches are withheld until the probe succeeds. A probe is a
/// launch of an offering that the provider has refused, and has not launched since.
pub(super) fn commit_gangs(
    builder: &mut PlanBuilder<'_, '_>,
    batch: &RequestBatch,
    mut placement: Placement,
    gangs: &[usize],
) {
    let ctx = builder.ctx;
    let plan = &mut builder.plan;

    if ctx.has_gangs_during_shortage() && depends_on_probe(ctx, plan, &placement) {
        let must_wait = |launch: &mut Assignment<OfferingIx>| {
            launch.launch_cause(batch) == LaunchCause::Gang && !launch_is_probe(ctx, launch.target)
        };
        let withheld: Vec<Assignment<OfferingIx>> = placement.on_new.extract_if(.., must_wait).collect();
        if !withheld.is_empty() {
            plan.gangs_awaiting_probe.extend(gangs);
        }

        // Withheld launches count toward the plan's cost and limits, but are subtracted from the final decision.
        for Assignment { target: offering, count, .. } in withheld {
            *plan.launches.entry((offering, LaunchCause::Gang)).or_default() += count;
            *plan.withheld_launches.entry(offering).or_default() += count;
            plan.cluster.limits.reserve(offering, count);
        }
    }
    builder.commit(batch, &placement);
}

/// Whether the placement launches a probe, or uses a probe that is in flight.
fn depends_on_probe(ctx: &Context<'_>, plan: &Plan, placement: &Placement) -> bool {
    let mut used_machines =
        placement.on_groups.iter().flat_map(|assignment| plan.cluster.groups[assignment.target].machines());
    placement.on_new.iter().any(|launch| launch_is_probe(ctx, launch.target))
        || used_machines.any(|&machine| is_probe_in_flight(ctx, machine))
}

/// Whether the machine is queued or requested, and its offering has a shortage.
fn is_probe_in_flight(ctx: &Context<'_>, machine: usize) -> bool {
    matches!(ctx.input.machines[machine].stage, Stage::Queued | Stage::Requested)
        && ctx.offering_of[machine].is_some_and(|offering| ctx.input.shortages.contains_key(&offering))
}

/// Whether a planned launch of the offering is a probe.
fn launch_is_probe(ctx: &Context<'_>, offering: OfferingIx) -> bool {
    match ctx.input.shortages.get(&offering) {
        None => false,
        Some(Shortage::Probe) => true,
        // Some candidate plans ignore the starting machines, to reproduce the previous decision. In those, a probe that
        // is already in flight appears as a launch again.
        Some(Shortage::AwaitsRetry | Shortage::AtMost(_)) => ctx
            .machines_by_id
            .iter()
            .any(|&machine| ctx.offering_of[machine] == Some(offering) && is_probe_in_flight(ctx, machine)),
    }
}

/// The gangs that fit on the running nodes, each without regard to the others.
pub(super) fn startable_gangs(ctx: &Context<'_>, plan: &Plan) -> Vec<usize> {
    if ctx.input.gangs.is_empty() {
        return Vec::new();
    }
    let groups = group_machines(ctx, &plan.fleet.is_retained, CapacityView::Free);
    let mut builder = PlanBuilder::new(ctx, Heuristic::Score, &plan.fleet, &groups);
    builder.plan.cluster.groups.retain(|group| group.fill_order != FillOrder::Starting);
    (0..ctx.input.gangs.len()).filter(|&gang| try_place_gang(&builder, gang, None).is_some()).collect()
}

/// Places the first alternative of the gang that fits completely, or the cheapest if the gang has a topology strategy.
/// Without `limits`, nothing is launched.
fn try_place_gang(
    builder: &PlanBuilder<'_, '_>,
    gang: usize,
    limits: Option<&LaunchLimits>,
) -> Option<GangPlacement> {
    let ctx = builder.ctx;
    let mut feasible = ctx.demands[&DemandId::gang(gang)]
        .iter()
        .filter_map(|bundles| try_place_alternative(builder, gang, bundles, limits));
    if ctx.input.gangs[gang].topology.is_none() {
        return feasible.next();
    }

    // With Ray's `topology_strategy`, there is one alternative for each value of the label, such as each rack. They are
    // equally good, so one that launches nothing wins, and otherwise the cheapest.
    feasible.min_by_key(|found| (!found.placement.on_new.is_empty(), found.placement.launch_cost(ctx)))
}

/// Places one list of bundles according to the gang's strategy. `None` unless all of them fit. A PACK group with
/// accelerators gets as few new nodes as possible.
fn try_place_alternative(
    builder: &PlanBuilder<'_, '_>,
    gang: usize,
    bundles: &[PendingRequest],
    limits: Option<&LaunchLimits>,
) -> Option<GangPlacement> {
    // SPREAD prefers one bundle for each node, but nothing is launched for that preference.
    if builder.ctx.input.gangs[gang].strategy == Strategy::Spread {
        let spread = bundles.iter().map(|bundle| PendingRequest { spread_gang: Some(gang), ..*bundle });
        if let Some(found) = try_place_bundles(builder, spread, None) {
            return Some(found);
        }
    }

    let found = try_place_bundles(builder, bundles.iter().copied(), limits)?;
    let accelerator_mask = builder.ctx.pack_accelerator_mask(gang);
    match limits {
        Some(limits) if accelerator_mask != 0 => {
            Some(reduce_node_count(builder, bundles, accelerator_mask, limits, found))
        }
        _ => Some(found),
    }
}

/// Computes a placement of the bundles without changing the plan. `None` unless every bundle is placed.
fn try_place_bundles(
    builder: &PlanBuilder<'_, '_>,
    bundles: impl Iterator<Item = PendingRequest>,
    limits: Option<&LaunchLimits>,
) -> Option<GangPlacement> {
    let mut batch = RequestBatch::new(builder.ctx, bundles);
    let placement = builder.try_place(&mut batch, limits);
    batch.is_all_placed().then_some(GangPlacement { batch, placement })
}

/// Looks for a placement of a PACK group on fewer nodes than `best`, by trying machines with ever more accelerators.
/// For example, eight bundles of one GPU should get one machine with 8 GPUs instead of two with 4. A placement that
/// launches more accelerators in total is never chosen.
fn reduce_node_count(
    builder: &PlanBuilder<'_, '_>,
    bundles: &[PendingRequest],
    accelerator_mask: u128,
    limits: &LaunchLimits,
    mut best: GangPlacement,
) -> GangPlacement {
    let ctx = builder.ctx;
    let accelerators = |offering: OfferingIx| ctx.total_amount(offering, accelerator_mask);
    let launched_accelerators = |placement: &Placement| {
        placement
            .on_new
            .iter()
            .map(|launch| accelerators(launch.target).saturating_mul(launch.count.into()))
            .fold(0, i128::saturating_add)
    };

    let mut prefer_larger = limits.clone();
    let accelerator_counts: BTreeSet<i128> = ctx.offerings().map(accelerators).collect();
    for avoided_count in accelerator_counts {
        // A placement with at most one new machine cannot be improved.
        if matches!(best.placement.on_new[..], [] | [Assignment { count: 1, .. }]) {
            break;
        }

        // Mark the offerings with this many accelerators as a last resort, like the smaller ones before, so that
        // placement uses them only if the larger ones are not enough.
        for offering in ctx.offerings().filter(|&offering| accelerators(offering) == avoided_count) {
            prefer_larger.mark_last_resort(offering, u64::MAX);
        }
        let Some(GangPlacement { batch, mut placement }) =
            try_place_bundles(builder, bundles.iter().copied(), Some(&prefer_larger))
        else {
            continue;
        };

        // The last machine may hold so few bundles that a small one is enough.
        let mut remaining_limits = limits.clone();
        for launch in &placement.on_new {
            remaining_limits.reserve(launch.target, launch.count);
        }
        placement.on_new = downsize_all(ctx, &mut remaining_limits, &batch, placement.on_new);

        if placement.machine_count() < best.placement.machine_count()
            && launched_accelerators(&placement) <= launched_accelerators(&best.placement)
        {
            best = GangPlacement { batch, placement };
        }
    }
    best
}
