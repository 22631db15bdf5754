//! Retries the cheapest offering (kind of machine) of a pool once more while a far more expensive one boots. That
//! *fallback* was launched because the cheap offering was out of capacity, and costs more than twice as much.
//!
//! Capacity can return between the refusal of the cheapest offering and the launch of the fallback. If this *recheck*
//! gets a machine, the expensive one is terminated before it has taken any work. A record is Ostler's stored state of
//! one machine, and a `Serial` is its key.

use super::LaunchFault;
use crate::draft::{Draft, Serial};
use crate::fleet::is_booting;
use crate::steps::{launch_at_once, start_removal};
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{InstanceId, LaunchCause, OfferingId, RemovalCause, Timestamp};

/// A machine that was launched because a far cheaper offering was out of capacity.
pub(crate) struct ExpensiveFallback {
    /// The record of the expensive machine.
    pub(super) serial: Serial,
    pub(super) cheapest_offering: OfferingId,
}

/// The cheapest offering that was out of capacity, if the record's machine is a far more expensive fallback for it.
pub(super) fn cheaper_offering(draft: &Draft<'_>, record: &Instance) -> Option<OfferingId> {
    let offering = draft.offering(record.offering())?;
    if record.launch_cause() != Some(LaunchCause::Demand) {
        return None;
    }

    // A fallback is planned in the same plan that records the refusal.
    let planned_at = super::machines::planned_at(record);
    // A suspect is a group of related failed launches, here the out-of-capacity errors of this pool.
    let shortage = draft.memory.attempts.with_fault(LaunchFault::Refused).find(|suspect| {
        suspect.is_shortage()
            && suspect.extends_to_pool_of(offering)
            && suspect.last_failure_at() == planned_at
            && suspect.is_far_more_expensive(offering)
    })?;
    shortage.cheapest_failure().map(|attempt| attempt.offering.clone())
}

/// Launches the cheapest offering again if the machine of an expensive fallback has appeared in this plan, and is still
/// booting.
pub(crate) fn retry_cheapest_offering(draft: &mut Draft<'_>) {
    let Some(fallback) = draft.expensive_fallback.take() else { return };
    if !is_booting(&draft.instances[&fallback.serial]) {
        return;
    }

    if let Some(cheap) = launch_at_once(draft, &fallback.cheapest_offering) {
        let cheap_id = draft.instances[&cheap].id().clone();
        let expensive_id = draft.instances[&fallback.serial].id().clone();
        draft.memory.attempts.rechecks.insert(cheap_id, expensive_id);
    }
}

/// Removes each expensive machine that is still booting when its recheck has got a machine. A recheck stays open until
/// the provider has responded.
pub(crate) fn remove_needless_fallbacks(draft: &mut Draft<'_>, observed_at: Timestamp) {
    for (cheap_id, expensive_id) in core::mem::take(&mut draft.memory.attempts.rechecks) {
        let Some(cheap) = find_serial(draft, &cheap_id) else { continue };
        let Some(expensive) = find_serial(draft, &expensive_id) else { continue };

        if draft.instances[&cheap].state().name() == StateName::Requested {
            // The recheck will probably be refused. Do not count it as capacity, or the expensive machine would look
            // unneeded.
            draft.excluded_from_capacity.insert(cheap);
            draft.memory.attempts.rechecks.insert(cheap_id, expensive_id);
        } else if is_booting(&draft.instances[&cheap]) && is_booting(&draft.instances[&expensive]) {
            // `PendingIdle` is the cause for a starting machine that is no longer needed.
            start_removal(draft, expensive, RemovalCause::UnneededWhileStarting, observed_at);
        }
    }
}

fn find_serial(draft: &Draft<'_>, id: &InstanceId) -> Option<Serial> {
    draft.instances.values().rfind(|record| record.id() == id).map(Instance::serial)
}
