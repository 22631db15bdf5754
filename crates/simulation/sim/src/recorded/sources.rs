//! Where a saving comes from.

use super::boots::{between, hours};
use super::outcome::{Lease, Outcome, rate};
use ostler_model::PoolName;
use ostler_savings::{Fleet, Restriction, Usage, class_of};
use serde::Serialize;
use std::collections::BTreeMap;

/// The parts add up to the difference of the bills. A part is negative where Ostler costs more.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Sources {
    /// Less time of nodes without work.
    pub idle_nodes: f64,
    /// Less capacity for the same work, at the price that its pool paid for capacity.
    pub tighter_packing: f64,
    /// A lower price for capacity.
    pub other_types: f64,
}

/// One bill in parts.
#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct Spending {
    pub(super) idle: f64,
    /// By pool and class of machine.
    busy: BTreeMap<(PoolName, String), Busy>,
}

#[derive(Debug, Clone, Copy, PartialEq, Default)]
struct Busy {
    amount: f64,
    capacity: f64,
}

impl Spending {
    pub(super) fn of(fleet: &Fleet, leases: &[Lease]) -> Self {
        let mut spending = Self::default();
        for lease in leases {
            let offering = &fleet.offerings[lease.offering];
            let rate = rate(fleet, lease.offering);
            let busy_hours = hours(between(lease.idle, lease.length()));
            spending.idle += rate * (hours(lease.length()) - busy_hours);

            let class = class_of(offering, &Restriction::OF_CLASS);
            let busy = spending.busy.entry((offering.pool.name.clone(), class)).or_default();
            busy.amount += rate * busy_hours;
            busy.capacity += Usage::of(&offering.resources).weight() * busy_hours;
        }
        spending
    }

    fn all_busy(&self) -> Busy {
        let parts = || self.busy.values();
        Busy { amount: parts().map(|one| one.amount).sum(), capacity: parts().map(|one| one.capacity).sum() }
    }
}

impl Busy {
    fn unit_price(&self) -> Option<f64> {
        (self.capacity > 0.0).then(|| self.amount / self.capacity)
    }
}

impl Sources {
    pub fn of(actual: &Outcome, ostler: &Outcome) -> Self {
        let (before, after) = (&actual.spending, &ostler.spending);
        let usual_price = before.all_busy().unit_price();

        // Capacity that moves to another pool keeps the usual price, so what it saves there is due to the type.
        let mut at_old_prices = 0.0;
        for (pool, new) in &after.busy {
            let old = before.busy.get(pool).copied().unwrap_or_default();
            let kept = new.capacity.min(old.capacity);
            at_old_prices += kept * old.unit_price().unwrap_or_default();
            at_old_prices += (new.capacity - kept) * usual_price.unwrap_or_default();
        }

        Self {
            idle_nodes: before.idle - after.idle,
            tighter_packing: before.all_busy().amount - at_old_prices,
            other_types: at_old_prices - after.all_busy().amount,
        }
    }
}
