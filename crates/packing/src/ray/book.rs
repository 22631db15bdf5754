//! Books what a pass found: machines give what is taken, new machines join the ledger.

use super::fit::{Ask, Takes};
use super::ledger::{Kind, Ledger, Slot};
use super::mark::Mark;
use super::pass::{Pick, Placed, spec};
use super::plan::Need;
use super::world::World;
use crate::supply::Supply;
use alloc::vec::Vec;

/// Books `placed`. Machines with something new on them come first, in the order in which they were chosen, then
/// the untouched, then the new ones: Ray's order, which decides ties of later passes.
pub(super) fn book(world: &World<'_>, ledger: &mut Ledger, needed: &mut [Need], ask: &Ask, placed: &Placed) {
    let mut slots = core::mem::take(&mut ledger.slots);
    let mut next: Vec<Slot> = Vec::with_capacity(slots.len() + placed.picks.len() + placed.fresh.len());
    for pick in &placed.picks {
        let taken = split(&mut slots[pick.slot], pick.count);
        let need = ask.causes(&pick.takes).map(Need::of).fold(Need::Nobody, Need::max);
        taken.machines().iter().for_each(|&machine| needed[machine] = needed[machine].max(need));
        next.push(with(world, taken, ask, &pick.takes));
    }
    next.extend(slots.into_iter().filter(|slot| slot.count > 0));
    for pick in &placed.fresh {
        let slot = Slot::fresh(world, pick.slot, pick.count, pick.cause(ask));
        ledger.supply.take(pick.slot, pick.count);
        next.push(with(world, slot, ask, &pick.takes));
    }
    ledger.slots = next;
}

/// The first `count` machines of a slot as a slot of their own.
fn split(slot: &mut Slot, count: u64) -> Slot {
    let mut taken = slot.clone();
    taken.count = count;
    slot.count -= count;
    if !slot.members.is_empty() {
        slot.first += usize::try_from(count).unwrap_or(0);
    }
    taken
}

fn with(world: &World<'_>, mut slot: Slot, ask: &Ask, takes: &Takes) -> Slot {
    slot.mark = Mark::with(world, &slot, spec(world, slot.kind), ask, takes);
    for &(item, n) in takes {
        for &(r, amount) in &world.requests.all[ask.items[item].request].need {
            slot.free[r] -= amount * i128::from(n);
        }
    }
    slot
}

/// How many preferred label selectors were passed over for what was placed.
pub(super) fn passed_over(world: &World<'_>, ledger: &Ledger, ask: &Ask, placed: &Placed) -> u64 {
    let of = |class: usize, pick: &Pick| -> u64 {
        let each = pick.takes.iter().map(|&(item, n)| {
            u64::from(world.rank(ask.items[item].request, class).unwrap_or(0)).saturating_mul(n)
        });
        each.fold(0, u64::saturating_add).saturating_mul(pick.count)
    };
    let old = placed.picks.iter().map(|pick| of(spec(world, ledger.slots[pick.slot].kind).class, pick));
    let new = placed.fresh.iter().map(|pick| of(spec(world, Kind::Fresh(pick.slot)).class, pick));
    old.chain(new).fold(0, u64::saturating_add)
}

/// Exchanges each new machine for the cheapest that takes the same. The machines have been taken from `supply`.
pub(super) fn cheapen(world: &World<'_>, supply: &mut Supply, ask: &Ask, fresh: Vec<Pick>) -> Vec<Pick> {
    let mut out: Vec<Pick> = Vec::new();
    for mut pick in fresh {
        while pick.count > 0 {
            supply.give_back(pick.slot, pick.count);
            let pool = cheaper(world, supply, ask, &pick).unwrap_or(pick.slot);
            let mut count = if pool == pick.slot { pick.count } else { pick.count.min(supply.left(pool)) };
            // The machines that are not exchanged need their share of the limits too.
            let fits = |count| supply.allows([(pool, count), (pick.slot, pick.count - count)]);
            let pool = if count == pick.count || fits(count) { pool } else { pick.slot };
            if pool == pick.slot {
                count = pick.count;
            }
            pick.count -= count;
            supply.take(pool, count);
            supply.take(pick.slot, pick.count);
            out.push(Pick { slot: pool, count, takes: pick.takes.clone() });
        }
    }
    out
}

/// The cheapest pool of which a machine takes the same, if there is a cheaper one.
pub(super) fn cheaper(world: &World<'_>, supply: &Supply, ask: &Ask, pick: &Pick) -> Option<usize> {
    let mut need = alloc::vec![0_i128; world.names.len()];
    let (mut touched, mut elsewhere) = (0, true);
    for &(item, n) in &pick.takes {
        let number = ask.items[item].request;
        let request = &world.requests.all[number];
        request.need.iter().for_each(|&(r, a)| need[r] += a * i128::from(n));
        touched |= request.mask;
        elsewhere &= world.elsewhere[number];
    }
    let cost = |pool: usize| {
        let idle = world.has_idle_accelerators(pool, touched);
        let custom = world.has_idle_custom(pool, touched, elsewhere);
        (idle && !world.has_prices, custom, world.price[pool], idle, world.weight[pool])
    };
    let as_good = |pool: usize| {
        pick.takes.iter().all(|&(item, _)| {
            let rank = |pool: usize| world.rank(ask.items[item].request, world.fresh[pool].class);
            rank(pool).is_some_and(|r| Some(r) <= rank(pick.slot))
        })
    };
    let fits = |pool: usize| need.iter().zip(&world.fresh[pool].total).all(|(need, total)| need <= total);
    let now = cost(pick.slot);
    let others = (0..world.fresh.len()).filter(|&pool| cost(pool) < now && supply.left(pool) > 0);
    others.filter(|&pool| fits(pool) && as_good(pool)).min_by_key(|&pool| cost(pool))
}
