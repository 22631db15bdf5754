//! Handles the records (Ostler's stored state of each machine) that have been in a transitional state for too long:
//! `Requested` (the launch was sent), `Allocated` (the machine exists, but has no node), `Installing`, or a state of a
//! drain or a termination.
//!
//! The step measures how long each record has been waiting, counts the machines that are late to start as failed
//! launches, and then retries or gives up whatever has timed out. The rules and default timeouts are those of the
//! autoscaler of Ray 2.60.0. [`start_timeout`] and [`stragglers`] add rules for machines that are slow to start.

use super::scale::execute::drain_of_starting_node;
use super::start_timeout;
use super::stragglers::{self, Stragglers};
use crate::attempts::{FailedLaunch, LaunchFault, machines};
use crate::draft::{Draft, Serial};
use crate::evidence::{Hold, Intent};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName, due_effect};
use ostler_model::{CloudId, CloudPhase, Failure, FailureClass, Millis, OfferingId, RemovalCause, Timestamp};

/// A record in a transitional state.
#[derive(Clone, Copy)]
struct Wait {
    serial: Serial,
    /// How long the record is known to have been waiting.
    waited: Millis,
}

/// When a listed machine began to boot.
enum BootStart {
    /// The machine is still in a queue of its provider, so its timeout has not begun.
    StillQueued,
    At(Timestamp),
}

/// The boot starts by the provider's id of each machine (`cloud`) and its offering, which is its kind of machine.
type BootStarts<'a> = BTreeMap<(&'a CloudId, &'a OfferingId), BootStart>;

/// Retries or gives up each operation that has timed out, and excludes the overdue machines from capacity.
pub(crate) fn handle_timeouts(draft: &mut Draft<'_>) {
    let waits = measure_waits(draft);
    if waits.is_empty() {
        return;
    }

    // Count the late machines first. Failed launches of similar machines are grouped, and a machine gets more time if
    // earlier ones of its group have already extended the timeout.
    let mut stragglers = Stragglers::default();
    for &Wait { serial, waited } in &waits {
        stragglers.record_if_overdue(draft, serial, waited);
        let is_allocated = draft.instances[&serial].state().name() == StateName::Allocated;
        if is_allocated && start_timeout::is_late(draft, serial, waited) && may_give_up(draft, serial) {
            record_late_launch(draft, serial);
        }
    }
    machines::expire_failures_and_record_joins(draft);

    for Wait { serial, waited } in waits {
        apply_timeout(draft, serial, waited);
        if stragglers.is_stuck(draft, serial, waited) && may_give_up(draft, serial) {
            give_up(draft, serial, waited);
        }
    }
    stragglers::exclude_overdue_from_capacity(draft);
}

/// Measures the wait of each record that is neither running nor final.
fn measure_waits(draft: &Draft<'_>) -> Vec<Wait> {
    let waiting = draft.serials_where(|record| {
        !record.state().name().is_final() && record.state().name() != StateName::Running
    });
    if waiting.is_empty() {
        return Vec::new();
    }

    let boot_starts = boot_starts(draft);
    let mut waits = Vec::new();
    for serial in waiting {
        if let Some(waited) = time_waited(draft, &draft.instances[&serial], &boot_starts) {
            waits.push(Wait { serial, waited });
        }
    }
    waits
}

/// How long the record has been waiting. The time counts only up to the last observation that could have shown the
/// result. `None` if the record cannot time out now, because its provider cannot be listed or has queued the machine.
fn time_waited(draft: &Draft<'_>, record: &Instance, boot_starts: &BootStarts<'_>) -> Option<Millis> {
    let now = draft.snapshot.now;
    let listed_at = draft.listed_at(record.offering());
    let observed_at = draft.snapshot.observed_state().map(|(_, observed_at)| observed_at);
    // A retry is sent only after a delay, which does not count.
    let called_at = due_effect(record).map_or(record.since(), |effect| effect.not_before);

    match record.state().name() {
        // The machine may have appeared since the last listing, and a retry would then launch a second one.
        StateName::Requested => Some(listed_at?.since(called_at)),
        // The node may have joined since the last observation, and have work.
        StateName::Installing => Some(observed_at.unwrap_or(now).since(called_at)),
        // The node may have joined, or the machine may have got a new id, so the older of both observations counts.
        StateName::Allocated => {
            let listed_at = listed_at?;
            // Without an observation of the cluster, no time counts.
            let known_until = observed_at.map(|observed_at| observed_at.min(listed_at));
            let waited = known_until.map_or(Millis(0), |known_until| known_until.since(called_at));

            // Time in the provider's queue does not count. If the record is 20 minutes old, but the machine began to
            // boot 5 minutes ago, it has waited for 5.
            match record.state().cloud_id().and_then(|cloud| boot_starts.get(&(cloud, record.offering()))) {
                Some(BootStart::StillQueued) => None,
                Some(BootStart::At(started_at)) => Some(waited.min(now.since(*started_at))),
                None => Some(waited),
            }
        }
        StateName::Terminating if listed_at.is_none() => None,
        _ => Some(now.since(called_at)),
    }
}

/// The boot start of each listed machine for which the provider reports one.
fn boot_starts<'a>(draft: &Draft<'a>) -> BootStarts<'a> {
    let mut starts = BTreeMap::new();
    for machine in draft.snapshot.listed_machines() {
        let key = (&machine.id, &machine.offering);
        if machine.phase == CloudPhase::Queued {
            starts.insert(key, BootStart::StillQueued);
        } else if let Some(created_at) = machine.created_at {
            starts.insert(key, BootStart::At(created_at));
        }
    }
    starts
}

/// Whether it is safe to terminate the machine because its node has not joined.
fn may_give_up(draft: &mut Draft<'_>, serial: Serial) -> bool {
    draft.check_safety(serial, Intent::Terminate(RemovalCause::NeverJoined)).is_ok()
}

/// Counts the machine as a failed launch, so that its work gets another machine. `ray-exact`, which reproduces Ray's
/// own autoscaler, does not track these.
fn record_late_launch(draft: &mut Draft<'_>, serial: Serial) {
    if !draft.snapshot.policy.is_ray_exact() {
        machines::record_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
    }
}

/// Acts if the record has waited for longer than the timeout of its state.
fn apply_timeout(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    let timeouts = &draft.snapshot.policy.timeouts;
    match draft.instances[&serial].state().name() {
        StateName::Requested if waited > timeouts.request => retry_launch(draft, serial, waited),
        StateName::Allocated if start_timeout::has_timed_out(draft, serial, waited) => {
            handle_start_timeout(draft, serial, waited);
        }
        StateName::Installing if waited > timeouts.install => {
            let failure = timeout_failure("preparing the machine", waited);
            draft.apply(serial, Event::InstallFailed { failure }, Reason::InstallOverdue { after: waited });
        }
        StateName::DrainRequested if waited > timeouts.drain_request => {
            draft.apply(serial, Event::DrainCancelled, Reason::DrainOverdue { after: waited });
        }
        // The cancellation may have arrived before the drain that it was meant to cancel, so send it again.
        StateName::UndrainRequested if waited > timeouts.node_missing => {
            draft.apply(serial, Event::UndrainRequested, Reason::DrainLeftOver);
        }
        StateName::Terminating if waited > timeouts.terminate => {
            let failure = timeout_failure("ending the machine", waited);
            draft.apply(
                serial,
                Event::TerminationFailed { failure },
                Reason::TerminationOverdue { after: waited },
            );
        }
        _ => {}
    }
}

/// Terminates a machine whose node has not joined in time, unless work may run on it.
fn handle_start_timeout(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    match draft.check_safety(serial, Intent::Terminate(RemovalCause::NeverJoined)) {
        Ok(_) => {
            start_timeout::record_timeout(draft, serial);
            record_late_launch(draft, serial);
            give_up(draft, serial, waited);
        }
        // The Polars scheduler has asked to keep the worker.
        Err(Hold::KeptByScheduler) => report_kept_unready(draft, serial, waited),
        Err(Hold::HasPods) => keep_uninitialized_node(draft, serial, waited),
        Err(_) => {}
    }
}

/// Removes a machine whose node has not come up. A Kubernetes node that has already registered is drained first.
fn give_up(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    let cause = RemovalCause::NeverJoined;
    let termination = match draft.instances[&serial].state().name() {
        StateName::Allocated => Event::AllocationTimedOut,
        _ => Event::TerminationRequested { cause },
    };
    let event = drain_of_starting_node(draft, serial, cause).unwrap_or(termination);
    draft.apply(serial, event, Reason::NodeNeverJoined { after: waited });
}

/// Keeps a node that runs pods although it lacks something that its offering (its configured kind of machine) declares,
/// such as a GPU. If the node is up, it counts as joined from now on. Either way, the launch counts as failed, so that
/// other offerings are preferred.
fn keep_uninitialized_node(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    let record = &draft.instances[&serial];
    let offering = draft.offering(record.offering());
    if let Some(node) = draft.members().node_on(record)
        && node.status.is_up()
    {
        super::sync_nodes::mark_joined(draft, serial, node);
        if let Some(offering) = offering {
            FailedLaunch::from_offering(draft, offering, LaunchFault::Late).record(draft);
        }
    } else {
        report_kept_unready(draft, serial, waited);
        machines::record_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
    }
}

fn report_kept_unready(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    let subject = Subject::Instance(draft.instances[&serial].id().clone());
    draft.note(subject, Severity::Warning, Reason::KeptUnready { after: waited });
}

/// Queues an unanswered launch again, or fails it after the last retry. If the old attempt still produces a machine,
/// [`sync_machines`](super::sync_machines()) claims or adopts it.
fn retry_launch(draft: &mut Draft<'_>, serial: Serial, waited: Millis) {
    let attempt = draft.instances[&serial].attempt();
    if attempt <= draft.snapshot.policy.timeouts.request_retries {
        draft.apply(serial, Event::LaunchRequeued, Reason::LaunchUnanswered { after: waited, attempt });
    } else {
        let failure = timeout_failure("the launch", waited);
        draft.apply(serial, Event::LaunchFailed { failure }, Reason::LaunchGivenUp { attempts: attempt });
    }
}

fn timeout_failure(what: &str, after: Millis) -> Failure {
    Failure::new(FailureClass::Transient, alloc::format!("{what} was not done after {after}"))
}
