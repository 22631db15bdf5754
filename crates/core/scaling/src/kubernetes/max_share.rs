//! Implements the setting `cost.max_share`, which limits the percentage of nodes that have the same value of a label,
//! such as a zone or an instance type.
//!
//! Nodes are counted by offering (one kind of machine of a pool), with the labels that a new node of it would have.

use super::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The offerings with one value of a label, which together have more than their share of the nodes.
struct ExceededShare {
    offerings: Vec<OfferingIx>,
    /// How many nodes they have too many.
    excess: u64,
}

/// The number of machines of each offering, including those to be launched.
pub(super) fn machine_counts(sim: &Simulation<'_>) -> Vec<u64> {
    sim.input.offering_indices().map(|offering| sim.machine_count(offering)).collect()
}

/// The shares that are exceeded if each offering has `counts` machines. Offerings without the label do not count.
fn exceeded_shares(sim: &Simulation<'_>, counts: &[u64]) -> Vec<ExceededShare> {
    let count_nodes =
        |offerings: &Vec<OfferingIx>| offerings.iter().map(|&offering| counts[offering]).sum::<u64>();

    let mut exceeded = Vec::new();
    for (label, &percent) in &sim.input.policy.cost.max_share {
        let mut by_value: BTreeMap<&str, Vec<OfferingIx>> = BTreeMap::new();
        for (offering, offering_info) in OfferingIx::enumerate(sim.input.offerings.iter()) {
            if let Some(value) = offering_info.template.labels.get(label) {
                by_value.entry(value).or_default().push(offering);
            }
        }

        // The share is rounded up: with 5 nodes and 50 %, each value may have 3.
        let total: u64 = by_value.values().map(count_nodes).sum();
        let allowed = (total * u64::from(percent)).div_ceil(100);
        for offerings in by_value.into_values() {
            let nodes = count_nodes(&offerings);
            if nodes > allowed {
                exceeded.push(ExceededShare { offerings, excess: nodes - allowed });
            }
        }
    }
    exceeded
}

/// By how many nodes all shares together are exceeded if each offering has `counts` machines.
pub(super) fn total_excess(sim: &Simulation<'_>, counts: &[u64]) -> u64 {
    exceeded_shares(sim, counts).iter().map(|share| share.excess).sum()
}

/// Lowers `caps`, the number of machines that each offering may add, so that another attempt at the scale-up launches
/// fewer machines where a share is exceeded. The current attempt's machines start at index `first_new` of
/// [`Simulation::new_machines`].
pub(super) fn lower_caps(sim: &Simulation<'_>, first_new: usize, caps: &mut BTreeMap<OfferingIx, u64>) {
    let mut added = alloc::vec![0_u64; sim.input.offerings.len()];
    for new_machine in &sim.new_machines[first_new..] {
        added[new_machine.offering] += 1;
    }

    for ExceededShare { offerings, mut excess } in exceeded_shares(sim, &machine_counts(sim)) {
        // The offerings give up the excess in proportion to the machines that each has added. If two have added 6 and
        // 3, and the excess is 3, their caps become 4 and 2.
        let mut remaining: u64 = offerings.iter().map(|&offering| added[offering]).sum();
        for offering in offerings {
            let cut = (added[offering] * excess).div_ceil(remaining.max(1)).min(added[offering]);
            remaining -= added[offering];
            excess -= cut;

            let cap = caps.entry(offering).or_insert(u64::MAX);
            *cap = (*cap).min(added[offering] - cut);
        }
    }
}
