//! Handles records that have been in a state for too long. The rules and defaults are those of Ray 2.60.0.

use super::scale::carry_out::drain_of_starting_node;
use super::start_timeout;
use super::stragglers::{self, Stragglers};
use crate::attempts::{FailedLaunch, LaunchFault, machines};
use crate::draft::{Draft, Serial};
use crate::evidence::{Hold, Intent};
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName, due_effect};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Failure, FailureClass, Millis, OfferingId, Timeouts,
    Timestamp,
};

/// Moves each overdue record on.
pub(crate) fn overdue(draft: &mut Draft<'_>) {
    let waits = waits(draft);
    if waits.is_empty() {
        return;
    }

    // Failures are counted first, because a machine gets more time if it joins a suspect whose timeout has already grown.
    let mut stragglers = Stragglers::default();
    for &(serial, after) in &waits {
        stragglers.check(draft, serial, after);
        let is_allocated = draft.instances[&serial].state().name() == StateName::Allocated;
        if is_allocated && start_timeout::is_late(draft, serial, after) && may_give_up(draft, serial) {
            note_late(draft, serial);
        }
    }
    machines::review_timeouts(draft);

    let timeouts = draft.snapshot.policy.timeouts.clone();
    for (serial, after) in waits {
        help(draft, serial, after, &timeouts);
        if stragglers.is_stuck(draft, serial, after) && may_give_up(draft, serial) {
            give_up(draft, serial, after);
        }
    }
    stragglers::write_off(draft);
}

/// The records that wait for something, each with the time for which Ostler has seen it wait.
fn waits(draft: &Draft<'_>) -> Vec<(Serial, Millis)> {
    let mut waits = Vec::new();
    let waiting = draft.serials(|i| !i.state().name().is_final() && i.state().name() != StateName::Running);
    if waiting.is_empty() {
        return waits;
    }

    let started = started(draft);
    for serial in waiting {
        let instance = &draft.instances[&serial];
        // Whatever the listing would have shown, a provider that cannot be listed did not get to show it.
        let listed_at = draft.looked_at(instance.offering());
        let judged_by_listing = matches!(
            instance.state().name(),
            StateName::Requested | StateName::Allocated | StateName::Terminating
        );
        if judged_by_listing && listed_at.is_none() {
            continue;
        }
        // A repeated effect may still be waiting for its turn.
        let asked_at = due_effect(instance).map_or(instance.since(), |effect| effect.not_before);
        let mut after = draft.snapshot.now.since(asked_at);
        // The machine may have appeared since the last listing, and another attempt would make a second one.
        if instance.state().name() == StateName::Requested {
            after = listed_at.map_or(Millis(0), |listed_at| listed_at.since(asked_at));
        }
        // A node may have come up since the last look, and have work.
        if instance.state().name() == StateName::Installing {
            after = draft.snapshot.seen().map_or(after, |(_, seen_at)| seen_at.since(asked_at));
        }
        // So it may here, or the machine may have got another id.
        if instance.state().name() == StateName::Allocated {
            let seen = draft.snapshot.seen().map(|(_, seen_at)| seen_at).min(listed_at);
            after = seen.map_or(Millis(0), |seen_at| seen_at.since(asked_at));
            match instance.state().cloud().and_then(|cloud| started.get(&(cloud, instance.offering()))) {
                Some(None) => continue,
                Some(Some(at)) => after = after.min(draft.snapshot.now.since(*at)),
                None => {}
            }
        }
        waits.push((serial, after));
    }
    waits
}

fn may_give_up(draft: &mut Draft<'_>, serial: Serial) -> bool {
    draft.evidence(serial, Intent::End(EndCause::NeverJoined)).is_ok()
}

/// Counts the machine as a failed launch, so that its work gets another one. Ray's own policy keeps no such record.
fn note_late(draft: &mut Draft<'_>, serial: Serial) {
    if !draft.snapshot.policy.is_ray_exact() {
        machines::note_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
    }
}

/// When the machines started that may have waited in a queue of their provider; `None` for those that still wait.
fn started<'a>(draft: &Draft<'a>) -> BTreeMap<(&'a CloudId, &'a OfferingId), Option<Timestamp>> {
    let listings = &draft.snapshot.listings;
    let machines = listings.values().filter_map(|look| look.result.as_ref().ok()).flatten();
    let start = |machine: &'a CloudInstance| match machine.phase {
        CloudPhase::Queued => Some(((&machine.id, &machine.pool), None)),
        _ => machine.created_at.map(|at| ((&machine.id, &machine.pool), Some(at))),
    };
    machines.filter_map(start).collect()
}

fn help(draft: &mut Draft<'_>, serial: Serial, after: Millis, timeouts: &Timeouts) {
    match draft.instances[&serial].state().name() {
        StateName::Requested if after > timeouts.request => ask_again(draft, serial, after, timeouts),
        StateName::Allocated if start_timeout::has_run_out(draft, serial, after) => {
            never_joined(draft, serial, after)
        }
        StateName::Installing if after > timeouts.install => {
            let failure = overdue_failure("preparing the machine", after);
            draft.apply(serial, Event::InstallFailed { failure }, Reason::InstallOverdue { after });
        }
        StateName::DrainRequested if after > timeouts.drain_request => {
            draft.apply(serial, Event::DrainCancelled, Reason::DrainOverdue { after });
        }
        // The request may have overtaken the drain that it was to take back.
        StateName::UndrainRequested if after > timeouts.node_missing => {
            draft.apply(serial, Event::UndrainRequested, Reason::DrainLeftOver);
        }
        StateName::Terminating if after > timeouts.terminate => {
            let failure = overdue_failure("ending the machine", after);
            draft.apply(serial, Event::TerminationFailed { failure }, Reason::TerminationOverdue { after });
        }
        _ => {}
    }
}

fn never_joined(draft: &mut Draft<'_>, serial: Serial, after: Millis) {
    let instance = draft.instances[&serial].clone();
    match draft.evidence(serial, Intent::End(EndCause::NeverJoined)) {
        Ok(_) => {
            start_timeout::note_timeout(draft, serial);
            note_late(draft, serial);
            give_up(draft, serial, after);
        }
        Err(Hold::Kept) => {
            draft.note(
                Subject::Instance(instance.id().clone()),
                Severity::Warning,
                Reason::KeptUnready { after },
            );
        }
        Err(Hold::HasPods) => stay_as_it_is(draft, serial, after),
        Err(_) => {}
    }
}

/// Terminates a machine whose node has not come up.
fn give_up(draft: &mut Draft<'_>, serial: Serial, after: Millis) {
    let cause = EndCause::NeverJoined;
    let termination = match draft.instances[&serial].state().name() {
        StateName::Allocated => Event::AllocationTimedOut,
        _ => Event::TerminationRequested { cause },
    };
    let event = drain_of_starting_node(draft, serial, cause).unwrap_or(termination);
    draft.apply(serial, event, Reason::NodeNeverJoined { after });
}

/// The node lacks something that its offering declares, but is not terminated under its pods. It is used as it is, and
/// other offerings come first.
fn stay_as_it_is(draft: &mut Draft<'_>, serial: Serial, after: Millis) {
    let (id, offering) = (draft.instances[&serial].id().clone(), draft.instances[&serial].offering().clone());
    if let Some(node) = draft.members().node_on(&draft.instances[&serial]).filter(|node| node.status.is_up())
    {
        super::nodes::joined(draft, serial, node);
        if let Some(offering) = draft.offering(&offering) {
            FailedLaunch::of_offering(draft, offering, LaunchFault::Late).record(draft);
        }
    } else {
        draft.note(Subject::Instance(id), Severity::Warning, Reason::KeptUnready { after });
        machines::note_failure(draft, serial, LaunchFault::Late, draft.snapshot.now);
    }
}

/// A machine that comes late from the old attempt is claimed or adopted, see `machines`.
fn ask_again(draft: &mut Draft<'_>, serial: Serial, after: Millis, timeouts: &Timeouts) {
    let attempt = draft.instances[&serial].attempt();
    if attempt <= timeouts.request_retries {
        draft.apply(serial, Event::LaunchRequeued, Reason::LaunchUnanswered { after, attempt });
    } else {
        let failure = overdue_failure("the launch", after);
        draft.apply(serial, Event::LaunchFailed { failure }, Reason::LaunchGivenUp { attempts: attempt });
    }
}

fn overdue_failure(what: &str, after: Millis) -> Failure {
    Failure::new(FailureClass::Transient, alloc::format!("{what} was not done after {after}"))
}
