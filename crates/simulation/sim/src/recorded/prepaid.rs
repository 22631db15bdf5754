//! Prepaid machines cost the same whether or not they run. A pool is taken to have paid for the most that it ever had.

use super::outcome::{Lease, rate};
use super::trial::Trial;
use ostler_model::Millis;
use std::collections::BTreeMap;
use std::ops::Range;

/// A time during which a pool paid this much per hour.
#[derive(Debug, Clone)]
pub(super) struct Charge<'t> {
    pub(super) pool: &'t str,
    pub(super) span: Range<Millis>,
    pub(super) rate: f64,
}

impl Trial<'_> {
    /// The hourly price that each pool with prepaid machines pays at least.
    pub(super) fn commitments(&self) -> BTreeMap<&str, f64> {
        let lives = self.members().map(|(_, node, offering)| {
            Lease::new(offering, node.from..node.to.unwrap_or(self.history.length))
        });
        let lives = Vec::from_iter(lives.filter(|lease| self.fleet.is_prepaid(lease.offering)));

        let mut commitments = BTreeMap::new();
        for lease in &lives {
            let pool = self.pool_of(lease);
            commitments.entry(pool).or_insert_with(|| {
                self.in_use(pool, &lives).iter().map(|charge| charge.rate).fold(0.0, f64::max)
            });
        }
        commitments
    }

    /// What is paid beyond these leases.
    pub(super) fn unused_commitments(&self, leases: &[Lease]) -> Vec<Charge<'_>> {
        let mut unused = Vec::new();
        for (pool, committed) in self.commitments() {
            let below = self.in_use(pool, leases).into_iter().filter(|charge| charge.rate < committed);
            unused.extend(below.map(|charge| Charge { rate: committed - charge.rate, ..charge }));
        }
        unused
    }

    /// The price of the pool's prepaid machines, from the start of the recording to its end.
    fn in_use<'t>(&self, pool: &'t str, leases: &[Lease]) -> Vec<Charge<'t>> {
        let mut changes = BTreeMap::from([(Millis(0), 0.0), (self.history.length, 0.0)]);
        for lease in
            leases.iter().filter(|lease| self.fleet.is_prepaid(lease.offering) && self.pool_of(lease) == pool)
        {
            *changes.entry(lease.from).or_default() += rate(&self.fleet, lease.offering);
            *changes.entry(lease.to).or_default() -= rate(&self.fleet, lease.offering);
        }

        let mut rate = 0.0;
        let mut charges = Vec::new();
        for ((&from, change), &to) in changes.iter().zip(changes.keys().skip(1)) {
            rate += change;
            charges.push(Charge { pool, span: from..to, rate });
        }
        charges
    }

    fn pool_of(&self, lease: &Lease) -> &str {
        self.fleet.offerings[lease.offering].pool.name.as_str()
    }
}
