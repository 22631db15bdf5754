//! Multi-dimensional bin packing: finds cheap new machines for requests that do not depend on each other.
//!
//! A machine's *load* is the requests on it. Equal requests form a [`RequestGroup`] and equally loaded machines a
//! [`Batch`], so the time depends on the variety of the requests and not on their number. [`pack`] works in these
//! steps:
//!
//! 1. [`dual_prices`] gives each request a *value*, which is its estimated share of a machine's price. A machine is
//!    well used if the value of its load is close to its price.
//! 2. [`greedy`] adds the best used machine until all requests are placed, and [`downsize`] switches each machine to
//!    the cheapest type that holds its load.
//! 3. [`local_search`] repacks the worst machines. For a few requests, [`exact`] tries every assignment.
//! 4. If there is time, [`lp`] improves the packing by linear programming. It also computes lower bounds for [`quote`].
//! 5. [`balance`] spreads the machines over interchangeable types, such as one instance type in several zones.

mod balance;
mod bits;
mod downsize;
mod dual_prices;
mod exact;
mod existing;
mod fill;
mod greedy;
mod local_search;
mod lp;
mod packer;

pub(crate) use bits::BitSet;
pub use dual_prices::price_floor;
pub(crate) use exact::EXACT_REQUESTS_MAX;
pub(crate) use existing::{ExistingMachine, fill_existing};
pub(crate) use lp::quote;
pub(crate) use packer::are_interchangeable;

use crate::limits::LaunchLimits;
use alloc::vec::Vec;
use ostler_model::kube::Expander;
use ostler_model::{Millis, OfferingIx};
use packer::Packer;

/// A number of equal requests.
#[derive(Debug, Clone)]
pub(crate) struct RequestGroup {
    /// The amount of each resource that one request needs. Never negative.
    pub(crate) request: Vec<i64>,
    pub(crate) count: u64,
    /// The machine types that may run these requests, whether or not they are large enough.
    pub(crate) allowed_types: BitSet,
}

/// A type of machine that can be launched. Its index in [`PackingInput::machine_types`] is an [`OfferingIx`]. Each
/// offering (kind of machine) of the caller is one type.
#[derive(Debug, Clone, Default)]
pub(crate) struct MachineType {
    /// The free amount of each resource on a new machine. The first two resources are usually CPU and memory.
    pub(crate) capacity: Vec<i64>,
    pub(crate) price: u64,
    /// How many machines of this type may be added.
    pub(crate) max_new: u64,
    /// With [`Objective::Priority`], higher priorities are used first. Types of different priority are never
    /// interchangeable.
    pub(crate) priority: i32,
    /// Whether the type is used only for requests that no other type can take.
    pub(crate) is_last_resort: bool,
    /// How many machines of this type exist. [`balance`] adds new ones to the types with the fewest.
    pub(crate) existing: u64,
}

/// The requests to place, and the machines that may be launched for them.
#[derive(Debug)]
pub(crate) struct PackingInput<'a> {
    pub(crate) groups: &'a [RequestGroup],
    pub(crate) machine_types: &'a [MachineType],
    /// The limits on new machines. Their offerings have the same indices as the machine types.
    pub(crate) limits: &'a LaunchLimits,
    pub(crate) objective: Objective,
    /// How long to search for a packing that is cheaper than the greedy one. With `None`, only one greedy heuristic
    /// runs, which gives an estimate in about a tenth of the time.
    pub(crate) search_time: Option<Millis>,
}

/// What makes one machine better than another. These correspond to the expanders of the Kubernetes Cluster Autoscaler.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Objective {
    /// The lowest price for the value of the load.
    Cost,
    /// The smallest unused share of CPU and memory.
    LeastWaste,
    /// The most requests on one machine.
    MostPods,
    /// The highest priority that can take a request, and then like `Cost`.
    Priority,
}

/// The requests on one machine, as pairs of a group's index and a count, sorted by group.
pub(crate) type Load = Vec<(usize, u64)>;

/// `count` machines of one type with the same load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Batch {
    pub(crate) machine_type: OfferingIx,
    pub(crate) count: u64,
    pub(crate) load: Load,
}

/// New machines with their loads, and the requests that have no machine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Packing {
    pub(crate) batches: Vec<Batch>,
    /// The number of unplaced requests of each group.
    pub(crate) unplaced: Vec<u64>,
}

/// Ranks machine types ahead of the objective. A lower tier is used up before the next one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Tier {
    is_last_resort: bool,
    /// Negated so that the highest priority sorts first. It is 0 unless the objective is [`Objective::Priority`].
    negated_priority: i32,
}

impl PackingInput<'_> {
    /// The launch limits, with each type also capped at its [`MachineType::max_new`].
    fn effective_limits(&self) -> LaunchLimits {
        let mut limits = self.limits.clone();
        for (index, machine_type) in OfferingIx::enumerate(self.machine_types) {
            limits.cap(index, machine_type.max_new);
        }
        limits
    }

    fn tier_of(&self, machine_type: &MachineType) -> Tier {
        let negated_priority =
            if self.objective == Objective::Priority { machine_type.priority.saturating_neg() } else { 0 };
        Tier { is_last_resort: machine_type.is_last_resort, negated_priority }
    }
}

impl From<Expander> for Objective {
    fn from(expander: Expander) -> Self {
        match expander {
            Expander::Cost => Self::Cost,
            Expander::LeastWaste => Self::LeastWaste,
            Expander::MostPods => Self::MostPods,
            Expander::Priority => Self::Priority,
        }
    }
}

/// Places as many requests as the limits allow, on the best machines that it finds for the objective.
pub(crate) fn pack(input: &PackingInput<'_>) -> Packing {
    let mut packing = Packing::without_machines(input);
    if packing.is_complete() || input.machine_types.iter().all(|machine_type| machine_type.max_new == 0) {
        return packing;
    }

    let mut packer = Packer::new(input);
    packer.find_interchangeable_types();
    let mut limits = input.effective_limits();
    let mut budget = lp::WorkBudget::new(input);
    let uses_lp =
        input.search_time.is_some() && is_worth_searching(input.objective, packing.unplaced_count());

    // Each tier gets only the requests that the better tiers could not take.
    let mut tiers: Vec<Tier> =
        input.machine_types.iter().map(|machine_type| input.tier_of(machine_type)).collect();
    tiers.sort_unstable();
    tiers.dedup();
    for tier in tiers {
        packer.activate_types(|machine_type| input.tier_of(machine_type) == tier);
        packing = local_search::add_machines(&packer, &mut limits, packing);
        if uses_lp {
            lp::improve(&packer, &mut limits, &mut packing, &mut budget);
        }
        if packing.is_complete() {
            break;
        }
    }

    balance::spread_over_types(&packer, &mut limits, &mut packing);
    packing.batches.sort_by(|a, b| (a.machine_type, &a.load).cmp(&(b.machine_type, &b.load)));
    packing
}

/// What one request of each group costs on the cheapest mix of machines, in the unit of [`MachineType::price`]. The
/// cost is zero if no machine type takes the group.
pub(crate) fn request_costs(input: &PackingInput<'_>) -> Vec<u64> {
    let mut packer = Packer::new(input);
    packer.activate_types(|_| true);

    // The packer normalizes prices. The most expensive type gives the most precise rate for converting them back.
    let prices = input
        .machine_types
        .iter()
        .zip(&packer.types)
        .map(|(original, prepared)| (original.price, prepared.price));
    let (original_price, normalized_price) = prices.max().unwrap_or((0, 1));

    let mut costs = Vec::with_capacity(packer.values.len());
    for value in &packer.values {
        let converted =
            u128::from(value.unsigned_abs()) * u128::from(original_price) / u128::from(normalized_price);
        costs.push(
            u64::try_from(converted.div_ceil(1 << dual_prices::VALUE_FRACTION_BITS)).unwrap_or(u64::MAX),
        );
    }
    costs
}

/// Whether more search time could improve the first packing. It cannot if the objective ignores prices, or if there are
/// few enough requests for the exact search.
pub(crate) fn is_worth_searching(objective: Objective, requests: u64) -> bool {
    matches!(objective, Objective::Cost | Objective::Priority) && requests > EXACT_REQUESTS_MAX
}

/// Adds `count` requests of a group to a load. The caller must sort the load afterwards.
fn add_to_load(load: &mut Load, group: usize, count: u64) {
    match load.iter_mut().find(|(other, _)| *other == group) {
        Some((_, existing)) => *existing += count,
        None => load.push((group, count)),
    }
}

impl Packing {
    /// A packing in which all requests are unplaced.
    fn without_machines(input: &PackingInput<'_>) -> Self {
        Self { batches: Vec::new(), unplaced: input.groups.iter().map(|group| group.count).collect() }
    }

    /// The total price of all machines.
    pub(crate) fn price(&self, types: &[MachineType]) -> u128 {
        self.batches
            .iter()
            .map(|batch| u128::from(types[batch.machine_type].price) * u128::from(batch.count))
            .sum()
    }

    fn machine_count(&self) -> u64 {
        self.batches.iter().map(|batch| batch.count).sum()
    }

    /// The total number of requests without a machine.
    pub(crate) fn unplaced_count(&self) -> u64 {
        self.unplaced.iter().sum()
    }

    fn is_complete(&self) -> bool {
        self.unplaced.iter().all(|&unplaced| unplaced == 0)
    }

    /// How many copies of a load the unplaced requests can supply. `None` for an empty load.
    fn copies_available(&self, load: &[(usize, u64)]) -> Option<u64> {
        load.iter().map(|&(group, count)| self.unplaced[group] / count).min()
    }

    /// Counts the requests in `copies` copies of a load as placed.
    fn mark_placed(&mut self, load: &[(usize, u64)], copies: u64) {
        for &(group, count) in load {
            self.unplaced[group] -= count * copies;
        }
    }
}
