//! The invariant `operators_obeyed`: the plan respects an operator's pauses and protected nodes. Only `ostler down`
//! overrides them.
//!
//! The overrides are part of the planner's stored state (`memory`). `paused` stops all scaling, and `disruption_paused`
//! only removals. `protected` lists the machines that must stay, and `to_drain` those that an operator has asked to
//! drain.

use crate::replay::ReplayedPlan;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::Event;
use ostler_model::RemovalCause;
use ostler_planner::{Reason, Step};

/// Reports launches and removals during a pause, and removals of protected nodes. Checks nothing during `ostler down`.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    if replay.snapshot.policy.shutdown.is_some() {
        return Vec::new();
    }
    replay.plan.steps.iter().filter_map(|step| check_step(replay, step)).collect()
}

fn check_step(replay: &ReplayedPlan<'_>, step: &Step) -> Option<String> {
    let overrides = &replay.snapshot.memory.overrides;
    let removal = removal_cause(step);
    // `Wanted` queues a new launch, and `LaunchTurn` sends a queued one to the provider.
    let is_launch = matches!(step.reason, Reason::Wanted { .. } | Reason::LaunchTurn);

    // An operator can still drain a node by hand during a pause.
    let is_manual_drain =
        removal == Some(RemovalCause::Requested) && overrides.to_drain.contains(&step.instance);
    let is_automatic_removal = removal.is_some() && !is_manual_drain;
    if overrides.paused && (is_launch || is_automatic_removal) {
        return Some(format!("{}: scaling is paused", step.instance));
    }

    // Neither pausing disruption nor protecting a node can prevent the provider from reclaiming a machine.
    let is_avoidable_removal = removal.is_some_and(|cause| cause != RemovalCause::Reclaimed);
    if overrides.disruption_paused && is_avoidable_removal && !is_manual_drain {
        return Some(format!("{}: disruption is paused", step.instance));
    }
    if is_avoidable_removal && overrides.protected.contains(&step.instance) {
        return Some(format!("{} is protected", step.instance));
    }
    None
}

/// Returns the cause if the step is a removal that the planner has decided.
fn removal_cause(step: &Step) -> Option<RemovalCause> {
    match (&step.event, &step.reason) {
        (
            Some(Event::DrainRequested { .. } | Event::TerminationRequested { .. } | Event::NodeGone { .. }),
            Reason::Removed { cause },
        ) => Some(*cause),
        _ => None,
    }
}
