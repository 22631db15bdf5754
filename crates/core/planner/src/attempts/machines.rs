//! Judges the machines that were launched.
//!
//! A machine has crashed if it ended by itself before its node had been up for `launch_backoff`. A node that was up only
//! for a moment clears no suspect, or the fastest probes would lead to the most restarts.

use super::fault::SHORT_LIFE;
use super::{FailedLaunch, LaunchFault, Suspect};
use crate::draft::{Draft, Serial};
use crate::fleet::{stage, stays};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, NodeStatus, OfferingId, Timestamp};

/// Counts the machines that have ended too early and those that work, and forgets what is long past.
pub(crate) fn review(draft: &mut Draft<'_>) {
    count_crashes(draft);
    count_losses(draft);
    count_reclaims(draft);
    review_timeouts(draft);
    count_successes(draft, LaunchFault::Crashed, has_stayed_up);
    count_successes(draft, LaunchFault::SetupFailed, has_stayed_up);
}

/// The part of [`review`] on which the timeouts of starting machines depend.
pub(crate) fn review_timeouts(draft: &mut Draft<'_>) {
    let snapshot = draft.snapshot;
    draft.memory.attempts.suspects.retain(|suspect| snapshot.now < suspect.forgotten_at(&snapshot.policy));
    count_successes(draft, LaunchFault::Late, |_, record| came_up(record).is_some());
}

/// Counts the nodes that have taken work. While other work has no place, a suspected one may still be of no use to that.
pub(crate) fn count_useful_nodes(draft: &mut Draft<'_>) {
    count_successes(draft, LaunchFault::Unusable, |draft, record| {
        let is_suspected = |offering| {
            draft.memory.attempts.with_fault(LaunchFault::Unusable).any(|one| one.implicates(offering))
        };
        draft.node_of(record).is_some_and(|node| node.status == NodeStatus::Running)
            && (draft.report.unplaced.is_empty()
                || !draft.offering(record.offering()).is_some_and(is_suspected))
    });
}

/// Records that the machine has failed at this time, unless it has been counted.
pub(crate) fn note_failure(draft: &mut Draft<'_>, serial: Serial, fault: LaunchFault, failed_at: Timestamp) {
    let id = draft.instances[&serial].id();
    if draft.memory.attempts.machines.contains_key(id) {
        return;
    }

    draft.memory.attempts.machines.insert(id.clone(), fault);
    if let Some(launch) = FailedLaunch::of_record(draft, serial, fault) {
        FailedLaunch { failed_at, ..launch }.record(draft);
    }
}

/// Whether the machine may still show that the suspect works, so that further launches should wait for it.
pub(crate) fn is_probe(draft: &Draft<'_>, suspect: &Suspect, record: &Instance) -> bool {
    let state = record.state().name();
    let is_undecided = match suspect.fault {
        LaunchFault::Refused => state == StateName::Requested,
        // The machines that replace the first failed ones come together, since most such faults are brief.
        fault if fault.is_during_startup() && suspect.in_a_row > 1 => {
            let is_starting = stage(state).is_coming() && !draft.memory.attempts.is_overdue(record.id());
            is_starting && entered(record, StateName::Requested).is_some_and(|at| at >= suspect.at)
        }
        _ => false,
    };
    is_undecided
        && state != StateName::Queued
        && draft.offering(record.offering()).is_some_and(|offering| suspect.implicates(offering))
}

fn count_crashes(draft: &mut Draft<'_>) {
    for serial in draft.serials(|record| ended_by_itself(record) || lost_its_node(draft, record).is_some()) {
        let record = &draft.instances[&serial];
        let Some(end) = ended(draft, record).filter(|_| !has_stayed_up(draft, record)) else { continue };
        let fault = match record.state().end_cause() {
            Some(EndCause::InstallFailed) => LaunchFault::SetupFailed,
            _ => LaunchFault::Crashed,
        };
        note_failure(draft, serial, fault, end);
    }
}

fn count_successes(draft: &mut Draft<'_>, fault: LaunchFault, works: fn(&Draft<'_>, &Instance) -> bool) {
    let attempts = &draft.memory.attempts;
    let failed = attempts.with_fault(fault).flat_map(|suspect| &suspect.failed);
    let Some(first) = failed.map(|attempt| attempt.batch).min() else { return };

    let mut newest = BTreeMap::new();
    for (&serial, record) in draft.instances.range(first..) {
        if record.launched_for().is_some()
            && attempts.machines.get(record.id()) != Some(&fault)
            && works(draft, record)
            && let Some(offering) = draft.offering(record.offering())
        {
            newest.insert(&offering.id, (offering, serial));
        }
    }
    for (offering, serial) in newest.into_values() {
        draft
            .memory
            .attempts
            .add_success(offering, fault, draft.snapshot.now, |failure| failure.batch <= serial);
    }
}

/// Counts a loss for each offering of which a young machine was taken away, unless most of its machines still run.
fn count_losses(draft: &mut Draft<'_>) {
    let now = draft.snapshot.now;
    let is_lost = |record: &&Instance| {
        let taken = ended_by_itself(record) || record.state().end_cause() == Some(EndCause::Reclaimed);
        let end = if taken { left(record) } else { draft.notices.get(record).map(|_| now) };
        end.zip(came_up(record)).is_some_and(|(end, up)| end.since(up).max(now.since(end)) < SHORT_LIFE)
    };
    let mut lost: BTreeMap<OfferingId, BTreeSet<Serial>> = BTreeMap::new();
    for record in draft.instances.values().filter(is_lost) {
        lost.entry(record.offering().clone()).or_default().insert(record.serial());
    }

    for (id, serials) in lost {
        let Some(offering) = draft.offering(&id) else { continue };
        let runs = |record: &&Instance| {
            *record.offering() == id
                && record.state().name() == StateName::Running
                && draft.notices.get(record).is_none()
        };
        let before =
            draft.memory.attempts.with_fault(LaunchFault::Lost).find_map(|one| one.failure_of(offering));
        let is_new = before.is_none_or(|before| serials.last() >= Some(&before.batch));
        if is_new && serials.len() >= draft.instances.values().filter(runs).count() {
            FailedLaunch::of_offering(draft, offering, LaunchFault::Lost).record(draft);
        }
    }
}

/// A spot market that has just taken one machine back is likely to take its replacement too.
fn count_reclaims(draft: &mut Draft<'_>) {
    let now = draft.snapshot.now;
    let mut markets = Vec::new();
    for record in draft.instances.values() {
        let announced = |_| draft.memory.announced.get(record.id()).copied().unwrap_or(now);
        let reclaimed_at = match record.state().end_cause() {
            Some(EndCause::Reclaimed | EndCause::Vanished) => left(record),
            _ => draft.notices.get(record).map(announced),
        };
        if let Some(at) =
            reclaimed_at.filter(|&at| now.since(at) < draft.snapshot.policy.availability_recovery)
            && let Some(market) = draft.offering(record.offering()).filter(|offering| offering.is_spot())
        {
            markets.push((market, at));
        }
    }

    for (market, failed_at) in markets {
        let is_known = |suspect: &Suspect| suspect.at >= failed_at && suspect.has_failed(market);
        if !draft.memory.attempts.with_fault(LaunchFault::Reclaimed).any(is_known) {
            let launch = FailedLaunch::of_offering(draft, market, LaunchFault::Reclaimed);
            FailedLaunch { failed_at, ..launch }.record(draft);
        }
    }
}

fn ended_by_itself(record: &Instance) -> bool {
    let cause = record.state().end_cause();
    matches!(cause, Some(EndCause::Vanished | EndCause::NodeDead | EndCause::InstallFailed))
}

/// Pods need a new node as soon as theirs is gone, which can be before the provider stops listing the machine.
fn lost_its_node(draft: &Draft<'_>, record: &Instance) -> Option<Timestamp> {
    draft.snapshot.policy.kubernetes()?;
    let since = draft.memory.missing_since.get(record.id()).copied();
    since.filter(|_| record.state().name() == StateName::Running && record.launched_for().is_some())
}

fn ended(draft: &Draft<'_>, record: &Instance) -> Option<Timestamp> {
    left(record).or_else(|| lost_its_node(draft, record))
}

fn has_stayed_up(draft: &Draft<'_>, record: &Instance) -> bool {
    let end = ended(draft, record).unwrap_or(draft.snapshot.now);
    came_up(record).is_some_and(|up| end.since(up) >= draft.snapshot.policy.launch_backoff)
}

/// When the record was created. Machines that one plan has launched together have the same time.
pub(crate) fn planned_at(record: &Instance) -> Timestamp {
    record.history().first().map_or(record.since(), |first| first.at)
}

pub(crate) fn came_up(record: &Instance) -> Option<Timestamp> {
    entered(record, StateName::Running)
}

/// When the record was first in this state.
pub(crate) fn entered(record: &Instance, state: StateName) -> Option<Timestamp> {
    record.history().iter().find(|entered| entered.state == state).map(|entered| entered.at)
}

/// When it stopped starting or running, if it has.
fn left(record: &Instance) -> Option<Timestamp> {
    let since_then = record.history().iter().rev().take_while(|entered| !stays(entered.state));
    since_then.last().map(|entered| entered.at)
}
