//! Applies the limits: outdated machines go, then those above a pool's maximum, then those above the total, and pools
//! are filled up to their minimum. Machines that are leaving count toward nothing.

use super::victims;
use super::world::World;
use crate::decision::Removal;
use crate::fleet::{MachineIx, Stage};
use crate::supply::{PoolLimit, Supply};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_model::{EndCause, NodeKind};

/// Who stays, who goes, and how much may be launched.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Standing {
    /// By machine: it is there (or coming), and stays.
    pub(super) stays: Vec<bool>,
    /// Those that go for the bounds, in the order of the steps.
    pub(super) removals: Vec<Removal>,
    /// `(pool, count)` to launch for the minimums.
    pub(super) minimum: Vec<(usize, u64)>,
    /// By pool: what its minimum lacks even then.
    pub(super) lacks: BTreeMap<usize, u64>,
    /// A minimum could not be met for the bound over all pools.
    pub(super) short: bool,
    /// What may be launched beside the minimums.
    pub(super) supply: Supply,
}

pub(super) fn standing(world: &World<'_>) -> Standing {
    let problem = world.problem;
    let machines = 0..problem.machines.len();
    let maximum = |pool| PoolLimit { max: limit(world, pool), ..PoolLimit::default() };
    let mut supply = Supply::new((0..problem.pools.len()).map(maximum), problem.max_machines);
    world.pool_of.iter().for_each(|&pool| supply.take(pool, 1));
    let mut out = Standing {
        stays: alloc::vec![true; machines.len()],
        removals: Vec::new(),
        minimum: Vec::new(),
        lacks: BTreeMap::new(),
        short: false,
        supply: supply.within(&problem.allowances),
    };
    let released = world.released.iter().map(|removal| removal.machine.0);
    machines.clone().filter(|&n| !is_there(world, n)).chain(released).for_each(|n| out.leave(world, n));
    out.outdated(world);
    for pool in 0..problem.pools.len() {
        out.remove(world, Some(pool), out.supply.over_in_pool(pool), EndCause::MaxPerPool);
    }
    out.remove(world, None, out.supply.over_in_total(), EndCause::MaxTotal);
    out.withdraw_overdrawn(world);
    if problem.head_pool.is_some() && !machines.into_iter().any(|n| world.is_head(n)) {
        out.supply.take(None, 1); // room for the head
    }
    for (pool, _) in problem.pools.iter().enumerate().filter(|(_, option)| option.backing_off) {
        out.supply.cap(pool, 0);
    }
    problem.last_resort.iter().for_each(|&pool| out.supply.defer(pool, u64::MAX));
    out.launch_minimum(world);
    out
}

/// A machine that serves or will serve. Leaving ones do not, nor do those that the workload does not see.
fn is_there(world: &World<'_>, n: usize) -> bool {
    let machine = &world.problem.machines[n];
    machine.stage.is_coming() || (machine.stage == Stage::Up && machine.up.is_some())
}

/// Machines that the pool may have; its maximum is one of workers, so the head's pool has room for the head too.
pub(super) fn limit(world: &World<'_>, pool: usize) -> u64 {
    let head = world.head_pool() == Some(pool);
    u64::from(world.problem.pools[pool].pool.max) + u64::from(head)
}

/// May this machine be removed at all?
pub(super) fn is_free_to_go(world: &World<'_>, n: usize) -> bool {
    let machine = &world.problem.machines[n];
    machine.kind == NodeKind::Worker && !machine.keep && !machine.up.as_ref().is_some_and(|up| up.stateful)
}

impl Standing {
    /// Machines that stay, of one pool or of all.
    pub(super) fn count(&self, world: &World<'_>, pool: Option<usize>) -> u64 {
        let of_pool = |n: &usize| pool.is_none() || world.pool_of[*n] == pool;
        (0..self.stays.len()).filter(|n| self.stays[*n]).filter(of_pool).count() as u64
    }

    /// Machines of an older configuration go, and so do those that are on their way for a pool that is gone.
    fn outdated(&mut self, world: &World<'_>) {
        if !world.problem.replace_outdated {
            return;
        }
        for (n, machine) in world.problem.machines.iter().enumerate() {
            let gone = !world.is_configured(n) && machine.stage.is_coming();
            if self.stays[n] && (machine.outdated || gone) && is_free_to_go(world, n) {
                self.drop(world, n, if gone { EndCause::PoolGone } else { EndCause::Outdated });
            }
        }
    }

    /// Weighted limits remove no machine, but a queued launch above one could never be sent. The newest go first.
    fn withdraw_overdrawn(&mut self, world: &World<'_>) {
        for &n in world.canonical.iter().rev().filter(|&&n| world.problem.machines[n].stage == Stage::Queued)
        {
            let is_over = world.pool_of[n].is_some_and(|pool| self.supply.is_overdrawn(pool));
            if is_over && self.stays[n] && is_free_to_go(world, n) {
                self.drop(world, n, EndCause::MaxTotal);
            }
        }
    }

    /// Its room can be planned with, but a launch into it waits until the machine is gone.
    fn leave(&mut self, world: &World<'_>, machine: usize) {
        self.stays[machine] = false;
        self.supply.give_back(world.pool_of[machine], 1);
        let exists = world.problem.machines[machine].stage != Stage::Queued;
        world.pool_of[machine].into_iter().for_each(|pool| self.supply.defer(pool, exists.into()));
    }

    fn drop(&mut self, world: &World<'_>, machine: usize, cause: EndCause) {
        self.leave(world, machine);
        self.removals.push(Removal { machine: MachineIx(machine), cause });
    }

    fn remove(&mut self, world: &World<'_>, pool: Option<usize>, over: u64, cause: EndCause) {
        if over == 0 {
            return;
        }
        let of_pool = |n: &usize| self.stays[*n] && (pool.is_none() || world.pool_of[*n] == pool);
        let candidates: Vec<usize> = world.canonical.iter().copied().filter(of_pool).collect();
        let ranked = victims::ranked(world, &candidates);
        for machine in victims::choose(world, self, &ranked, over) {
            self.drop(world, machine, cause);
        }
    }

    /// What may be launched, the minimums included.
    pub(super) fn whole_supply(&self) -> Supply {
        let mut supply = self.supply.clone();
        self.minimum.iter().for_each(|&(pool, count)| supply.give_back(pool, count));
        supply
    }

    /// The same as if nothing were on its way. `coming`: what is, by pool.
    pub(super) fn without(&self, world: &World<'_>, coming: &[Vec<usize>]) -> Self {
        let mut out = Self { minimum: Vec::new(), supply: self.whole_supply(), ..self.clone() };
        for &n in coming.iter().flatten() {
            out.stays[n] = false;
            out.supply.give_back(world.pool_of[n], 1);
        }
        out.launch_minimum(world);
        Self { lacks: self.lacks.clone(), ..out }
    }

    fn launch_minimum(&mut self, world: &World<'_>) {
        for (pool, option) in world.problem.pools.iter().enumerate().filter(|(_, one)| one.pool.min > 0) {
            let lacks = u64::from(option.pool.min).saturating_sub(self.count(world, Some(pool)));
            self.short |= self.supply.left_in_total() < lacks.min(self.supply.left_in_pool(pool));
            let count = self.supply.take_up_to(pool, lacks);
            self.minimum.extend((count > 0).then_some((pool, count)));
            self.lacks.extend((count < lacks).then_some((pool, lacks - count)));
        }
    }
}
