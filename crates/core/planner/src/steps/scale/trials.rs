//! Trial launches give an offering (one kind of machine of a pool) another chance after its nodes turned out worse than
//! its configuration declares, for example smaller or with an extra taint.
//!
//! Ostler plans with what it has observed on an offering's nodes. One faulty node could therefore prevent the very
//! launch that would correct the observation. So if work fits an offering only as declared, and fits nowhere else, one
//! machine is launched as a trial. If its node is no better, the next trial follows after an exponential backoff.
//!
//! The backoff is kept for each pool in a *suspect*, a group of failed launches (see [`crate::attempts`]). A record is
//! Ostler's stored state of one machine.

use super::execute;
use super::samples::Samples;
use crate::attempts::attributes::Attributes;
use crate::attempts::{FailedLaunch, LaunchFault, TRIAL_BACKOFF, machines, record_trial};
use crate::draft::Draft;
use crate::fleet;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use ostler_lifecycle::Instance;
use ostler_model::{LaunchCause, Offering, OfferingIx, Resources, Timestamp};
use ostler_scaling::decision::Launch;

/// Ends the current trial if its node has come up, or if it can no longer succeed.
pub(crate) fn end_finished_trial(draft: &mut Draft<'_>) {
    // The trial is taken out of the memory, and put back below only if it continues.
    let Some(id) = draft.memory.trial_instance.take() else { return };
    let Some(record) = draft.instances.values().find(|record| *record.id() == id) else { return };
    let Some(&offering) = draft.offering_indexes().get(record.offering()) else { return };

    // Once the node has joined, the trial is recorded as failed. That is cleared again if the node takes work. A
    // machine that never comes up is not recorded as a trial at all.
    if machines::join_time(record).is_some()
        && let Some(launch) = FailedLaunch::from_record(draft, record.serial(), LaunchFault::Unusable)
    {
        record_trial(draft, launch);
        return;
    }

    // The trial continues while its machine is starting, and fits within the limits that all other machines leave.
    let is_starting = fleet::stage(record.state().name()).is_starting();
    if is_starting && draft.launch_limits(|other| *other.id() != id).remaining(offering) > 0 {
        draft.memory.trial_instance = Some(id);
    }
}

/// How many trials in a row have failed in the offering's pool.
fn failed_trials(draft: &Draft<'_>, offering: &Offering) -> u32 {
    draft.memory.attempts.trial_suspect(&offering.pool.name).map_or(0, |suspect| suspect.backoff_level)
}

/// Whether the record is the current trial. No work is planned for its machine, but it must not be withdrawn.
pub(crate) fn is_on_trial(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.memory.trial_instance.as_ref() == Some(record.id())
}

/// Whether the observations of an offering that has had no node since `vacant_since` are too old to be trusted.
///
/// Work that fits another offering causes no trial, so observations must also expire by themselves. They last twice as
/// long as the wait for a trial, so that pending work gets one trial machine instead of many. After one failed trial,
/// for example, the next is due in 10 minutes, and the observations expire in 20.
pub(crate) fn is_stale(draft: &Draft<'_>, offering: &Offering, vacant_since: Timestamp) -> bool {
    let lifetime = TRIAL_BACKOFF.delay_after(failed_trials(draft, offering).saturating_add(1));
    draft.snapshot.now.since(vacant_since) >= lifetime
}

/// Launches one machine of the most promising offering for which `could_help` is true, unless a trial is in progress.
pub(crate) fn launch_trial(
    draft: &mut Draft<'_>,
    cause: LaunchCause,
    samples: &Samples<'_, Resources>,
    could_help: impl Fn(&Draft<'_>, &Offering) -> bool,
) {
    if draft.memory.trial_instance.is_some() {
        return;
    }
    let Some(index) = most_promising_offering(draft, samples, could_help) else { return };

    let launched = execute::queue_launch(draft, &Launch { offering: index, count: 1, cause });
    draft.memory.trial_instance = launched.first().map(|serial| draft.instances[serial].id().clone());

    let offering = &draft.snapshot.offerings[index];
    draft.log_event(Subject::Pool((&offering.id).into()), Severity::Info, Reason::PoolTried);
}

/// Picks the offering for a trial. It prefers offerings that differ from those that have failed, and then cheap ones.
fn most_promising_offering(
    draft: &Draft<'_>,
    samples: &Samples<'_, Resources>,
    could_help: impl Fn(&Draft<'_>, &Offering) -> bool,
) -> Option<OfferingIx> {
    // Most plans have no candidate, and do not need the limits.
    let limits = core::cell::LazyCell::new(|| draft.launch_limits(|_| true));
    let (index, _) = OfferingIx::enumerate(&draft.snapshot.offerings)
        .filter(|(_, offering)| is_trial_due(draft, offering) && could_help(draft, offering))
        .filter(|(index, offering)| draft.can_launch(offering) && limits.remaining(*index) > 0)
        .min_by_key(|(_, offering)| {
            (
                // A last resort is sold out, or is avoided after recent failures.
                draft.health(offering).is_last_resort(),
                failed_trials(draft, offering),
                samples.trial_launch_rank(offering),
                has_failed_in_its_zone(draft, offering),
                offering.price,
            )
        })?;
    Some(index)
}

/// Whether the backoff after the last trial in the offering's pool is over.
fn is_trial_due(draft: &Draft<'_>, offering: &Offering) -> bool {
    let suspect = draft.memory.attempts.trial_suspect(&offering.pool.name);
    suspect.is_none_or(|suspect| draft.snapshot.now >= suspect.retry_at(&draft.snapshot.policy))
}

/// Whether one of the unusable nodes of the offering's pool was in the offering's zone.
fn has_failed_in_its_zone(draft: &Draft<'_>, offering: &Offering) -> bool {
    let zone = Attributes::from_offering(offering).zone;
    let suspect = draft.memory.attempts.trial_suspect(&offering.pool.name);
    suspect.is_some_and(|suspect| suspect.failed.iter().any(|attempt| attempt.attributes.zone == zone))
}
