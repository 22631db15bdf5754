//! A pool keeps its minimum. Machines on their way do not count, because they may never come, nor do lost ones.

use crate::fleet::Stage;
use crate::pods::problem::Keep;
use crate::pods::simulation::Simulation;
use alloc::vec::Vec;

/// How many machines of each pool are up and stay, and how many must.
pub(in crate::pods) struct Sizes {
    pub(in crate::pods) up: Vec<u64>,
    /// Up and coming.
    pub(in crate::pods) all: Vec<u64>,
    min: Vec<u64>,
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
        Self { up, all, min: pools.iter().map(|pool| pool.min.into()).collect() }
    }

    /// Why no machine of the pool that is up may go.
    pub(in crate::pods) fn keep(&self, pool: usize) -> Option<Keep> {
        (self.up[pool] <= self.min[pool]).then_some(Keep::Min)
    }

    /// The same for one that is on its way.
    pub(in crate::pods) fn keep_coming(&self, pool: usize) -> Option<Keep> {
        (self.all[pool] <= self.min[pool]).then_some(Keep::Min)
    }

    /// One that was up goes.
    pub(in crate::pods) fn take(&mut self, pool: usize) {
        self.up[pool] = self.up[pool].saturating_sub(1);
        self.all[pool] = self.all[pool].saturating_sub(1);
    }

    /// One that was on its way goes.
    pub(in crate::pods) fn take_coming(&mut self, pool: usize) {
        self.all[pool] = self.all[pool].saturating_sub(1);
    }
}
