//! Machines that are too many, or made in a way or for a pool that is no longer asked for: they go without a timer, but
//! like any other only if what is on them has a place.

use super::Going;
use super::moving::{Mover, Stuck};
use super::order::{self, Values};
use crate::fleet::MachineIx;
use crate::pods::problem::Keep;
use crate::pods::simulation::{Simulation, empty_supply};
use alloc::collections::BTreeMap;
use ostler_model::EndCause;

/// Machines of an old configuration, the empty ones first: no pod is to move to one of them.
pub(super) fn outdated<'a>(
    sim: &mut Simulation<'a>,
    mover: &mut Mover,
    kept: &mut BTreeMap<MachineIx, Keep>,
    go: &mut Going<'a>,
) {
    let mut order = sim.order.clone();
    order.sort_by_key(|&machine| sim.movable(machine).next().is_some());
    for machine in order {
        let record = sim.machine(machine);
        let Some(pool) = record.pool.filter(|_| record.outdated && !kept.contains_key(&machine)) else {
            continue;
        };
        if mover.is_target_of_moves(machine) {
            continue;
        }
        let gone = sim.problem.pools[pool].gone;
        let cause = if gone {
            EndCause::PoolGone
        } else if sim.problem.is_expired(machine) {
            EndCause::Expired
        } else {
            EndCause::Outdated
        };
        // A minimum is no reason: the pool is filled up again with what is asked for.
        match mover.empty(sim, machine) {
            Ok(moves) => {
                go.sizes.take(pool);
                if let Some(keep) = go.force(sim, machine, cause, &moves) {
                    kept.insert(machine, keep);
                }
            }
            // A replacement would stand idle until the budget allows the drain.
            Err(Stuck::Pod(_)) if !go.drains.allow(sim, machine, cause) => {
                drop(kept.insert(machine, Keep::DrainBudget))
            }
            Err(Stuck::Pod(pod)) => drop(kept.insert(machine, go.due(sim, machine, cause, pod))),
            Err(Stuck::Headroom | Stuck::Spread(_) | Stuck::Work) => {}
        }
    }
}

/// More machines than there may be, of a pool, of pools that share a bound, or of all. A pool that is at its minimum
/// keeps it, others go, or what is on its way: unless all together may not have as many as all minimums.
pub(super) fn above<'a>(
    sim: &mut Simulation<'a>,
    values: &Values,
    mover: &mut Mover,
    kept: &mut BTreeMap<MachineIx, Keep>,
    go: &mut Going<'a>,
) {
    let problem = sim.problem;
    let mut supply = empty_supply(problem);
    go.sizes.all.iter().enumerate().for_each(|(pool, &machines)| supply.take(pool, machines));
    if (0..problem.pools.len()).all(|pool| supply.exceeded(pool).is_none()) {
        return;
    }
    let minimums: u64 = problem.pools.iter().map(|pool| u64::from(pool.min.min(pool.max))).sum();
    let minimums_fit = problem.max_machines.is_none_or(|max| minimums <= max);
    for machine in order::candidates(sim, values, kept, &go.removals) {
        let Some(pool) = sim.machine(machine).pool else { continue };
        let Some(cause) = supply.exceeded(pool) else { continue };
        let at_minimum = minimums_fit && go.sizes.keep(pool).is_some();
        if mover.is_target_of_moves(machine) || at_minimum {
            continue;
        }
        match mover.empty(sim, machine) {
            Ok(moves) => {
                go.sizes.take(pool);
                supply.give_back(pool, 1);
                // If it cannot go yet, the next plan picks it again.
                go.unneeded.push(machine);
                if let Some(keep) = go.force(sim, machine, cause, &moves) {
                    kept.insert(machine, keep);
                }
            }
            Err(Stuck::Work) => break,
            Err(Stuck::Pod(pod)) => drop(kept.insert(machine, go.due(sim, machine, cause, pod))),
            Err(Stuck::Headroom | Stuck::Spread(_)) => {}
        }
    }
}
