//! Removes a node without waiting for the idle timeout if its demand disappeared during the first half of its boot.
//!
//! The machine is still allowed to join first. A starting node can join and receive tasks at any moment, and only a
//! drain gives Ray the chance to refuse the removal in that case. An instance is Ostler's record of one machine.

use super::input::PreparedInput;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::{Millis, RayPolicy, RemovalCause, Timestamp};
use ostler_scaling::ray::types::{Decision, KeepReason};

/// A machine must have been unneeded for longer than this. Demand often pauses for seconds between the stages of a job.
const UNNEEDED_MIN: Millis = Millis::secs(30);

/// Stores since when each starting machine has been unneeded. A timer runs until its node is needed, or is gone.
pub(super) fn update_timers(
    draft: &mut Draft<'_>,
    policy: &RayPolicy,
    prepared: &PreparedInput,
    decision: &Decision,
) {
    let timers = &mut draft.memory.ray.unneeded_since;
    if !policy.removes_unneeded_on_join {
        timers.clear();
        return;
    }

    // Each machine with its reason to stay, or `None` if the policy proposes to remove it.
    let kept = decision.kept.iter().map(|&(machine, reason)| (machine, Some(reason)));
    let removed = decision.removals.iter().map(|removal| (removal.machine, None));

    let mut unneeded = BTreeSet::new();
    for (machine, keep_reason) in kept.chain(removed) {
        let Some(serial) = prepared.serials[machine] else { continue };
        let instance = &draft.instances[&serial];
        let is_timed = match keep_reason {
            // A timer starts only for a machine that Ostler launched, that exists, and that is kept only for starting.
            Some(KeepReason::Starting) => {
                // `cloud` is the provider's id of the machine, and is known once the machine exists.
                instance.state().cloud_id().is_some() && instance.launch_cause().is_some()
            }
            // After the node has joined, a running timer continues while the node is idle.
            Some(KeepReason::NotIdleLongEnough) | None => timers.contains_key(instance.id()),
            Some(_) => false,
        };
        if is_timed {
            unneeded.insert(instance.id().clone());
        }
    }
    timers.observe(unneeded, draft.snapshot.now);
}

/// Whether the instance's node has joined, and was unneeded for long enough during its boot to be removed at once: for
/// more than half of the boot, and for more than [`UNNEEDED_MIN`]. With a boot of 120 seconds, that holds if the demand
/// disappeared after 40 seconds, but not after 70. See [`follows_early_removal`] for the exception.
pub(super) fn skips_idle_timeout(draft: &Draft<'_>, instance: &Instance) -> bool {
    let Some(&unneeded_since) = draft.memory.ray.unneeded_since.get(instance.id()) else { return false };
    let Some(queued_at) = entered_at(instance, StateName::Queued) else { return false };
    let Some(joined_at) = entered_at(instance, StateName::Running) else { return false };

    let needed_for = unneeded_since.since(queued_at);
    let unneeded_for = joined_at.since(unneeded_since);
    unneeded_for > needed_for.max(UNNEEDED_MIN) && !follows_early_removal(draft, queued_at)
}

/// Whether a node skipped its idle timeout less than one idle timeout before `queued_at`. That node could have served
/// the demand for which a machine was queued then, so the new machine gets its full timeout. Without this rule, bursts
/// that are shorter than a boot would pay for boot after boot and never get a node.
fn follows_early_removal(draft: &Draft<'_>, queued_at: Timestamp) -> bool {
    let idle_timeout = draft.snapshot.policy.ray().and_then(|ray| ray.idle_timeout).unwrap_or(Millis::NEVER);
    draft
        .instances
        .values()
        .filter(|instance| instance.state().removal_cause() == Some(RemovalCause::NeverNeeded))
        .filter_map(|instance| entered_at(instance, StateName::DrainRequested))
        .any(|removed_at| removed_at < queued_at && queued_at.since(removed_at) < idle_timeout)
}

/// When the instance first entered the state. `None` if its history does not have the state.
fn entered_at(instance: &Instance, state: StateName) -> Option<Timestamp> {
    instance.history().iter().find(|entered| entered.state == state).map(|entered| entered.at)
}
