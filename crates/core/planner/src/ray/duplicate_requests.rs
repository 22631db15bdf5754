//! Handles `request_resources` calls that duplicate a placement group. Ray Train asks for its workers in both ways.
//! In the code, a placement group is a *gang*.
//!
//! A placement group gets all of its nodes or none, but `request_resources` is served in part if the limits allow no
//! more. If the group cannot be placed, the nodes launched for its duplicate would only sit idle.

use alloc::vec::Vec;
use ostler_model::{Bundle, ExplicitRequest};
use ostler_scaling::decision::Unfit;
use ostler_scaling::ray;
use ostler_scaling::ray::types::{Decision, ScalingInput};

/// Calls the scaling policy. If a duplicated placement group is blocked by a limit or by a provider, calls the policy
/// again without the duplicate.
pub(super) fn decide(input: &ScalingInput) -> Decision {
    let with_duplicates = ray::decide(input);
    let explicit_requests = without_blocked_duplicates(input, &with_duplicates);
    if explicit_requests == input.explicit_requests {
        return with_duplicates;
    }

    // The original request is still unmet, and is reported as such.
    let without_duplicates = ray::decide(&ScalingInput { explicit_requests, ..input.clone() });
    Decision { unmet_explicit_requests: with_duplicates.unmet_explicit_requests, ..without_duplicates }
}

/// The `request_resources` calls without the bundles of the placement groups that `decision` could not place. A call
/// that `decision` has met keeps them, unless the group is blocked by a launch backoff.
fn without_blocked_duplicates(input: &ScalingInput, decision: &Decision) -> Vec<ExplicitRequest> {
    let mut requests = input.explicit_requests.clone();
    for gang in &decision.unplaced_gangs {
        // While a provider refuses launches, the group alone should determine how long its nodes are kept. So the
        // duplicate is then dropped even from a request that is met.
        let is_refused = gang.reasons.iter().any(|(_, unfit)| *unfit == Unfit::BackingOff);
        for (index, request) in requests.iter_mut().enumerate() {
            let drops_duplicate =
                is_refused || decision.unmet_explicit_requests.iter().any(|unmet| unmet.index == index);
            if drops_duplicate
                && let Some(remainder) = subtract_bundles(request, &input.gangs[gang.index].bundles)
            {
                *request = remainder;
            }
        }
    }
    requests
}

/// The request without the bundles. `None` unless it contains all of them. It may contain more, since Ray's libraries
/// share a single request.
fn subtract_bundles(request: &ExplicitRequest, bundles: &[Bundle]) -> Option<ExplicitRequest> {
    let mut tasks = request.tasks.clone();
    for bundle in bundles {
        let duplicate = tasks
            .iter_mut()
            .find(|task| task.shape.resources == bundle.shape.resources && task.count >= bundle.count)?;
        duplicate.count -= bundle.count;
    }

    tasks.retain(|task| task.count > 0);
    Some(ExplicitRequest { tasks })
}
