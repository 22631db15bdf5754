//! The entry point of the Kubernetes scaling policy.
//!
//! A decision takes three steps, which share one simulated copy of the cluster:
//!
//! 1. [`scale_up`] places pending pods and headroom (room that is kept free for future pods) on existing nodes, and
//!    adds new nodes for the rest.
//! 2. [`scale_down`] finds the nodes that can be removed or replaced, and a reason for each node that is kept.
//! 3. [`restore_minimums`] launches nodes where those removals would leave an offering below its minimum.
//!
//! With the setting `buy_for_preferences`, these steps run on a copy of the cluster in which pods require what they
//! really only prefer. An *offering* is one kind of machine that a pool can launch.

use super::scale_down;
use super::scale_up::{self, ScaleUpResult};
use super::simulation::{NodeOrigin, Simulation};
use super::types::{Decision, ScalingInput};
use crate::decision::{Launch, Removal};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Decides which nodes to launch, remove and replace.
///
/// The order of the offerings breaks ties. The order of the other lists in the input does not affect the result.
pub fn decide(input: &ScalingInput<'_>) -> Decision {
    let (decision, _fit_checks) = decide_and_count(input);
    decision
}

/// Like [`decide`], but also returns how often a pod was checked against a node, to measure the work without a clock.
pub fn decide_and_count(input: &ScalingInput<'_>) -> (Decision, u64) {
    // If the user wants nodes to be launched for soft constraints, and any pod has one, treat those as required.
    if input.policy.buy_for_preferences
        && let Some(result) = super::preferences::decide(input, decide_by_requirements)
    {
        return result;
    }
    decide_by_requirements(input)
}

/// Decides so that the required constraints of all pods are met. Returns the decision and the number of fit checks.
fn decide_by_requirements(input: &ScalingInput<'_>) -> (Decision, u64) {
    let headroom_specs = scale_up::headroom_specs(input);
    let (mut sim, mut scale_up_result) = scale_up::run(input, &headroom_specs);
    let mut decision = scale_up_decision(&mut sim, &scale_up_result);

    // Scale-down continues in the same simulation, so it cannot hand out room that pending pods are about to take.
    let templates = core::mem::take(&mut scale_up_result.templates);
    scale_down::run(&mut sim, templates, &scale_up_result, &mut decision);
    restore_minimums(&mut sim, &mut decision);

    // Report the price of the launches, and a lower bound on what any machines for the same pods would cost. A decision
    // has only one such quote, so a scale-up's figures overwrite those that scale-down wrote for a replacement.
    if let Some(quote_input) = scale_up_result.quote_input {
        quote_input.write_quote(input, &mut decision);
    }
    (decision, sim.cluster.fit_checks.get())
}

/// Creates a decision that holds the results of scale-up. Takes the pod placements out of `sim`.
fn scale_up_decision(sim: &mut Simulation<'_>, result: &ScaleUpResult) -> Decision {
    let mut decision = Decision {
        launches: count_launches(sim),
        cancelled_drains: result.cancelled_drains.clone(),
        drains_needing_new_nodes: result.drains_needing_new_nodes.clone(),
        changed_moves: result.changed_moves.clone(),
        // `placed` names the node of each pending pod. `planned_placements` is the part that the next plan starts from:
        // the pod counts on new and starting machines.
        planned_placements: scale_up::planned_placements::for_next_plan(sim),
        placed: core::mem::take(&mut sim.placed),
        unplaced: result.unplaced.clone(),
        has_displaced_pods: result.has_displaced_pods,
        provisioning_statuses: result.provisioning_statuses.clone(),
        missing_headroom: result.missing_headroom.clone(),
        missing_pool_headroom: scale_up::explain_headroom(sim, &result.missing_headroom),
        ..Decision::default()
    };
    decision.placed.sort_unstable();

    for reservation in &result.reservations {
        if let NodeOrigin::Machine(machine) = sim.origin(reservation.node) {
            decision.with_headroom.insert(machine);
        }
    }
    decision
}

/// Groups the new machines of the simulation into one launch for each offering and cause.
fn count_launches(sim: &Simulation<'_>) -> Vec<Launch> {
    let mut counts: BTreeMap<_, u64> = BTreeMap::new();
    for new_machine in &sim.new_machines {
        *counts.entry((new_machine.offering, new_machine.cause)).or_default() += 1;
    }
    counts.into_iter().map(|((offering, cause), count)| Launch { offering, count, cause }).collect()
}

/// Adds launches for the offerings that the decision's removals would leave below their minimums. Unavailable offerings
/// get none, and the launch limits still apply.
///
/// Scale-down removes an outdated machine even if its offering is at its minimum, so a new one is launched at once.
fn restore_minimums(sim: &mut Simulation<'_>, decision: &mut Decision) {
    let input = sim.input;
    for (offering, offering_info) in OfferingIx::enumerate(input.offerings.iter()) {
        if offering_info.unavailable {
            continue;
        }

        // A machine that has been NotReady for too long is not in the offering's count, so its removal changes nothing.
        let lowers_count = |removal: &&Removal| {
            input.machines[removal.machine].offering == Some(offering)
                && !sim.is_unready_too_long[removal.machine]
        };
        let removed = decision.removals.iter().filter(lowers_count).count() as u64;
        let missing = (u64::from(offering_info.min) + removed).saturating_sub(sim.machine_count(offering));
        let count = missing.min(sim.limits.remaining(offering));
        if removed == 0 || count == 0 {
            continue;
        }

        sim.limits.reserve(offering, count);
        let cause = LaunchCause::Min;
        let existing =
            decision.launches.iter_mut().find(|launch| launch.offering == offering && launch.cause == cause);
        match existing {
            Some(launch) => launch.count += count,
            None => decision.launches.push(Launch { offering, count, cause }),
        }
    }
    decision.launches.sort_by_key(|launch| (launch.offering, launch.cause));
}
