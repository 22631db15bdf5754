//! Minimizes `c·x` subject to `A x ≥ b` and `x ≥ 0` by the revised simplex method. Columns may be added at any time.

use super::Steps;
use alloc::vec;
use alloc::vec::Vec;

/// The cost of each unit by which a row is missed. Columns cost about 1 at most.
const PENALTY: f64 = 100.0;
const EPSILON: f64 = 1e-7;

pub(super) struct Column<T> {
    /// `None` for the surplus or the shortfall of a row.
    pub(super) tag: Option<T>,
    pub(super) cost: f64,
    pub(super) entries: Vec<(usize, f64)>,
}

pub(super) struct Simplex<T> {
    basis: Vec<Column<T>>,
    amounts: Vec<f64>,
    /// Of the basis, row by row.
    inverse: Vec<Vec<f64>>,
    pub(super) others: Vec<Column<T>>,
    pub(super) duals: Vec<f64>,
}

impl<T> Column<T> {
    fn times(&self, row: &[f64]) -> f64 {
        self.entries.iter().map(|&(at, entry)| row[at] * entry).sum()
    }

    pub(super) fn reduced_cost(&self, duals: &[f64]) -> f64 {
        self.cost - self.times(duals)
    }
}

impl<T> Simplex<T> {
    pub(super) fn new(b: &[f64]) -> Self {
        let rows = || 0..b.len();
        let sign = |row: usize| if b[row] > 0.0 { 1.0 } else { -1.0 };
        let unit =
            |row, sign: f64| Column { tag: None, cost: PENALTY * sign.max(0.0), entries: vec![(row, sign)] };
        Self {
            basis: rows().map(|row| unit(row, sign(row))).collect(),
            // Slightly different amounts keep the method from cycling.
            amounts: rows().map(|row| b[row].abs() - sign(row) * 1e-9 * (row + 1) as f64).collect(),
            inverse: rows().map(|row| rows().map(|at| f64::from(at == row) * sign(row)).collect()).collect(),
            others: rows().filter(|&row| b[row] > 0.0).map(|row| unit(row, -1.0)).collect(),
            duals: rows().map(|row| PENALTY * sign(row).max(0.0)).collect(),
        }
    }

    pub(super) fn solve(&mut self, steps: &mut Steps) {
        let entries: usize = self.others.iter().map(|column| column.entries.len() + 5).sum();
        while steps.left() > 0 {
            steps.spend(100 + entries + self.basis.len() * (10 + self.basis.len() / 4));
            let costs = self.others.iter().map(|column| column.reduced_cost(&self.duals));
            let best =
                costs.enumerate().filter(|(_, cost)| *cost < -1e-10).min_by(|a, b| a.1.total_cmp(&b.1));
            if best.and_then(|(entering, cost)| self.pivot(entering, cost)).is_none() {
                break;
            }
        }
        // Forget the least promising columns.
        let keep = 3 * self.basis.len() + 20;
        if self.others.len() > keep * 3 / 2 {
            let loss = |column: &Column<T>| (column.reduced_cost(&self.duals) / column.cost * 1e9) as i64;
            self.others.sort_by_cached_key(|column| column.tag.is_some().then(|| loss(column)));
            self.others.truncate(keep);
        }
    }

    fn pivot(&mut self, entering: usize, reduced_cost: f64) -> Option<()> {
        let rates: Vec<f64> = self.inverse.iter().map(|row| self.others[entering].times(row)).collect();
        let limiting = (0..rates.len()).filter(|&row| rates[row] > EPSILON);
        let ratios = limiting.map(|row| (row, self.amounts[row].max(0.0) / rates[row]));
        let (leaving, amount) = ratios.min_by(|a, b| a.1.total_cmp(&b.1))?;
        let pivot: Vec<f64> = self.inverse[leaving].iter().map(|entry| entry / rates[leaving]).collect();
        let add = |to: &mut [f64], times: f64| to.iter_mut().zip(&pivot).for_each(|(to, p)| *to += p * times);
        for (row, &rate) in rates.iter().enumerate().filter(|(_, rate)| rate.abs() > 1e-14) {
            add(&mut self.inverse[row], -rate);
            self.amounts[row] -= rate * amount;
        }
        add(&mut self.duals, reduced_cost);
        (self.inverse[leaving], self.amounts[leaving]) = (pivot, amount);
        core::mem::swap(&mut self.basis[leaving], &mut self.others[entering]);
        if self.others[entering].cost == PENALTY {
            self.others.swap_remove(entering);
        }
        Some(())
    }

    pub(super) fn cost(&self) -> f64 {
        self.basis.iter().zip(&self.amounts).map(|(column, amount)| column.cost * amount).sum()
    }

    pub(super) fn solution(&self) -> impl Iterator<Item = (&T, f64)> {
        let used = self.basis.iter().zip(&self.amounts).filter(|(_, amount)| **amount > 1e-5);
        used.filter_map(|(column, &amount)| Some((column.tag.as_ref()?, amount)))
    }

    pub(super) fn tags(&self) -> impl Iterator<Item = &T> {
        self.basis.iter().chain(&self.others).filter_map(|column| column.tag.as_ref())
    }
}
