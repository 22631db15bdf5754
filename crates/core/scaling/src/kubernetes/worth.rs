//! What pods are worth: their share of the cheapest new machines that Ostler would buy for them. A node wastes what it
//! costs beyond the worth of its pods.
//!
//! For example, the cheapest machine has 4 CPUs for 0.20 an hour, and memory is plentiful. A pod of 1 CPU is then worth
//! 0.05. A node that costs 0.80 and runs six such pods wastes 0.50 an hour.

use super::scale_up::{new_nodes, probe::Probes};
use super::simulation::Simulation;
use crate::binpack::{self, Ask, Choice, Group};
use crate::fleet::MachineIx;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::SpecIx;

/// A node whose pods cannot be moved is overpriced if they are worth less than this percentage of its price.
const OVERPRICED_BELOW_PERCENT: u64 = 60;

/// The hourly worth of one pod of each spec that runs on a machine of ours, by the priority of the machine's pool.
/// Constraints between pods are left out.
pub(super) struct Worth(BTreeMap<i32, BTreeMap<SpecIx, u64>>);

impl Worth {
    pub(super) fn of(sim: &mut Simulation<'_>, probes: &mut Probes) -> Self {
        let mut specs: BTreeMap<i32, Vec<SpecIx>> = BTreeMap::new();
        for machine in sim.problem.each_machine() {
            if let Some(priority) = sim.problem.priority_of(machine) {
                specs.entry(priority).or_default().extend(sim.specs_on(machine));
            }
        }
        Self(
            specs
                .into_iter()
                .map(|(priority, specs)| (priority, Self::at(sim, probes, priority, specs)))
                .collect(),
        )
    }

    /// A node is never replaced from a pool of a lower priority, so those prices do not count.
    fn at(
        sim: &mut Simulation<'_>,
        probes: &mut Probes,
        priority: i32,
        mut specs: Vec<SpecIx>,
    ) -> BTreeMap<SpecIx, u64> {
        let allowed = sim
            .problem
            .each_offering()
            .filter(|&offering| sim.problem.priority(offering) >= priority)
            .collect();
        specs.sort_unstable_by_key(|&spec| sim.rank[spec]);
        let (mut groups, mut known, mut group_of) = (Vec::new(), BTreeMap::new(), BTreeMap::new());
        for equal in specs.chunk_by(|a, b| a == b) {
            let spec = equal[0];
            let mut kinds = probes.preferred(sim, spec);
            kinds.intersect(&allowed);
            let key = (kinds, sim.ledger.request(spec).to_vec());
            let group = *known.entry(key).or_insert_with_key(|(kinds, ask)| {
                groups.push(Group { ask: ask.clone(), count: 0, kinds: kinds.clone() });
                groups.len() - 1
            });
            groups[group].count += equal.len() as u64;
            group_of.insert(spec, group);
        }
        if groups.is_empty() {
            return BTreeMap::new();
        }
        let (kinds, supply) = (&new_nodes::kinds(sim, probes), &sim.supply);
        let worth =
            binpack::worth(&Ask { groups: &groups, kinds, supply, choice: Choice::Cost, search: None });
        group_of.into_iter().map(|(spec, group)| (spec, worth[group])).collect()
    }

    /// `None` if no new machine with a price takes such a pod.
    pub(super) fn of_pod(&self, spec: SpecIx, priority: Option<i32>) -> Option<u64> {
        self.0.get(&priority?)?.get(&spec).copied().filter(|&worth| worth > 0)
    }

    /// The pods of a machine together, if they are worth so little that a machine which they keep is overpriced.
    pub(super) fn of_overpriced(&self, sim: &Simulation<'_>, machine: MachineIx) -> Option<u64> {
        let limit = sim.machine(machine).price.0.saturating_mul(OVERPRICED_BELOW_PERCENT);
        let worth = self.of_machine(sim, machine).filter(|_| sim.problem.consolidates(machine));
        worth.filter(|worth| worth.saturating_mul(100) < limit)
    }

    /// The pods of a machine together, if each has a worth.
    pub(super) fn of_machine(&self, sim: &Simulation<'_>, machine: MachineIx) -> Option<u64> {
        let priority = sim.problem.priority_of(machine);
        sim.specs_on(machine)
            .try_fold(0_u64, |sum, spec| Some(sum.saturating_add(self.of_pod(spec, priority)?)))
    }
}
