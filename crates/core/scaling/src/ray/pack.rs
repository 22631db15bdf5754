//! New machines for requests at the lowest price, packed in the way that pods are.

use super::fit::{Ask, fits};
use super::pass::Pick;
use super::world::World;
use crate::binpack::{self, Batch, Choice, Group, Kind};
use crate::supply::Supply;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::{Millis, OfferingIx};

/// The time to improve one packing. A decision makes several.
pub(super) const SEARCH: Millis = Millis(200);
/// Equal requests beyond this many wait for the next turn, so that sums stay within 64 bits.
pub(super) const MOST_REQUESTS: u64 = 1 << 40;
/// Amounts are brought below this power of two, for the same reason.
const AMOUNT_BITS: u32 = 50;

/// Machines for what is left in `ask`, taken from `supply`. A request goes to the offerings that suit it best;
/// the next best have their turn once those are full.
pub(super) fn pack(world: &World<'_>, supply: &mut Supply, ask: &mut Ask) -> Vec<Pick<OfferingIx>> {
    let mut picks = Vec::new();
    loop {
        let batches = turn(world, supply, ask);
        if batches.is_empty() {
            return picks;
        }
        for Batch { kind: slot, count, holds: takes } in batches {
            supply.take(slot, count);
            takes.iter().for_each(|&(item, each)| ask.items[item].left -= each * count);
            picks.push(Pick { slot, count, takes });
        }
        ask.refresh(world);
    }
}

/// Batches by offering and item.
fn turn(world: &World<'_>, supply: &Supply, ask: &Ask) -> Vec<Batch> {
    let items: Vec<usize> = (0..ask.items.len()).filter(|&item| ask.items[item].left > 0).collect();
    let mut offerings: Vec<OfferingIx> =
        OfferingIx::all(world.fresh.len()).filter(|&offering| supply.left(offering) > 0).collect();
    if items.is_empty() || offerings.is_empty() {
        return Vec::new();
    }
    // Of equals the first is taken.
    offerings.sort_by_key(|&offering| Reverse(world.fresh[offering].standing));
    let columns = Columns::of(world, items.iter().map(|&item| ask.items[item].request));
    // One machine takes all of them.
    let needs_nothing = |item: usize| world.requests.all[ask.items[item].request].need.is_empty();
    let group = |&item: &usize| {
        let request = ask.items[item].request;
        let suits = |&offering: &OfferingIx| {
            let spec = &world.fresh[offering];
            let fits = fits(&world.requests.all[request], &spec.total);
            let rank = world.rank(request, spec.class).filter(|_| fits)?;
            let asked = world.requests.all[request].mask;
            // With prices, work may share the machines of those that need the accelerators.
            let wastes_accelerators = !world.has_prices && world.has_idle_accelerators(offering, asked);
            Some((
                rank,
                wastes_accelerators,
                world.has_idle_custom(offering, asked, world.elsewhere[request]),
            ))
        };
        let best = offerings.iter().filter_map(suits).min();
        Group {
            ask: columns.needed(&world.requests.all[request].need),
            count: if needs_nothing(item) { 1 } else { ask.items[item].left.min(MOST_REQUESTS) },
            kinds: OfferingIx::all(offerings.len())
                .filter(|&n| best.is_some() && suits(&offerings[n]) == best)
                .collect(),
        }
    };
    let groups: Vec<Group> = items.iter().map(group).collect();
    let kind = |(n, &offering): (usize, &OfferingIx)| Kind {
        has: columns.free(&world.fresh[offering].total),
        price: world.cost(offering),
        room: supply.left_in_offering(offering),
        // Offerings that cost the same are filled one after the other.
        priority: n as i32,
        is_last_resort: false,
        here: 0,
    };
    let kinds: Vec<Kind> = offerings.iter().enumerate().map(kind).collect();
    let packed = binpack::pack(&binpack::Ask {
        groups: &groups,
        kinds: &kinds,
        supply: &supply.of_offerings(&offerings),
        choice: Choice::Cost,
        search: Some(if world.has_prices { SEARCH } else { Millis(0) }),
    });
    let mut batches = packed.batches;
    for batch in &mut batches {
        batch.kind = offerings[batch.kind];
        for (group, count) in &mut batch.holds {
            *group = items[*group];
            if needs_nothing(*group) {
                *count = ask.items[*group].left;
            }
        }
    }
    batches
}

/// The resources that are asked for, CPU and memory first, with the bits that are too fine to count.
pub(super) struct Columns(Vec<(usize, u32)>);

impl Columns {
    pub(super) fn of(world: &World<'_>, requests: impl Iterator<Item = usize>) -> Self {
        let needs = requests.flat_map(|request| &world.requests.all[request].need);
        let mut resources: Vec<usize> = needs.map(|(resource, _)| *resource).collect();
        resources.sort_unstable();
        resources.dedup();
        let first = [world.names.get("CPU"), world.names.get("memory")];
        resources.sort_by_key(|&r| first.iter().position(|&one| one == Some(r)).unwrap_or(first.len()));
        let too_fine = |r: usize| {
            let most = world.fresh.iter().map(|spec| spec.total[r]).max().unwrap_or(0);
            (i128::BITS - most.leading_zeros()).saturating_sub(AMOUNT_BITS)
        };
        Self(resources.into_iter().map(|r| (r, too_fine(r))).collect())
    }

    pub(super) fn free(&self, total: &[i128]) -> Vec<i64> {
        self.0.iter().map(|&(r, bits)| (total[r] >> bits) as i64).collect()
    }

    /// Rounded up.
    pub(super) fn needed(&self, need: &[(usize, i128)]) -> Vec<i64> {
        let amount = |r: usize| need.iter().find(|(one, _)| *one == r).map_or(0, |(_, amount)| *amount);
        let up = |&(r, bits): &(usize, u32)| {
            let amount = amount(r);
            let rounded = (amount >> bits) + i128::from(amount & ((1 << bits) - 1) != 0);
            rounded.min(1 << (AMOUNT_BITS + 1)) as i64
        };
        self.0.iter().map(up).collect()
    }
}
