//! Finds the nodes whose free room must not count for `headroom: auto`, the setting that keeps as much room free as
//! demand has recently grown in the time that a node takes to start.
//!
//! A large node may be kept only by a few pods that cannot be evicted. If its free room served as headroom, one Job
//! after another would start there, and the node would never become empty. *Spare* nodes, which are small empty ones
//! that are launched just for the headroom, are then cheaper.

use super::template_nodes::TemplateNodes;
use crate::fleet::MachineIx;
use crate::kubernetes::pod_costs::PodCosts;
use crate::kubernetes::scale_down::keep::{MachineCounts, RuleContext};
use crate::kubernetes::simulation::Simulation;
use crate::kubernetes::types::KeepReason;
use alloc::collections::BTreeSet;
use ostler_model::SpecIx;

/// The machines that only unevictable pods keep, and that waste more than one spare node for each pod of `headroom`
/// would cost. `headroom` has pairs of a spec and a count. Machines that a minimum size needs are left out. The result
/// is empty if the spare nodes would cost nothing, or if Ostler may not taint nodes or scale down.
///
/// For example, a node costs 10 an hour, and its pods would cost 3 on new nodes, so it wastes 7. It is returned if the
/// headroom is two pods whose cheapest nodes cost 2 each, but not if it is four of them.
pub(super) fn costlier_than_spares(
    sim: &mut Simulation<'_>,
    templates: &mut TemplateNodes,
    headroom: impl Iterator<Item = (SpecIx, u64)>,
) -> BTreeSet<MachineIx> {
    let input = sim.input;
    let mut price_of_spares = 0_u64;
    for (spec, count) in headroom {
        let cheapest = templates
            .fitting_offerings(sim, spec)
            .iter()
            .map(|offering| input.offerings[offering].price.0)
            .min();
        price_of_spares = price_of_spares.saturating_add(cheapest.unwrap_or(0).saturating_mul(count));
    }

    // A costly node becomes empty and is removed only if Ostler may both taint nodes and scale down.
    let mut machines = BTreeSet::new();
    let may_taint_nodes = input.policy.close;
    if price_of_spares == 0 || !may_taint_nodes || !input.policy.scale_down {
        return machines;
    }

    let pod_costs = PodCosts::new(sim, templates);
    let machines_awaiting_pods = BTreeSet::new();
    let rules = RuleContext::new(sim, machines_awaiting_pods);
    let counts = MachineCounts::new(sim);
    for index in input.machine_indices() {
        let machine = sim.machine(index);
        // Check with scale-down's rules whether an unevictable pod keeps the machine, permanently or temporarily.
        let keep_reason = rules.keep_reason(index).or_else(|| rules.temporary_blocker(index));
        let is_kept_by_pods = matches!(keep_reason, Some(KeepReason::UnevictablePod { .. }));
        let is_above_minimum =
            machine.offering.is_some_and(|offering| counts.is_above_minimum_with_starting(offering));

        // A machine wastes its price minus what its pods would cost on the cheapest new nodes.
        if is_kept_by_pods
            && is_above_minimum
            && let Some(cost_of_pods) = pod_costs.total_if_overpriced(sim, index)
            && machine.price.0 - cost_of_pods > price_of_spares
        {
            machines.insert(index);
        }
    }
    machines
}
