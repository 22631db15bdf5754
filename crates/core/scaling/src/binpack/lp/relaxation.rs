//! The linear relaxation of bin packing: the cheapest mix of loaded machines, if fractions of machines could be
//! launched. A machine's *load* is the requests on it, as a count for each *group* of equal requests. A batch is a
//! number of machines with the same type and load.
//!
//! It is solved by column generation. The master problem chooses among the known [`Pattern`]s, and its duals give each
//! request a value. [`Knapsack`] then looks for loads that are worth more than their machine costs, which become new
//! patterns. Scaled down until no such load can exist, the duals give a lower bound at any time (Farley's bound).

use super::WorkBudget;
use super::knapsack::Knapsack;
use super::simplex::{Column, Simplex};
use crate::binpack::packer::Packer;
use crate::binpack::{Batch, Load, dual_prices};
use crate::limits::LaunchLimits;
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The number of branches that one knapsack search may visit at first. It triples whenever column generation stalls.
const INITIAL_BRANCHES: u32 = 8;
/// Column generation gives up if it stalls with more branches than this.
const BRANCHES_MAX: u32 = 2000;

/// The initial weight of the feasible duals in [`Relaxation::smoothed_duals`].
const INITIAL_DAMPING: f64 = 0.8;
/// After each search of all types, the types that the solution uses get up to this many further searches.
const EXTRA_SEARCHES_MAX: usize = 3;

/// A machine type with a load. Each pattern is one column of the master problem.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Pattern {
    pub(super) type_ix: OfferingIx,
    pub(super) load: Load,
}

/// The result of a knapsack search for one machine type.
struct Priced {
    /// Its load is empty if none was found that is worth more than the machine costs.
    pattern: Pattern,
    /// An upper bound on the value of any load, divided by the cost of the machine.
    max_value_per_cost: f64,
}

/// The master problem with the patterns that are known so far, and the best lower bound.
pub(super) struct Relaxation<'a> {
    packer: &'a Packer<'a>,
    /// The machine types for which patterns are generated.
    types: Vec<OfferingIx>,
    /// The price that counts as a cost of 1: that of the most expensive type, in the packer's rescaled (normalized)
    /// unit.
    pub(super) price_unit: f64,
    /// Added to the normalized price of every machine. It favours packings with fewer machines.
    fee: f64,
    /// The number of requests of each group. These are the first rows of the master problem.
    demand: Vec<u64>,
    /// Sorted lists of machine types, each with the number of machines that they may have together. Every type has a
    /// list of its own, so bit sets would take memory in the square of the number of types.
    maximums: Vec<(Vec<OfferingIx>, u64)>,
    /// The indices of the `maximums` that a solution has exceeded. Only those get a row, after the rows of the groups.
    enforced_maximums: Vec<usize>,
    pub(super) master: Simplex<Pattern>,
    /// For each row, the best duals so far under which no load is worth more than its machine costs. They prove the
    /// bound.
    pub(super) feasible_duals: Vec<f64>,
}

impl<'a> Relaxation<'a> {
    /// Computes a first bound for the requests that `batches` hold. `limits` must not count those machines. Call
    /// [`Self::reset`] before [`Self::solve`].
    pub(super) fn new(
        packer: &'a Packer<'a>,
        limits: &LaunchLimits,
        batches: &[Batch],
        fee: f64,
        budget: &mut WorkBudget,
    ) -> Self {
        let mut demand = vec![0; packer.values.len()];
        for batch in batches {
            for &(group, count) in &batch.load {
                demand[group] += count * batch.count;
            }
        }
        let types = undominated_types(packer, limits, batches);
        let price_unit = types.iter().map(|&type_ix| packer.types[type_ix].price).max().unwrap_or(1) as f64;
        let mut relaxation = Self {
            packer,
            types,
            price_unit,
            fee,
            feasible_duals: vec![0.0; demand.len()],
            demand,
            maximums: limits.maximums(),
            enforced_maximums: Vec::new(),
            master: Simplex::new(&[]),
        };

        // The values of the greedy algorithm are a good first guess for the duals.
        let one = f64::from(1 << dual_prices::VALUE_FRACTION_BITS);
        let initial_duals = packer.values.iter().map(|&value| value as f64 / one / price_unit).collect();
        // With no branches, the knapsack search returns only a bound, which is enough to make the duals feasible.
        let branches = 0;
        relaxation.price_all_types(initial_duals, branches, budget);
        relaxation
    }

    /// Restarts the master problem for a new demand and new limits, with the known patterns and those of `batches`.
    pub(super) fn reset(&mut self, demand: &[u64], limits: &LaunchLimits, batches: &[Batch]) {
        self.demand = demand.to_vec();
        self.maximums = limits.maximums();
        self.rebuild_master(batches);
    }

    /// Creates the master problem from the current rows. Loads are cut down to the demand, and duplicates are dropped.
    fn rebuild_master(&mut self, batches: &[Batch]) {
        let known = self.master.tags().map(|pattern| (pattern.type_ix, &pattern.load));
        let patterns: BTreeSet<Pattern> = known
            .chain(batches.iter().map(|batch| (batch.machine_type, &batch.load)))
            .map(|(type_ix, load)| Pattern { type_ix, load: clip_load(load, &self.demand) })
            .collect();

        self.master = Simplex::new(&self.right_hand_side().collect::<Vec<f64>>());
        for pattern in patterns.into_iter().filter(|pattern| !pattern.load.is_empty()) {
            self.master.nonbasic.push(self.column(pattern));
        }
    }

    /// The lower bound of each row. Maximums are negated, because all rows have the form `≥`.
    fn right_hand_side(&self) -> impl Iterator<Item = f64> {
        let maximums = self.enforced_maximums.iter().map(|&index| -(self.maximums[index].1 as f64));
        self.demand.iter().map(|&count| count as f64).chain(maximums)
    }

    /// The column of a pattern: it covers the requests of its load, and counts toward each maximum of its type.
    fn column(&self, pattern: Pattern) -> Column<Pattern> {
        let mut entries: Vec<(usize, f64)> =
            pattern.load.iter().map(|&(group, count)| (group, count as f64)).collect();
        for (position, &index) in self.enforced_maximums.iter().enumerate() {
            let (types, _) = &self.maximums[index];
            if types.binary_search(&pattern.type_ix).is_ok() {
                entries.push((self.demand.len() + position, -1.0));
            }
        }
        let cost = (self.packer.types[pattern.type_ix].price as f64 + self.fee) / self.price_unit;
        Column { tag: Some(pattern), cost, entries }
    }

    /// The cost of an empty machine: its price, plus the duals of the maximums that it counts toward.
    pub(super) fn machine_cost(&self, type_ix: OfferingIx, duals: &[f64]) -> f64 {
        self.column(Pattern { type_ix, load: Vec::new() }).reduced_cost(duals)
    }

    /// No packing of the demand costs less than this, in multiples of [`Self::price_unit`].
    pub(super) fn lower_bound(&self) -> f64 {
        self.dual_objective(&self.feasible_duals)
    }

    /// The objective of the dual program: the value of the demand at these duals, minus that of the maximums.
    fn dual_objective(&self, duals: &[f64]) -> f64 {
        self.right_hand_side().zip(duals).map(|(bound, dual)| bound * dual).sum()
    }

    /// How far the master's solution is above the lower bound.
    fn gap(&self) -> f64 {
        self.master.cost() - self.lower_bound()
    }

    /// Adds patterns until the solution is within `target_gap` of the lower bound, or no more progress is made. Returns
    /// `false` if it ran out of steps, of which it may spend `max_steps`.
    pub(super) fn solve(&mut self, target_gap: f64, max_steps: u64, budget: &mut WorkBudget) -> bool {
        let reserved_steps = budget.remaining().saturating_sub(max_steps);
        let mut branches = INITIAL_BRANCHES;
        let mut damping = INITIAL_DAMPING;
        self.solve_master(budget);
        while self.gap() > target_gap {
            if budget.remaining() <= reserved_steps {
                return false;
            }
            let gap_before = self.gap();
            let patterns = self.price_all_types(self.smoothed_duals(damping), branches, budget);
            let mut promising_types: Vec<OfferingIx> =
                patterns.iter().map(|pattern| pattern.type_ix).collect();
            let has_improved = self.add_patterns(patterns, budget);

            // Most progress comes from the few types that the solution uses, so those get further searches.
            for _ in 0..EXTRA_SEARCHES_MAX {
                for type_ix in core::mem::take(&mut promising_types) {
                    if self.improve_used_type(type_ix, damping, branches, budget) {
                        promising_types.push(type_ix);
                    }
                }
            }

            // The search has stalled if the search of all types found no improving pattern, and the gap shrank by less
            // than 10 %. Then look deeper, and stay closer to the master's own duals.
            let has_stalled = !has_improved && self.gap() > gap_before * 0.9;
            if has_stalled {
                if branches > BRANCHES_MAX {
                    break;
                }
                branches *= 3;
                damping *= 0.8;
            }
        }
        true
    }

    /// If the solution uses the type, searches for one more pattern for it. Returns whether an improving one was added.
    fn improve_used_type(
        &mut self,
        type_ix: OfferingIx,
        damping: f64,
        branches: u32,
        budget: &mut WorkBudget,
    ) -> bool {
        if !self.master.solution().any(|(pattern, _)| pattern.type_ix == type_ix) {
            return false;
        }
        let duals = self.smoothed_duals(damping);
        let knapsack = Knapsack::new(self.packer, &self.demand, &duals);
        let priced = self.price_type(type_ix, &knapsack, branches, budget);
        self.add_patterns(vec![priced.pattern], budget)
    }

    /// The master's duals oscillate, so they are mixed with the feasible duals, which get the weight `damping`.
    fn smoothed_duals(&self, damping: f64) -> Vec<f64> {
        let pairs = self.feasible_duals.iter().zip(&self.master.duals);
        pairs.map(|(feasible, current)| feasible * damping + current.max(0.0) * (1.0 - damping)).collect()
    }

    /// Adds the patterns that have a negative reduced cost, and solves the master problem. Returns whether there were
    /// any.
    fn add_patterns(&mut self, patterns: Vec<Pattern>, budget: &mut WorkBudget) -> bool {
        let mut columns: Vec<_> = patterns.into_iter().map(|pattern| self.column(pattern)).collect();
        // The relative and the absolute tolerance keep rounding errors from counting as an improvement.
        columns.retain(|column| column.reduced_cost(&self.master.duals) < -1e-5 * column.cost - 1e-9);
        let improves = !columns.is_empty();
        self.master.nonbasic.append(&mut columns);
        self.solve_master(budget);
        improves
    }

    /// Solves the master problem. If the solution exceeds a maximum, adds a row for that maximum and solves again.
    fn solve_master(&mut self, budget: &mut WorkBudget) {
        loop {
            self.master.solve(budget);
            let all_machines: f64 = self.master.solution().map(|(_, machines)| machines).sum();
            let enforced_before = self.enforced_maximums.len();
            for (index, (types, max)) in self.maximums.iter().enumerate() {
                let may_be_exceeded = all_machines > *max as f64;
                if !may_be_exceeded {
                    continue;
                }
                budget.spend(2 * self.demand.len());
                let counted = self
                    .master
                    .solution()
                    .filter(|(pattern, _)| types.binary_search(&pattern.type_ix).is_ok());
                let machines: f64 = counted.map(|(_, machines)| machines).sum();
                if machines > *max as f64 + 1e-4 && !self.enforced_maximums.contains(&index) {
                    self.enforced_maximums.push(index);
                    self.feasible_duals.push(0.0);
                }
            }
            if self.enforced_maximums.len() == enforced_before {
                return;
            }
            self.rebuild_master(&[]);
        }
    }

    /// Searches for the most valuable load of one machine type.
    fn price_type(
        &self,
        type_ix: OfferingIx,
        knapsack: &Knapsack<'_>,
        branches: u32,
        budget: &mut WorkBudget,
    ) -> Priced {
        let cost = self.machine_cost(type_ix, knapsack.values);
        let (load, max_value) = knapsack.solve(type_ix, cost, branches, budget);
        Priced { pattern: Pattern { type_ix, load }, max_value_per_cost: max_value / cost }
    }

    /// Searches for the most valuable load of every type under these duals, and improves the lower bound if possible.
    fn price_all_types(
        &mut self,
        mut duals: Vec<f64>,
        branches: u32,
        budget: &mut WorkBudget,
    ) -> Vec<Pattern> {
        let mut patterns = Vec::new();
        // For each group, the highest ratio of value to cost that a machine which accepts the group can reach.
        let mut divisors = vec![1.0_f64; self.demand.len()];
        let knapsack = Knapsack::new(self.packer, &self.demand, &duals);
        for &type_ix in &self.types {
            // A bound holds only if all types were searched.
            if budget.remaining() == 0 {
                return patterns;
            }
            let priced = self.price_type(type_ix, &knapsack, branches, budget);
            for &group in &self.packer.types[type_ix].accepted_groups {
                divisors[group] = divisors[group].max(priced.max_value_per_cost);
            }
            if !priced.pattern.load.is_empty() {
                patterns.push(priced.pattern);
            }
        }

        // If a load can be worth 1.1 times its machine, dividing the duals of its groups by 1.1 makes them feasible.
        for (dual, divisor) in duals.iter_mut().zip(divisors) {
            *dual /= divisor;
        }
        if self.dual_objective(&duals) > self.lower_bound() {
            self.feasible_duals = duals;
        }
        patterns
    }
}

/// Cuts each count of a load down to the available requests of its group, and drops counts of zero.
pub(super) fn clip_load(load: &[(usize, u64)], available: &[u64]) -> Load {
    load.iter()
        .map(|&(group, count)| (group, count.min(available[group])))
        .filter(|(_, count)| *count > 0)
        .collect()
}

/// The usable types, without those whose loads all fit on another type that costs no more and cannot reach its limit.
fn undominated_types(packer: &Packer<'_>, limits: &LaunchLimits, batches: &[Batch]) -> Vec<OfferingIx> {
    let mut by_price: Vec<OfferingIx> = packer.active_types().collect();
    by_price.sort_by_key(|&type_ix| packer.types[type_ix].price);
    let batch_prices =
        batches.iter().map(|batch| packer.types[batch.machine_type].price.saturating_mul(batch.count));
    let total_price = batch_prices.fold(0, u64::saturating_add);

    let mut kept: Vec<OfferingIx> = Vec::new();
    for type_ix in by_price {
        let candidate = &packer.types[type_ix];
        let is_dominated = kept.iter().any(|&other_ix| {
            let other = &packer.types[other_ix];
            // A cheaper packing cannot have more machines of a type than the current total price pays for. So `other`
            // dominates if the limits allow that many, it is at least as large, and it may run the same groups.
            let machines_max = total_price / other.price;
            limits.can_replace(type_ix, other_ix, machines_max)
                && candidate.capacity.iter().zip(&other.capacity).all(|(candidate, other)| candidate <= other)
                && candidate
                    .accepted_groups
                    .iter()
                    .all(|&group| packer.input.groups[group].allowed_types.contains(other_ix))
        });
        if !is_dominated {
            kept.push(type_ix);
        }
    }
    kept
}
