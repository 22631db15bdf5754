//! Finds the cheapest new machines for requests that do not depend on each other.
//!
//! Equal requests form a [`Group`] and equal machines a [`Batch`], so only variety takes time. [`dual_prices`] gives each
//! request a worth: a machine is good if its load is worth nearly its price. [`open`] adds the best machine until nothing is
//! left, [`local_search`] repacks the worst ones, and [`exact`] tries all ways for a few requests. Then [`downsize`] picks the
//! cheapest machine for each load, and [`balance`] spreads ties over similar offerings.
//!
//! That is the first plan. Given time, [`lp`] improves it, and proves how close to the cheapest a plan is.

mod balance;
mod bits;
mod downsize;
mod dual_prices;
mod exact;
mod fill;
mod local_search;
mod lp;
mod open;
mod spare;

pub(crate) use bits::Bits;
pub use dual_prices::floor;
pub(crate) use exact::HANDFUL;
pub(crate) use fill::are_alike;
pub(crate) use lp::quote;
pub(crate) use spare::{Spare, spare};

use crate::supply::Supply;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{Millis, OfferingIx};

/// Equal requests.
#[derive(Debug, Clone)]
pub(crate) struct Group {
    /// What one asks for, column by column; not below zero.
    pub(crate) ask: Vec<i64>,
    pub(crate) count: u64,
    /// The kinds of machines that would take one if they were empty and large enough.
    pub(crate) kinds: Bits,
}

/// Machines that can be had.
#[derive(Debug, Clone, Default)]
pub(crate) struct Kind {
    /// What is free on a new one.
    pub(crate) has: Vec<i64>,
    /// What one costs.
    pub(crate) price: u64,
    /// How many there may be beside those that exist.
    pub(crate) room: u64,
    /// The higher, the sooner (expander `priority` alone).
    pub(crate) priority: i32,
    /// Only if no other would do.
    pub(crate) is_last_resort: bool,
    /// How many exist, for the balance of those that are alike.
    pub(crate) here: u64,
}

/// The question.
#[derive(Debug)]
pub(crate) struct Ask<'a> {
    pub(crate) groups: &'a [Group],
    pub(crate) kinds: &'a [Kind],
    /// Its offerings are the kinds.
    pub(crate) supply: &'a Supply,
    pub(crate) choice: Choice,
    /// How long to search beyond the first plan. `None` asks for an estimate, which takes a tenth of the time of that plan.
    pub(crate) search: Option<Millis>,
}

/// How the next machine is chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Choice {
    /// The cheapest for what it holds.
    Cost,
    /// The least left over.
    LeastWaste,
    /// The most requests on one.
    MostPods,
    /// The highest priority that takes anything, then as `Cost`.
    Priority,
}

/// `count` machines that hold the same.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) kind: OfferingIx,
    pub(crate) count: u64,
    /// Groups and how many of each, on one machine; in the order of the groups.
    pub(crate) holds: Vec<(usize, u64)>,
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Packed {
    pub(crate) batches: Vec<Batch>,
    /// How many of each group found no place.
    pub(crate) left: Vec<u64>,
}

impl Ask<'_> {
    /// The supply within the room of each kind.
    fn room(&self) -> Supply {
        let mut supply = self.supply.clone();
        for (n, kind) in OfferingIx::enumerate(self.kinds) {
            supply.cap(n, kind.room);
        }
        supply
    }
}

impl From<Expander> for Choice {
    fn from(expander: Expander) -> Self {
        match expander {
            Expander::Cost => Self::Cost,
            Expander::LeastWaste => Self::LeastWaste,
            Expander::MostPods => Self::MostPods,
            Expander::Priority => Self::Priority,
        }
    }
}

/// Machines for these requests: as many of them as can be placed, cheaply.
pub(crate) fn pack(ask: &Ask<'_>) -> Packed {
    let mut packed =
        Packed { batches: Vec::new(), left: ask.groups.iter().map(|group| group.count).collect() };
    if packed.left.iter().all(|&left| left == 0) || ask.kinds.iter().all(|kind| kind.room == 0) {
        return packed;
    }
    let mut scene = fill::Scene::of(ask, true);
    let mut tiers: Vec<(bool, i32)> = ask.kinds.iter().map(|kind| tier(ask, kind)).collect();
    tiers.sort_unstable();
    tiers.dedup();
    let mut supply = ask.room();
    let mut steps = lp::Steps::of(ask);
    let improves = ask.search.is_some() && is_worth_searching(ask.choice, packed.unplaced());
    for turn in tiers {
        // What a better tier could not take goes to the next one, and only there.
        scene.only(ask, |kind| tier(ask, kind) == turn);
        packed = local_search::best(&scene, &mut supply, packed);
        if improves {
            lp::improve(&scene, &mut supply, &mut packed, &mut steps);
        }
        if packed.left.iter().all(|&left| left == 0) {
            break;
        }
    }
    balance::out(&scene, &mut supply, &mut packed);
    packed.batches.sort_by(|a, b| (a.kind, &a.holds).cmp(&(b.kind, &b.holds)));
    packed
}

/// What one request of each group costs on the cheapest mix of machines; zero if none takes it.
pub(crate) fn worth(ask: &Ask<'_>) -> Vec<u64> {
    let mut scene = fill::Scene::of(ask, false);
    scene.only(ask, |_| true);
    // The scene has a currency of its own.
    let rates = ask.kinds.iter().zip(&scene.kinds).map(|(kind, sort)| (kind.price, sort.price));
    let (ours, its) = rates.max().unwrap_or((0, 1));
    let price = |&worth: &i64| {
        let price = (u128::from(worth.unsigned_abs()) * u128::from(ours) / u128::from(its))
            .div_ceil(1 << dual_prices::FINE);
        u64::try_from(price).unwrap_or(u64::MAX)
    };
    scene.worth.iter().map(price).collect()
}

/// Could a search improve the first plan for this many requests?
pub(crate) fn is_worth_searching(choice: Choice, requests: u64) -> bool {
    matches!(choice, Choice::Cost | Choice::Priority) && requests > HANDFUL
}

/// Kinds of a lower tier come first.
fn tier(ask: &Ask<'_>, kind: &Kind) -> (bool, i32) {
    let priority = if ask.choice == Choice::Priority { kind.priority.saturating_neg() } else { 0 };
    (kind.is_last_resort, priority)
}

impl Packed {
    /// What all of it costs.
    pub(crate) fn price(&self, kinds: &[Kind]) -> u128 {
        self.batches.iter().map(|batch| u128::from(kinds[batch.kind].price) * u128::from(batch.count)).sum()
    }

    /// How many machines.
    pub(crate) fn machines(&self) -> u64 {
        self.batches.iter().map(|batch| batch.count).sum()
    }

    /// How many requests found no place.
    pub(crate) fn unplaced(&self) -> u64 {
        self.left.iter().sum()
    }
}
