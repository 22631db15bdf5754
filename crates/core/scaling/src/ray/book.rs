//! Books what a pass found: machines give what is taken, new machines join the ledger.

use super::fit::{Ask, Takes};
use super::ledger::{Kind, Ledger, Slot};
use super::mark::Mark;
use super::pass::{Pick, Placed, spec};
use super::plan::Need;
use super::world::World;
use crate::supply::Supply;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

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
    let of = |class: usize, takes: &[(usize, u64)], count: u64| -> u64 {
        let each = takes.iter().map(|&(item, n)| {
            u64::from(world.rank(ask.items[item].request, class).unwrap_or(0)).saturating_mul(n)
        });
        each.fold(0, u64::saturating_add).saturating_mul(count)
    };
    let old = placed
        .picks
        .iter()
        .map(|pick| of(spec(world, ledger.slots[pick.slot].kind).class, &pick.takes, pick.count));
    let new = placed
        .fresh
        .iter()
        .map(|pick| of(spec(world, Kind::Fresh(pick.slot)).class, &pick.takes, pick.count));
    old.chain(new).fold(0, u64::saturating_add)
}

/// Exchanges each new machine for the cheapest that takes the same. The machines have been taken from `supply`.
pub(super) fn cheapen(
    world: &World<'_>,
    supply: &mut Supply,
    ask: &Ask,
    fresh: Vec<Pick<OfferingIx>>,
) -> Vec<Pick<OfferingIx>> {
    let mut out: Vec<Pick<OfferingIx>> = Vec::new();
    for mut pick in fresh {
        while pick.count > 0 {
            supply.give_back(pick.slot, pick.count);
            let offering = cheaper(world, supply, ask, &pick).unwrap_or(pick.slot);
            let mut count =
                if offering == pick.slot { pick.count } else { pick.count.min(supply.left(offering)) };
            // The machines that are not exchanged need their share of the limits too.
            let fits = |count| supply.allows([(offering, count), (pick.slot, pick.count - count)]);
            let offering = if count == pick.count || fits(count) { offering } else { pick.slot };
            if offering == pick.slot {
                count = pick.count;
            }
            pick.count -= count;
            supply.take(offering, count);
            supply.take(pick.slot, pick.count);
            out.push(Pick { slot: offering, count, takes: pick.takes.clone() });
        }
    }
    out
}

/// The cheapest offering of which a machine takes the same, if there is a cheaper one. Among offerings that
/// have the same of all that is requested, `priority` comes before the price.
pub(super) fn cheaper(
    world: &World<'_>,
    supply: &Supply,
    ask: &Ask,
    pick: &Pick<OfferingIx>,
) -> Option<OfferingIx> {
    let mut need = alloc::vec![0_i128; world.names.len()];
    let (mut touched, mut elsewhere) = (0, true);
    for &(item, n) in &pick.takes {
        let number = ask.items[item].request;
        let request = &world.requests.all[number];
        request.need.iter().for_each(|&(r, a)| need[r] += a * i128::from(n));
        touched |= request.mask;
        elsewhere &= world.elsewhere[number];
    }
    let cost = |offering: OfferingIx| {
        let idle = world.has_idle_accelerators(offering, touched);
        let custom = world.has_idle_custom(offering, touched, elsewhere);
        (idle, custom, world.price[offering], world.weight[offering])
    };
    let as_good = |offering: OfferingIx| {
        pick.takes.iter().all(|&(item, _)| {
            let rank =
                |offering: OfferingIx| world.rank(ask.items[item].request, world.fresh[offering].class);
            rank(offering).is_some_and(|r| Some(r) <= rank(pick.slot))
        })
    };
    let fits = |offering: OfferingIx| {
        need.iter().zip(&world.fresh[offering].total).all(|(need, total)| need <= total)
    };
    let usable = OfferingIx::all(world.fresh.len())
        .filter(|&offering| fits(offering) && supply.left(offering) > 0 && as_good(offering));
    let cheapest = usable
        .clone()
        .filter(|&offering| cost(offering) < cost(pick.slot))
        .min_by_key(|&offering| cost(offering))
        .unwrap_or(pick.slot);

    let outranks = |&other: &OfferingIx| {
        let (theirs, own) = (&world.fresh[other], &world.fresh[cheapest]);
        world.priority(other) > world.priority(cheapest)
            && theirs.standing > own.standing
            && theirs.has & !own.has & (world.names.custom | world.names.accelerators()) == 0
            && (0..need.len())
                .all(|resource| need[resource] == 0 || theirs.total[resource] == own.total[resource])
    };
    let preferred = world.has_priorities().then(|| {
        usable.filter(outranks).min_by_key(|&offering| (Reverse(world.priority(offering)), cost(offering)))
    });
    Some(preferred.flatten().unwrap_or(cheapest)).filter(|&offering| offering != pick.slot)
}
