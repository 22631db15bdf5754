//! What a plan buys for tasks and placement groups, and how far that can be from the cheapest possible.

use super::bounds::Standing;
use super::fit::Ask;
use super::ledger::Ledger;
use super::pack::{Columns, MOST_REQUESTS, SEARCH};
use super::pass::Placed;
use super::world::World;
use crate::binpack::{self, Choice, Group, Kind};
use crate::quote::Quote;
use alloc::collections::BTreeMap;
use alloc::rc::Rc;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, Millis, OfferingIx, Price};

/// Of a plan that was made as if nothing were on its way, this includes the machines on their way.
#[derive(Clone)]
pub(super) struct Purchase {
    standing: Rc<Standing>,
    machines: u64,
    cost: Price,
    /// How many of each request are known to be on them.
    requests: BTreeMap<usize, u64>,
}

pub(super) const fn is_for_work(cause: LaunchCause) -> bool {
    matches!(cause, LaunchCause::Demand | LaunchCause::Gang)
}

impl Purchase {
    pub(super) fn within(standing: &Rc<Standing>) -> Self {
        Self { standing: Rc::clone(standing), machines: 0, cost: Price::ZERO, requests: BTreeMap::new() }
    }

    pub(super) fn launch(&mut self, world: &World<'_>, cause: LaunchCause, offering: OfferingIx, count: u64) {
        if is_for_work(cause) {
            self.machines = self.machines.saturating_add(count);
            self.cost += Price(world.price[offering]).times(count);
        }
    }

    /// Requests go to machines that are launched for this cause.
    pub(super) fn hold(&mut self, cause: LaunchCause, request: usize, count: u64) {
        if is_for_work(cause) {
            let held = self.requests.entry(request).or_default();
            *held = held.saturating_add(count).min(MOST_REQUESTS);
        }
    }

    pub(super) fn book(&mut self, world: &World<'_>, ledger: &Ledger, ask: &Ask, placed: &Placed) {
        placed.fresh.iter().for_each(|pick| self.launch(world, pick.cause(ask), pick.slot, pick.count));
        let earlier = placed
            .picks
            .iter()
            .filter_map(|pick| Some((ledger.slots[pick.slot].cause?, &pick.takes, pick.count)));
        for (cause, takes, machines) in
            earlier.chain(placed.fresh.iter().map(|pick| (pick.cause(ask), &pick.takes, pick.count)))
        {
            for &(item, each) in takes {
                self.hold(cause, ask.items[item].request, each.saturating_mul(machines));
            }
        }
    }

    /// The bound ignores preferences and strategies, which can only lower it.
    pub(super) fn quote(&self, world: &World<'_>) -> Quote {
        let (columns, offerings) =
            (Columns::of(world, self.requests.keys().copied()), OfferingIx::all(world.fresh.len()));
        let group = |(&request, &count): (&usize, &u64)| Group {
            ask: columns.needed(&world.requests.all[request].need),
            count,
            kinds: offerings
                .clone()
                .filter(|&offering| world.rank(request, world.fresh[offering].class).is_some())
                .collect(),
        };
        let kind = |offering: OfferingIx| Kind {
            has: columns.free(&world.fresh[offering].total),
            price: world.price[offering],
            room: self.standing.supply.left_in_offering(offering),
            ..Kind::default()
        };
        let ask = binpack::Ask {
            groups: &self.requests.iter().map(group).collect::<Vec<_>>(),
            kinds: &offerings.map(kind).collect::<Vec<_>>(),
            supply: &self.standing.supply,
            choice: Choice::Cost,
            search: Some(SEARCH),
        };
        let start = binpack::pack(&binpack::Ask { search: Some(Millis(0)), ..ask });
        let proven = (start.unplaced() == 0).then(|| binpack::quote(&ask, start.batches).0);
        let (bound, caveat) = proven.map_or((Price::ZERO, None), |quote| (quote.bound, quote.caveat));
        Quote { machines: self.machines, cost: self.cost, bound, caveat }
    }
}
