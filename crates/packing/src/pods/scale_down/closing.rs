//! Closes the nodes that should go, so that new pods go elsewhere. Otherwise the scheduler fills them first, because they
//! are the emptiest, and one Job after the other keeps them for ever.

use super::Going;
use crate::fleet::{MachineIx, Stage};
use crate::pods::problem::{Closed, Decision, Keep, Place};
use crate::pods::scale_up::probe::Probes;
use crate::pods::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::CLOSED_TAINTS;

/// A node is closed if its pods could run for less than this percentage of its price.
const WORTH: u32 = 60;
/// New nodes get different ranks if one costs less than this percentage of the other.
const STEP: u64 = 80;

pub(super) fn machines(
    sim: &mut Simulation<'_>,
    probes: &mut Probes,
    go: &Going<'_, '_>,
    decision: &Decision,
) -> Vec<(MachineIx, Closed)> {
    if !sim.problem.policy.close {
        return Vec::new();
    }
    let mut closed = reserved(sim, decision);
    let why = |(&machine, keep): (&MachineIx, &Keep)| {
        let is_pinned = matches!(keep, Keep::Blocked { .. });
        if sim.machine(machine).stage != Stage::Up || (go.fixed.contains(&machine) && !is_pinned) {
            return None;
        }
        let why = match go.due.get(&machine) {
            Some(&cause) => Closed::Due { cause },
            None if is_pinned => {
                let is_wanted = sim.problem.consolidates(machine);
                let worth = worth(sim, probes, machine).filter(|&worth| is_wanted && worth < WORTH)?;
                Closed::Overpriced { worth }
            }
            None => go.unneeded.binary_search(&machine).ok().map(|_| Closed::Unneeded)?,
        };
        Some((machine, why))
    };
    closed.extend(go.kept.iter().filter_map(why));
    closed.into_iter().collect()
}

/// Ranks the new machines that pending pods wait for, with the ranks at the largest steps between their prices.
fn reserved(sim: &Simulation<'_>, decision: &Decision) -> BTreeMap<MachineIx, Closed> {
    let new = decision.seats.iter().filter_map(|&(place, _)| match place {
        Place::Machine(machine) => Some((machine, sim.machine(machine).price.0)),
        Place::New(..) => None,
    });
    let prices = Vec::from_iter(new.clone().map(|(_, price)| price).collect::<BTreeSet<u64>>());
    let step = |pair: &[u64]| (pair[0].saturating_mul(100) / pair[1], pair[1]);
    let mut steps: Vec<_> = prices.windows(2).map(step).filter(|&(percent, _)| percent < STEP).collect();
    steps.sort_unstable();
    steps.truncate(CLOSED_TAINTS.len());
    let rank = |(machine, price)| {
        let rank = steps.iter().filter(|&&(_, from)| from <= price).count();
        (rank > 0).then_some((machine, Closed::Reserved { rank }))
    };
    new.filter_map(rank).collect()
}

/// What its pods would cost on one new machine, or each on its own, in percent of its price.
fn worth(sim: &mut Simulation<'_>, probes: &mut Probes, machine: MachineIx) -> Option<u32> {
    let problem = sim.problem;
    let specs: Vec<u32> = sim.movable(machine).map(|pod| problem.cluster.pods[pod as usize].spec).collect();
    let mut cheapest = |specs: &[u32]| {
        let mut pools: Vec<usize> = (0..problem.pools.len()).collect();
        for &spec in specs {
            let suits = probes.suits(sim, spec);
            pools.retain(|&pool| suits.has(pool));
        }
        let load = |c: usize| specs.iter().map(|&spec| sim.ledger.request(spec)[c]).sum::<i64>();
        pools.retain(|&pool| probes.free[pool].iter().enumerate().all(|(c, &free)| load(c) <= free.max(0)));
        pools.retain(|&pool| !problem.pools[pool].unavailable && problem.pools[pool].max > 0);
        pools.into_iter().map(|pool| problem.pools[pool].price.0).filter(|&price| price > 0).min()
    };
    let alone: Option<u64> = specs.chunks(1).map(&mut cheapest).sum();
    let price = alone.into_iter().chain(cheapest(&specs)).min()?;
    u32::try_from(price.saturating_mul(100).checked_div(problem.machines[machine].price.0)?).ok()
}
