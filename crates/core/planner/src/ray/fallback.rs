//! Work does not fall back at once to accelerators that it does not request. Such machines cost many times as much, and
//! the work would keep them until it ends. So the refused type is first tried again for about one boot.

use crate::attempts::Suspect;
use crate::draft::Draft;
use crate::headroom::{USUAL_BOOT, boot_time};
use alloc::collections::BTreeSet;
use ostler_lifecycle::StateName;
use ostler_model::{NodeKind, Offering, OfferingId, OfferingIx, Quantity};
use ostler_scaling::decision::Unfit;
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::problem::{Decision, Problem};

/// Launches no more accelerators than `decide` would if the refused types were available.
pub(super) fn decide(draft: &Draft<'_>, problem: &Problem, decide: fn(&Problem) -> Decision) -> Decision {
    let at_once = decide(problem);
    if !problem.conserve_gpu || launched_accelerators(problem, &at_once).is_zero() {
        return at_once;
    }
    let Some(recovered) = after_recovery(draft, problem) else { return at_once };
    let hoped_for = decide(&recovered);
    if launched_accelerators(problem, &at_once) <= launched_accelerators(problem, &hoped_for) {
        return at_once;
    }

    let mut patient = problem.clone();
    let capped = cap_accelerators(&mut patient, &hoped_for);
    let mut decision = decide(&patient);
    let unplaced = decision
        .unplaced_tasks
        .iter_mut()
        .chain(&mut decision.unplaced_gangs)
        .chain(&mut decision.unmet_floors);
    for (offering, why) in unplaced.chain(&mut decision.headroom_short).flat_map(|left| &mut left.why) {
        if matches!(why, Unfit::PoolAtMax { .. }) && capped.contains(offering) {
            *why = Unfit::AwaitsRetry;
        }
    }
    decision
}

fn launched_accelerators(problem: &Problem, decision: &Decision) -> Quantity {
    decision
        .launches
        .iter()
        .map(|one| problem.offerings[one.offering].offering.resources.accelerators().times(one.count))
        .sum()
}

/// The problem without the refusals and shortages that may soon be over. `None` if there are none.
fn after_recovery(draft: &Draft<'_>, problem: &Problem) -> Option<Problem> {
    let mut recovered = None;
    for (index, offering) in OfferingIx::enumerate(&draft.snapshot.offerings) {
        let health = draft.health(offering);
        let may_recover = match health.refusals().max_by_key(|refusal| refusal.at) {
            Some(refusal) => is_retried_soon(draft, offering, refusal),
            None => !problem.offerings[index].backing_off && health.is_last_resort(),
        };
        if may_recover && health.loses_machines().is_none() {
            let recovered = recovered.get_or_insert_with(|| problem.clone());
            recovered.offerings[index].backing_off = false;
            recovered.last_resort.remove(&index);
            recovered.shortages.remove(&index);
        }
    }
    recovered
}

/// Will the next attempt be answered within one and a half boots of the first? A short first wait is always worth it.
fn is_retried_soon(draft: &Draft<'_>, offering: &Offering, refusal: &Suspect) -> bool {
    let policy = &draft.snapshot.policy;
    let boot = boot_time(draft).unwrap_or(USUAL_BOOT);
    let patience = boot.0.saturating_add(boot.0 / 2).max(USUAL_BOOT.0 / 2);

    let retry_at = draft.unavailable(&offering.id).map_or(draft.snapshot.now, |closed| closed.until);
    let earlier_waits = (1..refusal.in_a_row).map(|failures| policy.launch_retries().after(failures).0);
    let waits = earlier_waits.fold(retry_at.since(refusal.at).0, u64::saturating_add);

    // A pod that has waited minutes for a node is refused too, and has used up the patience.
    let failed = draft
        .instances
        .values()
        .rfind(|one| *one.offering() == offering.id && one.state().name() == StateName::AllocationFailed);
    let attempt = failed.and_then(|one| Some(one.since().since(one.history().first()?.at).0)).unwrap_or(0);
    waits.max(attempt.saturating_mul(refusal.in_a_row.into())) <= patience
}

/// Lowers the maximum of each type with accelerators to what it has after this decision. Returns those types.
fn cap_accelerators(problem: &mut Problem, decision: &Decision) -> BTreeSet<OfferingId> {
    let mut capped = BTreeSet::new();
    for (index, option) in OfferingIx::enumerate(&mut problem.offerings)
        .filter(|(_, one)| !one.offering.resources.accelerators().is_zero())
    {
        let offering = &mut option.offering;
        let workers = problem.machines.iter().filter(|one| {
            one.offering == offering.id && one.kind == NodeKind::Worker && one.stage <= Stage::Up
        });
        let launched: u64 =
            decision.launches.iter().filter(|one| one.offering == index).map(|one| one.count).sum();
        let cap = u32::try_from(launched.saturating_add(workers.count() as u64)).unwrap_or(u32::MAX);
        if cap < offering.max {
            offering.max = cap;
            capped.insert(offering.id.clone());
        }
    }
    capped
}
