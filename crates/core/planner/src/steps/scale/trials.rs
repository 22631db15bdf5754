//! Tries an offering again whose nodes were worse than it declares.
//!
//! Ostler plans with what it has seen of an offering's nodes. One odd node would thus prevent the very launch that could
//! correct the picture. So work that fits an offering only as declared, and has no other place, gets one new machine. If that
//! is no better, the next one comes after a wait that grows.

use super::carry_out;
use super::samples::Samples;
use crate::attempts::attributes::Attributes;
use crate::attempts::{FailedLaunch, LaunchFault, TRIALS, machines, note_trial};
use crate::draft::Draft;
use crate::fleet;
use crate::plan::{Severity, Subject};
use crate::reason::Reason;
use ostler_lifecycle::Instance;
use ostler_model::{LaunchCause, Offering, OfferingIx, Resources, Timestamp};
use ostler_scaling::decision::Launch;

/// Counts the trial whose node has come up.
pub(crate) fn review(draft: &mut Draft<'_>) {
    let Some(id) = draft.memory.on_trial.take() else { return };
    let Some(record) = draft.instances.values().find(|record| *record.id() == id) else { return };
    let Some(&place) = draft.offering_places().get(record.offering()) else { return };

    // A machine that never comes up says nothing about the offering's nodes.
    if machines::came_up(record).is_some()
        && let Some(launch) = FailedLaunch::of_record(draft, record.serial(), LaunchFault::Unusable)
    {
        note_trial(draft, launch);
    } else if fleet::stage(record.state().name()).is_coming()
        && draft.supply(|other| *other.id() != id).left(place) > 0
    {
        draft.memory.on_trial = Some(id);
    }
}

fn in_a_row(draft: &Draft<'_>, offering: &Offering) -> u32 {
    draft.memory.attempts.on_trial(&offering.pool.name).map_or(0, |suspect| suspect.in_a_row)
}

/// Is this the machine that is being tried? No work is planned for it, but it must not be withdrawn.
pub(crate) fn is_on_trial(draft: &Draft<'_>, record: &Instance) -> bool {
    draft.memory.on_trial.as_ref() == Some(record.id())
}

/// Is it time to believe the declaration of an offering again that has had no node since then? Work that finds a place in
/// another offering causes no trial. The wait is one step longer than that of a trial, so waiting work gets only one machine.
pub(crate) fn is_stale(draft: &Draft<'_>, offering: &Offering, vacant_since: Timestamp) -> bool {
    draft.snapshot.now.since(vacant_since) >= TRIALS.after(in_a_row(draft, offering).saturating_add(1))
}

/// Launches a machine of the most promising offering for which `could_help` holds, unless one is being tried.
pub(crate) fn launch_one(
    draft: &mut Draft<'_>,
    cause: LaunchCause,
    samples: &Samples<'_, Resources>,
    could_help: impl Fn(&Draft<'_>, &Offering) -> bool,
) {
    if draft.memory.on_trial.is_some() {
        return;
    }

    let offerings = OfferingIx::enumerate(&draft.snapshot.offerings);
    let supply = core::cell::LazyCell::new(|| draft.supply(|_| true));
    let best = offerings
        .filter(|(_, offering)| is_due(draft, offering) && could_help(draft, offering))
        .filter(|(place, offering)| draft.is_open(offering) && supply.left(*place) > 0)
        .min_by_key(|(_, offering)| {
            (
                draft.health(offering).is_last_resort(),
                in_a_row(draft, offering),
                samples.familiarity(offering),
                has_failed_in_its_zone(draft, offering),
                offering.price,
            )
        });
    drop(supply);
    let Some((place, offering)) = best else { return };

    let launched = carry_out::launch(draft, &Launch { offering: place, count: 1, cause });
    draft.memory.on_trial = launched.first().map(|serial| draft.instances[serial].id().clone());
    draft.announce(Subject::Pool((&offering.id).into()), Severity::Info, Reason::PoolTried);
}

fn is_due(draft: &Draft<'_>, offering: &Offering) -> bool {
    let suspect = draft.memory.attempts.on_trial(&offering.pool.name);
    suspect.is_none_or(|suspect| draft.snapshot.now >= suspect.retry_at(&draft.snapshot.policy))
}

fn has_failed_in_its_zone(draft: &Draft<'_>, offering: &Offering) -> bool {
    let zone = Attributes::of(offering).zone;
    let suspect = draft.memory.attempts.on_trial(&offering.pool.name);
    suspect.is_some_and(|suspect| suspect.failed.iter().any(|attempt| attempt.attributes.zone == zone))
}
