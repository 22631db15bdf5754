//! Computes the minimum and the maximum number of workers of a whole Polars cluster. The Polars scheduler sees only
//! these two numbers, and not the limits of individual offerings (the kinds of machine that can be launched).

use super::scale_up::offerings_by_limit_usage;
use super::{Decision, Offering, ScalingInput, launch_limits, retained_by_offering, saturating_u32};
use ostler_model::OfferingIx;

/// The range of the number of workers in a cluster. `min` is never above `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounds {
    pub min: u32,
    pub max: u32,
}

impl Bounds {
    /// Sums up the offerings' minimums and maximums, within the cluster's maximum and the workload's `limits`.
    pub fn from_input(input: &ScalingInput) -> Self {
        let min = min_workers(input);
        let max = capped_sum(input, |offering| offering.max).min(max_within_weighted_limits(input));
        Self { min, max: max.max(min) }
    }
}

/// The sum of the offerings' minimums. Where a minimum is above a maximum, the maximum wins.
pub(super) fn min_workers(input: &ScalingInput) -> u32 {
    capped_sum(input, |offering| offering.min.min(offering.max))
}

/// The sum of `value` over all offerings, capped at the cluster's maximum.
fn capped_sum(input: &ScalingInput, value: fn(&Offering) -> u32) -> u32 {
    let sum = input.offerings.iter().map(value).fold(0, u32::saturating_add);
    sum.min(input.max_total.unwrap_or(u32::MAX))
}

/// The existing workers, plus as many as the weighted limits (those on total resources and prices) still allow. The
/// offerings share those limits, so this simulates launches instead of adding up what each offering could launch on its
/// own.
fn max_within_weighted_limits(input: &ScalingInput) -> u32 {
    if input.weighted_limits.is_empty() {
        return u32::MAX;
    }
    let no_changes = Decision::default();
    let mut limits = launch_limits(input, &no_changes);
    let existing = retained_by_offering(input, &no_changes);
    let mut total = saturating_u32(input.workers.len());

    for (index, offering) in OfferingIx::enumerate(&input.offerings) {
        // Workers that are being removed are not in `workers`, but still use up the limits. Each can be replaced once
        // it is gone.
        total = total.saturating_add(offering.terminating);

        // As in a real scale-up, minimums use the limits first, except those of offerings whose launches are paused.
        if !offering.unavailable {
            let missing = offering.min.saturating_sub(existing[index]);
            total = total.saturating_add(limits.reserve_up_to(index, missing.into()) as u32);
        }
    }

    // Spend the rest on the offerings that use the least of the limits, which gives the most workers.
    for offering in offerings_by_limit_usage(input) {
        total = total.saturating_add(limits.reserve_up_to(offering, u32::MAX.into()) as u32);
    }
    total
}
