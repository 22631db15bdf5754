//! The invariant `held_is_held`: nothing is launched or removed while the poll of the workload, or of the machine's
//! provider, has failed. The name refers to scaling being on hold in that case.
//!
//! A *workload* is one autoscaled cluster. A *record* is Ostler's stored state of one machine, and each *step* of the
//! plan creates a record or applies an event to one. An *offering* is a kind of machine in a pool, and a *listing* is
//! the result of polling a provider for its machines.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_planner::{Reason, Step};

/// Reports scaling decisions that were made without a successful poll, or without a running Ray head. Steps that merely
/// record an observation, such as a dead node, are allowed as long as the workload was observed.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    let policy = &replay.snapshot.policy;
    let is_head_up = replay.nodes.values().any(|node| node.head && node.status.is_up());
    // Once its grace period is over, `ostler down` terminates machines even if the workload is unreachable.
    let needs_workload = !replay.shutdown_is_due();
    // `head_pool` is set for a Ray cluster that must not be scaled without a running head.
    let is_head_missing = needs_workload && policy.head_pool().is_some() && !is_head_up;
    // `replay.state` is the result of polling the workload, and `None` if that has failed.
    let is_unobserved = needs_workload && replay.state.is_none();
    // Without an observation, no step is justified, except that `ostler down` closes records whose machine is gone.
    let forbids_all_steps = is_unobserved && policy.shutdown.is_none();

    let mut violations = Vec::new();
    for step in &replay.plan.steps {
        if !forbids_all_steps && !is_scaling_decision(step) {
            continue;
        }
        // A step without an event only queues a record, which does not involve the provider yet.
        let needs_provider = step.event.is_some();
        if is_unobserved {
            violations.push(format!("{}: the workload was not seen", step.instance));
        } else if is_head_missing {
            violations.push(format!("{}: the workload has no head", step.instance));
        } else if needs_provider && !is_provider_listed(replay, step) {
            violations
                .push(format!("{}: the provider of pool {} was not seen", step.instance, step.offering));
        }
    }
    violations
}

/// Whether the step is a launch, drain or termination that the planner chose, rather than a reaction to an observation.
/// `Reason::Wanted` marks the creation of a record for a new launch.
fn is_scaling_decision(step: &Step) -> bool {
    match &step.event {
        None => matches!(step.reason, Reason::Wanted { .. }),
        Some(Event::TerminationRequested { .. }) => matches!(step.reason, Reason::Removed { .. }),
        Some(event) => matches!(event, Event::LaunchRequested { .. } | Event::DrainRequested { .. }),
    }
}

/// Whether the provider of the step's offering has a successful listing.
fn is_provider_listed(replay: &ReplayedPlan<'_>, step: &Step) -> bool {
    let listings = &replay.snapshot.listings;
    match replay.offering(&step.offering) {
        Some(offering) => listings.get(&offering.pool.provider).is_some_and(|listing| listing.result.is_ok()),
        // The offering is no longer configured, so accept a listing of any provider.
        None => listings.values().any(|listing| listing.result.is_ok()),
    }
}
