//! Splits the difference between the bill of a recorded cluster and that of its replay under Ostler into its sources.

use super::outcome::{BilledSpan, Outcome, hourly_rate};
use super::timing::{hours, saturating_sub};
use ostler_model::PoolName;
use ostler_savings::{Fleet, Restriction, Usage, machine_class};
use serde::Serialize;
use std::collections::BTreeMap;

/// The sources of a saving. They add up to the difference of the bills, and one is negative where Ostler costs more.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct SavingsSources {
    /// Saved because nodes spend less time without work.
    pub idle_nodes: f64,
    /// Saved because the same work gets less capacity, at the price that its pool paid for capacity.
    pub tighter_packing: f64,
    /// Saved because capacity has a lower price, as on other instance types.
    pub other_types: f64,
}

/// One bill, split into the cost of idle and of busy nodes.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Spending {
    pub(super) idle: f64,
    /// The cost of busy nodes, by pool and machine class. A class, such as `spot.arm64`, says which capacity type and
    /// architecture a machine has, and whether it is burstable.
    busy: BTreeMap<(PoolName, String), BusyCost>,
}

/// What some nodes cost while they had work, and how much capacity they provided in that time.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct BusyCost {
    amount: f64,
    /// The nodes' busy hours, each multiplied by the [`Usage::weight`] of its node.
    capacity: f64,
}

impl Spending {
    pub(super) fn new(fleet: &Fleet, spans: &[BilledSpan]) -> Self {
        let mut spending = Self::default();
        for billed in spans {
            let offering = &fleet.offerings[billed.offering];
            let rate = hourly_rate(fleet, billed.offering);
            let busy_hours = hours(saturating_sub(billed.length(), billed.idle));
            spending.idle += rate * (hours(billed.length()) - busy_hours);

            let class = machine_class(offering, &Restriction::MACHINE_CLASS);
            let busy = spending.busy.entry((offering.pool.name.clone(), class)).or_default();
            busy.amount += rate * busy_hours;
            busy.capacity += Usage::from_resources(&offering.resources).weight() * busy_hours;
        }
        spending
    }

    fn total_busy(&self) -> BusyCost {
        BusyCost {
            amount: self.busy.values().map(|cost| cost.amount).sum(),
            capacity: self.busy.values().map(|cost| cost.capacity).sum(),
        }
    }
}

impl BusyCost {
    /// The price of a unit of capacity. `None` if there was no capacity.
    fn unit_price(&self) -> Option<f64> {
        (self.capacity > 0.0).then(|| self.amount / self.capacity)
    }
}

impl SavingsSources {
    /// Splits the difference between the `actual` bill and that of `ostler`.
    pub fn from_outcomes(actual: &Outcome, ostler: &Outcome) -> Self {
        let before = &actual.spending;
        let after = &ostler.spending;
        let mean_price = before.total_busy().unit_price();

        // Compute what Ostler's busy capacity would have cost at the recorded prices. Up to a pool's recorded capacity,
        // that is the pool's own price. Capacity beyond it gets the recorded mean price of all pools, so that a move to
        // a cheaper pool counts toward `other_types`. For example, if a pool had 100 units at 2 and now has 120, while
        // the mean price was 3, its capacity counts as 100 * 2 + 20 * 3.
        let mut at_old_prices = 0.0;
        for (pool, new) in &after.busy {
            let old = before.busy.get(pool).copied().unwrap_or_default();
            let kept = new.capacity.min(old.capacity);
            at_old_prices += kept * old.unit_price().unwrap_or_default();
            at_old_prices += (new.capacity - kept) * mean_price.unwrap_or_default();
        }

        Self {
            idle_nodes: before.idle - after.idle,
            tighter_packing: before.total_busy().amount - at_old_prices,
            other_types: at_old_prices - after.total_busy().amount,
        }
    }
}
