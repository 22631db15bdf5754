//! Machines compete for requests: the best one takes what it can, then the next.
//!
//! What a candidate would take stays true until fewer are left of a request than it takes. So each is judged once,
//! and again only then, and one that stays the best takes many times in one step.

use super::fit::{Ask, Takes, fill};
use super::ledger::{Kind, Slot};
use super::mark::Mark;
use super::pass::{Pick, spec};
use super::score::{Filled, Score, score};
use super::world::World;
use alloc::collections::BinaryHeap;
use alloc::vec::Vec;
use core::cmp::Reverse;

struct Race<'r, 'a> {
    world: &'r World<'a>,
    slots: &'r [Slot],
    offers: Vec<Offer>,
    queue: BinaryHeap<(Score, Reverse<u32>, u32)>,
    /// By item: the offers that take some of it.
    takers: Vec<Vec<usize>>,
    /// By item: the most that one of those takes.
    most: Vec<u64>,
    /// What is left on the candidate that is being judged.
    free: Vec<i128>,
}

/// What each of `count` machines of a slot would take.
struct Offer {
    slot: usize,
    count: u64,
    takes: Takes,
    /// Changes with every new judgement; an entry of the queue with another number is void.
    version: u32,
}

/// Runs until no candidate, a slot and a count, can take anything. `grant` says how many of so many machines of a slot
/// can be had.
pub(super) fn race<Ix: From<usize>>(
    world: &World<'_>,
    slots: &[Slot],
    candidates: Vec<(usize, u64)>,
    ask: &mut Ask,
    mut grant: impl FnMut(Ix, u64) -> u64,
) -> Vec<Pick<Ix>> {
    let offer = |(slot, count)| Offer { slot, count, takes: Vec::new(), version: 0 };
    let offers = candidates.into_iter().map(offer).collect();
    let (takers, most) = (alloc::vec![Vec::new(); ask.items.len()], alloc::vec![0; ask.items.len()]);
    let mut race = Race { world, slots, offers, queue: BinaryHeap::new(), takers, most, free: Vec::new() };
    (0..race.offers.len()).for_each(|n| race.judge(n, ask));
    let mut picks = Vec::new();
    while let Some(entry @ (_, Reverse(n), version)) = race.queue.pop() {
        let offer = &mut race.offers[n as usize];
        if offer.version != version {
            continue;
        }
        let count = grant(offer.slot.into(), steady(&offer.takes, ask, &race.most).min(offer.count));
        if count == 0 {
            continue;
        }
        let pick = Pick { slot: offer.slot.into(), count, takes: offer.takes.clone() };
        pick.takes.iter().for_each(|&(item, takes)| ask.items[item].left -= takes * count);
        if pick.takes.iter().any(|&(item, _)| ask.items[item].left == 0) {
            ask.refresh(world);
        }
        offer.count -= count;
        if offer.count > 0 {
            race.queue.push(entry);
        } else {
            offer.takes.clear();
        }
        pick.takes.iter().for_each(|&(item, _)| race.review(item, ask));
        picks.push(pick);
    }
    picks
}

impl Race<'_, '_> {
    /// Judges those again that counted on more of an item than is left.
    fn review(&mut self, item: usize, ask: &Ask) {
        let left = ask.items[item].left;
        if left >= self.most[item] {
            return;
        }
        let takes = |n: usize| self.offers[n].takes.iter().find(|(i, _)| *i == item).map_or(0, |(_, n)| *n);
        let mut takers = core::mem::take(&mut self.takers[item]);
        takers.sort_unstable();
        takers.dedup();
        let (stale, fine): (Vec<_>, Vec<_>) =
            takers.into_iter().filter(|&n| takes(n) > 0).partition(|&n| takes(n) > left);
        self.most[item] = fine.iter().map(|&n| takes(n)).max().unwrap_or(0);
        self.takers[item] = fine;
        stale.into_iter().for_each(|n| self.judge(n, ask));
    }

    fn judge(&mut self, n: usize, ask: &Ask) {
        let (offer, free) = (&mut self.offers[n], &mut self.free);
        offer.version = offer.version.wrapping_add(1);
        let slot = &self.slots[offer.slot];
        let spec = spec(self.world, slot.kind);
        free.clone_from(&slot.free);
        fill(self.world, ask, spec.class, free, &mut offer.takes);
        if offer.takes.is_empty() || offer.count == 0 {
            return;
        }
        for &(item, takes) in &offer.takes {
            self.takers[item].push(n);
            self.most[item] = self.most[item].max(takes);
        }
        let mark = Mark::with(self.world, slot, spec, ask, &offer.takes);
        let has_gpu = self.world.names.gpu.is_some_and(|gpu| spec.total[gpu] > 0);
        let (idle_accelerators, idle_custom) = match slot.kind {
            Kind::Fresh(offering) => (
                self.world.has_idle_accelerators(offering, mark.touched),
                self.world.has_idle_custom(offering, mark.touched, mark.elsewhere),
            ),
            Kind::Known(_) => (self.world.problem.conserve_gpu && has_gpu, false),
        };
        let filled = Filled {
            spec,
            free,
            label: mark.label,
            suits: !idle_custom,
            gpu_ok: !idle_accelerators || mark.gpu,
            touched: mark.touched,
        };
        self.queue.push((score(&filled), Reverse(n as u32), offer.version));
    }
}

/// How many machines may take the same before any candidate would have to be judged again.
fn steady(takes: &Takes, ask: &Ask, most: &[u64]) -> u64 {
    let spare = |&(item, n): &(usize, u64)| ask.items[item].left.saturating_sub(most[item]) / n;
    let possible = takes.iter().map(|&(item, n)| ask.items[item].left / n).min().unwrap_or(1);
    takes.iter().map(spare).min().unwrap_or(0).saturating_add(1).min(possible)
}
