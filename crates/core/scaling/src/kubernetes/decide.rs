//! The entry point of the Kubernetes scaling policy.
//!
//! A decision takes three steps, which share one simulated copy of the cluster:
//!
//! 1. [`scale_up`] places pending pods and headroom on existing nodes, and adds new nodes for the rest.
//! 2. [`scale_down`] finds the nodes that can be removed or replaced, and a reason for each node that is kept.
//! 3. [`restore_minimums`] launches nodes where those removals would leave an offering below its minimum.

use super::problem::{Decision, Problem};
use super::scale_down;
use super::scale_up::{self, Grown};
use super::simulation::{Simulation, What};
use crate::decision::{Launch, Removal};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Decides which nodes to launch, remove and replace.
///
/// The order of the offerings breaks ties. The order of the other lists in the input does not affect the result.
pub fn decide(input: &Problem<'_>) -> Decision {
    let (decision, _fit_checks) = decide_and_count(input);
    decision
}

/// Like [`decide`], but also returns how often a pod was checked against a node, to measure the work without a clock.
pub fn decide_and_count(input: &Problem<'_>) -> (Decision, u64) {
    if input.policy.buy_for_preferences
        && let Some(result) = super::preferences::decide(input, decide_by_requirements)
    {
        return result;
    }
    decide_by_requirements(input)
}

/// Decides so that the required constraints of all pods are met. Returns the decision and the number of fit checks.
fn decide_by_requirements(input: &Problem<'_>) -> (Decision, u64) {
    let headroom_specs = scale_up::shapes(input);
    let (mut sim, scale_up) = scale_up::grow_whole(input, &headroom_specs);
    let mut decision = scale_up_decision(&mut sim, &scale_up);

    // Scale-down continues in the same simulation, so it cannot hand out room that pending pods are about to take.
    scale_down::shrink(&mut sim, &scale_up, &mut decision);
    restore_minimums(&mut sim, &mut decision);

    // A decision has only one quote. That of the scale-up overwrites that of a replacement.
    if let Some(quote_input) = scale_up.purchase {
        quote_input.quote(input, &mut decision);
    }
    (decision, sim.ledger.checks.get())
}

/// Creates a decision that holds the results of scale-up. Takes the pod placements out of `sim`.
fn scale_up_decision(sim: &mut Simulation<'_>, scale_up: &Grown) -> Decision {
    let mut decision = Decision {
        launches: count_launches(sim),
        stays: scale_up.stays.clone(),
        seats: scale_up::seats::of_new_machines(sim),
        placed: core::mem::take(&mut sim.placed),
        unplaced: scale_up.unplaced.clone(),
        displaced: scale_up.displaced,
        requests: scale_up.requests.clone(),
        headroom_short: scale_up.headroom_short.clone(),
        pool_headroom_short: scale_up::explain_headroom(sim, &scale_up.headroom_short),
        ..Decision::default()
    };
    decision.placed.sort_unstable();

    for reservation in &scale_up.headroom {
        if let What::Machine(machine) = sim.what(reservation.node) {
            decision.with_headroom.insert(machine);
        }
    }
    decision
}

/// Groups the new machines of the simulation into one launch for each offering and cause.
fn count_launches(sim: &Simulation<'_>) -> Vec<Launch> {
    let mut counts: BTreeMap<_, u64> = BTreeMap::new();
    for new_machine in &sim.opened {
        *counts.entry((new_machine.offering, new_machine.cause)).or_default() += 1;
    }
    counts.into_iter().map(|((offering, cause), count)| Launch { offering, count, cause }).collect()
}

/// Adds launches for the offerings that the decision's removals would leave below their minimums.
///
/// Scale-down removes an outdated machine even if its offering is at its minimum, so a new one is launched at once.
fn restore_minimums(sim: &mut Simulation<'_>, decision: &mut Decision) {
    let input = sim.problem;
    for (offering, option) in OfferingIx::enumerate(&input.offerings) {
        if option.unavailable {
            continue;
        }

        // A machine that has been NotReady for too long is not in the offering's count, so its removal changes nothing.
        let lowers_count = |removal: &&Removal| {
            input.machines[removal.machine].offering == Some(offering) && !sim.lost[removal.machine]
        };
        let removed = decision.removals.iter().filter(lowers_count).count() as u64;
        let missing = (u64::from(option.min) + removed).saturating_sub(sim.size_of(offering));
        let count = missing.min(sim.supply.left(offering));
        if removed == 0 || count == 0 {
            continue;
        }

        sim.supply.take(offering, count);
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
