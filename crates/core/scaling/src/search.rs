//! A backtracking search for machines that hold all of a set of requests within every limit. Greedy placement can miss
//! such a set: the best machine for the first requests may use up a limit that another mix would have kept.
//!
//! The search is depth-first. It fills one machine after the other, in every way that leaves no room for a further
//! request. It prunes a branch if the remaining machines cannot hold the remaining requests, or if the branch already
//! costs as much as the best solution. It stops after a given number of steps.
//!
//! Identical requests form a *group*. A *dimension* is anything that requests use up on a machine, usually a resource.
//! An *offering* is a kind of machine that can be launched, and a [`Bin`] is an offering or a set of identical existing
//! machines. A machine's `counts` say how many requests of each group it receives.

use crate::limits::LaunchLimits;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// Callers skip the search for more request groups than this, because one machine could be filled in too many ways.
pub(crate) const REQUEST_GROUPS_MAX: usize = 16;
/// After the first solution is found, the search takes at most this many more steps to find a cheaper one.
const STEPS_TO_IMPROVE: u32 = 2_000;

/// A number of identical requests.
pub(crate) struct RequestGroup {
    /// What one request needs: pairs of an index into [`Bin::free`] and an amount above zero.
    pub(crate) amounts: Vec<(usize, i128)>,
    pub(crate) count: u64,
}

/// A kind of machine that can receive requests.
pub(crate) struct Bin {
    pub(crate) source: BinSource,
    /// The free amount of each dimension on one machine.
    pub(crate) free: Vec<i128>,
    /// For each request group, whether its requests may run on these machines.
    pub(crate) accepts: Vec<bool>,
}

/// Where the machines of a [`Bin`] come from.
#[derive(Clone, Copy)]
pub(crate) enum BinSource {
    /// Machines that exist already, and cost nothing.
    Existing { count: u64 },
    /// New machines at this price each, as many as the limits allow.
    Offering { offering: OfferingIx, price: u64 },
}

/// One machine of a solution.
#[derive(Clone)]
pub(crate) struct PackedMachine {
    /// The index of the machine's bin.
    pub(crate) bin: usize,
    /// How many requests of each group the machine receives.
    pub(crate) counts: Vec<u64>,
}

/// Returns the cheapest machines that were found to hold all requests, or `None` if none were found. Each step of the
/// search decrements `steps_left`.
pub(crate) fn find_cheapest_packing(
    groups: &[RequestGroup],
    bins: &[Bin],
    limits: &LaunchLimits,
    steps_left: &mut u32,
) -> Option<Vec<PackedMachine>> {
    let mut search = Search::new(groups, bins);
    let state = State {
        bin_position: 0,
        machines_used: alloc::vec![0; bins.len()],
        pending: groups.iter().map(|group| group.count).collect(),
    };
    search.visit(Branch { state, limits: limits.clone(), price: 0, last_machine: None });

    let mut budget = *steps_left;
    while budget > 0
        && let Some((branch, counts)) = search.stack.pop()
    {
        search.expand(branch, counts);
        *steps_left -= 1;
        budget -= 1;
        if search.best.is_some() {
            budget = budget.min(STEPS_TO_IMPROVE);
        }
    }

    // Follow the trail back from the last machine of the best solution.
    let mut machines = Vec::new();
    let mut next = search.best?.last_machine;
    while let Some(index) = next {
        machines.push(search.trail[index].machine.clone());
        next = search.trail[index].previous;
    }
    machines.reverse();
    Some(machines)
}

/// The progress of a branch. Branches with equal states have the same future, so only one of them is explored.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// The position in [`Search::bin_order`] of the bin that is being filled. Earlier bins are not used again.
    bin_position: usize,
    /// The number of filled machines of each bin.
    machines_used: Vec<u64>,
    /// The number of requests of each group that are not placed yet.
    pending: Vec<u64>,
}

/// A partial solution.
#[derive(Clone)]
struct Branch {
    state: State,
    limits: LaunchLimits,
    /// The total price of the new machines so far.
    price: u128,
    /// The index in [`Search::trail`] of the machine that was filled last.
    last_machine: Option<usize>,
}

/// A branch that has placed every request.
#[derive(Clone, Copy)]
struct Solution {
    price: u128,
    /// The index in [`Search::trail`] of the machine that was filled last.
    last_machine: Option<usize>,
}

/// A filled machine, linked to the one that its branch filled before.
struct TrailEntry {
    previous: Option<usize>,
    machine: PackedMachine,
}

/// A quantity of which the remaining machines must have enough, or else the branch is pruned. It is either the number
/// of requests of one group, or the amount of one dimension.
struct CapacityBound {
    /// For each group, how much of the quantity one request needs.
    per_request: Vec<i128>,
    /// For each bin, how much of the quantity one machine can provide at most.
    per_machine: Vec<i128>,
}

impl CapacityBound {
    /// The bound on the number of requests of one group.
    fn for_group(groups: &[RequestGroup], bins: &[Bin], group: usize) -> Self {
        Self {
            per_request: (0..groups.len()).map(|other| i128::from(other == group)).collect(),
            per_machine: bins.iter().map(|bin| max_requests(groups, bin, group).into()).collect(),
        }
    }

    /// The bound on the amount of one dimension. A machine provides no more of it than its requests could use.
    fn for_dimension(groups: &[RequestGroup], bins: &[Bin], dimension: usize) -> Self {
        let per_request: Vec<i128> = groups
            .iter()
            .map(|group| {
                group.amounts.iter().find(|&&(other, _)| other == dimension).map_or(0, |&(_, amount)| amount)
            })
            .collect();

        let mut per_machine = Vec::with_capacity(bins.len());
        for bin in bins {
            let usable = (0..groups.len())
                .map(|group| per_request[group].saturating_mul(max_requests(groups, bin, group).into()))
                .fold(0, i128::saturating_add);
            per_machine.push(usable.min(bin.free[dimension]));
        }
        Self { per_request, per_machine }
    }
}

/// The state of the depth-first search.
struct Search<'a> {
    groups: &'a [RequestGroup],
    bins: &'a [Bin],
    /// The bins that can hold any request: existing machines first, then offerings by their price per request.
    bin_order: Vec<usize>,
    bounds: Vec<CapacityBound>,
    /// The branches to explore, each with the request counts to try on its next machine.
    stack: Vec<(Branch, Vec<u64>)>,
    visited: BTreeSet<State>,
    /// Every machine that any branch has filled. The entries form a tree, so that a branch stores only the index of its
    /// last machine instead of a list.
    trail: Vec<TrailEntry>,
    /// The cheapest solution so far.
    best: Option<Solution>,
}

impl<'a> Search<'a> {
    fn new(groups: &'a [RequestGroup], bins: &'a [Bin]) -> Self {
        let mut bounds: Vec<CapacityBound> =
            (0..groups.len()).map(|group| CapacityBound::for_group(groups, bins, group)).collect();
        // With a single group, the bound on its count implies those on the dimensions.
        if groups.len() > 1 {
            let dimensions: BTreeSet<usize> =
                groups.iter().flat_map(|group| &group.amounts).map(|&(dimension, _)| dimension).collect();
            bounds.extend(
                dimensions.into_iter().map(|dimension| CapacityBound::for_dimension(groups, bins, dimension)),
            );
        }

        let request_capacity = |bin: usize| -> u128 {
            (0..groups.len()).map(|group| u128::from(max_requests(groups, &bins[bin], group))).sum()
        };
        let mut bin_order: Vec<usize> = (0..bins.len()).filter(|&bin| request_capacity(bin) > 0).collect();
        // `None` sorts first. The shift keeps 32 bits of the fraction in the integer division.
        bin_order.sort_by_cached_key(|&bin| match bins[bin].source {
            BinSource::Existing { .. } => None,
            BinSource::Offering { price, .. } => Some((u128::from(price) << 32) / request_capacity(bin)),
        });

        Self {
            groups,
            bins,
            bin_order,
            bounds,
            stack: Vec::new(),
            visited: BTreeSet::new(),
            trail: Vec::new(),
            best: None,
        }
    }

    /// Records a branch that has placed every request as the best solution. Pushes any other branch on the stack,
    /// unless it costs as much as the best solution, cannot hold its pending requests, or repeats a visited state.
    fn visit(&mut self, mut branch: Branch) {
        if self.best.is_some_and(|best| best.price <= branch.price) {
            return;
        }
        if branch.state.pending.iter().all(|&count| count == 0) {
            self.best = Some(Solution { price: branch.price, last_machine: branch.last_machine });
            return;
        }

        // Advance to the first bin that has a machine left, and on which a pending request fits.
        while let Some(&bin) = self.bin_order.get(branch.state.bin_position) {
            let mut counts = alloc::vec![0; self.groups.len()];
            self.fill(bin, &branch.state.pending, &mut counts, 0);
            if self.machines_left(&branch, bin) > 0 && counts.iter().any(|&count| count > 0) {
                if self.may_hold_pending(&branch) && self.visited.insert(branch.state.clone()) {
                    self.stack.push((branch, counts));
                }
                return;
            }
            branch.state.bin_position += 1;
        }
    }

    /// Takes one step of the search. Pushes the next way to fill the branch's next machine on the stack. Then, if
    /// `counts` fills that machine completely, adds it to the branch and visits the result.
    fn expand(&mut self, mut branch: Branch, mut counts: Vec<u64>) {
        let bin = self.bin_order[branch.state.bin_position];
        // No group is refilled here, so this only tests whether `counts` leaves room.
        let is_full = self.fill(bin, &branch.state.pending, &mut counts, self.groups.len());

        // The next way has one request less of the last group that can be reduced, and refills the groups after it.
        // The very last group is never reduced, because nothing could use the freed room. For example, a machine with 4
        // CPUs is filled with requests of 2 CPUs and of 1 CPU as [2, 0], then [1, 2], then [0, 4].
        let mut next_counts = counts.clone();
        if let Some(group) = next_counts[..next_counts.len() - 1].iter().rposition(|&count| count > 0) {
            next_counts[group] -= 1;
            self.fill(bin, &branch.state.pending, &mut next_counts, group + 1);
            self.stack.push((branch.clone(), next_counts));
        } else if let BinSource::Offering { .. } = self.bins[bin].source {
            // The last option is to use no further machine of the bin. Existing machines cost nothing, so they are
            // never skipped.
            let mut skipping = branch.clone();
            skipping.state.bin_position += 1;
            self.visit(skipping);
        }

        // A machine with room for another pending request is never better than one that is full.
        if !is_full {
            return;
        }
        branch.state.machines_used[bin] += 1;
        for (pending, count) in branch.state.pending.iter_mut().zip(&counts) {
            *pending -= count;
        }
        if let BinSource::Offering { offering, price } = self.bins[bin].source {
            branch.limits.reserve(offering, 1);
            branch.price += u128::from(price);
        }
        self.trail.push(TrailEntry { previous: branch.last_machine, machine: PackedMachine { bin, counts } });
        branch.last_machine = Some(self.trail.len() - 1);
        self.visit(branch);
    }

    /// Keeps the `counts` of the groups before `first_refilled`, and sets each later one to as many as fit on a machine
    /// of the bin. Returns whether the machine is then full, so that no further pending request fits.
    fn fill(&self, bin: usize, pending: &[u64], counts: &mut [u64], first_refilled: usize) -> bool {
        let accepts = &self.bins[bin].accepts;
        let mut free = self.bins[bin].free.clone();
        for (index, group) in self.groups.iter().enumerate() {
            if index >= first_refilled {
                counts[index] = count_fitting(group, accepts[index], &free).min(pending[index]);
            }
            for &(dimension, amount) in &group.amounts {
                free[dimension] -= amount * i128::from(counts[index]);
            }
        }
        (0..first_refilled).all(|index| {
            counts[index] == pending[index] || count_fitting(&self.groups[index], accepts[index], &free) == 0
        })
    }

    /// How many more machines of the bin the branch may use.
    fn machines_left(&self, branch: &Branch, bin: usize) -> u64 {
        match self.bins[bin].source {
            BinSource::Existing { count } => count - branch.state.machines_used[bin],
            BinSource::Offering { offering, .. } => branch.limits.remaining(offering),
        }
    }

    /// Whether the branch's remaining machines satisfy every [`CapacityBound`] for its pending requests.
    fn may_hold_pending(&self, branch: &Branch) -> bool {
        let remaining_bins = &self.bin_order[branch.state.bin_position..];
        for bound in &self.bounds {
            let mut needed: i128 = 0;
            for (per_request, &count) in bound.per_request.iter().zip(&branch.state.pending) {
                needed = needed.saturating_add(per_request.saturating_mul(count.into()));
            }

            // Offerings share limits, so their capacity is bounded together. Existing machines add all of theirs.
            let per_offering = remaining_bins.iter().filter_map(|&bin| match self.bins[bin].source {
                BinSource::Existing { .. } => None,
                BinSource::Offering { offering, .. } => Some((offering, bound.per_machine[bin])),
            });
            let mut available = branch.limits.max_added_capacity(&per_offering);
            for &bin in remaining_bins {
                if let BinSource::Existing { .. } = self.bins[bin].source {
                    let capacity =
                        bound.per_machine[bin].saturating_mul(self.machines_left(branch, bin).into());
                    available = available.saturating_add(capacity);
                }
            }

            if needed > available {
                return false;
            }
        }
        true
    }
}

/// How many requests of one group a machine of the bin can hold if it receives no others.
fn max_requests(groups: &[RequestGroup], bin: &Bin, group: usize) -> u64 {
    count_fitting(&groups[group], bin.accepts[group], &bin.free).min(groups[group].count)
}

/// How many requests of the group fit into `free`, or 0 if the machine does not accept the group.
fn count_fitting(group: &RequestGroup, is_accepted: bool, free: &[i128]) -> u64 {
    if !is_accepted {
        return 0;
    }
    group
        .amounts
        .iter()
        .map(|&(dimension, amount)| u64::try_from(free[dimension] / amount).unwrap_or(u64::MAX))
        .min()
        .unwrap_or(u64::MAX)
}
