//! The whole decision: growth, then what can be spared.

use super::problem::{Decision, Problem};
use super::scale_down;
use super::scale_up;
use super::simulation::{Simulation, What};
use crate::decision::{Launch, Removal};
use alloc::collections::BTreeMap;
use ostler_model::{LaunchCause, OfferingIx};

/// Which nodes should exist for these pods. The same for any order of the lists, but for the order of the offerings.
pub fn decide(problem: &Problem<'_>) -> Decision {
    decide_and_count(problem).0
}

/// Also counts how often a pod was checked against a node, which measures the work without a clock.
pub fn decide_and_count(problem: &Problem<'_>) -> (Decision, u64) {
    if problem.policy.buy_for_preferences
        && let Some(found) = super::preferences::decide(problem, by_requirements)
    {
        return found;
    }
    by_requirements(problem)
}

fn by_requirements(problem: &Problem<'_>) -> (Decision, u64) {
    let shapes = scale_up::shapes(problem);
    let (mut sim, grown) = scale_up::grow_whole(problem, &shapes);
    let mut launches: BTreeMap<_, u64> = BTreeMap::new();
    for opened in &sim.opened {
        *launches.entry((opened.offering, opened.cause)).or_default() += 1;
    }
    let mut decision = Decision {
        launches: launches
            .into_iter()
            .map(|((offering, cause), count)| Launch { offering, count, cause })
            .collect(),
        stays: grown.stays.clone(),
        seats: scale_up::seats::of_new_machines(&sim),
        placed: core::mem::take(&mut sim.placed),
        unplaced: grown.unplaced.clone(),
        displaced: grown.displaced,
        requests: grown.requests.clone(),
        headroom_short: grown.headroom_short.clone(),
        pool_headroom_short: scale_up::explain_headroom(&mut sim, &grown.headroom_short),
        ..Decision::default()
    };
    decision.placed.sort_unstable();
    for kept in &grown.headroom {
        if let What::Machine(machine) = sim.what(kept.node) {
            decision.with_headroom.insert(machine);
        }
    }
    scale_down::shrink(&mut sim, &grown, &mut decision);
    refill(&mut sim, &mut decision);
    if let Some(purchase) = grown.purchase {
        purchase.quote(problem, &mut decision);
    }
    (decision, sim.ledger.checks.get())
}

/// Machines of an older configuration go also where their offering is at its minimum, and others follow at once.
fn refill(sim: &mut Simulation<'_>, decision: &mut Decision) {
    let problem = sim.problem;
    for (offering, option) in
        OfferingIx::enumerate(&problem.offerings).filter(|(_, option)| !option.unavailable)
    {
        let goes = |removal: &&Removal| {
            problem.machines[removal.machine].offering == Some(offering) && !sim.lost[removal.machine]
        };
        let gone = decision.removals.iter().filter(goes).count() as u64;
        let lacks = (u64::from(option.min) + gone).saturating_sub(sim.size_of(offering));
        let count = lacks.min(sim.supply.left(offering));
        if gone == 0 || count == 0 {
            continue;
        }
        sim.supply.take(offering, count);
        let cause = LaunchCause::Min;
        match decision.launches.iter_mut().find(|launch| launch.offering == offering && launch.cause == cause)
        {
            Some(launch) => launch.count += count,
            None => decision.launches.push(Launch { offering, count, cause }),
        }
    }
    decision.launches.sort_by_key(|launch| (launch.offering, launch.cause));
}
