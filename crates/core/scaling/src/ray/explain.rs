//! Explains why Ray demand stays pending: for each configured offering (kind of machine), the first reason why it
//! cannot help.

use super::context::Context;
use super::demand::DemandId;
use super::plan::Plan;
use super::types::{Decision, Unplaced};
use crate::decision::Unfit;
use crate::limits::LaunchLimits;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingId, OfferingIx, Quantity};

/// Adds the plan's pending tasks, placement groups (gangs) and `request_resources` calls to the decision. A gang also
/// counts as pending while it waits for a launch that tests whether the provider has capacity again.
pub(super) fn report_unplaced(ctx: &Context<'_>, plan: &Plan, decision: &mut Decision) {
    let awaiting_probe = plan.gangs_awaiting_probe.iter().map(|&gang| (DemandId::gang(gang), 1));
    for (demand, shortfall) in plan.shortfalls().chain(awaiting_probe) {
        // Unmet minimums are not demand. A `request_resources` call or a gang counts as one, and tasks by their number.
        let (list, count) = match demand.cause {
            LaunchCause::Min => continue,
            LaunchCause::ExplicitRequest => (&mut decision.unmet_explicit_requests, 1),
            LaunchCause::Gang => (&mut decision.unplaced_gangs, 1),
            _ => (&mut decision.unplaced_tasks, shortfall),
        };
        list.push(Unplaced { index: demand.index, count, reasons: reasons_by_offering(ctx, plan, demand) });
    }
}

/// For each configured offering, why it cannot serve the demand.
fn reasons_by_offering(ctx: &Context<'_>, plan: &Plan, demand: DemandId) -> Vec<(OfferingId, Unfit)> {
    let is_gang = demand.cause == LaunchCause::Gang;
    let requests = plan.unplaced.get(&demand).map_or(ctx.first_alternative(demand), Vec::as_slice);

    // While a gang waits for a launch that tests the provider's capacity, its other launches are planned but withheld.
    // They are not requested yet, so they should not make a limit look reached.
    let mut limits = plan.cluster.limits.clone();
    for (&offering, &count) in &plan.withheld_launches {
        limits.release(offering, count);
    }

    let mut reasons = Vec::with_capacity(ctx.input.configured_offerings().len());
    for (offering, state) in OfferingIx::enumerate(ctx.input.configured_offerings()) {
        let mut reason = requests
            .iter()
            .filter(|pending| pending.count > 0)
            .find_map(|pending| why_not_on_offering(ctx, &limits, offering, pending.request));

        // If the provider has refused machines of the offering (a shortage), the offering's maximum may have been
        // lowered to stop launches. So for a gang, report the refusal, unless there is a reason besides that maximum.
        let has_shortage = ctx.input.shortages.contains_key(&offering);
        if is_gang && has_shortage && matches!(reason, None | Some(Unfit::OfferingAtMax { .. })) {
            reason = Some(Unfit::BackingOff);
        } else if is_gang && reason.is_none() && plan.is_unplaced(demand) {
            // Each bundle fits on its own, so the gang needs more machines than some limit allows. To find that limit,
            // reserve a machine for every bundle but one, and see what blocks the last.
            //
            // The gang could combine offerings, so these machines stay reserved for the next offering. For example,
            // take 5 bundles, two offerings with a maximum of 3, and a cluster with a maximum of 4. The first offering
            // reserves 3, so the second reports the cluster's maximum, which is the real obstacle.
            let all_bundles_but_one = ctx.input.gangs[demand.index].size().saturating_sub(1);
            limits.reserve_up_to(offering, all_bundles_but_one);
            reason = blocking_limit(ctx, &limits, offering);
        }

        // If nothing else stands in the way, the bundles cannot be arranged as the group's strategy requires.
        reasons.push((state.offering.id.clone(), reason.unwrap_or(Unfit::Strategy)));
    }
    reasons
}

/// Why the request cannot get a new machine of the offering. `None` if it can.
pub(super) fn why_not_on_offering(
    ctx: &Context<'_>,
    limits: &LaunchLimits,
    offering: OfferingIx,
    request_index: usize,
) -> Option<Unfit> {
    let state = &ctx.input.offerings[offering];
    let spec = &ctx.templates[offering];
    let request = &ctx.requests.all[request_index];

    if ctx.head_offering() == Some(offering) && state.offering.max == 0 {
        return Some(Unfit::HeadPool);
    }
    for &(resource, amount) in &request.amounts {
        if spec.total[resource] < amount {
            return Some(Unfit::TooLarge {
                resource: ctx.resources.names().nth(resource).unwrap_or_default().to_string(),
                asked: Quantity::ten_thousandths(amount),
                has: Quantity::ten_thousandths(spec.total[resource]),
                declared: None,
            });
        }
    }
    if ctx.label_classes[spec.label_class].is_reserved_against(request.resource_mask) {
        return Some(Unfit::Reserved);
    }
    if ctx.selector_rank(request_index, spec.label_class).is_none() {
        return Some(Unfit::Labels);
    }
    if state.backing_off {
        return Some(Unfit::BackingOff);
    }
    blocking_limit(ctx, limits, offering)
}

/// The limit that allows no further machine of the offering. An offering's maximum is reported as configured, because
/// the one in `limits` also counts the head.
fn blocking_limit(ctx: &Context<'_>, limits: &LaunchLimits, offering: OfferingIx) -> Option<Unfit> {
    match limits.blocking_limit(offering)? {
        Unfit::OfferingAtMax { .. } => {
            Some(Unfit::OfferingAtMax { max: ctx.input.offerings[offering].offering.max })
        }
        other => Some(other),
    }
}
