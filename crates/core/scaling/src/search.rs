//! Searches for machines that hold all of some requests within every limit. Greedy placing can miss them: the best
//! machine for the first requests may use up a limit that another mix would have kept.
//!
//! The search fills one machine after the other, in every way that leaves no room for a further request. It drops a
//! branch when the remaining machines cannot hold the rest, and ends after a given number of steps.

use crate::supply::Supply;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// With more kinds of requests, one machine can be filled in too many ways.
pub(crate) const MOST_GROUPS: usize = 16;
/// Once there is an answer, so many more steps go into a cheaper one.
const STEPS_TO_IMPROVE: u32 = 2_000;

/// Equal requests.
pub(crate) struct Group {
    /// Amounts above zero, by column.
    pub(crate) need: Vec<(usize, i128)>,
    pub(crate) count: u64,
}

/// Equal machines.
pub(crate) struct Bin {
    pub(crate) source: Source,
    /// What is free on each, by column.
    pub(crate) free: Vec<i128>,
    /// By group: may its requests run here?
    pub(crate) suits: Vec<bool>,
}

#[derive(Clone, Copy)]
pub(crate) enum Source {
    /// So many machines exist.
    Existing(u64),
    /// Machines are taken from the supply.
    Offering { offering: OfferingIx, price: u64 },
}

/// One machine: its bin, and how many requests of each group it takes.
pub(crate) type Load = (usize, Vec<u64>);

/// The cheapest machines that were found for all requests. Counts `steps` down.
pub(crate) fn search(groups: &[Group], bins: &[Bin], supply: &Supply, steps: &mut u32) -> Option<Vec<Load>> {
    let mut search = Search::new(groups, bins);
    let left = groups.iter().map(|group| group.count).collect();
    let start = State { at: 0, taken: alloc::vec![0; bins.len()], left };
    search.visit(Branch { state: start, supply: supply.clone(), price: 0, last: None });
    let mut allowed = *steps;
    while allowed > 0
        && let Some((branch, takes)) = search.open.pop()
    {
        search.step(branch, takes);
        *steps -= 1;
        allowed = (allowed - 1).min(if search.best.is_some() { STEPS_TO_IMPROVE } else { u32::MAX });
    }
    let (_, last) = search.best?;
    let trail = core::iter::successors(last, |&n| search.trail[n].0);
    let mut loads: Vec<Load> = trail.map(|n| search.trail[n].1.clone()).collect();
    loads.reverse();
    Some(loads)
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    /// The place in `Search::order` of the bin that is being filled.
    at: usize,
    /// Machines by bin.
    taken: Vec<u64>,
    /// Requests by group.
    left: Vec<u64>,
}

#[derive(Clone)]
struct Branch {
    state: State,
    supply: Supply,
    price: u128,
    /// The place in `Search::trail` of the machine that was filled last.
    last: Option<usize>,
}

/// Something of which the remaining machines must have enough: places for one group, or the amount of one column.
struct Measure {
    /// What a request takes of it, by group.
    takes: Vec<i128>,
    /// What a machine can give at most, by bin.
    gives: Vec<i128>,
}

struct Search<'a> {
    groups: &'a [Group],
    bins: &'a [Bin],
    /// The bins that take anything: existing machines first, then the offerings by their price for a request.
    order: Vec<usize>,
    measures: Vec<Measure>,
    /// Branches, each with the next way to fill a machine.
    open: Vec<(Branch, Vec<u64>)>,
    seen: BTreeSet<State>,
    /// Every machine that was filled, with the one before it.
    trail: Vec<(Option<usize>, Load)>,
    /// The lowest price so far, and the last machine for it.
    best: Option<(u128, Option<usize>)>,
}

impl<'a> Search<'a> {
    fn new(groups: &'a [Group], bins: &'a [Bin]) -> Self {
        let places = |bin: &Bin, n: usize| times(&groups[n], bin.suits[n], &bin.free).min(groups[n].count);
        let all = || 0..groups.len();
        let of_group = |n: usize| Measure {
            takes: all().map(|other| (other == n).into()).collect(),
            gives: bins.iter().map(|bin| places(bin, n).into()).collect(),
        };
        let of_column = |column: usize| {
            let amount = |group: &Group| group.need.iter().find(|one| one.0 == column).map_or(0, |one| one.1);
            let usable = |bin: &Bin| {
                let each = all().map(|n| amount(&groups[n]).saturating_mul(places(bin, n).into()));
                each.fold(0, i128::saturating_add).min(bin.free[column])
            };
            Measure { takes: groups.iter().map(amount).collect(), gives: bins.iter().map(usable).collect() }
        };
        let columns: BTreeSet<usize> = groups.iter().flat_map(|group| &group.need).map(|one| one.0).collect();
        let columns = columns.into_iter().filter(|_| groups.len() > 1);
        let measures = all().map(of_group).chain(columns.map(of_column)).collect();
        let holds = |bin: usize| all().map(|n| u128::from(places(&bins[bin], n))).sum::<u128>();
        let mut order: Vec<usize> = (0..bins.len()).filter(|&bin| holds(bin) > 0).collect();
        order.sort_by_cached_key(|&bin| match bins[bin].source {
            Source::Existing(_) => None,
            Source::Offering { price, .. } => Some((u128::from(price) << 32) / holds(bin)),
        });
        let (open, seen, trail) = Default::default();
        Self { groups, bins, order, measures, open, seen, trail, best: None }
    }

    /// Notes a branch that is complete, or opens one that may become so.
    fn visit(&mut self, mut branch: Branch) {
        if self.best.is_some_and(|(price, _)| price <= branch.price) {
            return;
        }
        if branch.state.left.iter().all(|left| *left == 0) {
            self.best = Some((branch.price, branch.last));
            return;
        }
        while let Some(&bin) = self.order.get(branch.state.at) {
            let mut takes = alloc::vec![0; self.groups.len()];
            self.fill(bin, &branch.state.left, &mut takes, 0);
            if self.machines_left(&branch, bin) > 0 && takes.iter().any(|count| *count > 0) {
                if self.may_hold(&branch) && self.seen.insert(branch.state.clone()) {
                    self.open.push((branch, takes));
                }
                return;
            }
            branch.state.at += 1;
        }
    }

    /// Fills one machine with `takes`, and leaves the alternative to that for later.
    fn step(&mut self, mut branch: Branch, mut takes: Vec<u64>) {
        let bin = self.order[branch.state.at];
        let is_full = self.fill(bin, &branch.state.left, &mut takes, self.groups.len());
        let mut next = takes.clone();
        if let Some(n) = next[..next.len() - 1].iter().rposition(|count| *count > 0) {
            next[n] -= 1;
            self.fill(bin, &branch.state.left, &mut next, n + 1);
            self.open.push((branch.clone(), next));
        } else if let Source::Offering { .. } = self.bins[bin].source {
            // Existing machines cost nothing, so only an offering is worth leaving out.
            let mut without = branch.clone();
            without.state.at += 1;
            self.visit(without);
        }
        if !is_full {
            return;
        }
        branch.state.taken[bin] += 1;
        branch.state.left.iter_mut().zip(&takes).for_each(|(left, count)| *left -= count);
        if let Source::Offering { offering, price } = self.bins[bin].source {
            branch.supply.take(offering, 1);
            branch.price += u128::from(price);
        }
        self.trail.push((branch.last, (bin, takes)));
        branch.last = Some(self.trail.len() - 1);
        self.visit(branch);
    }

    /// Lets a machine take as many as it can of the groups from `from` on. Returns whether nothing more fits on it.
    fn fill(&self, bin: usize, left: &[u64], takes: &mut [u64], from: usize) -> bool {
        let (mut free, suits) = (self.bins[bin].free.clone(), &self.bins[bin].suits);
        for (n, group) in self.groups.iter().enumerate() {
            if n >= from {
                takes[n] = times(group, suits[n], &free).min(left[n]);
            }
            group.need.iter().for_each(|&(column, amount)| free[column] -= amount * i128::from(takes[n]));
        }
        (0..from).all(|n| takes[n] == left[n] || times(&self.groups[n], suits[n], &free) == 0)
    }

    fn machines_left(&self, branch: &Branch, bin: usize) -> u64 {
        match self.bins[bin].source {
            Source::Existing(count) => count - branch.state.taken[bin],
            Source::Offering { offering, .. } => branch.supply.left(offering),
        }
    }

    /// Could the remaining machines hold the remaining requests, by every measure?
    fn may_hold(&self, branch: &Branch) -> bool {
        let bins = self.order[branch.state.at..].iter().map(|&bin| (bin, self.bins[bin].source));
        self.measures.iter().all(|Measure { takes, gives }| {
            let needed = takes.iter().zip(&branch.state.left).map(|(each, &n)| each.saturating_mul(n.into()));
            let existing = bins.clone().filter(|(_, source)| matches!(source, Source::Existing(_)));
            let existing =
                existing.map(|(bin, _)| gives[bin].saturating_mul(self.machines_left(branch, bin).into()));
            let offerings = bins.clone().filter_map(|(bin, source)| match source {
                Source::Existing(_) => None,
                Source::Offering { offering, .. } => Some((offering, gives[bin])),
            });
            needed.fold(0, i128::saturating_add)
                <= existing.fold(branch.supply.most(&offerings), i128::saturating_add)
        })
    }
}

/// How many requests of the group fit into what is free.
fn times(group: &Group, suits: bool, free: &[i128]) -> u64 {
    let each =
        group.need.iter().map(|&(column, amount)| u64::try_from(free[column] / amount).unwrap_or(u64::MAX));
    if suits { each.min().unwrap_or(u64::MAX) } else { 0 }
}
