//! Saving money never gathers all replicas with a soft topology spread in one domain.

use crate::fleet::MachineIx;
use crate::pods::simulation::Simulation;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

/// The ledger's counts of replicas that are in several domains, and are to stay so.
#[derive(Default)]
pub(super) struct SpreadOut(BTreeSet<u32>);

impl SpreadOut {
    /// Before these machines are emptied. No preference holds a machine that must go.
    pub(super) fn of(sim: &Simulation<'_>, machines: &[MachineIx]) -> Self {
        let may_stay = |&machine: &MachineIx| {
            let record = sim.machine(machine);
            let surplus = record.pool.is_some_and(|pool| sim.supply.exceeded(pool).is_some());
            sim.takes[machine] && !record.outdated && !surplus
        };
        let pods = machines.iter().copied().filter(may_stay).flat_map(|machine| sim.movable(machine));
        let groups =
            pods.flat_map(|pod| sim.ledger.soft_spreads(sim.problem.cluster.pods[pod as usize].spec));
        Self(groups.filter(|&group| sim.ledger.domains(group) > 1).collect())
    }

    /// Those that need such a pod to go to a second domain.
    pub(super) fn at_risk(&self, sim: &Simulation<'_>, spec: u32) -> Vec<u32> {
        let groups = sim.ledger.soft_spreads(spec);
        groups.filter(|group| self.0.contains(group) && sim.ledger.domains(*group) == 1).collect()
    }
}
