//! Minimizes `c·x` subject to `A x ≥ b` and `x ≥ 0` by the revised simplex method. Columns may be added at any time.
//!
//! The first basis consists of artificial columns with a high cost (the "big M" method), so no feasible start is
//! needed.

use super::WorkBudget;
use alloc::vec;
use alloc::vec::Vec;

/// The cost of an artificial column, per unit by which its row is missed. Real columns cost at most about 1.
const PENALTY: f64 = 100.0;
/// Smaller entries are not used as pivots.
const EPSILON: f64 = 1e-7;

/// One variable: its cost, and its column of `A`.
pub(super) struct Column<T> {
    /// What the variable means to the caller. `None` for a surplus variable or an artificial variable.
    pub(super) tag: Option<T>,
    pub(super) cost: f64,
    /// The entries that are not zero, as pairs of a row and a coefficient.
    pub(super) entries: Vec<(usize, f64)>,
}

/// A linear program and its current basic solution.
pub(super) struct Simplex<T> {
    /// The basic column of each row.
    basis: Vec<Column<T>>,
    /// The value of each basic variable.
    basic_values: Vec<f64>,
    /// The inverse of the basis matrix, row by row.
    inverse: Vec<Vec<f64>>,
    /// The columns outside the basis. The caller may append to these.
    pub(super) nonbasic: Vec<Column<T>>,
    /// The dual value of each row.
    pub(super) duals: Vec<f64>,
}

impl<T> Column<T> {
    /// The artificial variable of a row if `sign` is 1, and its surplus variable if `sign` is -1.
    fn unit(row: usize, sign: f64) -> Self {
        Self { tag: None, cost: PENALTY * sign.max(0.0), entries: vec![(row, sign)] }
    }

    fn dot(&self, by_row: &[f64]) -> f64 {
        self.entries.iter().map(|&(row, entry)| by_row[row] * entry).sum()
    }

    /// The change in total cost per unit of this variable. A column with a negative reduced cost improves the solution.
    pub(super) fn reduced_cost(&self, duals: &[f64]) -> f64 {
        self.cost - self.dot(duals)
    }
}

impl<T> Simplex<T> {
    /// A program with the right-hand side `b`, and no real columns yet.
    pub(super) fn new(b: &[f64]) -> Self {
        let rows = b.len();
        let mut simplex = Self {
            basis: Vec::with_capacity(rows),
            basic_values: Vec::with_capacity(rows),
            inverse: Vec::with_capacity(rows),
            nonbasic: Vec::new(),
            duals: Vec::with_capacity(rows),
        };
        for (row, &bound) in b.iter().enumerate() {
            // A row that `x = 0` violates starts with its artificial variable, and any other with its surplus variable.
            let sign = if bound > 0.0 { 1.0 } else { -1.0 };
            simplex.basis.push(Column::unit(row, sign));
            if bound > 0.0 {
                simplex.nonbasic.push(Column::unit(row, -1.0));
            }

            // A tiny perturbation that differs between rows keeps the method from cycling.
            simplex.basic_values.push(bound.abs() - sign * 1e-9 * (row + 1) as f64);
            simplex.inverse.push((0..rows).map(|column| f64::from(column == row) * sign).collect());
            simplex.duals.push(PENALTY * sign.max(0.0));
        }
        simplex
    }

    /// Pivots until no column improves the solution, or the budget is used up.
    pub(super) fn solve(&mut self, budget: &mut WorkBudget) {
        let pricing_steps: usize = self.nonbasic.iter().map(|column| column.entries.len() + 5).sum();
        while budget.remaining() > 0 {
            budget.spend(100 + pricing_steps + self.basis.len() * (10 + self.basis.len() / 4));
            let reduced_costs = self.nonbasic.iter().map(|column| column.reduced_cost(&self.duals));
            let improving = reduced_costs.enumerate().filter(|(_, cost)| *cost < -1e-10);
            let Some((entering, reduced_cost)) = improving.min_by(|a, b| a.1.total_cmp(&b.1)) else { break };
            if !self.pivot(entering, reduced_cost) {
                break;
            }
        }
        self.drop_unpromising_columns();
    }

    /// Keeps pivots fast by dropping the real columns with the highest relative reduced cost, once there are many.
    fn drop_unpromising_columns(&mut self) {
        let keep = 3 * self.basis.len() + 20;
        if self.nonbasic.len() <= keep * 3 / 2 {
            return;
        }
        // Surplus variables get the key `None`, so they sort first and always stay.
        self.nonbasic.sort_by_cached_key(|column| {
            column.tag.is_some().then(|| (column.reduced_cost(&self.duals) / column.cost * 1e9) as i64)
        });
        self.nonbasic.truncate(keep);
    }

    /// Moves the nonbasic column at index `entering` into the basis. Returns `false` if no row limits its value.
    fn pivot(&mut self, entering: usize, reduced_cost: f64) -> bool {
        // The ratio test: the basic variable that first reaches zero leaves the basis.
        let rates: Vec<f64> = self.inverse.iter().map(|row| self.nonbasic[entering].dot(row)).collect();
        let limiting_rows = (0..rates.len()).filter(|&row| rates[row] > EPSILON);
        let ratios = limiting_rows.map(|row| (row, self.basic_values[row].max(0.0) / rates[row]));
        let Some((leaving, entering_value)) = ratios.min_by(|a, b| a.1.total_cmp(&b.1)) else { return false };

        let pivot_row: Vec<f64> = self.inverse[leaving].iter().map(|entry| entry / rates[leaving]).collect();
        for (row, &rate) in rates.iter().enumerate().filter(|(_, rate)| rate.abs() > 1e-14) {
            add_multiple(&mut self.inverse[row], &pivot_row, -rate);
            self.basic_values[row] -= rate * entering_value;
        }
        add_multiple(&mut self.duals, &pivot_row, reduced_cost);
        self.inverse[leaving] = pivot_row;
        self.basic_values[leaving] = entering_value;

        // An artificial variable that has left the basis is never needed again.
        core::mem::swap(&mut self.basis[leaving], &mut self.nonbasic[entering]);
        if self.nonbasic[entering].cost == PENALTY {
            self.nonbasic.swap_remove(entering);
        }
        true
    }

    /// The cost of the current solution, including the penalties for rows that are missed.
    pub(super) fn cost(&self) -> f64 {
        self.basis.iter().zip(&self.basic_values).map(|(column, value)| column.cost * value).sum()
    }

    /// The tag and the value of each real variable that is above zero.
    pub(super) fn solution(&self) -> impl Iterator<Item = (&T, f64)> {
        let used = self.basis.iter().zip(&self.basic_values).filter(|(_, value)| **value > 1e-5);
        used.filter_map(|(column, &value)| Some((column.tag.as_ref()?, value)))
    }

    /// The tags of all real columns, basic or not.
    pub(super) fn tags(&self) -> impl Iterator<Item = &T> {
        self.basis.iter().chain(&self.nonbasic).filter_map(|column| column.tag.as_ref())
    }
}

/// `target += source * factor`
fn add_multiple(target: &mut [f64], source: &[f64], factor: f64) {
    for (target, source) in target.iter_mut().zip(source) {
        *target += source * factor;
    }
}
