//! Handles the results of effects. Results for an earlier transition of a record are ignored.

use crate::attempts;
use crate::draft::{Draft, Serial};
use crate::fleet::exists;
use crate::reason::Reason;
use crate::supply::health::Shortage;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::{
    EffectOutcome, EffectReport, EndCause, Failure, FailureClass, InstanceId, OfferingId, Scoring, Timestamp,
};

/// Refused launches, drains, preparations and terminations move their records on.
pub(crate) fn outcomes(draft: &mut Draft<'_>) {
    if draft.snapshot.reports.is_empty() {
        return;
    }
    let mut reports: Vec<&EffectReport> = draft.snapshot.reports.iter().collect();
    reports.sort_by(|a, b| (&a.instance, a.epoch, a.at).cmp(&(&b.instance, b.epoch, b.at)));
    let serials: BTreeMap<InstanceId, Serial> =
        draft.instances.values().map(|i| (i.id().clone(), i.serial())).collect();
    for report in reports {
        let serial = serials.get(&report.instance).copied();
        if let Some(serial) = serial.filter(|serial| draft.instances[serial].epoch() == report.epoch) {
            outcome(draft, serial, report);
        }
    }
}

fn outcome(draft: &mut Draft<'_>, serial: Serial, report: &EffectReport) {
    match (&report.outcome, draft.instances[&serial].state().name()) {
        (EffectOutcome::Failed(failure), StateName::Requested) => {
            refused(draft, serial, failure, Reason::LaunchRefused { failure: failure.clone() });
        }
        (EffectOutcome::Launched { listed_by }, StateName::Requested) => accepted(draft, serial, *listed_by),
        (EffectOutcome::LaunchCancelled, StateName::Requested) => {
            let cause = EndCause::PendingIdle;
            draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
        }
        (EffectOutcome::Failed(failure), StateName::Installing) => {
            refused(draft, serial, failure, Reason::InstallRefused { failure: failure.clone() });
        }
        (EffectOutcome::Failed(_), StateName::UndrainRequested) => {
            // It is asked again, ever more slowly.
            draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
        }
        (EffectOutcome::Failed(failure), StateName::DrainRequested) => {
            crate::kubernetes::remember_failed_drain(draft, serial);
            draft.apply(serial, Event::DrainCancelled, Reason::DrainFailed { failure: failure.clone() });
        }
        (EffectOutcome::Done, StateName::DrainRequested) => {
            crate::kubernetes::follow_accepted_drain(draft, serial, report.at);
        }
        (EffectOutcome::DrainRejected(message), StateName::DrainRequested) => {
            crate::kubernetes::remember_failed_drain(draft, serial);
            draft.apply(serial, Event::DrainCancelled, Reason::DrainRejected { message: message.clone() });
        }
        (EffectOutcome::Failed(failure), StateName::Terminating) => {
            let event = Event::TerminationFailed { failure: failure.clone() };
            draft.apply(serial, event, Reason::TerminationRefused { failure: failure.clone() });
        }
        // Accepted, or about a state that the record has left. The result will be observed.
        _ => {}
    }
}

/// Had a listing shown the machine, the record would have claimed it in this same plan, see `machines`. One that began
/// after the machine must show proves that it is gone, and nobody waits for it any longer.
fn accepted(draft: &mut Draft<'_>, serial: Serial, listed_by: Timestamp) {
    let (instance, policy) = (&draft.instances[&serial], &draft.snapshot.policy);
    let shown = draft.looked_at(instance.offering()).is_some_and(|began| began > listed_by);
    if !shown || policy.is_ray_exact() {
        return; // Ray waits.
    }
    let attempt = instance.attempt();
    if attempt <= policy.timeouts.request_retries {
        draft.apply(serial, Event::LaunchRequeued, Reason::LaunchVanished { attempt });
    } else {
        let message = alloc::format!("{attempt} launches were accepted, and no machine was ever listed");
        let failure = Failure::new(FailureClass::Transient, message);
        refused(draft, serial, &failure, Reason::LaunchGivenUp { attempts: attempt });
    }
}

/// The record ends, or its machine does, and its offering backs off, with all that the refusal covers: the demand goes
/// elsewhere in this same plan.
fn refused(draft: &mut Draft<'_>, serial: Serial, failure: &Failure, reason: Reason) {
    let id = draft.instances[&serial].offering().clone();
    attempts::note_refusal(draft, serial, failure);

    let failure = failure.clone();
    let event = match draft.instances[&serial].state().name() {
        StateName::Installing => Event::InstallFailed { failure },
        _ => {
            remember_shortage(draft, serial);
            Event::LaunchFailed { failure }
        }
    };
    draft.apply(serial, event, reason);
    withdraw_queued(draft, &id);
}

/// How many machines the offering has, now that it does not get another one. Only placement groups care.
fn remember_shortage(draft: &mut Draft<'_>, serial: Serial) {
    let (now, policy) = (draft.snapshot.now, &draft.snapshot.policy);
    if policy.ray().is_none_or(|ray| ray.scoring != Scoring::Ray) {
        return;
    }
    let offering = draft.instances[&serial].offering().clone();
    let others = |i: &&Instance| *i.offering() == offering && i.serial() != serial && exists(i);
    let machines = draft.instances.values().filter(others);
    let had = machines.clone().count() as u32;
    let newest = machines.map(attempts::machines::planned_at).max();

    let shortage = &mut draft.memory.offerings.entry(offering).or_default().shortage;
    let has_new_machines = shortage.as_ref().is_some_and(|before| newest > Some(before.at));
    *shortage = Some(Shortage::after(shortage.as_ref(), had, has_new_machines, policy, now));
}

/// What still waits in the queue of an offering that refuses would only hide the demand from other offerings.
fn withdraw_queued(draft: &mut Draft<'_>, id: &OfferingId) {
    if draft.snapshot.policy.is_ray_exact() {
        return; // Ray asks the same offering again.
    }
    let offerings =
        draft.snapshot.offerings.iter().filter(|offering| draft.unavailable(&offering.id).is_some());
    let offerings: BTreeSet<&OfferingId> = offerings.map(|offering| &offering.id).chain([id]).collect();
    for serial in draft.serials(|i| i.state().name() == StateName::Queued && offerings.contains(i.offering()))
    {
        let cause = EndCause::PoolRefused;
        draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
    }
}
