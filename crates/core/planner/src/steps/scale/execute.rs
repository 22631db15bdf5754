//! Turns the decisions of a scaling policy into changes of instance records, for all kinds of workload. An instance
//! record is Ostler's stored state of one machine, and a `Serial` is its key in the [`Draft`], the plan being built.
//!
//! A launch creates queued records. A removal picks the lifecycle event that suits the machine's state: a queued launch
//! is withdrawn, a machine without a node is terminated, and a node is drained. If possible, a busy Ray node is closed
//! instead, and drained once it is idle.

use crate::draft::{Draft, Serial};
use crate::memory::LastLaunch;
use crate::ray::closing;
use crate::reason::Reason;
use crate::steps::reclaim::time_to_stop_pods;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{NodeStatus, RemovalCause, Timestamp};
use ostler_scaling::decision::Launch;
use ostler_scaling::quote::Quote;

/// Creates a queued record for each machine of the launch, and returns their serial numbers.
pub(crate) fn queue_launch(draft: &mut Draft<'_>, launch: &Launch) -> Vec<Serial> {
    // The scaling policy lists the snapshot's offerings (kinds of machine) first. A higher index is an offering that is
    // no longer configured.
    let Some(offering) = draft.snapshot.offerings.get(launch.offering.0) else { return Vec::new() };

    let mut queued = Vec::new();
    for _ in 0..launch.count {
        let (serial, id) = draft.memory.next_id();
        let record = Instance::queued(id, serial, offering.id.clone(), launch.cause, draft.snapshot.now);
        draft.create(record, Reason::Wanted { cause: launch.cause });
        queued.push(serial);
    }
    queued
}

/// Reports what the planned launches cost. If the plan has created records, the cost is also remembered, so that
/// reports show it until the next launch.
pub(crate) fn report_launch_cost(draft: &mut Draft<'_>, quote: Option<Quote>) {
    let Some(quote) = quote else { return };
    draft.report.last_launch = Some(LastLaunch { at: draft.snapshot.now, quote });

    let has_created_records = draft.memory.serial != draft.snapshot.memory.serial;
    if has_created_records {
        draft.memory.last_launch = draft.report.last_launch;
    }
}

/// Starts to remove a machine in the way that its state allows. `observed_at` is when the workload was observed.
///
/// Does nothing if an operator's override keeps the machine, its provider would refuse the termination, its launch is
/// still in flight, its removal has already begun, or its node has not been observed since its record last changed.
pub(crate) fn start_removal(
    draft: &mut Draft<'_>,
    serial: Serial,
    cause: RemovalCause,
    observed_at: Timestamp,
) {
    let record = &draft.instances[&serial];

    // An operator's protection or pause (the `overrides`) keeps the machine, unless an operator asked for this very
    // drain. The provider's listing may also say that it would refuse the termination.
    let overrides = &draft.memory.overrides;
    let is_requested_drain = cause == RemovalCause::Requested && overrides.to_drain.contains(record.id());
    let must_stay =
        (overrides.forbids_removal(record) && !is_requested_drain) || draft.notices.cannot_terminate(record);
    // A provider reclaims a machine even if it is protected, so its node should still be drained.
    if must_stay && cause != RemovalCause::Reclaimed {
        return;
    }

    let event = match record.state().name() {
        StateName::Queued => Some(Event::Withdrawn { cause }),
        // A launch in flight cannot be cancelled. Its record counts toward the limits until the machine appears and can
        // be terminated. If the record were closed now, the next launch could exceed a limit.
        StateName::Requested => None,
        StateName::Allocated | StateName::Installing => {
            drain_of_starting_node(draft, serial, cause).or(Some(Event::TerminationRequested { cause }))
        }
        StateName::Running if closing::closes_before_removal(draft, record, cause) => {
            // A drain without a deadline is one that Ray refuses if work has arrived.
            let is_empty =
                observed_at > record.since() && draft.node_of(record).is_some_and(closing::is_empty);
            draft.leaving.insert(serial, cause);
            is_empty.then_some(Event::DrainRequested { cause, deadline: None, starting: None })
        }
        StateName::Running => removal_of_running_node(draft, serial, cause, observed_at),
        _ => None,
    };
    if let Some(event) = event {
        draft.apply(serial, event, Reason::Removed { cause });
    }
}

/// The event that drains a Kubernetes node which has registered but is not initialized. Such a node can get a pod at
/// any moment, so its machine is not simply terminated.
///
/// `None` if there is no such node, if it is already drained, during a shutdown, or if the provider could not terminate
/// the machine after the drain.
pub(crate) fn drain_of_starting_node(
    draft: &Draft<'_>,
    serial: Serial,
    cause: RemovalCause,
) -> Option<Event> {
    let policy = &draft.snapshot.policy;
    let record = &draft.instances[&serial];
    if policy.kubernetes().is_none() || policy.shutdown.is_some() || draft.notices.cannot_terminate(record) {
        return None;
    }

    let node = draft.members().node_on(record).filter(|node| node.status != NodeStatus::Drained)?;
    let deadline = Some(draft.snapshot.now + policy.drain_grace);
    Some(Event::DrainRequested { cause, deadline, starting: Some(node.id.clone()) })
}

/// The event that starts the removal of a running machine. `None` if the removal must wait for a newer observation.
fn removal_of_running_node(
    draft: &Draft<'_>,
    serial: Serial,
    cause: RemovalCause,
    observed_at: Timestamp,
) -> Option<Event> {
    if draft.snapshot.policy.polars().is_some() {
        // Polars has no drains. Its scheduler has already said which workers are spare.
        return Some(Event::TerminationRequested { cause });
    }
    if observed_at <= draft.instances[&serial].since() {
        // The observation is from before the node joined, or returned from a cancelled drain.
        return None;
    }
    if cause == RemovalCause::Unready {
        // An unready node would not respond to a drain.
        return Some(Event::NodeGone { cause });
    }
    Some(Event::DrainRequested { cause, deadline: drain_deadline(draft, serial, cause), starting: None })
}

/// When a drain that begins now must be finished. `None` for an idle Ray node, which has nothing to finish.
fn drain_deadline(draft: &Draft<'_>, serial: Serial, cause: RemovalCause) -> Option<Timestamp> {
    let policy = &draft.snapshot.policy;
    let now = draft.snapshot.now;
    if cause.is_idle() && policy.kubernetes().is_none() {
        return None;
    }

    let duration = match cause {
        RemovalCause::Reclaimed => policy.drain_grace.max(time_to_stop_pods(draft, serial)),
        _ => policy.drain_grace,
    };
    // The drain cannot last beyond the time at which the provider has announced that it will terminate the machine.
    match draft.notices.termination_notice(&draft.instances[&serial]).and_then(|notice| notice.at) {
        Some(reclaimed_at) if reclaimed_at > now => Some(reclaimed_at.min(now + duration)),
        _ => Some(now + duration),
    }
}
