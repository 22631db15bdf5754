//! Calls `scaling::ray_exact`, the port of Ray's own autoscaler, and adds the two things that it does not know:
//! Ostler's `limits`, and nodes whose type is no longer configured.
//!
//! An *offering* is one node type or other kind of machine. The `limits` are *weighted*: offerings share them, and each
//! uses a different amount, as with total CPUs or cost. A *gang* is a placement group.

use crate::memory::former_offerings::idle_timeout_of;
use crate::supply::max_within_limits;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, NodeKind, OfferingId, OfferingIx, RayPolicy, RemovalCause};
use ostler_scaling::decision::{Removal, Unfit};
use ostler_scaling::fleet::MachineIx;
use ostler_scaling::limits::LaunchLimits;
use ostler_scaling::ray::types::{Decision, ScalingInput, Unplaced};
use ostler_scaling::ray_exact::adapter;

/// Decides as Ray's own autoscaler would, within the `limits`, and also removes idle nodes of unconfigured types.
pub(super) fn decide(input: &ScalingInput, policy: &RayPolicy) -> Decision {
    let mut decision =
        if input.weighted_limits.is_empty() { adapter::decide(input) } else { decide_within_limits(input) };

    // Ray's policy would leave nodes of an unconfigured type running for ever, so remove them once they are idle.
    // Without a configured offering, the timeout is the workload's, or 5 minutes if that is `never`.
    let timeout = idle_timeout_of(None, policy);
    for (index, machine) in input.machines.iter().enumerate() {
        let is_idle = machine.node.as_ref().zip(timeout).is_some_and(|(node, timeout)| node.idle > timeout);
        if is_idle && input.offerings.iter().all(|state| state.offering.id != machine.offering) {
            decision.removals.push(Removal { machine: MachineIx(index), cause: RemovalCause::Idle });
        }
    }
    decision
}

/// Enforces the `limits`, which span offerings, on a policy that knows only a maximum for each offering.
fn decide_within_limits(input: &ScalingInput) -> Decision {
    let unlimited = input.offerings.iter().map(|_| u64::MAX);
    let mut limits = LaunchLimits::new(unlimited, None).with_weighted_limits(&input.weighted_limits);

    // Lower each offering's maximum to what the limits would allow if no other offering grew.
    let mut limited_input = input.clone();
    for (index, state) in OfferingIx::enumerate(&mut limited_input.offerings) {
        state.offering.max =
            max_within_limits(&input.weighted_limits, index, &state.offering, || worker_count(input, index));
    }

    // The offerings together may still exceed a limit. A placement group must get all of its nodes or none, so postpone
    // the later half of the groups until the rest fits.
    let mut decision = loop {
        if let Some(decision) = decide_with_whole_gangs(&limited_input, &limits) {
            break decision;
        }
        limited_input.gangs.truncate(limited_input.gangs.len() / 2);
    };
    for index in limited_input.gangs.len()..input.gangs.len() {
        decision.unplaced_gangs.push(Unplaced { index, count: 1, reasons: tightest_limits(input) });
    }

    // Cut the launches to the limits, which go first to minimums, then to `request_resources`, then to placement
    // groups, and last to tasks.
    decision.launches.sort_by_key(|launch| launch.cause);
    for launch in &mut decision.launches {
        launch.count = limits.reserve_up_to(launch.offering, launch.count);
    }

    report_limits_instead_of_maximums(input, &mut decision);
    decision
}

/// Where demand is blocked by a maximum that was only lowered for a limit, names the limit as the reason.
fn report_limits_instead_of_maximums(input: &ScalingInput, decision: &mut Decision) {
    let all_unplaced = decision
        .unplaced_tasks
        .iter_mut()
        .chain(&mut decision.unplaced_gangs)
        .chain(&mut decision.unmet_explicit_requests);
    for (id, unfit) in all_unplaced.flat_map(|unplaced| &mut unplaced.reasons) {
        let Some(index) = OfferingIx::find(&input.offerings, |state| state.offering.id == *id) else {
            continue;
        };
        let was_lowered =
            matches!(unfit, Unfit::OfferingAtMax { max } if *max < input.offerings[index].offering.max);
        if was_lowered && let Some(at_limit) = tightest_limit(input, index) {
            *unfit = at_limit;
        }
    }
}

/// The [`tightest_limit`] of every offering.
fn tightest_limits(input: &ScalingInput) -> Vec<(OfferingId, Unfit)> {
    OfferingIx::enumerate(&input.offerings)
        .filter_map(|(index, state)| Some((state.offering.id.clone(), tightest_limit(input, index)?)))
        .collect()
}

/// The limit that leaves room for the fewest machines of the offering, as a reason. `None` without limits.
fn tightest_limit(input: &ScalingInput, offering: OfferingIx) -> Option<Unfit> {
    let tightest = input.weighted_limits.iter().min_by_key(|limit| limit.machines_allowed(offering))?;
    Some(Unfit::AtLimit { limit: tightest.limit.clone() })
}

/// A decision whose placement groups get all of their nodes within the limits. `None` if none is found, which cannot
/// happen for an input without placement groups.
fn decide_with_whole_gangs(input: &ScalingInput, limits: &LaunchLimits) -> Option<Decision> {
    // Launches for single tasks are left out, since they can be cut afterwards.
    let fits_limits = |decision: &Decision| {
        let launches = decision.launches.iter().filter(|launch| launch.cause != LaunchCause::Demand);
        input.gangs.is_empty() || limits.allows(launches.map(|launch| (launch.offering, launch.count)))
    };

    let decision = adapter::decide(input);
    if fits_limits(&decision) {
        return Some(decision);
    }

    // Ray's mix of node types exceeds a limit. Try each type alone, and take the first that places some group.
    for offering in OfferingIx::all(input.offerings.len()).filter(|&offering| limits.remaining(offering) > 0)
    {
        let decision = adapter::decide(&with_single_growing_offering(input, offering));
        if decision.unplaced_gangs.len() < input.gangs.len() && fits_limits(&decision) {
            return Some(decision);
        }
    }
    None
}

/// A copy of the input in which every offering except `growing` can grow only to its minimum.
fn with_single_growing_offering(input: &ScalingInput, growing: OfferingIx) -> ScalingInput {
    let mut restricted = input.clone();
    for (index, state) in OfferingIx::enumerate(&mut restricted.offerings) {
        if index != growing {
            let workers = u32::try_from(worker_count(input, index)).unwrap_or(u32::MAX);
            let size_without_growth = workers.max(state.offering.min);
            state.offering.max = state.offering.max.min(size_without_growth);
        }
    }
    restricted
}

fn worker_count(input: &ScalingInput, offering: OfferingIx) -> usize {
    let id = &input.offerings[offering].offering.id;
    input
        .machines
        .iter()
        .filter(|machine| machine.offering == *id && machine.kind == NodeKind::Worker)
        .count()
}
