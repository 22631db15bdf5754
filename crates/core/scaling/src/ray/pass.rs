//! One pass of placing: first on the machines that exist, then on those that may be launched.

use super::book::cheapen;
use super::fit::{Ask, Takes};
use super::ledger::{FillOrder, Kind, Ledger, Slot};
use super::pack::pack;
use super::race::race;
use super::run::Way;
use super::search;
use super::world::{Spec, World};
use crate::supply::Supply;
use alloc::vec::Vec;
use ostler_model::{LaunchCause, OfferingIx};

/// `count` machines of a slot take the same. Machines that are yet to be launched have an offering in place of a slot.
pub(super) struct Pick<Slot = usize> {
    pub(super) slot: Slot,
    pub(super) count: u64,
    pub(super) takes: Takes,
}

impl<Slot> Pick<Slot> {
    /// What new machines are launched for. Those for a floor or a gang are launched all at once.
    pub(super) fn cause(&self, ask: &Ask) -> LaunchCause {
        ask.causes(&self.takes).min().unwrap_or(LaunchCause::Demand)
    }
}

/// What a pass found; nothing is booked yet.
#[derive(Default)]
pub(super) struct Placed {
    /// On machines that exist, best first.
    pub(super) picks: Vec<Pick>,
    /// On machines to launch.
    pub(super) fresh: Vec<Pick<OfferingIx>>,
}

impl Placed {
    pub(super) fn nodes(&self) -> u64 {
        let counts = self.picks.iter().map(|pick| pick.count).chain(self.fresh.iter().map(|pick| pick.count));
        counts.fold(0, u64::saturating_add)
    }

    pub(super) fn cost(&self, world: &World<'_>) -> u128 {
        self.fresh.iter().map(|pick| u128::from(world.cost(pick.slot)) * u128::from(pick.count)).sum()
    }
}

/// The spec behind a slot.
pub(super) fn spec<'w>(world: &'w World<'_>, kind: Kind) -> &'w Spec {
    match kind {
        Kind::Known(n) => &world.specs[n],
        Kind::Fresh(n) => &world.fresh[n],
    }
}

/// Places what it can of `ask` and leaves the rest in it. New machines come from `supply`, if there is one.
pub(super) fn place(
    world: &World<'_>,
    way: Way,
    ledger: &Ledger,
    ask: &mut Ask,
    supply: Option<&Supply>,
) -> Placed {
    let mut placed = Placed::default();
    // Machines at work come first: what waits can start there at once. So what was launched for the rest is found to
    // suffice for it in the next decision.
    let mut orders: Vec<FillOrder> = ledger.slots.iter().map(|slot| slot.order).collect();
    orders.sort_unstable();
    orders.dedup();
    for order in orders {
        let of_order = |(n, slot): (usize, &Slot)| (slot.order == order).then_some((n, slot.count));
        let candidates = ledger.slots.iter().enumerate().filter_map(of_order).collect();
        placed.picks.extend(race(world, &ledger.slots, candidates, ask, |_, count| count));
    }
    let Some(whole) = supply.filter(|_| !ask.is_done()) else { return placed };
    let (rest, mut supply) = (ask.clone(), whole.clone());
    if let Some(mut preferred) = supply.preferred() {
        placed.fresh = launch(world, way, &mut preferred, ask);
        take_back_idle_accelerators(world, &mut placed.fresh, ask);
        placed.fresh.iter().for_each(|pick| supply.take(pick.slot, pick.count));
    }
    placed.fresh.extend(launch(world, way, &mut supply, ask));
    if !ask.is_done()
        && let Some(found) = search::place(world, &[], &rest, whole)
    {
        placed.fresh = found.fresh;
        ask.items.iter_mut().for_each(|item| item.left = 0);
    }
    placed
}

/// A last resort is better than accelerators that nothing asks for, so the work of such machines is placed again.
fn take_back_idle_accelerators(world: &World<'_>, fresh: &mut Vec<Pick<OfferingIx>>, ask: &mut Ask) {
    for pick in core::mem::take(fresh) {
        let requests = pick.takes.iter().map(|&(item, _)| &world.requests.all[ask.items[item].request]);
        let touched = requests.fold(0, |mask, request| mask | request.mask);
        if !world.has_idle_accelerators(pick.slot, touched) {
            fresh.push(pick);
            continue;
        }

        for (item, each) in pick.takes {
            ask.items[item].left += each * pick.count;
        }
    }
    ask.refresh(world);
}

/// Takes new machines from the supply. Exchanging them for cheaper ones may leave room for more.
pub(super) fn launch(
    world: &World<'_>,
    way: Way,
    supply: &mut Supply,
    ask: &mut Ask,
) -> Vec<Pick<OfferingIx>> {
    let mut fresh = Vec::new();
    while !ask.is_done() {
        let picks = if way == Way::Packed && ask.items.iter().all(|item| item.apart.is_none()) {
            pack(world, supply, ask)
        } else {
            let offerings = OfferingIx::all(world.fresh.len());
            let slots: Vec<Slot> = offerings
                .clone()
                .map(|offering| Slot::fresh(world, offering, 1, LaunchCause::Demand))
                .collect();
            let candidates =
                offerings.map(|offering| (offering.0, supply.left(offering))).filter(|(_, left)| *left > 0);
            race(world, &slots, candidates.collect(), ask, |offering, count| {
                supply.take_up_to(offering, count)
            })
        };
        if picks.is_empty() {
            break;
        }
        fresh.extend(cheapen(world, supply, ask, picks));
    }
    fresh
}
