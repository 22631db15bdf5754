//! Cheaper plans and lower bounds by linear programming. `docs/internals/adr/0011-column-generation.md` explains the method.
//!
//! Floats only propose loads: whether they fit, and which plan is cheaper, is decided with integers.

mod knapsack;
mod relaxation;
mod rounding;
mod simplex;

pub(super) use rounding::improve;

use super::fill::{HIGHEST_PRICE, Scene, gcd};
use super::{Ask, Batch, Packed, exact};
use crate::quote::{Caveat, Quote};
use alloc::vec::Vec;
use ostler_model::{OfferingIx, Price};
use relaxation::Relaxation;

/// The simplex method needs the square of this in memory, and about the cube in time.
const MOST_GROUPS: usize = 300;
/// The search ends once it is this close to the bound.
const GAP: f64 = 0.001;
/// Measured on a slow virtual machine.
const STEPS_PER_MS: u64 = 500_000;

/// Work, counted instead of timed so that plans are the same on every machine.
pub(super) struct Steps {
    used: u64,
    most: u64,
}

impl Steps {
    /// Little can be saved on few requests, so each gets 2 ms at most.
    pub(super) fn of(ask: &Ask<'_>) -> Self {
        let requests = ask.groups.iter().map(|group| group.count).fold(0, u64::saturating_add);
        Self {
            used: 0,
            most: ask
                .search
                .unwrap_or_default()
                .0
                .min(requests.saturating_mul(2))
                .saturating_mul(STEPS_PER_MS),
        }
    }

    fn spend(&mut self, steps: usize) {
        self.used += steps as u64;
    }

    const fn left(&self) -> u64 {
        self.most.saturating_sub(self.used)
    }
}

/// Why no cheaper plan is looked for.
fn obstacle(scene: &Scene<'_>) -> Option<Caveat> {
    let by_price = scene.usable().find_map(|kind| match scene.ask.kinds[kind].price {
        0 => Some(Caveat::MissingPrice),
        _ if scene.kinds[kind].price == HIGHEST_PRICE => Some(Caveat::AbsurdPrice),
        _ => None,
    });
    by_price.or((scene.ask.groups.len() > MOST_GROUPS).then_some(Caveat::TooLarge))
}

/// The cost of a plan that holds all of `ask`, with a lower bound. Also returns what proves the bound: a value for one
/// request of each group, then the most value that each kind holds, in millionths of a price.
pub(crate) fn quote(ask: &Ask<'_>, batches: Vec<Batch>) -> (Quote, Vec<u64>) {
    let plan = Packed { batches, left: Vec::new() };
    let mut scene = Scene::of(ask, false);
    scene.only(ask, |_| true);
    let cost = Price(u64::try_from(plan.price(ask.kinds)).unwrap_or(u64::MAX));
    let mut quote = Quote { machines: plan.machines(), cost, bound: Price::ZERO, caveat: obstacle(&scene) };
    if matches!(quote.caveat, Some(Caveat::MissingPrice | Caveat::AbsurdPrice)) {
        return (quote, Vec::new());
    }
    let (supply, steps) = (ask.room(), &mut Steps::of(ask));
    let all = Packed { batches: Vec::new(), left: ask.groups.iter().map(|group| group.count).collect() };
    let mut lp = Relaxation::of(&scene, &supply, &plan.batches, 0.0, steps);
    let rates = scene.usable().map(|k| ask.kinds[k].price as f64 / scene.kinds[k].price as f64);
    let unit = lp.unit * rates.reduce(f64::min).unwrap_or(1.0);
    if quote.caveat.is_none() {
        lp.restrict(&all.left, &supply, &plan.batches);
        let finished = lp.solve(cost.0 as f64 / unit * GAP / 2.0, u64::MAX, steps);
        quote.caveat = (!finished).then_some(Caveat::OutOfTime);
    }
    // Every total is a multiple of what divides all prices.
    let coin = scene.usable().map(|kind| ask.kinds[kind].price).fold(0, gcd).max(1);
    quote.bound = Price(coin).times(((lp.bound() * unit * (1.0 - 1e-9)) as u64).div_ceil(coin));
    if quote.bound < cost
        && let Some((best, _, true)) = exact::best(&scene, &supply, &all)
    {
        (quote.bound, quote.caveat) = (Price(best.price(ask.kinds) as u64), None);
    }
    let ceilings =
        OfferingIx::all(ask.kinds.len()).map(|kind| lp.column((kind, Vec::new())).reduced_cost(&lp.proof));
    let values = lp.proof.iter().copied().take(ask.groups.len());
    (quote, values.chain(ceilings).map(|value| (value * unit * 1e6) as u64).collect())
}
