//! What each running pod would cost on the cheapest new machines that Ostler could launch for it. Scale-down compares
//! that with the price of a node to see how much the node wastes.
//!
//! For example, the cheapest machine has 4 CPUs for 0.20 an hour, and memory is plentiful. A pod of 1 CPU then costs
//! 0.05. A node with a price of 0.80 that runs six of these pods wastes 0.50 an hour.

use super::scale_up::{new_nodes, template_nodes::TemplateNodes};
use super::simulation::Simulation;
use crate::binpack::{self, Objective, PackingInput, RequestGroup};
use crate::fleet::MachineIx;
use alloc::collections::BTreeMap;
use alloc::collections::btree_map::Entry;
use alloc::vec::Vec;
use ostler_model::SpecIx;

/// A node whose pods cannot be evicted is overpriced if they would cost less than this percentage of its price.
const OVERPRICED_BELOW_PERCENT: u64 = 60;

/// The hourly cost, in millionths of the currency unit, of one pod of each spec that runs on a managed machine.
/// Constraints between pods are ignored.
pub(super) struct PodCosts {
    /// The costs are separate for each pool priority, because a machine is replaced only from pools of at least its own
    /// priority.
    by_priority: BTreeMap<i32, BTreeMap<SpecIx, u64>>,
}

impl PodCosts {
    pub(super) fn new(sim: &mut Simulation<'_>, templates: &mut TemplateNodes) -> Self {
        let mut specs_by_priority: BTreeMap<i32, Vec<SpecIx>> = BTreeMap::new();
        for machine in sim.input.machine_indices() {
            if let Some(priority) = sim.input.machine_priority(machine) {
                specs_by_priority.entry(priority).or_default().extend(sim.movable_specs(machine));
            }
        }

        let mut by_priority = BTreeMap::new();
        for (priority, specs) in specs_by_priority {
            by_priority.insert(priority, Self::costs_at_priority(sim, templates, priority, specs));
        }
        Self { by_priority }
    }

    /// Computes the costs of the pods that run in pools of one priority. `specs` has one entry for each pod.
    fn costs_at_priority(
        sim: &mut Simulation<'_>,
        templates: &mut TemplateNodes,
        priority: i32,
        mut specs: Vec<SpecIx>,
    ) -> BTreeMap<SpecIx, u64> {
        // A node is never replaced from a pool of a lower priority, so the prices of those pools do not count.
        let allowed = sim
            .input
            .offering_indices()
            .filter(|&offering| sim.input.priority(offering) >= priority)
            .collect();

        // To the bin packer, pods with the same requests and the same offerings are one group.
        specs.sort_unstable_by_key(|&spec| sim.spec_rank[spec]);
        let mut groups = Vec::new();
        let mut group_by_key = BTreeMap::new();
        let mut group_by_spec = BTreeMap::new();
        for replicas in specs.chunk_by(|a, b| a == b) {
            let spec = replicas[0];
            let mut offerings = templates.preferred_offerings(sim, spec);
            offerings.intersect(&allowed);
            let group = match group_by_key.entry((offerings, sim.cluster.request(spec).to_vec())) {
                Entry::Occupied(entry) => *entry.get(),
                Entry::Vacant(entry) => {
                    let (offerings, request) = entry.key();
                    groups.push(RequestGroup {
                        request: request.clone(),
                        count: 0,
                        allowed_types: offerings.clone(),
                    });
                    *entry.insert(groups.len() - 1)
                }
            };
            groups[group].count += replicas.len() as u64;
            group_by_spec.insert(spec, group);
        }
        if groups.is_empty() {
            return BTreeMap::new();
        }

        let costs = binpack::request_costs(&PackingInput {
            groups: &groups,
            machine_types: &new_nodes::machine_types(sim, templates),
            limits: &sim.limits,
            objective: Objective::Cost,
            search_time: None,
        });
        group_by_spec.into_iter().map(|(spec, group)| (spec, costs[group])).collect()
    }

    /// The cost of one pod in a pool of this priority. `None` if no new machine with a price can run the pod.
    pub(super) fn pod_cost(&self, spec: SpecIx, priority: Option<i32>) -> Option<u64> {
        self.by_priority.get(&priority?)?.get(&spec).copied().filter(|&cost| cost > 0)
    }

    /// The total cost of the machine's movable pods, if that is below [`OVERPRICED_BELOW_PERCENT`] of its price.
    pub(super) fn total_if_overpriced(&self, sim: &Simulation<'_>, machine: MachineIx) -> Option<u64> {
        let total = self.total_on_machine(sim, machine)?;
        let limit = sim.machine(machine).price.0.saturating_mul(OVERPRICED_BELOW_PERCENT);
        let is_overpriced = total.saturating_mul(100) < limit;
        is_overpriced.then_some(total)
    }

    /// The total cost of the machine's movable pods. `None` if the cost of any of them is unknown.
    pub(super) fn total_on_machine(&self, sim: &Simulation<'_>, machine: MachineIx) -> Option<u64> {
        let priority = sim.input.machine_priority(machine);
        let mut total = 0_u64;
        for spec in sim.movable_specs(machine) {
            total = total.saturating_add(self.pod_cost(spec, priority)?);
        }
        Some(total)
    }
}
