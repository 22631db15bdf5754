//! Keeps a launch that will probably fail from making Ostler keep or launch other machines. A *probe* is a launch that
//! tests whether an offering (a node type) is available again after the provider has refused it. In the code, a
//! placement group is a gang.
//!
//! During a probe, a placement group that waits for the offering looks feasible. The group would then need its idle
//! nodes again, and launch its other nodes. If probes came more often than the idle timeout, those nodes would never be
//! removed. So once an offering has been [refused repeatedly](crate::supply::health), Ostler plans as if the probe
//! fails.

use super::removals::is_idle_removal;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_model::{OfferingId, OfferingIx};
use ostler_scaling::fleet::Stage;
use ostler_scaling::ray::types::{Decision, KeepReason, Machine, ScalingInput};

/// Calls `decide`. If a placement group in the result depends on a probe, decides again without the refused offerings.
/// The probe itself is added to that decision only if no other probe is pending, and the decision launches nothing and
/// removes only idle nodes.
pub(super) fn decide(
    draft: &Draft<'_>,
    input: &ScalingInput,
    decide: impl Fn(&ScalingInput) -> Decision,
) -> Decision {
    let if_probes_succeed = decide(input);
    if input.gangs.is_empty() {
        return if_probes_succeed;
    }

    let refused: BTreeSet<&OfferingId> = draft
        .snapshot
        .offerings
        .iter()
        .filter(|offering| draft.health(offering).is_persistently_refused())
        .map(|offering| &offering.id)
        .collect();
    // The stages up to `Requested` are those of a launch that has no machine yet.
    let is_pending_probe =
        |machine: &Machine| machine.stage <= Stage::Requested && refused.contains(&machine.offering);
    let is_refused = |offering: OfferingIx| refused.contains(&input.offerings[offering].offering.id);

    let has_pending_probe = input.machines.iter().any(is_pending_probe);
    if !has_pending_probe && !if_probes_succeed.launches.iter().any(|launch| is_refused(launch.offering)) {
        return if_probes_succeed;
    }

    let mut without_probes = input.clone();
    for state in &mut without_probes.offerings {
        state.backing_off |= refused.contains(&state.offering.id);
    }
    for machine in without_probes.machines.iter_mut().filter(|machine| is_pending_probe(machine)) {
        // The probe still counts toward the limits, but no demand is placed on it.
        machine.stage = Stage::Terminating;
    }
    let mut decision = decide(&without_probes);

    // If the same number of placement groups fits without the probes, none of them depends on one.
    if decision.unplaced_gangs.len() <= if_probes_succeed.unplaced_gangs.len() {
        return if_probes_succeed;
    }

    // The second decision saw the probes as terminating, but they must be reported as starting.
    for (machine, reason) in &mut decision.kept {
        if is_pending_probe(&input.machines[*machine]) {
            *reason = KeepReason::Starting;
        }
    }

    // Both decisions have counted on the same room under the limits, so a new probe waits for a plan without other
    // launches or forced removals. It cannot also wait for idle removals: an idle node that a pool's minimum keeps is
    // proposed for removal in every plan.
    let removes_only_idle_nodes = decision.removals.iter().all(is_idle_removal);
    if !has_pending_probe && decision.launches.is_empty() && removes_only_idle_nodes {
        decision.launches = if_probes_succeed.launches;
        decision.launches.retain(|launch| is_refused(launch.offering));

        // Further idle machines may have to be removed to make room for the probe.
        let mut removed: BTreeSet<_> = decision.removals.iter().map(|removal| removal.machine).collect();
        for removal in if_probes_succeed.removals {
            if removed.insert(removal.machine) {
                decision.removals.push(removal);
            }
        }
        decision.kept.retain(|(machine, _)| !removed.contains(machine));
    }
    decision
}
