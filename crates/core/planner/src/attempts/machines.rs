//! Derives failed and successful launches from what became of the machines: crashes, early losses and spot reclaims.
//!
//! A machine has crashed if it ended by itself before its node had been up for `launch_backoff`. A node that was up
//! only for a moment does not count as a success, or a crash loop would reset its own backoff.
//!
//! Failures with a common cause are grouped into a [`Suspect`], which puts offerings (kinds of machine of a pool) into
//! backoff. A later success clears the suspect. A record is Ostler's stored state of one machine, and its `Serial`
//! counts up in the order of the launches.

use super::fault::SHORT_LIFE;
use super::{FailedLaunch, LaunchFault, Suspect};
use crate::draft::{Draft, Serial};
use crate::fleet::{is_starting_or_running, stage};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{NodeStatus, OfferingId, RemovalCause, Timestamp};

/// Records the machines that have ended too early or were reclaimed, and those that work. Drops the expired suspects.
pub(crate) fn record_launch_outcomes(draft: &mut Draft<'_>) {
    record_crashes(draft);
    record_early_losses(draft);
    record_spot_reclaims(draft);
    expire_failures_and_record_joins(draft);

    // A node that has stayed up disproves both kinds of failure during startup.
    record_successes(draft, LaunchFault::Crashed, has_stayed_up);
    record_successes(draft, LaunchFault::SetupFailed, has_stayed_up);
}

/// Drops the expired suspects, and records the nodes that have joined. This is the part of [`record_launch_outcomes`]
/// on which the timeouts of starting machines depend.
pub(crate) fn expire_failures_and_record_joins(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    draft.memory.attempts.suspects.retain(|suspect| snapshot.now < suspect.expires_at(&snapshot.policy));
    // A node that has joined disproves `Late`, the failure to join within the start timeout.
    record_successes(draft, LaunchFault::Late, |_, record| join_time(record).is_some());
}

/// Counts each node that runs work as a success. That disproves `Unusable`, the failure of earlier nodes that joined
/// but could not run work.
pub(crate) fn record_usable_nodes(draft: &mut Draft<'_>) {
    record_successes(draft, LaunchFault::Unusable, has_proven_usable);
}

/// Whether the record's node runs work, and cannot be the reason why other work is still pending.
fn has_proven_usable(draft: &Draft<'_>, record: &Instance) -> bool {
    if draft.node_of(record).is_none_or(|node| node.status != NodeStatus::Running) {
        return false;
    }
    if draft.report.unplaced.is_empty() {
        return true;
    }

    // While other work is still pending, the node of a suspected offering may be unusable for exactly that work.
    let Some(offering) = draft.offering(record.offering()) else { return true };
    !draft.memory.attempts.with_fault(LaunchFault::Unusable).any(|suspect| suspect.applies_to(offering))
}

/// Records that the machine has failed, unless a failure of it has been recorded before.
pub(crate) fn record_failure(
    draft: &mut Draft<'_>,
    serial: Serial,
    fault: LaunchFault,
    failed_at: Timestamp,
) {
    let id = draft.instances[&serial].id();
    if draft.memory.attempts.machines.contains_key(id) {
        return;
    }

    draft.memory.attempts.machines.insert(id.clone(), fault);
    if let Some(launch) = FailedLaunch::from_record(draft, serial, fault) {
        FailedLaunch { failed_at, ..launch }.record(draft);
    }
}

/// Whether the record's launch is a *probe*: it tests a suspected offering and has no result yet. A success would clear
/// the suspect, so further launches should wait.
pub(crate) fn is_probe(draft: &Draft<'_>, suspect: &Suspect, record: &Instance) -> bool {
    let state = record.state().name();
    let is_result_pending = match suspect.fault {
        LaunchFault::Refused => state == StateName::Requested,
        // Most startup faults are brief, so the replacements for the first failed machines are launched together. Only
        // once the failure has recurred does a machine that was launched since then, and is not overdue, act as a
        // probe.
        fault if fault.is_during_startup() && suspect.backoff_level > 1 => {
            let is_starting = stage(state).is_starting() && !draft.memory.attempts.is_overdue(record.id());
            is_starting
                && first_entered_at(record, StateName::Requested)
                    .is_some_and(|requested_at| requested_at >= suspect.backoff_started_at)
        }
        _ => false,
    };
    is_result_pending
        && state != StateName::Queued
        && draft.offering(record.offering()).is_some_and(|offering| suspect.applies_to(offering))
}

/// Records a failure for each machine that ended by itself, or whose Node was deleted, before its node had stayed up
/// for long enough.
fn record_crashes(draft: &mut Draft<'_>) {
    for serial in
        draft.serials_where(|record| has_ended_by_itself(record) || node_deleted_at(draft, record).is_some())
    {
        let record = &draft.instances[&serial];
        let Some(ended_at) = ended_at(draft, record) else { continue };
        if has_stayed_up(draft, record) {
            continue;
        }

        let fault = match record.state().removal_cause() {
            Some(RemovalCause::InstallFailed) => LaunchFault::SetupFailed,
            _ => LaunchFault::Crashed,
        };
        record_failure(draft, serial, fault, ended_at);
    }
}

/// Records evidence that `fault` is over, for each offering with a machine for which `is_success` is true. Ignores
/// adopted machines, and those that had this fault themselves.
fn record_successes(
    draft: &mut Draft<'_>,
    fault: LaunchFault,
    is_success: fn(&Draft<'_>, &Instance) -> bool,
) {
    // Machines that were launched before the first failure disprove nothing.
    let attempts = &draft.memory.attempts;
    let failures = attempts.with_fault(fault).flat_map(|suspect| &suspect.failed);
    let Some(first_disproving_serial) = failures.map(|attempt| attempt.first_disproving_serial).min() else {
        return;
    };

    let mut newest_successes = BTreeMap::new();
    for (&serial, record) in draft.instances.range(first_disproving_serial..) {
        if record.launch_cause().is_some()
            && attempts.machines.get(record.id()) != Some(&fault)
            && is_success(draft, record)
            && let Some(offering) = draft.offering(record.offering())
        {
            newest_successes.insert(&offering.id, (offering, serial));
        }
    }

    let now = draft.snapshot.now;
    for (offering, serial) in newest_successes.into_values() {
        draft
            .memory
            .attempts
            .add_success(offering, fault, now, |failure| failure.first_disproving_serial <= serial);
    }
}

/// Records a failure for each offering that has lost machines soon after their start, unless more of its machines are
/// still running than were lost.
fn record_early_losses(draft: &mut Draft<'_>) {
    let mut lost_by_offering: BTreeMap<OfferingId, BTreeSet<Serial>> = BTreeMap::new();
    for record in draft.instances.values().filter(|record| is_recent_early_loss(draft, record)) {
        lost_by_offering.entry(record.offering().clone()).or_default().insert(record.serial());
    }

    for (id, lost) in lost_by_offering {
        let Some(offering) = draft.offering(&id) else { continue };
        // A loss counts again only for a machine that was launched after the previous loss was recorded.
        let previous = draft
            .memory
            .attempts
            .with_fault(LaunchFault::Lost)
            .find_map(|suspect| suspect.failure_of(offering));
        // `lost` is never empty, so this compares two serial numbers.
        let newest_lost = lost.last();
        if previous.is_some_and(|previous| newest_lost < Some(&previous.first_disproving_serial)) {
            continue;
        }

        let still_running = draft.instances.values().filter(|record| {
            *record.offering() == id
                && record.state().name() == StateName::Running
                && draft.notices.termination_notice(record).is_none()
        });
        if lost.len() >= still_running.count() {
            FailedLaunch::from_offering(draft, offering, LaunchFault::Lost).record(draft);
        }
    }
}

/// Whether the machine ended, or got a termination notice, within [`SHORT_LIFE`] after its node joined, and no longer
/// ago than that.
fn is_recent_early_loss(draft: &Draft<'_>, record: &Instance) -> bool {
    let now = draft.snapshot.now;
    let lost_at =
        if has_ended_by_itself(record) || record.state().removal_cause() == Some(RemovalCause::Reclaimed) {
            left_service_at(record)
        } else if draft.notices.termination_notice(record).is_some() {
            Some(now)
        } else {
            None
        };
    let Some(lost_at) = lost_at else { return false };
    let Some(joined_at) = join_time(record) else { return false };
    lost_at.since(joined_at) < SHORT_LIFE && now.since(lost_at) < SHORT_LIFE
}

/// Records a failure for each spot market that has just reclaimed a machine, because it is likely to reclaim the
/// replacement too.
fn record_spot_reclaims(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    let mut reclaims = Vec::new();
    for record in draft.instances.values() {
        if let Some(reclaimed_at) = reclaimed_at(draft, record)
            && snapshot.now.since(reclaimed_at) < snapshot.policy.availability_recovery
            && let Some(offering) = draft.offering(record.offering())
            && offering.is_spot()
        {
            reclaims.push((offering, reclaimed_at));
        }
    }

    for (offering, failed_at) in reclaims {
        let is_recorded = draft
            .memory
            .attempts
            .with_fault(LaunchFault::Reclaimed)
            .any(|suspect| suspect.backoff_started_at >= failed_at && suspect.has_failed(offering));
        if !is_recorded {
            let launch = FailedLaunch::from_offering(draft, offering, LaunchFault::Reclaimed);
            FailedLaunch { failed_at, ..launch }.record(draft);
        }
    }
}

/// When the provider preempted the machine or announced that it would, or when the machine vanished from the provider's
/// listing. `None` if none of these has happened.
fn reclaimed_at(draft: &Draft<'_>, record: &Instance) -> Option<Timestamp> {
    if matches!(record.state().removal_cause(), Some(RemovalCause::Reclaimed | RemovalCause::Vanished)) {
        return left_service_at(record);
    }
    draft.notices.termination_notice(record)?;
    Some(draft.memory.interruption_notices.get(record.id()).copied().unwrap_or(draft.snapshot.now))
}

/// Whether the machine or its node has failed or disappeared, as opposed to being removed by Ostler.
fn has_ended_by_itself(record: &Instance) -> bool {
    let cause = record.state().removal_cause();
    matches!(cause, Some(RemovalCause::Vanished | RemovalCause::NodeDead | RemovalCause::InstallFailed))
}

/// When the Kubernetes node of a running machine that Ostler launched went missing. Its pods need a new node from then
/// on, which can be before the provider stops listing the machine.
fn node_deleted_at(draft: &Draft<'_>, record: &Instance) -> Option<Timestamp> {
    draft.snapshot.policy.kubernetes()?;
    if record.state().name() != StateName::Running || record.launch_cause().is_none() {
        return None;
    }
    draft.memory.missing_since.get(record.id()).copied()
}

/// When the machine stopped being available for work. `None` if it still is.
fn ended_at(draft: &Draft<'_>, record: &Instance) -> Option<Timestamp> {
    left_service_at(record).or_else(|| node_deleted_at(draft, record))
}

/// Whether the machine's node was up for at least `launch_backoff`.
fn has_stayed_up(draft: &Draft<'_>, record: &Instance) -> bool {
    let until = ended_at(draft, record).unwrap_or(draft.snapshot.now);
    join_time(record).is_some_and(|joined_at| until.since(joined_at) >= draft.snapshot.policy.launch_backoff)
}

/// When the record was created. All records that one plan creates have the same time.
pub(crate) fn planned_at(record: &Instance) -> Timestamp {
    record.history().first().map_or(record.since(), |first| first.at)
}

/// When the machine's node joined the cluster, if it has.
pub(crate) fn join_time(record: &Instance) -> Option<Timestamp> {
    first_entered_at(record, StateName::Running)
}

/// When the record first entered the state, if it has.
pub(crate) fn first_entered_at(record: &Instance, state: StateName) -> Option<Timestamp> {
    record.history().iter().find(|entry| entry.state == state).map(|entry| entry.at)
}

/// When the record last left the states in which a machine is starting or running. `None` if it is in one of them.
fn left_service_at(record: &Instance) -> Option<Timestamp> {
    let later_states = record.history().iter().rev().take_while(|entry| !is_starting_or_running(entry.state));
    later_states.last().map(|entry| entry.at)
}
