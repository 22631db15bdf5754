//! Replaces planned machines with cheaper ones that hold the same requests.
//!
//! Greedy placement chooses an offering by its utilization, and ignores prices. Once the load of each new machine is
//! known, this step moves the load to the cheapest offering on which it fits. The replacement must match the label
//! selectors at least as well, and the limits must allow it.
//!
//! An *offering* is a kind of machine that can be launched, and a *load* is the requests on one machine. A machine
//! *wastes* an accelerator or a custom resource if nothing in its load requests it.

use super::context::Context;
use super::fit::RequestBatch;
use super::placement::Assignment;
use super::usage::Usage;
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// Moves the load of each new machine to its [`better_offering`], as far as the limits allow.
///
/// The machines must already be reserved in `limits`. Afterwards, the returned ones are reserved instead.
pub(super) fn downsize_all(
    ctx: &Context<'_>,
    limits: &mut LaunchLimits,
    batch: &RequestBatch,
    launches: Vec<Assignment<OfferingIx>>,
) -> Vec<Assignment<OfferingIx>> {
    let mut downsized = Vec::new();
    for mut launch in launches {
        // The cheapest offering may have room for only some of the machines. The rest then try the next cheapest.
        while launch.count > 0 {
            limits.release(launch.target, launch.count);

            let mut offering = launch.target;
            let mut count = launch.count;
            if let Some(better) = better_offering(ctx, limits, batch, &launch) {
                let replaced = launch.count.min(limits.remaining(better));
                // The machines that are not replaced need their share of the limits too.
                if replaced == launch.count
                    || limits.allows([(better, replaced), (launch.target, launch.count - replaced)])
                {
                    offering = better;
                    count = replaced;
                }
            }

            launch.count -= count;
            limits.reserve(offering, count);
            limits.reserve(launch.target, launch.count);
            downsized.push(Assignment { target: offering, count, load: launch.load.clone() });
        }
    }
    downsized
}

/// The best offering for the load of `launch`, or `None` if that is the current one.
///
/// The best offering wastes no accelerators, then wastes no custom resources, then is the cheapest, then the smallest.
/// Among offerings with equal amounts of all requested resources, a higher `priority` wins whatever the price. An
/// offering qualifies only if the load fits, the limits allow another machine, and the label selectors match as well as
/// before.
pub(super) fn better_offering(
    ctx: &Context<'_>,
    limits: &LaunchLimits,
    batch: &RequestBatch,
    launch: &Assignment<OfferingIx>,
) -> Option<OfferingIx> {
    let usage = Usage::from_requests(ctx, batch.request_indices(&launch.load));
    let mut needed = alloc::vec![0_i128; ctx.resources.len()];
    for &(position, count) in &launch.load {
        for &(resource, amount) in &batch.request(ctx, position).amounts {
            needed[resource] += amount * i128::from(count);
        }
    }

    // A sort key in the order of the criteria above. Less is better.
    let cost = |offering: OfferingIx| {
        (
            ctx.wastes_accelerators(offering, usage.resource_mask),
            ctx.wastes_custom_resource(offering, usage.resource_mask, usage.fits_without_waste),
            ctx.prices[offering],
            ctx.sizes[offering],
        )
    };
    let usable = ctx.offerings().filter(|&offering| {
        needed.iter().zip(&ctx.templates[offering].total).all(|(needed, total)| needed <= total)
            && limits.remaining(offering) > 0
            && matches_selectors_as_well(ctx, batch, launch, offering)
    });

    let cheapest = usable
        .clone()
        .filter(|&offering| cost(offering) < cost(launch.target))
        .min_by_key(|&offering| cost(offering))
        .unwrap_or(launch.target);

    let mut best = cheapest;
    if ctx.has_priorities() {
        best = usable
            .filter(|&offering| wins_by_priority(ctx, offering, cheapest, &needed))
            .min_by_key(|&offering| (Reverse(ctx.priority(offering)), cost(offering)))
            .unwrap_or(cheapest);
    }
    (best != launch.target).then_some(best)
}

/// Whether `offering` matches, for every request of the launch, the same selector as the current offering or an
/// earlier one.
fn matches_selectors_as_well(
    ctx: &Context<'_>,
    batch: &RequestBatch,
    launch: &Assignment<OfferingIx>,
    offering: OfferingIx,
) -> bool {
    batch.request_indices(&launch.load).all(|request| {
        let rank = ctx.selector_rank(request, ctx.templates[offering].label_class);
        rank.is_some() && rank <= ctx.selector_rank(request, ctx.templates[launch.target].label_class)
    })
}

/// Whether `offering` should replace `cheapest` because of its priority. It must also have a higher `offering_rank`,
/// which a recent launch timeout lowers, add no kind of accelerator or custom resource, and have the same amount of
/// every `needed` resource.
fn wins_by_priority(ctx: &Context<'_>, offering: OfferingIx, cheapest: OfferingIx, needed: &[i128]) -> bool {
    let spec = &ctx.templates[offering];
    let cheapest_spec = &ctx.templates[cheapest];
    let special_mask = ctx.resources.custom_mask | ctx.resources.accelerator_mask;
    let added_special_resources = spec.resource_mask & !cheapest_spec.resource_mask & special_mask;

    ctx.priority(offering) > ctx.priority(cheapest)
        && spec.offering_rank > cheapest_spec.offering_rank
        && added_special_resources == 0
        && (0..needed.len())
            .all(|resource| needed[resource] == 0 || spec.total[resource] == cheapest_spec.total[resource])
}
