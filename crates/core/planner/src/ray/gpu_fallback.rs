//! Delays the fallback to nodes with GPUs or other accelerators that the demand does not request.
//!
//! When the provider refuses a CPU node type, the policy would launch a GPU type at once. That costs many times as
//! much, and the tasks would hold the node until they finish. So the refused type is first retried for about one boot
//! time.
//!
//! An *offering* is one node type or other kind of machine. A [`Suspect`] is a group of related failed launches, and a
//! *last resort* is an offering that is sold out or avoided after failures.

use crate::attempts::Suspect;
use crate::draft::Draft;
use crate::headroom::{DEFAULT_BOOT_TIME, boot_time};
use alloc::collections::BTreeSet;
use ostler_lifecycle::StateName;
use ostler_model::{NodeKind, Offering, OfferingId, OfferingIx, Quantity};
use ostler_scaling::decision::Unfit;
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::types::{Decision, ScalingInput};

/// Calls `decide`, but launches no more accelerators than it would if the briefly refused node types were available.
/// Without the setting `conserve_gpu`, the decision is returned unchanged.
pub(super) fn decide(
    draft: &Draft<'_>,
    input: &ScalingInput,
    decide: fn(&ScalingInput) -> Decision,
) -> Decision {
    let with_fallback = decide(input);
    if !input.conserve_gpu || launched_accelerators(input, &with_fallback).is_zero() {
        return with_fallback;
    }

    // The accelerators are a fallback only if fewer of them would be launched after the refused types have recovered.
    let Some(recovered_input) = without_transient_failures(draft, input) else { return with_fallback };
    let after_recovery = decide(&recovered_input);
    if launched_accelerators(input, &with_fallback) <= launched_accelerators(input, &after_recovery) {
        return with_fallback;
    }

    let mut capped_input = input.clone();
    let capped_offerings = cap_accelerator_offerings(&mut capped_input, &after_recovery);
    let mut decision = decide(&capped_input);

    // The user has not configured these maximums, so report the real reason.
    let all_unplaced = decision
        .unplaced_tasks
        .iter_mut()
        .chain(&mut decision.unplaced_gangs)
        .chain(&mut decision.unmet_explicit_requests)
        .chain(&mut decision.unmet_headroom);
    for (offering, unfit) in all_unplaced.flat_map(|unplaced| &mut unplaced.reasons) {
        if matches!(unfit, Unfit::OfferingAtMax { .. }) && capped_offerings.contains(offering) {
            *unfit = Unfit::AwaitsRetry;
        }
    }
    decision
}

/// How many accelerators the decision's launches have in total.
fn launched_accelerators(input: &ScalingInput, decision: &Decision) -> Quantity {
    decision
        .launches
        .iter()
        .map(|launch| input.offerings[launch.offering].offering.resources.accelerators().times(launch.count))
        .sum()
}

/// The input in which the offerings that may soon recover have no backoff, no shortage (a known limit on what the
/// provider delivers) and are no last resort. `None` if there is no such offering.
fn without_transient_failures(draft: &Draft<'_>, input: &ScalingInput) -> Option<ScalingInput> {
    let mut recovered = None;
    for (index, offering) in OfferingIx::enumerate(&draft.snapshot.offerings) {
        let health = draft.health(offering);
        // A refused offering may recover if it is retried soon. So may a last resort that has no refusal or backoff.
        let may_recover = match health.refusals().max_by_key(|refusal| refusal.backoff_started_at) {
            Some(refusal) => is_retried_soon(draft, offering, refusal),
            None => !input.offerings[index].backing_off && health.is_last_resort(),
        };

        // An offering whose machines keep being interrupted is not worth waiting for.
        if may_recover && health.avoided_for_losses_until().is_none() {
            let recovered = recovered.get_or_insert_with(|| input.clone());
            recovered.offerings[index].backing_off = false;
            recovered.last_resort.remove(&index);
            recovered.shortages.remove(&index);
        }
    }
    recovered
}

/// Whether the offering's next attempt comes within one and a half boot times of its first refusal, or within 30
/// seconds if that is longer. The time since the first refusal is estimated in two ways, and the longer one counts.
///
/// For example, a boot time of 60 seconds allows 90. Backoffs of 20 and 40 seconds are within that, but a third one of
/// 80 is not.
fn is_retried_soon(draft: &Draft<'_>, offering: &Offering, refusal: &Suspect) -> bool {
    // Even if machines boot very fast, a short first backoff is worth waiting for.
    let boot_time = boot_time(draft).unwrap_or(DEFAULT_BOOT_TIME);
    let max_wait_ms = boot_time.0.saturating_add(boot_time.0 / 2).max(DEFAULT_BOOT_TIME.0 / 2);

    // Add up the current backoff and those after the earlier refusals.
    let retry_at =
        draft.active_backoff(&offering.id).map_or(draft.snapshot.now, |unavailable| unavailable.until);
    let mut backoffs_ms = retry_at.since(refusal.backoff_started_at).0;
    for level in 1..refusal.backoff_level {
        backoffs_ms =
            backoffs_ms.saturating_add(draft.snapshot.policy.launch_retry_backoff().delay_after(level).0);
    }

    // The attempts themselves can be slow: a worker pod counts as refused only after it has waited minutes for a node.
    // Assume that each attempt took as long as the last one, from the creation of its record to its failure.
    let last_failed = draft.instances.values().rfind(|instance| {
        *instance.offering() == offering.id && instance.state().name() == StateName::AllocationFailed
    });
    let attempt_ms =
        last_failed.and_then(|instance| Some(instance.since().since(instance.history().first()?.at).0));
    let attempts_ms = attempt_ms.unwrap_or(0).saturating_mul(refusal.backoff_level.into());

    backoffs_ms.max(attempts_ms) <= max_wait_ms
}

/// Lowers the maximum of each offering with accelerators to the number of workers that it would have after `decision`.
/// Returns the offerings whose maximum was lowered.
fn cap_accelerator_offerings(input: &mut ScalingInput, decision: &Decision) -> BTreeSet<OfferingId> {
    let mut capped = BTreeSet::new();
    for (index, state) in OfferingIx::enumerate(&mut input.offerings) {
        let offering = &mut state.offering;
        if offering.resources.accelerators().is_zero() {
            continue;
        }

        // The stages up to `Running` are those of starting and running machines.
        let workers = input.machines.iter().filter(|machine| {
            machine.offering == offering.id
                && machine.kind == NodeKind::Worker
                && machine.stage <= Stage::Running
        });
        let launched: u64 = decision
            .launches
            .iter()
            .filter(|launch| launch.offering == index)
            .map(|launch| launch.count)
            .sum();
        let cap = u32::try_from(launched.saturating_add(workers.count() as u64)).unwrap_or(u32::MAX);
        if cap < offering.max {
            offering.max = cap;
            capped.insert(offering.id.clone());
        }
    }
    capped
}
