//! Finds the most valuable load of one machine, which is the pricing step of column generation. A *load* is the
//! requests on the machine, as a count for each *group* of equal requests. The value of a request is its dual in the
//! master problem.
//!
//! This is a bounded knapsack problem with several resources, solved by branch and bound. Each branch gets an upper
//! bound from its linear relaxation, and a real load from rounding that relaxation down. The search dives into the
//! branch that takes more of an item, and then resumes at the open branch with the highest bound.

use super::WorkBudget;
use crate::binpack::packer::Packer;
use crate::binpack::{Load, add_to_load};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec::Vec;
use core::array::from_fn;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// The relaxation considers only this many resources, the scarcest ones. Loads respect all resources.
const RESOURCES: usize = 4;
/// A branch is pruned unless it could beat the best load by more than this factor.
const MIN_IMPROVEMENT: f64 = 1.0002;
/// The maximum number of pivots for one branch. Its bound is valid after any number of them.
const PIVOTS_MAX: usize = 20;
/// Counts and rates that differ by less than this are equal, apart from rounding errors.
const EPSILON: f64 = 1e-7;
/// A reduced value that is closer to zero than this counts as zero.
const REDUCED_VALUE_EPSILON: f64 = 1e-13;

/// One amount for each resource of the relaxation.
type Vector = [f64; RESOURCES];

/// A variable of the relaxation: the requests of one group. The first [`RESOURCES`] items are slack variables instead.
#[derive(Clone, Copy, Default)]
struct Item {
    group: usize,
    /// The value of one request.
    value: f64,
    /// One request, as a share of the machine's capacity.
    size: Vector,
    /// How many more requests may be taken. The type is signed because processors convert that to floats much faster.
    max_count: i64,
    /// How many requests the fractional solution takes.
    count: f64,
    /// The item's value minus the dual value of the resources that it uses.
    reduced_value: f64,
    /// The item's row in the basis, or `None` if it is nonbasic.
    row: Option<u8>,
}

impl Item {
    /// Whether a nonbasic item belongs at `max_count` instead of at zero. With a reduced value of zero, both are
    /// equally good, so the item stays where it is.
    fn belongs_at_maximum(&self) -> bool {
        self.reduced_value > REDUCED_VALUE_EPSILON
            || (self.reduced_value > -REDUCED_VALUE_EPSILON && self.count > 0.0)
    }
}

/// A node of the search tree: a partial load, and the relaxation for the rest of the machine.
#[derive(Clone)]
struct Branch {
    load: Load,
    /// The value of `load`.
    value: f64,
    /// The exact free amount of every resource.
    free: Vec<i64>,
    /// The free share of the resources that the relaxation considers.
    free_share: Vector,
    items: Vec<Item>,
    /// The inverse of the basis matrix, row by row.
    inverse: [Vector; RESOURCES],
    /// The value of a whole machine's capacity of each resource, under the current basis.
    duals: Vector,
}

/// The buffers for rounding a branch to whole requests. They are reused for all branches, to avoid allocations.
#[derive(Default)]
struct Rounded {
    load: Load,
    free: Vec<i64>,
}

/// The requests and their values, which are the same for all machine types.
pub(super) struct Knapsack<'a> {
    packer: &'a Packer<'a>,
    /// The number of available requests of each group.
    demand: &'a [u64],
    /// The duals of the master problem. They begin with the value of one request of each group.
    pub(super) values: &'a [f64],
    /// The groups with a positive demand and value, the most valuable first.
    by_value: Vec<usize>,
}

impl<'a> Knapsack<'a> {
    pub(super) fn new(packer: &'a Packer<'a>, demand: &'a [u64], values: &'a [f64]) -> Self {
        let mut by_value: Vec<usize> = (0..demand.len()).collect();
        by_value.retain(|&group| demand[group] > 0 && values[group] > 0.0);
        // Positive floats have the same order as their bits.
        by_value.sort_by_key(|&group| Reverse(values[group].to_bits()));
        Self { packer, demand, values, by_value }
    }

    /// Searches for a load that is worth more than `min_value`. Returns the best one, which is empty if none was found,
    /// and an upper bound on the value of any load, which is infinite if the budget ran out. No new dive begins after
    /// `max_branches` branches.
    pub(super) fn solve(
        &self,
        type_ix: OfferingIx,
        min_value: f64,
        max_branches: u32,
        budget: &mut WorkBudget,
    ) -> (Load, f64) {
        let mut best_load = Vec::new();
        // The caller wants only the bound of the relaxation, and no load.
        if max_branches == 0 {
            return (best_load, self.root(type_ix).upper_bound(min_value, budget).max(min_value));
        }
        let mut best_value = min_value;
        let mut branches_left = max_branches;

        // Open branches are keyed by their parent's bound, and by the steps spent, which makes keys unique. Positive
        // floats have the same order as their bits.
        let mut open = BTreeMap::new();
        let mut root = Some(((f64::MAX.to_bits(), 0), Box::new(self.root(type_ix))));
        let mut rounded = Rounded::default();
        while let Some(((bound_bits, _), mut branch)) = root.take().or_else(|| open.pop_last()) {
            let highest_open_bound = f64::from_bits(bound_bits);
            if branches_left == 0 || highest_open_bound <= best_value * MIN_IMPROVEMENT {
                return (best_load, highest_open_bound.max(best_value * MIN_IMPROVEMENT));
            }

            // Dive until the branch is pruned or has no item left to split on.
            loop {
                let bound = branch.upper_bound(best_value * MIN_IMPROVEMENT, budget);
                branches_left = branches_left.saturating_sub(1);
                if bound <= best_value * MIN_IMPROVEMENT {
                    break;
                }
                if budget.remaining() == 0 {
                    return (best_load, f64::INFINITY);
                }

                let value = self.round(&branch, &mut rounded);
                if value > best_value {
                    best_value = value;
                    best_load.clone_from(&rounded.load);
                    best_load.sort_unstable();
                }
                let Some(sibling) = self.split(&mut branch, bound - best_value * MIN_IMPROVEMENT) else {
                    break;
                };
                open.insert((bound.to_bits(), budget.spent), sibling);
            }
        }
        (best_load, best_value * MIN_IMPROVEMENT)
    }

    /// The branch for an empty machine. Its basis consists of the slack variables.
    fn root(&self, type_ix: OfferingIx) -> Branch {
        let machine_type = &self.packer.types[type_ix];
        let free = machine_type.capacity.clone();
        let share = |group: usize, resource: usize| {
            self.packer.request(group)[resource] as f64 / free[resource].max(1) as f64
        };

        // A resource is scarce if one request of each useful group together take a large share of it.
        let mut scarcest: Vec<usize> = (0..free.len()).collect();
        if scarcest.len() > RESOURCES {
            let accepted = machine_type.accepted_groups.iter().copied();
            let useful = accepted.filter(|&group| self.demand[group] > 0 && self.values[group] > 0.0);
            scarcest.sort_by_cached_key(|&resource| {
                Reverse(useful.clone().fold(0.0, |sum, group| sum + share(group, resource)).to_bits())
            });
        }

        let identity: [Vector; RESOURCES] = from_fn(|row| from_fn(|column| f64::from(row == column)));
        let mut items = Vec::with_capacity(RESOURCES + machine_type.accepted_groups.len());
        for (row, &size) in identity.iter().enumerate() {
            items.push(Item { size, max_count: 1, row: Some(row as u8), ..Item::default() });
        }
        for &group in self.by_value.iter().filter(|&&group| self.packer.type_accepts(type_ix, group)) {
            items.push(Item {
                group,
                value: self.values[group],
                size: from_fn(|row| scarcest.get(row).map_or(0.0, |&resource| share(group, resource))),
                max_count: self.packer.how_many_fit(group, self.demand[group], &free) as i64,
                ..Item::default()
            });
        }
        Branch {
            load: Vec::new(),
            value: 0.0,
            free,
            free_share: [1.0; RESOURCES],
            items,
            inverse: identity,
            duals: [0.0; RESOURCES],
        }
    }

    /// Rounds the branch's fractional solution down, and then fills the gaps with the most valuable requests that fit.
    /// Writes the load to `rounded`, and returns its value.
    fn round(&self, branch: &Branch, rounded: &mut Rounded) -> f64 {
        let Rounded { load, free } = rounded;
        load.clone_from(&branch.load);
        free.clone_from(&branch.free);

        let mut value = branch.value;
        // The first pass adds the rounded-down counts, and the second fills the gaps.
        for is_filling_gaps in [false, true] {
            for item in &branch.items[RESOURCES..] {
                if (!is_filling_gaps && item.count == 0.0) || !self.packer.fits(item.group, free) {
                    continue;
                }

                let rounded_down = ((item.count + EPSILON) as i64).min(item.max_count);
                let wanted = if is_filling_gaps { item.max_count - rounded_down } else { rounded_down };
                let count = self.how_many_fit(item.group, wanted, free);
                if count > 0 {
                    self.add_requests(item.group, count, free, load);
                    value += item.value * count as f64;
                }
            }
        }
        value
    }

    /// Branches on one item. `branch` takes the item's count rounded up, and the returned sibling may only take fewer.
    /// `margin` is how far the branch's bound is above the value to beat. Returns `None` if there is nothing to branch
    /// on.
    fn split(&self, branch: &mut Branch, margin: f64) -> Option<Box<Branch>> {
        // Each request with a negative reduced value lowers the bound by that much, so the margin limits their number.
        // For example, a margin of 0.5 allows two requests with a reduced value of -0.2.
        for item in branch.items[RESOURCES..].iter_mut().filter(|item| item.reduced_value < 0.0) {
            item.max_count = item.max_count.min((margin / -item.reduced_value) as i64).max(0);
        }
        branch.items.retain(|item| item.max_count > 0 || item.row.is_some());

        let can_improve = margin > 0.0;
        if !can_improve {
            return None;
        }
        let index = branch.choose_item()?;
        let item = branch.items[index];
        let count = ((item.count + 1.0 - EPSILON) as i64).clamp(1, item.max_count);
        let mut sibling = Box::new(branch.clone());
        sibling.items[index].max_count = count - 1;

        branch.items[index].max_count -= count;
        branch.value += item.value * count as f64;
        add_multiple(&mut branch.free_share, &item.size, -(count as f64));
        self.add_requests(item.group, count, &mut branch.free, &mut branch.load);
        for item in &mut branch.items[RESOURCES..] {
            item.max_count = self.how_many_fit(item.group, item.max_count, &branch.free);
        }
        Some(sibling)
    }

    /// [`Packer::how_many_fit`] for signed counts.
    fn how_many_fit(&self, group: usize, count: i64, free: &[i64]) -> i64 {
        self.packer.how_many_fit(group, count as u64, free) as i64
    }

    fn add_requests(&self, group: usize, count: i64, free: &mut [i64], load: &mut Load) {
        self.packer.subtract_requests(group, count, free);
        add_to_load(load, group, count as u64);
    }
}

impl Branch {
    /// The index of the item to branch on: the first with a fractional count, or else the first that the solution uses,
    /// or else the first that may be taken at all.
    fn choose_item(&self) -> Option<usize> {
        let available = (RESOURCES..self.items.len()).filter(|&index| self.items[index].max_count > 0);
        let used = available.clone().filter(|&index| self.items[index].count >= EPSILON);
        let fractional = used.clone().filter(|&index| !is_whole(self.items[index].count));
        fractional.chain(used).chain(available).next()
    }

    /// Solves the relaxation by the dual simplex method, and returns an upper bound on the value of the branch. Stops
    /// early once the bound is at most `cutoff`. The bound follows from the duals alone, so rounding errors in the
    /// basis cannot make it too low.
    fn upper_bound(&mut self, cutoff: f64, budget: &mut WorkBudget) -> f64 {
        let mut pivots = 0;
        loop {
            // Charge an estimate of the work of one iteration.
            budget.spend(300 + 25 * self.items.len());

            // Set each nonbasic item to its maximum if its reduced value is positive, and otherwise to zero.
            let mut bound = self.value + dot(&self.duals, &self.free_share);
            let mut left_for_basis = self.free_share;
            let mut basis = [0; RESOURCES];
            for (index, item) in self.items.iter_mut().enumerate() {
                item.reduced_value = item.value - dot(&self.duals, &item.size);
                bound += item.reduced_value.max(0.0) * item.max_count as f64;
                if let Some(row) = item.row {
                    basis[usize::from(row)] = index;
                } else if item.belongs_at_maximum() {
                    item.count = item.max_count as f64;
                    add_multiple(&mut left_for_basis, &item.size, -item.count);
                } else {
                    item.count = 0.0;
                }
            }

            // The basic items fill the rest. The one that violates its limits the most leaves the basis.
            let mut leaving_row = 0;
            let mut violation = 0.0_f64;
            for (row, &index) in basis.iter().enumerate() {
                let count = dot(&self.inverse[row], &left_for_basis);
                let item = &mut self.items[index];
                item.count = count.clamp(0.0, item.max_count as f64);
                if (count - item.count).abs() > violation.abs() {
                    leaving_row = row;
                    violation = count - item.count;
                }
            }

            pivots += 1;
            let is_pruned = bound <= cutoff;
            let is_optimal = violation.abs() < EPSILON;
            if is_pruned || is_optimal || pivots > PIVOTS_MAX || !self.pivot(leaving_row, violation) {
                return bound;
            }
            self.items[basis[leaving_row]].row = None;
        }
    }

    /// Finds the item that enters the basis in `row`, whose current item is outside its limits by `violation`. This is
    /// the bound-flipping ratio test: items that cannot absorb the violation move to their other limit, and the next
    /// one is tried. Returns `false` if no item is left.
    fn pivot(&mut self, row: usize, violation: f64) -> bool {
        let direction = self.inverse[row];
        let mut candidates = Vec::with_capacity(self.items.len());
        for (index, item) in
            self.items.iter().enumerate().filter(|(_, item)| item.row.is_none() && item.max_count > 0)
        {
            let rate = dot(&direction, &item.size);
            // An item at zero can only rise, and one at its maximum can only fall. It is a candidate if that move
            // reduces the violation.
            let helps_by_rising = rate * violation > 0.0;
            let can_rise = item.count == 0.0;
            if rate.abs() > EPSILON && helps_by_rising == can_rise {
                // The ratio and the index are packed into one integer, which the heap compares without branching.
                let ratio = (item.reduced_value / rate).abs();
                candidates.push(Reverse(u128::from(ratio.to_bits()) << 64 | index as u128));
            }
        }

        // Flip the candidates to their other limit, the lowest ratio first. The one that absorbs the rest of the
        // violation enters the basis.
        let mut candidates = BinaryHeap::from(candidates);
        let mut remaining = violation.abs();
        while let Some(Reverse(ratio_and_index)) = candidates.pop() {
            // The cast keeps the low bits, which are the index.
            let item = &mut self.items[ratio_and_index as usize];
            let rate = dot(&direction, &item.size);
            remaining -= rate.abs() * item.max_count as f64;
            item.count = item.max_count as f64 - item.count;
            if remaining < EPSILON {
                item.row = Some(row as u8);
                add_multiple(&mut self.duals, &direction, item.reduced_value / rate);
                for inverse_row in &mut self.inverse {
                    add_multiple(inverse_row, &direction, -dot(inverse_row, &item.size) / rate);
                }
                self.inverse[row] = direction.map(|entry| entry / rate);
                return true;
            }
        }
        false
    }
}

/// Whether a count is an integer, apart from rounding errors.
fn is_whole(count: f64) -> bool {
    count - ((count + EPSILON) as i64 as f64) < EPSILON
}

/// The dot product. The order of the additions fixes its rounding, on which the resulting packing depends.
fn dot(a: &Vector, b: &Vector) -> f64 {
    (a[0] * b[0] + a[2] * b[2]) + (a[1] * b[1] + a[3] * b[3])
}

/// `target += source * factor`
fn add_multiple(target: &mut Vector, source: &Vector, factor: f64) {
    *target = from_fn(|row| target[row] + source[row] * factor);
}
