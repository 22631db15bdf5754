//! The cheapest mix of loaded machines if fractions of them could be bought, by column generation.

use super::Steps;
use super::knapsack::Knapsack;
use super::simplex::{Column, Simplex};
use crate::binpack::fill::Scene;
use crate::binpack::{Batch, Bits, dual_prices};
use crate::supply::Supply;
use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;
use ostler_model::OfferingIx;

/// The effort for one load. It grows whenever the search stalls.
const BRANCHES: core::ops::Range<u32> = 8..2000;

/// A kind of machine with a load.
pub(super) type Pattern = (OfferingIx, Vec<(usize, u64)>);

pub(super) struct Relaxation<'a> {
    scene: &'a Scene<'a>,
    /// Those that are worth considering.
    kinds: Vec<OfferingIx>,
    /// The price that counts as 1.
    pub(super) unit: f64,
    /// Added to every price.
    fee: f64,
    demand: Vec<u64>,
    /// Sets of kinds, and how many machines each may have.
    limits: Vec<(Bits, u64)>,
    /// The limits that a solution has exceeded. Their rows follow those of the groups.
    binding: Vec<usize>,
    pub(super) master: Simplex<Pattern>,
    /// By row: the best values so far under which no machine holds more than it costs.
    pub(super) proof: Vec<f64>,
}

impl<'a> Relaxation<'a> {
    /// For what the `plan` holds. `bounds` do not count its machines.
    pub(super) fn of(
        scene: &'a Scene<'a>,
        supply: &Supply,
        plan: &[Batch],
        fee: f64,
        steps: &mut Steps,
    ) -> Self {
        let mut demand = vec![0; scene.worth.len()];
        plan.iter().for_each(|batch| batch.holds.iter().for_each(|&(g, n)| demand[g] += n * batch.count));
        let kinds = undominated(scene, supply, plan);
        let unit = kinds.iter().map(|&k| scene.kinds[k].price).max().unwrap_or(1) as f64;
        let (master, proof, limits) = (Simplex::new(&[]), vec![0.0; demand.len()], supply.maximums());
        let mut this = Self { scene, kinds, unit, fee, demand, limits, binding: Vec::new(), master, proof };
        let guess = scene.worth.iter().map(|&worth| worth as f64 / f64::from(1 << dual_prices::FINE) / unit);
        this.price_all(guess.collect(), 0, steps);
        this
    }

    /// Starts again for the demand that is `left`, with the known patterns and those of a `plan`.
    pub(super) fn restrict(&mut self, left: &[u64], supply: &Supply, plan: &[Batch]) {
        (self.demand, self.limits) = (left.to_vec(), supply.maximums());
        self.rebuild(plan);
    }

    fn rebuild(&mut self, plan: &[Batch]) {
        let known = self.master.tags().map(|(kind, holds)| (*kind, holds));
        let all = known.chain(plan.iter().map(|batch| (batch.kind, &batch.holds)));
        let patterns: BTreeSet<Pattern> =
            all.map(|(kind, holds)| (kind, clip(holds, &self.demand))).collect();
        self.master = Simplex::new(&self.rows().collect::<Vec<f64>>());
        for pattern in patterns.into_iter().filter(|(_, holds)| !holds.is_empty()) {
            self.master.others.push(self.column(pattern));
        }
    }

    fn rows(&self) -> impl Iterator<Item = f64> {
        let limits = self.binding.iter().map(|&limit| -(self.limits[limit].1 as f64));
        self.demand.iter().map(|&count| count as f64).chain(limits)
    }

    pub(super) fn column(&self, (kind, holds): Pattern) -> Column<Pattern> {
        let limits = (0..self.binding.len()).filter(|&n| self.limits[self.binding[n]].0.has(kind));
        let groups = holds.iter().map(|&(g, count)| (g, count as f64));
        let entries = groups.chain(limits.map(|n| (self.demand.len() + n, -1.0))).collect();
        Column {
            tag: Some((kind, holds)),
            cost: (self.scene.kinds[kind].price as f64 + self.fee) / self.unit,
            entries,
        }
    }

    /// No plan costs less.
    pub(super) fn bound(&self) -> f64 {
        self.worth(&self.proof)
    }

    fn worth(&self, duals: &[f64]) -> f64 {
        self.rows().zip(duals).map(|(row, dual)| row * dual).sum()
    }

    /// Adds patterns until the solution is within `gap` of the bound. `false` if that takes more than `most` steps.
    pub(super) fn solve(&mut self, gap: f64, most: u64, steps: &mut Steps) -> bool {
        let (end, mut branches, mut damping) = (steps.left().saturating_sub(most), BRANCHES.start, 0.8);
        self.solve_master(steps);
        while self.master.cost() - self.bound() > gap {
            if steps.left() <= end {
                return false;
            }
            let before = self.master.cost() - self.bound();
            let patterns = self.price_all(self.damped(damping), branches, steps);
            let mut kinds: Vec<OfferingIx> = patterns.iter().map(|(kind, _)| *kind).collect();
            let stalled = !self.add(patterns, steps);
            // Most progress comes from the few kinds that the solution uses.
            for _ in 0..3 {
                kinds.retain(|&kind| {
                    self.master.solution().any(|((used, _), _)| *used == kind) && {
                        let duals = self.damped(damping);
                        let knapsack = Knapsack::new(self.scene, &self.demand, &duals);
                        let (pattern, _) = self.price(kind, &knapsack, branches, steps);
                        self.add(vec![pattern], steps)
                    }
                });
            }
            if stalled && self.master.cost() - self.bound() > before * 0.9 {
                if branches > BRANCHES.end {
                    break;
                }
                (branches, damping) = (branches * 3, damping * 0.8);
            }
        }
        true
    }

    /// The duals of the master problem jump about, so they are pulled toward the proof.
    fn damped(&self, damping: f64) -> Vec<f64> {
        let both = self.proof.iter().zip(&self.master.duals);
        both.map(|(proof, dual)| proof * damping + dual.max(0.0) * (1.0 - damping)).collect()
    }

    /// Whether any of them is an improvement.
    fn add(&mut self, patterns: Vec<Pattern>, steps: &mut Steps) -> bool {
        let mut columns: Vec<_> = patterns.into_iter().map(|pattern| self.column(pattern)).collect();
        columns.retain(|column| column.reduced_cost(&self.master.duals) < -1e-5 * column.cost - 1e-9);
        let improves = !columns.is_empty();
        self.master.others.append(&mut columns);
        self.solve_master(steps);
        improves
    }

    fn solve_master(&mut self, steps: &mut Steps) {
        loop {
            self.master.solve(steps);
            let all: f64 = self.master.solution().map(|(_, count)| count).sum();
            let rows = self.binding.len();
            for (n, (kinds, most)) in
                self.limits.iter().enumerate().filter(|(_, (_, most))| all > *most as f64)
            {
                steps.spend(2 * self.demand.len());
                let used = self.master.solution().filter(|((kind, _), _)| kinds.has(*kind));
                if used.map(|(_, count)| count).sum::<f64>() > *most as f64 + 1e-4
                    && !self.binding.contains(&n)
                {
                    self.binding.push(n);
                    self.proof.push(0.0);
                }
            }
            if self.binding.len() == rows {
                return;
            }
            self.rebuild(&[]);
        }
    }

    /// The best load of a kind, and by which factor a load may be worth more than it costs.
    fn price(
        &self,
        kind: OfferingIx,
        knapsack: &Knapsack<'_>,
        branches: u32,
        steps: &mut Steps,
    ) -> (Pattern, f64) {
        let cost = self.column((kind, Vec::new())).reduced_cost(knapsack.values);
        let (holds, most) = knapsack.solve(kind, cost, branches, steps);
        ((kind, holds), most / cost)
    }

    /// The same for all kinds. Divided by these factors, the duals prove a bound.
    fn price_all(&mut self, mut duals: Vec<f64>, branches: u32, steps: &mut Steps) -> Vec<Pattern> {
        let (mut patterns, mut factors) = (Vec::new(), vec![1.0_f64; self.demand.len()]);
        let knapsack = Knapsack::new(self.scene, &self.demand, &duals);
        for &kind in &self.kinds {
            if steps.left() == 0 {
                return patterns;
            }
            let (pattern, factor) = self.price(kind, &knapsack, branches, steps);
            self.scene.kinds[kind].takers.iter().for_each(|&g| factors[g] = factors[g].max(factor));
            patterns.extend((!pattern.1.is_empty()).then_some(pattern));
        }
        duals.iter_mut().zip(factors).for_each(|(dual, factor)| *dual /= factor);
        if self.worth(&duals) > self.bound() {
            self.proof = duals;
        }
        patterns
    }
}

/// What is still wanted of a load.
pub(super) fn clip(holds: &[(usize, u64)], left: &[u64]) -> Vec<(usize, u64)> {
    holds.iter().map(|&(g, count)| (g, count.min(left[g]))).filter(|(_, count)| *count > 0).collect()
}

/// Leaves out each kind whose loads fit on one that costs no more and cannot run out.
fn undominated(scene: &Scene<'_>, supply: &Supply, plan: &[Batch]) -> Vec<OfferingIx> {
    let mut all: Vec<OfferingIx> = scene.usable().collect();
    all.sort_by_key(|&k| scene.kinds[k].price);
    let each = plan.iter().map(|batch| scene.kinds[batch.kind].price.saturating_mul(batch.count));
    let (price, mut kinds) = (each.fold(0, u64::saturating_add), Vec::new());
    for k in all {
        let dominates = |&other: &OfferingIx| {
            let (one, better) = (&scene.kinds[k], &scene.kinds[other]);
            supply.can_replace(k, other, price / better.price)
                && one.fills.iter().zip(&better.fills).all(|(one, better)| one <= better)
                && one.takers.iter().all(|&g| scene.ask.groups[g].kinds.has(other))
        };
        if !kinds.iter().any(dominates) {
            kinds.push(k);
        }
    }
    kinds
}
