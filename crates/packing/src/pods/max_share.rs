//! Keeps too many nodes from having the same value of a label, such as a zone or a machine type.

use super::simulation::Simulation;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// The number of nodes in each pool, new ones included.
pub(super) fn sizes(sim: &Simulation<'_>) -> Vec<u64> {
    (0..sim.problem.pools.len()).map(|pool| sim.size_of(pool)).collect()
}

/// Sets of pools that exceed their share at these sizes, and by how many nodes. Pools without the label do not count.
pub(super) fn exceeded(sim: &Simulation<'_>, sizes: &[u64]) -> Vec<(Vec<usize>, u64)> {
    let mut exceeded = Vec::new();
    for (label, &percent) in &sim.problem.policy.cost.max_share {
        let mut by_value: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        for (n, pool) in sim.problem.pools.iter().enumerate() {
            pool.template
                .labels
                .get(label)
                .into_iter()
                .for_each(|value| by_value.entry(value).or_default().push(n));
        }
        let nodes = |pools: &Vec<usize>| pools.iter().map(|&pool| sizes[pool]).sum::<u64>();
        let most = (by_value.values().map(nodes).sum::<u64>() * u64::from(percent)).div_ceil(100);
        let over = by_value.values().filter(|pools| nodes(pools) > most);
        exceeded.extend(over.map(|pools| (pools.clone(), nodes(pools) - most)));
    }
    exceeded
}

pub(super) fn excess(sim: &Simulation<'_>, sizes: &[u64]) -> u64 {
    exceeded(sim, sizes).iter().map(|(_, excess)| excess).sum()
}

/// Lowers `caps`, the number of machines that each pool may add, to take the excess off those opened since `start`.
pub(super) fn tighten(sim: &Simulation<'_>, start: usize, caps: &mut BTreeMap<usize, u64>) {
    let mut new = alloc::vec![0_u64; sim.problem.pools.len()];
    sim.opened[start..].iter().for_each(|one| new[one.pool] += 1);
    for (pools, mut excess) in exceeded(sim, &sizes(sim)) {
        let mut all: u64 = pools.iter().map(|&pool| new[pool]).sum();
        for pool in pools {
            let cut = (new[pool] * excess).div_ceil(all.max(1)).min(new[pool]);
            (all, excess) = (all - new[pool], excess - cut);
            let cap = caps.entry(pool).or_insert(u64::MAX);
            *cap = (*cap).min(new[pool] - cut);
        }
    }
}
