//! What one way of placing comes to, and what it costs.

use super::bounds::Standing;
use super::ledger::Ledger;
use super::purchase::Purchase;
use super::world::World;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::LaunchCause;

/// Who needs a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Nobody,
    Floor,
    Demand,
}

/// Where everything goes, and what has to be launched for it.
#[derive(Clone)]
pub(super) struct Plan {
    /// Who stays, and who goes for the bounds.
    pub(super) standing: Rc<Standing>,
    /// New machines by pool and cause.
    pub(super) launches: BTreeMap<(usize, LaunchCause), u64>,
    pub(super) purchase: Purchase,
    /// By machine.
    pub(super) needed: Vec<Need>,
    /// By task: how many of it found no place.
    pub(super) tasks_left: Vec<u64>,
    /// By gang: it found no place.
    pub(super) gangs_left: Vec<bool>,
    /// By floor: a request of it that found no place, and how many requests of the floor did not.
    pub(super) floors_left: Vec<Option<(usize, u64)>>,
    /// Preferred label selectors that were passed over.
    pub(super) passed_over: u64,
    /// New machines with custom resources that nothing on them asks for, though all of it could go elsewhere.
    pub(super) idle_custom: u64,
    /// New machines with accelerators that nothing on them asks for.
    pub(super) idle_accelerators: u64,
    /// What the new machines cost.
    pub(super) price: u128,
    /// What they weigh: their size, where prices do not tell.
    pub(super) weight: i128,
    /// Room that is left.
    pub(super) ledger: Ledger,
}

impl Plan {
    /// Only minimums are launched, and nothing has been placed.
    pub(super) fn new(world: &World<'_>, standing: &Rc<Standing>, ledger: Ledger) -> Self {
        let problem = world.problem;
        Self {
            standing: Rc::clone(standing),
            launches: standing.minimum.iter().map(|&(pool, n)| ((pool, LaunchCause::Min), n)).collect(),
            needed: alloc::vec![Need::Nobody; problem.machines.len()],
            tasks_left: alloc::vec![0; problem.tasks.len()],
            gangs_left: alloc::vec![false; problem.gangs.len()],
            floors_left: alloc::vec![None; problem.floors.len()],
            purchase: Purchase::within(standing),
            passed_over: 0,
            idle_custom: 0,
            idle_accelerators: 0,
            price: 0,
            weight: 0,
            ledger,
        }
    }
    /// Counts what lies idle on `count` new machines. `touched`: resources that something on them asks for; `elsewhere`:
    /// all of it could go to machines that have nothing special.
    pub(super) fn judge(
        &mut self,
        world: &World<'_>,
        pool: usize,
        count: u64,
        touched: u128,
        elsewhere: bool,
    ) {
        if world.has_idle_custom(pool, touched, elsewhere) {
            self.idle_custom += count;
        }
        if world.has_idle_accelerators(pool, touched) {
            self.idle_accelerators += count;
        }
    }
    /// Adds up what is launched.
    pub(super) fn add_up(&mut self, world: &World<'_>) {
        (self.price, self.weight) = (0, 0);
        for (&(pool, _), &count) in &self.launches {
            self.price = self.price.saturating_add(u128::from(world.price[pool]) * u128::from(count));
            let weight = world.weight[pool].saturating_mul(i128::from(count));
            self.weight = self.weight.saturating_add(weight);
        }
    }
    /// New machines by pool, whatever for.
    pub(super) fn by_pool(&self, pools: usize) -> Vec<u64> {
        let mut out = alloc::vec![0; pools];
        self.launches.iter().for_each(|((pool, _), n)| out[*pool] += n);
        out
    }
    /// How many of the new machines need room that is a last resort.
    pub(super) fn deferred(&self) -> u64 {
        let Some(mut preferred) = self.standing.supply.preferred() else { return 0 };
        let launches = self.launches.iter().filter(|((_, cause), _)| *cause != LaunchCause::Min);
        launches.map(|(&(pool, _), &n)| n - preferred.take_up_to(pool, n)).fold(0, u64::saturating_add)
    }
    /// Requests, gangs and floors that found no place.
    pub(super) fn unplaced(&self) -> u64 {
        let tasks = self.tasks_left.iter().fold(0, |sum: u64, n| sum.saturating_add(*n));
        let gangs = self.gangs_left.iter().filter(|left| **left).count() as u64;
        let floors = self.floors_left.iter().flatten().fold(0, |sum: u64, (_, n)| sum.saturating_add(*n));
        tasks.saturating_add(gangs).saturating_add(floors)
    }
    /// Does it place everything that `other` places?
    pub(super) fn places_all_of(&self, other: &Self) -> bool {
        let fewer = |(a, b): (&u64, &u64)| a <= b;
        self.tasks_left.iter().zip(&other.tasks_left).all(fewer)
            && self.gangs_left.iter().zip(&other.gangs_left).all(|(a, b)| a <= b)
            && self.floors_left.iter().zip(&other.floors_left).all(|(a, b)| missing(a) <= missing(b))
    }
}

fn missing(floor: &Option<(usize, u64)>) -> u64 {
    floor.map_or(0, |(_, n)| n)
}
