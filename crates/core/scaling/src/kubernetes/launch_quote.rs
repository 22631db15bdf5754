//! Computes the quote of a decision: the price of the machines that it launches for pods, and a lower bound on the
//! price of any other set of machines that could hold the same pods.
//!
//! The bound comes from *dual prices*, as in linear programming: each pod gets a value such that the pods that fit on
//! one machine are never worth more than the *ceiling* of its offering (its kind of machine). The ceiling is the
//! offering's price, unless a maximum makes the offering scarce.

use super::scale_up::{new_nodes, template_nodes::TemplateNodes};
use super::simulation::Simulation;
use super::types::{Decision, ScalingInput};
use crate::binpack::{self, Batch, MachineType, Objective, PackingInput, RequestGroup};
use crate::limits::LaunchLimits;
use alloc::collections::btree_map::Entry;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, SpecIx};

/// The new machines of a simulation and their pods, as a bin-packing problem with its solution. Constraints between
/// pods are left out, which can only lower the bound.
pub(super) struct QuoteInput {
    /// The pods, grouped by their requests and suitable offerings. Each group comes with one of its specs.
    groups: Vec<(SpecIx, RequestGroup)>,
    /// Each offering as the bin packer sees it.
    machine_types: Vec<MachineType>,
    /// The launch limits before the new machines are counted.
    limits: LaunchLimits,
    /// The new machines, each with the pods that it holds.
    machines: Vec<Batch>,
}

impl QuoteInput {
    /// Captures the new machines, except those that are launched for a minimum. `None` if there are none, or if no
    /// offering has a price.
    pub(super) fn from_new_machines(sim: &mut Simulation<'_>, templates: &mut TemplateNodes) -> Option<Self> {
        let new_machines: Vec<_> =
            sim.new_machines.iter().copied().filter(|machine| machine.cause != LaunchCause::Min).collect();
        if new_machines.is_empty() || sim.input.offerings.iter().all(|offering| offering.price.is_zero()) {
            return None;
        }

        // Any other solution could use the room under the limits that the new machines take.
        let mut machine_types = new_nodes::machine_types(sim, templates);
        let mut limits = sim.limits.clone();
        for machine in &new_machines {
            limits.release(machine.offering, 1);
        }
        for (offering, machine_type) in OfferingIx::enumerate(&mut machine_types) {
            let is_unavailable = sim.input.offerings[offering].unavailable;
            machine_type.max_new = if is_unavailable { 0 } else { limits.remaining_in_offering(offering) };

            // DaemonSet pods may overcommit a resource. A pod that requests none of that resource still fits.
            for free in &mut machine_type.capacity {
                *free = (*free).max(0);
            }
        }

        // Describe the pods of each new machine as counts of groups. DaemonSet pods are already deducted from the
        // capacities.
        let daemon_specs: BTreeSet<SpecIx> =
            sim.input.cluster.daemon_sets.iter().map(|daemon| daemon.spec).collect();
        let mut groups = Vec::new();
        let mut group_by_key = BTreeMap::new();
        let mut machines = Vec::new();
        for machine in new_machines {
            let specs = sim.cluster.pods_on(machine.node).map(|(spec, _)| spec);
            let mut specs: Vec<SpecIx> = specs.filter(|spec| !daemon_specs.contains(spec)).collect();
            specs.sort_by_key(|&spec| sim.spec_rank[spec]);

            let mut pods_by_group: BTreeMap<usize, u64> = BTreeMap::new();
            for replicas in specs.chunk_by(|a, b| a == b) {
                let spec = replicas[0];
                let request = sim.cluster.request(spec).to_vec();
                let mut offerings = templates.matching_offerings(sim, spec).clone();
                offerings.insert(machine.offering);
                let group = match group_by_key.entry((request, offerings)) {
                    Entry::Occupied(entry) => *entry.get(),
                    Entry::Vacant(entry) => {
                        let (request, offerings) = entry.key();
                        groups.push((
                            spec,
                            RequestGroup {
                                request: request.clone(),
                                count: 0,
                                allowed_types: offerings.clone(),
                            },
                        ));
                        *entry.insert(groups.len() - 1)
                    }
                };
                *pods_by_group.entry(group).or_default() += replicas.len() as u64;
            }
            machines.push(Batch {
                machine_type: machine.offering,
                count: 1,
                load: pods_by_group.into_iter().collect(),
            });
        }
        Some(Self { groups, machine_types, limits, machines })
    }

    /// Computes the quote, and writes it to the decision together with the values that prove its lower bound.
    pub(super) fn write_quote(self, input: &ScalingInput<'_>, decision: &mut Decision) {
        let (specs, mut groups): (Vec<SpecIx>, Vec<RequestGroup>) = self.groups.into_iter().unzip();
        for &(group, count) in self.machines.iter().flat_map(|machine| &machine.load) {
            groups[group].count += count;
        }

        let packing_input = PackingInput {
            groups: &groups,
            machine_types: &self.machine_types,
            limits: &self.limits,
            objective: Objective::Cost,
            search_time: Some(search_time(input)),
        };
        let (quote, values) = binpack::quote(&packing_input, self.machines);

        // `values` has a dual price for each group, followed by a ceiling for each offering.
        decision.quote = Some(quote);
        decision.dual_price_ceilings = values.iter().copied().skip(specs.len()).collect();
        decision.dual_prices = specs.into_iter().zip(values).collect();
    }
}

/// The time for one search. The search for cheaper machines and that for the lower bound each get half of
/// `cost.search`.
pub(super) const fn search_time(input: &ScalingInput<'_>) -> Millis {
    Millis(input.policy.cost.search.0 / 2)
}
