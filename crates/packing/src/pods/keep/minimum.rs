//! A pool keeps its minimum. Machines on their way do not count, because they may never come, nor do lost ones.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::pods::problem::{Keep, Unplaced};
use crate::pods::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

/// How many machines of each pool are up and stay, and how many must.
pub(in crate::pods) struct Sizes {
    pub(in crate::pods) up: Vec<u64>,
    /// Up and coming.
    pub(in crate::pods) all: Vec<u64>,
    min: Vec<u64>,
    /// The group of each pool that shares a minimum.
    groups: Vec<Option<usize>>,
    /// How many machines of each such group are up beyond its minimum.
    spare: BTreeMap<usize, i64>,
}

impl Sizes {
    pub(in crate::pods) fn of(sim: &Simulation<'_>) -> Self {
        let pools = &sim.problem.pools;
        let (mut up, mut all) = (alloc::vec![0; pools.len()], alloc::vec![0; pools.len()]);
        for n in sim.problem.each_machine().filter(|&n| !sim.lost[n]) {
            let machine = sim.machine(n);
            let Some(pool) = machine.pool.filter(|&pool| pool < pools.len()) else { continue };
            // While too many nodes are not ready, none counts as lost, but none can stand in for a ready one either.
            let is_silent = sim.problem.node(n).is_some_and(|node| !node.ready);
            up[pool] += u64::from(machine.stage == Stage::Up && !(sim.too_many_unready && is_silent));
            all[pool] += u64::from(machine.stage == Stage::Up || machine.stage.is_coming());
        }

        let groups: Vec<_> =
            (0..pools.len()).map(|n| sim.supply.group(n).filter(|_| pools[n].group_min > 0)).collect();
        let mut spare = BTreeMap::new();
        for (pool, group) in groups.iter().enumerate() {
            if let Some(group) = *group {
                *spare.entry(group).or_insert(-i64::from(pools[pool].group_min)) += up[pool] as i64;
            }
        }
        Self { up, all, min: pools.iter().map(|pool| pool.min.into()).collect(), groups, spare }
    }

    /// A group whose minimum is its maximum gives up one machine for a pod that needs another of its pools.
    pub(in crate::pods) fn make_way(mut self, sim: &Simulation<'_>, waiting: &[Unplaced]) -> Self {
        if self.spare.is_empty() {
            return self;
        }

        let obstacles = waiting.iter().flat_map(|pods| &pods.why);
        let at_max =
            obstacles.filter(|(_, why)| matches!(why, Unfit::PoolAtMax { .. } | Unfit::GroupAtMax { .. }));
        let wanted: BTreeSet<_> = at_max.map(|(pool, _)| pool).collect();

        let mut crowded = BTreeSet::new();
        for (pool, option) in sim.problem.pools.iter().enumerate().filter(|(_, one)| wanted.contains(&one.id))
        {
            let is_open = !option.unavailable && option.max > 0 && sim.supply.reached(pool).is_none();
            if is_open && option.group_max == Some(option.group_min) {
                crowded.extend(self.groups[pool]);
            }
        }
        for group in crowded {
            *self.spare.entry(group).or_default() += 1;
        }
        self
    }

    /// Why no machine of the pool that is up may go.
    pub(in crate::pods) fn keep(&self, pool: usize) -> Option<Keep> {
        let has_none_to_spare = self.groups[pool].is_some_and(|group| self.spare[&group] <= 0);
        (self.up[pool] <= self.min[pool] || has_none_to_spare).then_some(Keep::Min)
    }

    /// The same for one that is on its way.
    pub(in crate::pods) fn keep_coming(&self, pool: usize) -> Option<Keep> {
        (self.all[pool] <= self.min[pool]).then_some(Keep::Min)
    }

    /// One that was up goes.
    pub(in crate::pods) fn take(&mut self, pool: usize) {
        if let Some(group) = self.groups[pool] {
            *self.spare.entry(group).or_default() -= 1;
        }
        self.up[pool] = self.up[pool].saturating_sub(1);
        self.all[pool] = self.all[pool].saturating_sub(1);
    }

    /// One that was on its way goes.
    pub(in crate::pods) fn take_coming(&mut self, pool: usize) {
        self.all[pool] = self.all[pool].saturating_sub(1);
    }
}
