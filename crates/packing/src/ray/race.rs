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
use core::cell::RefCell;
use core::cmp::Reverse;

/// Candidates that compete for requests.
pub(super) struct Race<'r, 'a> {
    world: &'r World<'a>,
    slots: &'r [Slot],
    supply: Vec<(usize, u64)>,
    /// What is left on the candidate that is being judged.
    scratch: RefCell<Vec<i128>>,
}

/// What a candidate would take.
#[derive(Default)]
struct Offer {
    takes: Takes,
    /// Changes with every new judgement; an entry of the queue with another number is void.
    version: u32,
}

type Queue = BinaryHeap<(Score, Reverse<u32>, u32)>;

impl<'r, 'a> Race<'r, 'a> {
    pub(super) fn new(world: &'r World<'a>, slots: &'r [Slot], supply: Vec<(usize, u64)>) -> Self {
        Self { world, slots, supply, scratch: RefCell::default() }
    }

    /// Runs until nobody can take anything. `grant` says how many of so many machines of a slot can be had.
    pub(super) fn run(
        &mut self,
        ask: &mut Ask,
        mut grant: impl FnMut(usize, u64) -> u64,
        picks: &mut Vec<Pick>,
    ) {
        let mut offers: Vec<Offer> = self.supply.iter().map(|_| Offer::default()).collect();
        let mut queue = Queue::new();
        // For each item who takes how many of it, at most `most` of them at once.
        let mut takers: Vec<Vec<usize>> = ask.items.iter().map(|_| Vec::new()).collect();
        let mut most: Vec<u64> = alloc::vec![0; ask.items.len()];
        for (n, offer) in offers.iter_mut().enumerate() {
            self.judge(n, ask, offer, &mut queue, &mut takers, &mut most);
        }
        while let Some((best, Reverse(n), version)) = queue.pop() {
            let n = n as usize;
            if offers[n].version != version {
                continue;
            }
            let (slot, supply) = self.supply[n];
            let count = grant(slot, steady(&offers[n].takes, ask, &most).min(supply));
            if count == 0 {
                continue;
            }
            for &(item, takes) in &offers[n].takes {
                ask.items[item].left -= takes * count;
            }
            if offers[n].takes.iter().any(|&(item, _)| ask.items[item].left == 0) {
                ask.refresh(self.world);
            }
            picks.push(Pick { slot, count, takes: offers[n].takes.clone() });
            self.supply[n].1 -= count;
            if self.supply[n].1 > 0 {
                queue.push((best, Reverse(n as u32), version));
            } else {
                offers[n].version = offers[n].version.wrapping_add(1);
                offers[n].takes.clear();
            }
            let taken = picks.last().map(|pick| pick.takes.clone()).unwrap_or_default();
            self.review(&taken, ask, &mut offers, &mut queue, &mut takers, &mut most);
        }
    }

    /// Judges those again that counted on more of a request than is left.
    fn review(
        &self,
        taken: &Takes,
        ask: &Ask,
        offers: &mut [Offer],
        queue: &mut Queue,
        takers: &mut [Vec<usize>],
        most: &mut [u64],
    ) {
        for &(item, _) in taken {
            let left = ask.items[item].left;
            if left >= most[item] {
                continue;
            }
            let takes = |offer: &Offer| offer.takes.iter().find(|(i, _)| *i == item).map_or(0, |(_, n)| *n);
            let (stale, fine): (Vec<_>, Vec<_>) =
                core::mem::take(&mut takers[item]).into_iter().partition(|&n| takes(&offers[n]) > left);
            most[item] = fine.iter().map(|&n| takes(&offers[n])).max().unwrap_or(0);
            takers[item] = fine.into_iter().filter(|&n| takes(&offers[n]) > 0).collect();
            takers[item].sort_unstable();
            takers[item].dedup();
            for n in stale {
                if takes(&offers[n]) > left {
                    self.judge(n, ask, &mut offers[n], queue, takers, most);
                }
            }
        }
    }

    fn judge(
        &self,
        n: usize,
        ask: &Ask,
        offer: &mut Offer,
        queue: &mut Queue,
        takers: &mut [Vec<usize>],
        most: &mut [u64],
    ) {
        offer.version = offer.version.wrapping_add(1);
        let slot = &self.slots[self.supply[n].0];
        let spec = spec(self.world, slot.kind);
        let mut scratch = self.scratch.borrow_mut();
        let free: &mut Vec<i128> = &mut scratch;
        free.clone_from(&slot.free);
        fill(self.world, ask, spec.class, free, &mut offer.takes);
        if offer.takes.is_empty() || self.supply[n].1 == 0 {
            return;
        }
        for &(item, takes) in &offer.takes {
            takers[item].push(n);
            most[item] = most[item].max(takes);
        }
        let mark = Mark::with(self.world, slot, spec, ask, &offer.takes);
        let has_gpu = self.world.names.gpu.is_some_and(|gpu| spec.total[gpu] > 0);
        let idle_custom = match slot.kind {
            Kind::Fresh(pool) => self.world.has_idle_custom(pool, mark.touched, mark.elsewhere),
            Kind::Known(_) => false,
        };
        let filled = Filled {
            spec,
            free,
            label: mark.label,
            suits: !idle_custom,
            gpu_ok: !self.world.problem.conserve_gpu || !has_gpu || mark.gpu,
            touched: mark.touched,
        };
        queue.push((score(&filled), Reverse(n as u32), offer.version));
    }
}

/// How many machines may take the same before any candidate would have to be judged again.
fn steady(takes: &Takes, ask: &Ask, most: &[u64]) -> u64 {
    let spare = |&(item, n): &(usize, u64)| ask.items[item].left.saturating_sub(most[item]) / n;
    takes
        .iter()
        .map(spare)
        .min()
        .unwrap_or(0)
        .saturating_add(1)
        .min(takes.iter().map(|&(item, n)| ask.items[item].left / n).min().unwrap_or(1))
}
