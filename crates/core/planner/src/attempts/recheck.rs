//! Capacity can return just between the refusal of the cheapest offering and the request for a far more expensive one.
//! So the cheapest is asked once more while the expensive machine boots, and replaces it if it can be had after all.

use super::LaunchFault;
use crate::draft::{Draft, Serial};
use crate::steps::{launch_at_once, remove};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{EndCause, InstanceId, LaunchCause, OfferingId, Timestamp};

/// The cheapest offering of the shortage, if the machine of this record is a far more expensive fallback for it.
pub(super) fn cheaper_offering(draft: &Draft<'_>, record: &Instance) -> Option<OfferingId> {
    let offering = draft.offering(record.offering())?;
    let planned_at = super::machines::planned_at(record);
    if record.launched_for() != Some(LaunchCause::Demand) {
        return None;
    }

    let shortage = draft.memory.attempts.with_fault(LaunchFault::Refused).find(|suspect| {
        suspect.is_shortage()
            && suspect.reaches(offering)
            && suspect.last_failure_at() == planned_at
            && suspect.is_far_more_expensive(offering)
    })?;
    shortage.cheapest().map(|attempt| attempt.offering.clone())
}

/// Asks for the cheapest offering, if this plan has found such a fallback.
pub(crate) fn begin(draft: &mut Draft<'_>) {
    let Some((expensive, cheapest)) = draft.expensive_fallback.take() else { return };
    if !is_booting(&draft.instances[&expensive]) {
        return;
    }

    if let Some(cheap) = launch_at_once(draft, &cheapest) {
        let [cheap, expensive] = [cheap, expensive].map(|serial| draft.instances[&serial].id().clone());
        draft.memory.attempts.rechecks.insert(cheap, expensive);
    }
}

/// Acts on the answers.
pub(crate) fn conclude(draft: &mut Draft<'_>, seen_at: Timestamp) {
    for (cheap_id, expensive_id) in core::mem::take(&mut draft.memory.attempts.rechecks) {
        let Some((cheap, expensive)) = find(draft, &cheap_id).zip(find(draft, &expensive_id)) else {
            continue;
        };

        if draft.instances[&cheap].state().name() == StateName::Requested {
            // It will probably be refused, so it must not make the expensive machine look unneeded.
            draft.written_off.insert(cheap);
            draft.memory.attempts.rechecks.insert(cheap_id, expensive_id);
        } else if is_booting(&draft.instances[&cheap]) && is_booting(&draft.instances[&expensive]) {
            remove(draft, expensive, EndCause::PendingIdle, seen_at);
        }
    }
}

fn find(draft: &Draft<'_>, id: &InstanceId) -> Option<Serial> {
    draft.instances.values().rfind(|record| record.id() == id).map(Instance::serial)
}

fn is_booting(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::Allocated | StateName::Installing)
}
