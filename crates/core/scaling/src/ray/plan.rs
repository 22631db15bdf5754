//! What one way of placing comes to, and what it costs.

use super::bounds::Standing;
use super::fit::Item;
use super::ledger::{Ledger, Slot};
use super::purchase::Purchase;
use super::want::WantId;
use super::world::World;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// Who needs a machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Need {
    Nobody,
    Headroom,
    Floor,
    Demand,
}

impl Need {
    pub(super) const fn of(cause: LaunchCause) -> Self {
        match cause {
            LaunchCause::Min => Self::Nobody,
            LaunchCause::Floor => Self::Floor,
            _ => Self::Demand,
        }
    }
}

/// Where everything goes, and what has to be launched for it.
#[derive(Clone)]
pub(super) struct Plan {
    /// Who stays, and who goes for the bounds.
    pub(super) standing: Rc<Standing>,
    /// New machines by offering and cause.
    pub(super) launches: BTreeMap<(OfferingIx, LaunchCause), u64>,
    pub(super) purchase: Purchase,
    /// By machine.
    pub(super) needed: Vec<Need>,
    /// The first version of each want that waits, with the counts that have no place.
    pub(super) left: BTreeMap<WantId, Vec<Item>>,
    /// Gangs that wait for a provider to give a machine that it has refused.
    pub(super) unproven: Vec<usize>,
    /// Their other machines, by offering. These are among the `launches`, but are not requested yet.
    pub(super) withheld: BTreeMap<OfferingIx, u64>,
    /// Preferred label selectors that were passed over.
    pub(super) passed_over: u64,
    /// New machines with custom resources that nothing on them asks for, though all of it could go elsewhere.
    pub(super) idle_custom: u64,
    /// The cost of the new machines with accelerators that nothing on them asks for.
    pub(super) idle_accelerators: u128,
    /// How many new nodes each PACK group with accelerators uses. Where it goes on the others is up to Ray.
    pub(super) group_nodes: BTreeMap<usize, u64>,
    /// What the new machines cost.
    pub(super) price: u128,
    /// What they weigh: their size, where prices do not tell.
    pub(super) weight: i128,
    /// Room that is left.
    pub(super) ledger: Ledger,
}

impl Plan {
    /// Only minimums are launched, and nothing has been placed.
    pub(super) fn new(world: &World<'_>, standing: &Rc<Standing>, slots: Vec<Slot>) -> Self {
        Self {
            standing: Rc::clone(standing),
            launches: standing
                .minimum
                .iter()
                .map(|&(offering, n)| ((offering, LaunchCause::Min), n))
                .collect(),
            needed: alloc::vec![Need::Nobody; world.problem.machines.len()],
            left: BTreeMap::new(),
            unproven: Vec::new(),
            withheld: BTreeMap::new(),
            purchase: Purchase::within(standing),
            passed_over: 0,
            idle_custom: 0,
            idle_accelerators: 0,
            group_nodes: BTreeMap::new(),
            price: 0,
            weight: 0,
            ledger: Ledger { slots, supply: standing.supply.clone() },
        }
    }
    /// Counts what lies idle on `count` new machines. `touched`: resources that something on them asks for; `elsewhere`:
    /// all of it could go to machines that have nothing special.
    pub(super) fn judge(
        &mut self,
        world: &World<'_>,
        offering: OfferingIx,
        count: u64,
        touched: u128,
        elsewhere: bool,
    ) {
        if world.has_idle_custom(offering, touched, elsewhere) {
            self.idle_custom += count;
        }
        if world.has_idle_accelerators(offering, touched) {
            let cost = u128::from(world.cost(offering).max(1)) * u128::from(count);
            self.idle_accelerators = self.idle_accelerators.saturating_add(cost);
        }
    }
    /// Adds up what is launched.
    pub(super) fn add_up(&mut self, world: &World<'_>) {
        (self.price, self.weight) = (0, 0);
        for (&(offering, _), &count) in &self.launches {
            self.price = self.price.saturating_add(u128::from(world.price[offering]) * u128::from(count));
            let weight = world.weight[offering].saturating_mul(i128::from(count));
            self.weight = self.weight.saturating_add(weight);
        }
    }
    /// New machines by offering, whatever for.
    pub(super) fn by_offering(&self, offerings: usize) -> Vec<u64> {
        let mut out = alloc::vec![0; offerings];
        self.launches.iter().for_each(|((offering, _), n)| out[*offering] += n);
        out
    }
    /// How many of the new machines need room that is a last resort.
    pub(super) fn deferred(&self) -> u64 {
        let Some(mut preferred) = self.standing.supply.preferred() else { return 0 };
        let launches = self.launches.iter().filter(|((_, cause), _)| *cause != LaunchCause::Min);
        launches
            .map(|(&(offering, _), &n)| n - preferred.take_up_to(offering, n))
            .fold(0, u64::saturating_add)
    }
    pub(super) fn waits(&self, want: WantId) -> bool {
        self.left.contains_key(&want)
    }
    /// How much is missing of each want that waits, and of each minimum. A gang counts as one.
    pub(super) fn missing(&self) -> impl Iterator<Item = (WantId, u64)> {
        let count = |(&id, items): (&WantId, &Vec<Item>)| match id.0 {
            LaunchCause::Gang => (id, 1),
            _ => (id, items.iter().fold(0, |sum: u64, item| sum.saturating_add(item.left))),
        };
        let minimums =
            self.standing.lacks.iter().map(|(&offering, &count)| ((LaunchCause::Min, offering.0), count));
        minimums.chain(self.left.iter().map(count))
    }
    /// All of that together.
    pub(super) fn unplaced(&self) -> u64 {
        self.missing().fold(0, |sum, (_, count)| sum.saturating_add(count))
    }
    /// Does it place everything that `other` places?
    pub(super) fn places_all_of(&self, other: &Self) -> bool {
        let allowed: BTreeMap<WantId, u64> = other.missing().collect();
        self.missing().all(|(want, count)| allowed.get(&want).is_some_and(|allowed| count <= *allowed))
    }
    /// The requests that have a place.
    pub(super) fn served(&self, world: &World<'_>) -> Vec<Item> {
        let mut served = Vec::new();
        for (id, versions) in &world.wants {
            let missing = |n: usize| self.left.get(id).map_or(0, |left| left[n].left);
            let items = versions[0].iter().enumerate();
            served.extend(items.map(|(n, item)| Item { left: item.left - missing(n), ..*item }));
        }
        served
    }
}
