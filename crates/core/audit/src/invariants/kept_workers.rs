//! The invariant `kept_workers_stay`: a worker in the `keep` list of the Polars scheduler's last request is not
//! removed, unless its provider reclaims the machine.

use crate::replay::{ReplayedPlan, Transition, listed_machines};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance};
use ostler_model::{InstanceId, RemovalCause};

/// Reports kept workers that the plan removes. Nothing is checked once the grace period of `ostler down` is over.
pub(crate) fn check(replay: &ReplayedPlan<'_>) -> Vec<String> {
    // The planner's stored state has the scheduler's last accepted request as its `target`.
    let Some(target) = &replay.snapshot.memory.polars.target else { return Vec::new() };
    if replay.shutdown_is_due() {
        return Vec::new();
    }

    let mut violations = Vec::new();
    for Transition { step, event, .. } in replay.transitions() {
        if !is_removal(event) {
            continue;
        }
        let Some(record) = replay.before.get(&step.instance) else { continue };

        // Once the time of a termination notice has passed, the machine is lost anyway.
        let reclaimed_at = replay.notice(record).and_then(|notice| notice.at);
        if matches!(event, Event::TerminationRequested { cause: RemovalCause::Reclaimed })
            && reclaimed_at.is_some_and(|at| at <= replay.snapshot.now)
        {
            continue;
        }

        let name = worker_name(replay, record);
        if target.request.keep.contains(name) {
            violations.push(format!("{name} must stay, and would be removed by {event}"));
        }
    }
    violations
}

/// Whether the event leads to the termination of a machine. `MachineGone` does not count, because it only records a
/// fact. `Withdrawn` does not count, because it cancels a launch that has no machine.
fn is_removal(event: &Event) -> bool {
    matches!(
        event,
        Event::DrainRequested { .. }
            | Event::TerminationRequested { .. }
            | Event::NodeGone { .. }
            | Event::AllocationTimedOut
    )
}

/// The name by which the scheduler knows the worker: the name in its machine's tags, or else the name in Ostler's
/// stored record of the machine.
fn worker_name<'r>(replay: &'r ReplayedPlan<'_>, record: &'r Instance) -> &'r InstanceId {
    // `cloud` is the provider's id of the machine. It is unique only within a provider, so the kind of machine (the
    // offering) must match too.
    let launch_tag = listed_machines(replay.snapshot)
        .filter(|machine| {
            Some(&machine.id) == record.state().cloud_id() && machine.offering == *record.offering()
        })
        .find_map(|machine| machine.launched_for.as_ref());
    launch_tag.map_or(record.name(), |(name, _)| name)
}
