//! Explains to users why the `ray-exact` policy left a request pending. Ray's scheduler gives no reasons, so this
//! module checks the request against each offering (one of Ray's node types) afterwards.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::limits::LaunchLimits;
use crate::ray::types::ScalingInput;
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::{NodeKind, OfferingId, OfferingIx, Shape};

/// For each offering, the first reason why it cannot serve a request of this shape. `launch_counts` has the number of
/// machines of each offering that the decision launches. A shape is a request's resources and label selectors.
pub(super) fn reasons_by_offering(
    input: &ScalingInput,
    launch_counts: &[u64],
    shape: &Shape,
) -> Vec<(OfferingId, Unfit)> {
    let limits = limits_after_launches(input, launch_counts);
    OfferingIx::enumerate(&input.offerings)
        .map(|(offering, state)| {
            (state.offering.id.clone(), why_not_on_offering(input, &limits, offering, shape))
        })
        .collect()
}

/// The maximums, with the head, the workers that Ray counts, and the new machines reserved.
fn limits_after_launches(input: &ScalingInput, launch_counts: &[u64]) -> LaunchLimits {
    let mut limits =
        LaunchLimits::new(input.offerings.iter().map(|state| state.offering.max.into()), input.max_machines);

    // The head counts only toward the cluster's maximum.
    limits.reserve(None, 1);
    for machine in &input.machines {
        let is_counted_by_ray = !matches!(machine.stage, Stage::Draining | Stage::Terminating);
        if is_counted_by_ray && machine.kind == NodeKind::Worker {
            limits.reserve(
                OfferingIx::find(&input.offerings, |state| state.offering.id == machine.offering),
                1,
            );
        }
    }
    for (offering, &count) in OfferingIx::enumerate(launch_counts) {
        limits.reserve(offering, count);
    }
    limits
}

/// The first reason why a request of this shape gets no new machine of the offering.
fn why_not_on_offering(
    input: &ScalingInput,
    limits: &LaunchLimits,
    index: OfferingIx,
    shape: &Shape,
) -> Unfit {
    let state = &input.offerings[index];
    let offering = &state.offering;

    for (resource, asked) in shape.resources.iter() {
        let has = offering.resources.get(resource);
        if asked > has {
            return Unfit::TooLarge { resource: resource.to_string(), asked, has, declared: None };
        }
    }
    if !shape.selectors.is_empty()
        && !shape.selectors.iter().any(|selector| selector.matches(&offering.labels))
    {
        return Unfit::Labels;
    }

    // Launches of the offering are paused after the provider refused one.
    if state.backing_off {
        return Unfit::BackingOff;
    }
    if offering.max == 0 && input.head_offering.as_ref() == Some(&offering.id) {
        return Unfit::HeadPool;
    }
    if limits.remaining_in_offering(index) == 0 {
        return Unfit::OfferingAtMax { max: offering.max };
    }
    if let Some(max) = input.max_machines
        && limits.remaining_in_total() == 0
    {
        return Unfit::TotalAtMax { max };
    }

    // The request would fit on its own, so it must be part of a group that does not fit as a whole.
    Unfit::Strategy
}
