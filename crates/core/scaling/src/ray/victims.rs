//! Chooses what goes when there are too many machines: first those that do not exist yet, last those at work, never the
//! head.

use super::bounds::{Standing, is_free_to_go};
use super::score::share;
use super::world::World;
use crate::fleet::Stage;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// Candidates, the first to go in front. Of idle machines the dearest goes first.
pub(super) fn ranked(world: &World<'_>, candidates: &[usize]) -> Vec<usize> {
    let mut out: Vec<usize> = candidates.iter().copied().filter(|&n| is_free_to_go(world, n)).collect();
    out.sort_by_cached_key(|&n| {
        let stage = world.problem.machines[n].stage;
        (is_busy(world, n), stage, Reverse(idle_price(world, n)), Reverse(idle(world, n)), used(world, n))
    });
    out
}

fn idle_price(world: &World<'_>, n: usize) -> u64 {
    let is_idle = world.problem.machines[n].stage == Stage::Up && !is_busy(world, n);
    world.offering_of[n].filter(|_| is_idle).map_or(0, |offering| world.price[offering])
}

/// The first `over` of them. A machine at work is spared while one that is not can go, and of those first the
/// ones whose offering is above its minimum.
pub(super) fn choose(world: &World<'_>, standing: &Standing, ranked: &[usize], over: u64) -> Vec<usize> {
    let over = usize::try_from(over).unwrap_or(usize::MAX);
    let mut out: Vec<usize> = Vec::new();
    let mut have: Vec<u64> =
        OfferingIx::all(world.problem.offerings.len()).map(|p| standing.count(world, Some(p))).collect();
    for (busy, keep_minimum) in [(false, true), (false, false), (true, true), (true, false)] {
        for &n in ranked.iter().filter(|&&n| is_busy(world, n) == busy) {
            let offering = world.offering_of[n];
            let min = |p: OfferingIx| u64::from(world.problem.offerings[p].offering.min);
            let spare = offering.is_none_or(|p| have[p] > min(p));
            if out.len() < over && !out.contains(&n) && (spare || !keep_minimum) {
                out.push(n);
                offering.into_iter().for_each(|p| have[p] = have[p].saturating_sub(1));
            }
        }
    }
    out
}

/// Something runs on it.
pub(super) fn is_busy(world: &World<'_>, n: usize) -> bool {
    world.problem.machines[n].up.as_ref().is_some_and(|up| up.busy)
}

fn idle(world: &World<'_>, n: usize) -> u64 {
    world.problem.machines[n].up.as_ref().map_or(0, |up| up.idle.0)
}

/// The mean share of what is used, over everything that the machine has.
fn used(world: &World<'_>, n: usize) -> i128 {
    let Some(up) = &world.problem.machines[n].up else { return 0 };
    let shares = up.total.iter().filter(|(_, total)| total.as_ten_thousandths() > 0).map(|(name, total)| {
        let free = up.available.get(name).min(total);
        share((total - free).as_ten_thousandths(), total.as_ten_thousandths())
    });
    let (sum, count) = shares.fold((0, 0), |(sum, count), share| (sum + share, count + 1));
    if count == 0 { 0 } else { sum / count }
}
