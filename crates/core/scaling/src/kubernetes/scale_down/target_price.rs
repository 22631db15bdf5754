//! Computes each node's target price, which is what the best new nodes would cost in its place. What the node costs
//! beyond that accumulates as its [overspend](crate::kubernetes::overspend).
//!
//! At a steady load, when no replica has been created for a while, the target price is the cost of the pods that the
//! node runs, so free room counts as overspend. Under a changing load, free room is soon used or the node is removed,
//! so only the node's instance type is compared.
//!
//! An *offering* is one kind of machine that a pool can launch. A pod's [mix](crate::kubernetes::mix) is the set of
//! offerings that suit it together with the many small pods that share its nodes. Not every pod has one.

use super::pool_groups::PoolGroups;
use crate::fleet::MachineIx;
use crate::kubernetes::overspend::Overspend;
use crate::kubernetes::pod_costs::PodCosts;
use crate::kubernetes::scale_up::has_room;
use crate::kubernetes::scale_up::template_nodes::TemplateNodes;
use crate::kubernetes::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{OfferingIx, SpecIx};

/// An offering counts as equally large if it has this percentage of another's free CPU and memory. Instance types of
/// one size differ by a few percent in what they leave to pods.
const SAME_SIZE_PERCENT: i64 = 95;

/// Returns the current overspend of each machine.
pub(super) fn update_overspend(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    pod_costs: &PodCosts,
    groups: &PoolGroups,
) -> Vec<Option<Overspend>> {
    let input = sim.input;
    let mut prices = TargetPrices { sim, templates, cheaper_offerings: BTreeMap::new() };

    let mut overspend = Vec::with_capacity(input.machines.len());
    for machine in input.machine_indices() {
        let target_price = if groups.has_steady_load(prices.sim, machine) {
            prices.for_current_pods(pod_costs, machine)
        } else {
            prices.for_instance_type(machine)
        };
        overspend.push(target_price.and_then(|price| Overspend::update(prices.sim, machine, price)));
    }
    overspend
}

/// Computes hourly target prices, in millionths of the currency unit.
struct TargetPrices<'t, 'a> {
    sim: &'t mut Simulation<'a>,
    templates: &'t mut TemplateNodes,
    /// A cache of [`cheaper_offerings_of_same_size`].
    cheaper_offerings: BTreeMap<OfferingIx, Vec<OfferingIx>>,
}

impl TargetPrices<'_, '_> {
    /// What the machine's pods would cost on the large nodes that suit a lasting load. `None` if a pod's cost is
    /// unknown.
    fn for_current_pods(&mut self, pod_costs: &PodCosts, machine: MachineIx) -> Option<u64> {
        let specs: Vec<SpecIx> = self.sim.movable_specs(machine).collect();

        // Large nodes lose less room to DaemonSet pods, so the pods cost less there: 950 means 95 % of their usual
        // cost. Use the smallest discount among the pods' mixes, and none (1000) if no pod has a mix.
        let base_cost_permille = specs
            .iter()
            .filter_map(|&spec| Some(self.templates.mix(self.sim, spec)?.base_cost_permille))
            .max()
            .unwrap_or(1000);
        Some(pod_costs.total_on_machine(self.sim, machine)?.saturating_mul(base_cost_permille) / 1000)
    }

    /// What the pods that would fill the machine cost on the best instance type. `None` if it is unmanaged or empty.
    fn for_instance_type(&mut self, machine: MachineIx) -> Option<u64> {
        let offering = self.sim.machine(machine).offering?;
        let specs: Vec<SpecIx> = self.sim.movable_specs(machine).collect();
        if specs.is_empty() {
            return None;
        }

        // Each mix has a target price for a full node of this offering. The highest is the most cautious.
        let prices_from_mixes = specs.iter().filter_map(|&spec| {
            self.templates.mix(self.sim, spec)?.target_price_when_full.get(&offering).copied()
        });
        if let Some(price) = prices_from_mixes.max() {
            return Some(price);
        }

        // Without a pod mix, the shape of future pods is unknown. They may need all of the machine's CPU and memory.
        let Self { sim, templates, cheaper_offerings } = self;
        let cheaper = cheaper_offerings
            .entry(offering)
            .or_insert_with(|| cheaper_offerings_of_same_size(sim, templates, offering));
        let can_run_each_pod = |&other: &OfferingIx| {
            specs.iter().all(|&spec| {
                templates.matching_offerings(sim, spec).contains(other)
                    && has_room(sim.cluster.request(spec), &templates.free[other])
            })
        };
        let best = cheaper.iter().copied().find(can_run_each_pod).unwrap_or(offering);
        Some(sim.input.offerings[best].price.0)
    }
}

/// The launchable offerings that are cheaper than `current`, with about as much CPU and memory and no lower priority.
/// The cheapest comes first.
fn cheaper_offerings_of_same_size(
    sim: &Simulation<'_>,
    templates: &TemplateNodes,
    current: OfferingIx,
) -> Vec<OfferingIx> {
    let price = |offering: OfferingIx| sim.input.offerings[offering].price;
    // CPU and memory are the first two resources.
    let cpu_and_memory = [0, 1].map(|resource| templates.free[current][resource] / 100 * SAME_SIZE_PERCENT);
    let is_better = |&other: &OfferingIx| {
        price(other) < price(current)
            && sim.can_launch(other)
            && sim.input.priority(other) >= sim.input.priority(current)
            && has_room(&cpu_and_memory, &templates.free[other][..2])
    };

    let mut cheaper: Vec<OfferingIx> = sim.input.offering_indices().filter(is_better).collect();
    cheaper.sort_by_key(|&offering| price(offering));
    cheaper
}
