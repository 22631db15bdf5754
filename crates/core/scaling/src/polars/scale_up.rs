//! Chooses the offerings that launch new Polars workers: first those below their minimum, then all in order of
//! preference until the goal is reached.
//!
//! An *offering* is one kind of machine, and the *goal* is the scheduler's requested number of workers after applying
//! all limits. A *weighted limit* is one on total resources or prices, of which each offering uses a different amount.

use super::{Decision, ScalingInput, launch_limits, retained_by_offering, retained_count};
use crate::decision::Launch;
use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Adds the launches that bring the cluster up to the decision's goal, and records how many workers are still missing.
pub(super) fn launch_missing(input: &ScalingInput, decision: &mut Decision) {
    let mut by_preference: Vec<OfferingIx> = OfferingIx::all(input.offerings.len()).collect();
    by_preference.sort_by_key(|&offering| input.offerings[offering].recently_failed);
    let mut plan = plan_launches(input, decision, by_preference);

    // The preferred offerings may use up a weighted limit, within which smaller ones would give more workers.
    if plan.missing > 0 {
        let alternative = plan_launches(input, decision, offerings_by_limit_usage(input));
        if alternative.missing < plan.missing {
            plan = alternative;
        }
    }
    decision.launches = plan.launches;
    decision.shortfall = plan.missing;
}

/// The offerings, sorted by the largest fraction of any weighted limit that one worker uses, the smallest first.
pub(super) fn offerings_by_limit_usage(input: &ScalingInput) -> Vec<OfferingIx> {
    let mut offerings: Vec<OfferingIx> = OfferingIx::all(input.offerings.len()).collect();
    offerings.sort_by_key(|&offering| {
        input.weighted_limits.iter().map(|limit| limit.fraction_used(offering)).max()
    });
    offerings
}

/// Launches toward the goal, for one order of the offerings.
struct LaunchPlan {
    launches: Vec<Launch>,
    /// How many workers are still missing from the goal.
    missing: u32,
    limits: LaunchLimits,
}

impl LaunchPlan {
    /// Launches up to `max` of the missing workers from the offering, as far as the limits allow.
    fn launch_up_to(&mut self, offering: OfferingIx, cause: LaunchCause, max: u64) {
        let count = self.limits.reserve_up_to(offering, max.min(self.missing.into()));
        if count > 0 {
            self.missing -= count as u32;
            self.launches.push(Launch { offering, count, cause });
        }
    }
}

/// Plans the missing workers: first for the minimums, then from the offerings in the given order. Offerings whose
/// launches are paused are skipped.
fn plan_launches(input: &ScalingInput, decision: &Decision, mut order: Vec<OfferingIx>) -> LaunchPlan {
    let mut plan = LaunchPlan {
        launches: Vec::new(),
        missing: decision.goal.saturating_sub(retained_count(input, decision)),
        limits: launch_limits(input, decision),
    };
    // Terminating workers still count toward their offering's maximum. So a launch in their place is a last resort,
    // because it has to wait until they are gone.
    for (index, offering) in OfferingIx::enumerate(&input.offerings) {
        plan.limits.mark_last_resort(index, offering.terminating.into());
    }

    // Fill each offering up to its minimum.
    let retained = retained_by_offering(input, decision);
    for (index, offering) in OfferingIx::enumerate(&input.offerings) {
        if !offering.is_launch_paused {
            plan.launch_up_to(index, LaunchCause::Min, offering.min.saturating_sub(retained[index]).into());
        }
    }

    // Use the room that is free now. `LaunchCause::PolarsTarget` marks launches toward the goal.
    order.retain(|&offering| !input.offerings[offering].is_launch_paused);
    for &offering in &order {
        // `None` means that no worker is terminating, so that all room is free now.
        let free_now =
            plan.limits.without_last_resort().map_or(u64::MAX, |limits| limits.remaining(offering));
        plan.launch_up_to(offering, LaunchCause::PolarsTarget, free_now);
    }

    // Then use the room of workers that are being removed. These launches wait until those workers are gone.
    for &offering in &order {
        plan.launch_up_to(offering, LaunchCause::PolarsTarget, u64::MAX);
    }
    plan
}
