//! Keeps too many nodes from having the same value of a label, such as a zone or a machine type.

use super::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The number of nodes in each offering, new ones included.
pub(super) fn sizes(sim: &Simulation<'_>) -> Vec<u64> {
    sim.problem.each_offering().map(|offering| sim.size_of(offering)).collect()
}

/// Sets of offerings that exceed their share at these sizes, and by how many nodes. Offerings without the label do not count.
pub(super) fn exceeded(sim: &Simulation<'_>, sizes: &[u64]) -> Vec<(Vec<OfferingIx>, u64)> {
    let mut exceeded = Vec::new();
    for (label, &percent) in &sim.problem.policy.cost.max_share {
        let mut by_value: BTreeMap<&str, Vec<OfferingIx>> = BTreeMap::new();
        for (n, offering) in OfferingIx::enumerate(&sim.problem.offerings) {
            offering
                .template
                .labels
                .get(label)
                .into_iter()
                .for_each(|value| by_value.entry(value).or_default().push(n));
        }
        let nodes =
            |offerings: &Vec<OfferingIx>| offerings.iter().map(|&offering| sizes[offering]).sum::<u64>();
        let most = (by_value.values().map(nodes).sum::<u64>() * u64::from(percent)).div_ceil(100);
        let over = by_value.values().filter(|offerings| nodes(offerings) > most);
        exceeded.extend(over.map(|offerings| (offerings.clone(), nodes(offerings) - most)));
    }
    exceeded
}

pub(super) fn excess(sim: &Simulation<'_>, sizes: &[u64]) -> u64 {
    exceeded(sim, sizes).iter().map(|(_, excess)| excess).sum()
}

/// Lowers `caps`, the number of machines that each offering may add, to take the excess off those opened since `start`.
pub(super) fn tighten(sim: &Simulation<'_>, start: usize, caps: &mut BTreeMap<OfferingIx, u64>) {
    let mut new = alloc::vec![0_u64; sim.problem.offerings.len()];
    sim.opened[start..].iter().for_each(|one| new[one.offering] += 1);
    for (offerings, mut excess) in exceeded(sim, &sizes(sim)) {
        let mut all: u64 = offerings.iter().map(|&offering| new[offering]).sum();
        for offering in offerings {
            let cut = (new[offering] * excess).div_ceil(all.max(1)).min(new[offering]);
            (all, excess) = (all - new[offering], excess - cut);
            let cap = caps.entry(offering).or_insert(u64::MAX);
            *cap = (*cap).min(new[offering] - cut);
        }
    }
}
