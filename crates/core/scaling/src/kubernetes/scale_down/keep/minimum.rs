//! Offerings and pools keep their minimums. Machines on their way do not count, because they may never come, nor do lost ones.

use crate::decision::Unfit;
use crate::fleet::Stage;
use crate::kubernetes::problem::{Keep, Unplaced};
use crate::kubernetes::simulation::Simulation;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::{OfferingIx, PoolIx};

/// How many machines of each offering are up and stay, and how many must.
pub(in crate::kubernetes) struct Sizes {
    pub(in crate::kubernetes) up: Vec<u64>,
    /// Up and coming.
    pub(in crate::kubernetes) all: Vec<u64>,
    min: Vec<u64>,
    /// The pool of each offering, if the pool has a minimum.
    pools: Vec<Option<PoolIx>>,
    /// How many machines of each such pool are up beyond its minimum.
    spare: BTreeMap<PoolIx, i64>,
}

impl Sizes {
    pub(in crate::kubernetes) fn of(sim: &Simulation<'_>) -> Self {
        let offerings = &sim.problem.offerings;
        let (mut up, mut all) = (alloc::vec![0; offerings.len()], alloc::vec![0; offerings.len()]);
        for n in sim.problem.each_machine().filter(|&n| !sim.lost[n]) {
            let machine = sim.machine(n);
            let Some(offering) = machine.offering.filter(|&offering| offering.0 < offerings.len()) else {
                continue;
            };
            // While too many nodes are not ready, none counts as lost, but none can stand in for a ready one either.
            let is_silent = sim.problem.node(n).is_some_and(|node| !node.ready);
            up[offering] += u64::from(machine.stage == Stage::Up && !(sim.too_many_unready && is_silent));
            all[offering] += u64::from(machine.stage == Stage::Up || machine.stage.is_coming());
        }

        let pools: Vec<_> = sim
            .problem
            .each_offering()
            .map(|n| (offerings[n].pool.min > 0).then(|| sim.pools.pool_of(n)))
            .collect();
        let mut spare = BTreeMap::new();
        for (offering, pool) in OfferingIx::enumerate(&pools) {
            if let Some(pool) = *pool {
                *spare.entry(pool).or_insert(-i64::from(offerings[offering].pool.min)) += up[offering] as i64;
            }
        }
        Self { up, all, min: offerings.iter().map(|offering| offering.min.into()).collect(), pools, spare }
    }

    /// A pool whose minimum is its maximum gives up one machine for a pod that needs another of its offerings.
    pub(in crate::kubernetes) fn make_way(mut self, sim: &Simulation<'_>, waiting: &[Unplaced]) -> Self {
        if self.spare.is_empty() {
            return self;
        }

        let obstacles = waiting.iter().flat_map(|pods| &pods.why);
        let at_max =
            obstacles.filter(|(_, why)| matches!(why, Unfit::PoolAtMax { .. } | Unfit::GroupAtMax { .. }));
        let wanted: BTreeSet<_> = at_max.map(|(offering, _)| offering).collect();

        let mut crowded = BTreeSet::new();
        for (offering, option) in
            OfferingIx::enumerate(&sim.problem.offerings).filter(|(_, one)| wanted.contains(&one.id))
        {
            let is_open = !option.unavailable && option.max > 0 && sim.supply.reached(offering).is_none();
            if is_open && option.pool.has_fixed_size() {
                crowded.extend(self.pools[offering]);
            }
        }
        for pool in crowded {
            *self.spare.entry(pool).or_default() += 1;
        }
        self
    }

    /// Why no machine of the offering that is up may go.
    pub(in crate::kubernetes) fn keep(&self, offering: OfferingIx) -> Option<Keep> {
        let has_none_to_spare = self.pools[offering].is_some_and(|pool| self.spare[&pool] <= 0);
        (self.up[offering] <= self.min[offering] || has_none_to_spare).then_some(Keep::Min)
    }

    /// The same for one that is on its way.
    pub(in crate::kubernetes) fn keep_coming(&self, offering: OfferingIx) -> Option<Keep> {
        (self.all[offering] <= self.min[offering]).then_some(Keep::Min)
    }

    /// One that was up goes.
    pub(in crate::kubernetes) fn take(&mut self, offering: OfferingIx) {
        if let Some(pool) = self.pools[offering] {
            *self.spare.entry(pool).or_default() -= 1;
        }
        self.up[offering] = self.up[offering].saturating_sub(1);
        self.all[offering] = self.all[offering].saturating_sub(1);
    }

    /// One that was on its way goes.
    pub(in crate::kubernetes) fn take_coming(&mut self, offering: OfferingIx) {
        self.all[offering] = self.all[offering].saturating_sub(1);
    }
}
