//! Computes the minimum and the maximum number of workers of a whole Polars cluster. The Polars scheduler sees only
//! these two numbers, and not the limits of individual offerings (the kinds of machine that can be launched).
//!
//! A *weighted limit* is an entry of the configured `limits`: one on total resources or on the hourly price, of which
//! each offering's workers use a different amount.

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
    /// Sums up the offerings' minimums and maximums. Both sums are capped at the cluster's maximum, and the second also
    /// by the weighted limits.
    pub fn from_input(input: &ScalingInput) -> Self {
        let min = min_workers(input);
        let max = capped_sum(input, |offering| offering.max).min(max_within_weighted_limits(input));
        // The weighted limits may allow fewer workers than the minimum. Callers clamp requests to this range, which
        // must not be empty, so `max` is raised. The launches themselves still respect the limits.
        Self { min, max: max.max(min) }
    }
}

/// The sum of the offerings' minimums. Each is capped at its offering's maximum, and the sum at the cluster's.
pub(super) fn min_workers(input: &ScalingInput) -> u32 {
    capped_sum(input, |offering| offering.min.min(offering.max))
}

/// The sum of `value` over all offerings, capped at the cluster's maximum.
fn capped_sum(input: &ScalingInput, value: fn(&Offering) -> u32) -> u32 {
    let sum = input.offerings.iter().map(value).fold(0, u32::saturating_add);
    sum.min(input.max_total.unwrap_or(u32::MAX))
}

/// The existing workers, plus as many as the weighted limits still allow. `u32::MAX` if there are no such limits. The
/// offerings share them, so this simulates launches instead of adding up what each offering could launch on its own.
fn max_within_weighted_limits(input: &ScalingInput) -> u32 {
    if input.weighted_limits.is_empty() {
        return u32::MAX;
    }
    // With a decision that removes nothing, the retained workers are simply the existing ones.
    let no_changes = Decision::default();
    let mut limits = launch_limits(input, &no_changes);
    let existing = retained_by_offering(input, &no_changes);
    let mut total = saturating_u32(input.workers.len());

    for (index, offering) in OfferingIx::enumerate(&input.offerings) {
        // Workers that are being removed are not in `workers`, but still use up the limits. Each can be replaced once
        // it is gone.
        total = total.saturating_add(offering.terminating);

        // As in a real scale-up, minimums use the limits first. An offering whose launches are paused after a provider
        // error launches nothing for its minimum.
        if !offering.is_launch_paused {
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
