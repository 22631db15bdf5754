//! A probe finds out whether a refused offering can be had again. It neither keeps nor launches other machines.
//!
//! While an offering is probed, a placement group that waits for it looks possible. The group would then need its idle
//! nodes again, and launch its other ones. If probes came more often than the idle timeout, those nodes would never be
//! removed. So once the group has stopped [holding its nodes](crate::supply::health), Ostler assumes that the probe fails.

use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_model::{EndCause, OfferingId, OfferingIx};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::problem::{Decision, Keep, Machine, Problem};

/// Calls `decide`. If a placement group depends on a probe, it calls it again without the probed offerings.
pub(super) fn decide(
    draft: &Draft<'_>,
    problem: &Problem,
    decide: impl Fn(&Problem) -> Decision,
) -> Decision {
    let if_granted = decide(problem);
    if problem.gangs.is_empty() {
        return if_granted;
    }

    let refused: BTreeSet<&OfferingId> = draft
        .snapshot
        .offerings
        .iter()
        .filter(|offering| draft.health(offering).is_refused_again_and_again())
        .map(|offering| &offering.id)
        .collect();
    let is_open_probe =
        |machine: &Machine| machine.stage <= Stage::Requested && refused.contains(&machine.offering);
    let is_refused = |offering: OfferingIx| refused.contains(&problem.offerings[offering].offering.id);

    let awaits_an_answer = problem.machines.iter().any(is_open_probe);
    if !awaits_an_answer && !if_granted.launches.iter().any(|launch| is_refused(launch.offering)) {
        return if_granted;
    }

    let mut without_probes = problem.clone();
    for option in &mut without_probes.offerings {
        option.backing_off |= refused.contains(&option.offering.id);
    }
    for machine in without_probes.machines.iter_mut().filter(|machine| is_open_probe(machine)) {
        // It still counts toward the limits, but no work is planned for it.
        machine.stage = Stage::Ending;
    }
    let mut decision = decide(&without_probes);
    if decision.unplaced_gangs.len() <= if_granted.unplaced_gangs.len() {
        return if_granted;
    }

    for (machine, keep) in &mut decision.kept {
        if is_open_probe(&problem.machines[*machine]) {
            *keep = Keep::Coming;
        }
    }

    // The two decisions have each counted on the same room under the limits, so a probe waits for a plan without other
    // launches or forced removals. It cannot wait for idle nodes: one that a pool's minimum keeps is proposed for
    // removal in every plan.
    let removes_only_idle_nodes = decision
        .removals
        .iter()
        .all(|removal| matches!(removal.cause, EndCause::Idle | EndCause::PendingIdle));
    if !awaits_an_answer && decision.launches.is_empty() && removes_only_idle_nodes {
        decision.launches = if_granted.launches;
        decision.launches.retain(|launch| is_refused(launch.offering));

        // Further idle machines may have to make room for the probe.
        let mut removed: BTreeSet<_> = decision.removals.iter().map(|removal| removal.machine).collect();
        for removal in if_granted.removals {
            if removed.insert(removal.machine) {
                decision.removals.push(removal);
            }
        }
        decision.kept.retain(|(machine, _)| !removed.contains(machine));
    }
    decision
}
