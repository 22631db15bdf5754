//! The most valuable load of one machine: a bounded knapsack problem with several resources, solved by branch and bound.

use super::Steps;
use crate::binpack::fill::Scene;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BinaryHeap};
use alloc::vec::Vec;
use core::array::from_fn;
use core::cmp::Reverse;
use ostler_model::OfferingIx;

/// Upper bounds look at this many resources, the scarcest. Loads respect all of them.
const RESOURCES: usize = 4;
/// Loads that would be worth less than this factor more are not looked for.
const CLOSE: f64 = 1.0002;
/// Pivots for one branch. Its bound is valid after any number of them.
const PIVOTS: usize = 20;
const EPSILON: f64 = 1e-7;

type Vector = [f64; RESOURCES];

/// Equal requests. The first [`RESOURCES`] items stand for unused capacity.
#[derive(Clone, Copy, Default)]
struct Item {
    group: usize,
    value: f64,
    /// As a share of the machine.
    size: Vector,
    /// How many more may be taken. It is signed, since processors convert such numbers to floats much faster.
    most: i64,
    /// How many the fractional solution takes.
    count: f64,
    /// Its value minus that of the resources that it uses.
    gain: f64,
    /// Its row in the basis.
    row: Option<u8>,
}

/// A partial load, and what may be added to it.
#[derive(Clone)]
struct Branch {
    holds: Vec<(usize, u64)>,
    value: f64,
    free: Vec<i64>,
    room: Vector,
    items: Vec<Item>,
    inverse: [Vector; RESOURCES],
    duals: Vector,
}

/// A load of whole requests. One serves all branches, which saves its allocations.
#[derive(Default)]
struct Rounded {
    holds: Vec<(usize, u64)>,
    free: Vec<i64>,
}

pub(super) struct Knapsack<'a> {
    scene: &'a Scene<'a>,
    demand: &'a [u64],
    /// By group.
    pub(super) values: &'a [f64],
    /// The groups that are in demand and worth something, the most valuable first.
    by_value: Vec<usize>,
}

impl<'a> Knapsack<'a> {
    pub(super) fn new(scene: &'a Scene<'a>, demand: &'a [u64], values: &'a [f64]) -> Self {
        let mut by_value: Vec<usize> = (0..demand.len()).collect();
        by_value.retain(|&group| demand[group] > 0 && values[group] > 0.0);
        by_value.sort_by_key(|&group| Reverse(values[group].to_bits()));
        Self { scene, demand, values, by_value }
    }
    /// The best load found that is worth more than `best`, or an empty one; and a value that no load exceeds.
    /// No new dive begins after this many `branches`.
    pub(super) fn solve(
        &self,
        kind: OfferingIx,
        mut best: f64,
        mut branches: u32,
        steps: &mut Steps,
    ) -> (Vec<(usize, u64)>, f64) {
        let mut load = Vec::new();
        if branches == 0 {
            return (load, self.root(kind).relax(best, steps).max(best));
        }
        // Positive floats are ordered like their bits.
        let mut open = BTreeMap::new();
        let mut root = Some(((f64::MAX.to_bits(), 0), Box::new(self.root(kind))));
        let mut rounded = Rounded::default();
        while let Some(((upper, _), mut branch)) = root.take().or_else(|| open.pop_last()) {
            if branches == 0 || f64::from_bits(upper) <= best * CLOSE {
                return (load, f64::from_bits(upper).max(best * CLOSE));
            }
            loop {
                let upper = branch.relax(best * CLOSE, steps);
                branches = branches.saturating_sub(1);
                if upper <= best * CLOSE {
                    break;
                }
                if steps.left() == 0 {
                    return (load, f64::INFINITY);
                }

                let value = self.round(&branch, &mut rounded);
                if value > best {
                    best = value;
                    load.clone_from(&rounded.holds);
                    load.sort_unstable();
                }
                let Some(fewer) = self.split(&mut branch, upper - best * CLOSE) else { break };
                open.insert((upper.to_bits(), steps.used), fewer);
            }
        }
        (load, best * CLOSE)
    }

    fn root(&self, kind: OfferingIx) -> Branch {
        let sort = &self.scene.kinds[kind];
        let free = sort.fills.clone();
        let wanted = || sort.takers.iter().copied().filter(|&g| self.demand[g] > 0 && self.values[g] > 0.0);
        let share = |g: usize, c: usize| self.scene.ask_of(g)[c] as f64 / free[c].max(1) as f64;
        let mut scarce: Vec<usize> = (0..free.len()).collect();
        if scarce.len() > RESOURCES {
            scarce.sort_by_cached_key(|&c| !wanted().fold(0.0, |sum, g| sum + share(g, c)).to_bits());
        }
        let inverse: [Vector; RESOURCES] = from_fn(|a| from_fn(|b| f64::from(a == b)));
        let unused = |r: usize| Item { size: inverse[r], most: 1, row: Some(r as u8), ..Item::default() };
        let request = |group: usize| Item {
            group,
            value: self.values[group],
            size: from_fn(|r| scarce.get(r).map_or(0.0, |&c| share(group, c))),
            most: self.scene.fitting(group, self.demand[group], &free) as i64,
            ..Item::default()
        };
        let mut items = Vec::with_capacity(RESOURCES + sort.takers.len());
        items.extend((0..RESOURCES).map(unused));
        let by_value = self.by_value.iter().copied().filter(|&group| self.scene.takes(kind, group));
        items.extend(by_value.map(request));
        let (room, duals) = ([1.0; RESOURCES], [0.0; RESOURCES]);
        Branch { holds: Vec::new(), value: 0.0, free, room, items, inverse, duals }
    }

    /// Rounds the fractional solution down and fills the gaps. Returns the value of that load.
    fn round(&self, branch: &Branch, Rounded { holds, free }: &mut Rounded) -> f64 {
        holds.clone_from(&branch.holds);
        free.clone_from(&branch.free);

        let mut value = branch.value;
        for gaps in [false, true] {
            for item in &branch.items[RESOURCES..] {
                if (!gaps && item.count == 0.0) || !self.scene.fits(item.group, free) {
                    continue;
                }

                let whole = ((item.count + EPSILON) as i64).min(item.most);
                let count = self.fitting(item.group, if gaps { item.most - whole } else { whole }, free);
                if count > 0 {
                    self.take(item.group, count, free, holds);
                    value += item.value * count as f64;
                }
            }
        }
        value
    }

    /// Makes `branch` take at least some number of one item, and returns the branch that takes fewer. Neither takes
    /// what would lose more than `margin`.
    fn split(&self, branch: &mut Branch, margin: f64) -> Option<Box<Branch>> {
        for item in branch.items[RESOURCES..].iter_mut().filter(|item| item.gain < 0.0) {
            item.most = item.most.min((margin / -item.gain) as i64).max(0);
        }
        branch.items.retain(|item| item.most > 0 || item.row.is_some());
        let is_whole = |count: f64| count - ((count + EPSILON) as i64 as f64) < EPSILON;
        let items =
            branch.items.iter().enumerate().skip(RESOURCES).filter(|(_, item)| item.most > 0 && margin > 0.0);
        let taken = || items.clone().filter(|(_, item)| item.count >= EPSILON);
        let fractional = taken().find(|(_, item)| !is_whole(item.count));
        let (at, &item) = fractional.or_else(|| taken().next()).or_else(|| items.clone().next())?;
        let count = ((item.count + 1.0 - EPSILON) as i64).clamp(1, item.most);
        let mut fewer = Box::new(branch.clone());
        fewer.items[at].most = count - 1;
        branch.items[at].most -= count;
        branch.value += item.value * count as f64;
        add(&mut branch.room, &item.size, -(count as f64));
        self.take(item.group, count, &mut branch.free, &mut branch.holds);
        for item in &mut branch.items[RESOURCES..] {
            item.most = self.fitting(item.group, item.most, &branch.free);
        }
        Some(fewer)
    }

    fn fitting(&self, group: usize, count: i64, free: &[i64]) -> i64 {
        self.scene.fitting(group, count as u64, free) as i64
    }

    fn take(&self, group: usize, count: i64, free: &mut [i64], holds: &mut Vec<(usize, u64)>) {
        free.iter_mut().zip(self.scene.ask_of(group)).for_each(|(free, ask)| *free -= ask * count);
        match holds.iter_mut().find(|(held, _)| *held == group) {
            Some((_, held)) => *held += count as u64,
            None => holds.push((group, count as u64)),
        }
    }
}

impl Branch {
    /// An upper bound, by the dual simplex method. It follows from the duals alone, so errors in the basis cannot
    /// make it too low.
    fn relax(&mut self, enough: f64, steps: &mut Steps) -> f64 {
        let mut pivots = 0;
        loop {
            steps.spend(300 + 25 * self.items.len());
            let (mut upper, mut rest) = (self.value + dot(&self.duals, &self.room), self.room);
            let mut basis = [0; RESOURCES];
            for (at, item) in self.items.iter_mut().enumerate() {
                item.gain = item.value - dot(&self.duals, &item.size);
                upper += item.gain.max(0.0) * item.most as f64;
                if let Some(row) = item.row {
                    basis[usize::from(row)] = at;
                } else if item.gain > 1e-13 || (item.gain > -1e-13 && item.count > 0.0) {
                    item.count = item.most as f64;
                    add(&mut rest, &item.size, -item.count);
                } else {
                    item.count = 0.0;
                }
            }
            let (mut row, mut excess) = (0, 0.0_f64);
            for (r, &at) in basis.iter().enumerate() {
                let (item, count) = (&mut self.items[at], dot(&self.inverse[r], &rest));
                item.count = count.clamp(0.0, item.most as f64);
                if (count - item.count).abs() > excess.abs() {
                    (row, excess) = (r, count - item.count);
                }
            }
            pivots += 1;
            if upper <= enough || excess.abs() < EPSILON || pivots > PIVOTS || !self.pivot(row, excess) {
                return upper;
            }
            self.items[basis[row]].row = None;
        }
    }

    /// Finds another item for a row whose item is out of bounds by `excess`, flipping those that are passed over.
    fn pivot(&mut self, row: usize, excess: f64) -> bool {
        let direction = self.inverse[row];
        let mut helpful = Vec::with_capacity(self.items.len());
        for (at, item) in
            self.items.iter().enumerate().filter(|(_, item)| item.row.is_none() && item.most > 0)
        {
            let rate = dot(&direction, &item.size);
            if rate.abs() > EPSILON && (rate * excess > 0.0) == (item.count == 0.0) {
                // As one number, the pair is compared without a branch.
                helpful.push(Reverse(u128::from((item.gain / rate).abs().to_bits()) << 64 | at as u128));
            }
        }
        let (mut helpful, mut excess) = (BinaryHeap::from(helpful), excess.abs());
        while let Some(Reverse(ratio_and_place)) = helpful.pop() {
            let item = &mut self.items[ratio_and_place as usize];
            let rate = dot(&direction, &item.size);
            excess -= rate.abs() * item.most as f64;
            item.count = item.most as f64 - item.count;
            if excess < EPSILON {
                item.row = Some(row as u8);
                add(&mut self.duals, &direction, item.gain / rate);
                for other in &mut self.inverse {
                    add(other, &direction, -dot(other, &item.size) / rate);
                }
                self.inverse[row] = direction.map(|part| part / rate);
                return true;
            }
        }
        false
    }
}

fn dot(a: &Vector, b: &Vector) -> f64 {
    (a[0] * b[0] + a[2] * b[2]) + (a[1] * b[1] + a[3] * b[3])
}

fn add(to: &mut Vector, other: &Vector, times: f64) {
    *to = from_fn(|r| to[r] + other[r] * times);
}
