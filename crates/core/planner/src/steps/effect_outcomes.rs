//! Applies the results of effects, which are the calls that Ostler makes for a record (its stored state of one
//! machine): launch, set up, drain, terminate.
//!
//! Mostly failures matter here, because a success shows in the next observation. A refused launch also puts its
//! offering (kind of machine) into backoff, so that the scaling policy sends the demand elsewhere in the same plan.

use crate::attempts;
use crate::draft::{Draft, Serial};
use crate::fleet::is_launched;
use crate::reason::Reason;
use crate::supply::health::Shortage;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Event, StateName};
use ostler_model::{
    EffectOutcome, EffectReport, Failure, FailureClass, InstanceId, OfferingId, RemovalCause, Scoring,
    Timestamp,
};

/// Advances each record for which the snapshot has the result of an effect.
pub(crate) fn apply_effect_outcomes(draft: &mut Draft<'_>) {
    if draft.snapshot.reports.is_empty() {
        return;
    }

    let mut reports: Vec<&EffectReport> = draft.snapshot.reports.iter().collect();
    reports.sort_by_key(|report| (&report.instance, report.epoch, report.at));
    let serials: BTreeMap<InstanceId, Serial> =
        draft.instances.values().map(|record| (record.id().clone(), record.serial())).collect();
    for report in reports {
        // The epoch counts a record's state transitions. A result with another epoch belongs to an earlier state, and
        // is stale.
        if let Some(&serial) = serials.get(&report.instance)
            && draft.instances[&serial].epoch() == report.epoch
        {
            apply_outcome(draft, serial, report);
        }
    }
}

/// Advances one record, depending on the result of its effect and on the state that it is in.
fn apply_outcome(draft: &mut Draft<'_>, serial: Serial, report: &EffectReport) {
    match (&report.outcome, draft.instances[&serial].state().name()) {
        (EffectOutcome::Failed(failure), StateName::Requested) => {
            fail_launch(draft, serial, failure, Reason::LaunchRefused { failure: failure.clone() });
        }
        (EffectOutcome::Launched { listed_by }, StateName::Requested) => {
            retry_if_machine_never_appeared(draft, serial, *listed_by);
        }
        (EffectOutcome::LaunchCancelled, StateName::Requested) => {
            // `PendingIdle` is the cause for a launch that is no longer needed.
            let cause = RemovalCause::UnneededWhileStarting;
            draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
        }
        (EffectOutcome::Failed(failure), StateName::Installing) => {
            fail_launch(draft, serial, failure, Reason::InstallRefused { failure: failure.clone() });
        }
        (EffectOutcome::Failed(_), StateName::UndrainRequested) => {
            // Entering the state again retries the call, with a growing delay.
            draft.apply(serial, Event::UndrainRequested, Reason::DrainTakenBack);
        }
        (EffectOutcome::Failed(failure), StateName::DrainRequested) => {
            crate::kubernetes::record_failed_drain(draft, serial);
            draft.apply(serial, Event::DrainCancelled, Reason::DrainFailed { failure: failure.clone() });
        }
        (EffectOutcome::Done, StateName::DrainRequested) => {
            crate::kubernetes::check_accepted_drain(draft, serial, report.at);
        }
        (EffectOutcome::DrainRejected(message), StateName::DrainRequested) => {
            crate::kubernetes::record_failed_drain(draft, serial);
            draft.apply(serial, Event::DrainCancelled, Reason::DrainRejected { message: message.clone() });
        }
        (EffectOutcome::Failed(failure), StateName::Terminating) => {
            let event = Event::TerminationFailed { failure: failure.clone() };
            draft.apply(serial, event, Reason::TerminationRefused { failure: failure.clone() });
        }
        // Either the call succeeded and an observation will show its result, or the record has left the state.
        _ => {}
    }
}

/// Handles an accepted launch whose machine the provider was to list by the time `listed_by`.
///
/// If a listing had shown the machine, [`sync_machines`](super::sync_machines()) would already have advanced the
/// record. So a listing that began after `listed_by` proves that the machine is gone. The launch is then queued again,
/// or fails after `request_retries` retries.
fn retry_if_machine_never_appeared(draft: &mut Draft<'_>, serial: Serial, listed_by: Timestamp) {
    let record = &draft.instances[&serial];
    let policy = &draft.snapshot.policy;
    let should_be_listed = draft.listed_at(record.offering()).is_some_and(|listed_at| listed_at > listed_by);
    // Ray's own autoscaler waits for the request to time out instead.
    if !should_be_listed || policy.is_ray_exact() {
        return;
    }

    let attempt = record.attempt();
    if attempt <= policy.timeouts.request_retries {
        draft.apply(serial, Event::LaunchRequeued, Reason::LaunchVanished { attempt });
    } else {
        let message = alloc::format!("{attempt} launches were accepted, and no machine was ever listed");
        let failure = Failure::new(FailureClass::Transient, message);
        fail_launch(draft, serial, &failure, Reason::LaunchGivenUp { attempts: attempt });
    }
}

/// Marks the launch or the setup as failed, starts a backoff for each offering that the failure covers, and withdraws
/// the queued launches of those offerings.
fn fail_launch(draft: &mut Draft<'_>, serial: Serial, failure: &Failure, reason: Reason) {
    let offering = draft.instances[&serial].offering().clone();
    attempts::record_refusal(draft, serial, failure);

    let event = if draft.instances[&serial].state().name() == StateName::Installing {
        Event::InstallFailed { failure: failure.clone() }
    } else {
        remember_shortage(draft, serial);
        Event::LaunchFailed { failure: failure.clone() }
    };
    draft.apply(serial, event, reason);
    withdraw_queued_launches(draft, &offering);
}

/// Remembers how many machines the offering had when one more was refused. Ray's placement groups use this to avoid
/// launching a part of a group that cannot be completed. Does nothing for other workloads.
fn remember_shortage(draft: &mut Draft<'_>, refused: Serial) {
    let policy = &draft.snapshot.policy;
    // `Scoring::Ray` is Ostler's default policy for Ray, as opposed to the exact copy of Ray's own autoscaler.
    if policy.ray().is_none_or(|ray| ray.scoring != Scoring::Ray) {
        return;
    }

    let offering = draft.instances[&refused].offering().clone();
    let other_machines = draft
        .instances
        .values()
        .filter(|record| *record.offering() == offering && record.serial() != refused && is_launched(record));
    let machine_count = other_machines.clone().count() as u32;
    let last_planned_at = other_machines.map(attempts::machines::planned_at).max();

    let shortage = &mut draft.memory.offerings.entry(offering).or_default().shortage;
    let previous = shortage.as_ref();
    let has_new_machines = previous.is_some_and(|previous| last_planned_at > Some(previous.at));
    *shortage =
        Some(Shortage::after_refusal(previous, machine_count, has_new_machines, policy, draft.snapshot.now));
}

/// Withdraws the queued launches of the refused offering, and of all others that are in backoff. They would count as
/// upcoming capacity, and so keep the scaling policy from trying other offerings.
fn withdraw_queued_launches(draft: &mut Draft<'_>, refused: &OfferingId) {
    // Ray's own autoscaler retries the same offering.
    if draft.snapshot.policy.is_ray_exact() {
        return;
    }

    let all_offerings = draft.snapshot.offerings.iter().map(|offering| &offering.id);
    let mut blocked: BTreeSet<&OfferingId> =
        all_offerings.filter(|id| draft.active_backoff(id).is_some()).collect();
    blocked.insert(refused);

    let queued = draft.serials_where(|record| {
        record.state().name() == StateName::Queued && blocked.contains(record.offering())
    });
    for serial in queued {
        let cause = RemovalCause::PoolRefused;
        draft.apply(serial, Event::Withdrawn { cause }, Reason::Removed { cause });
    }
}
