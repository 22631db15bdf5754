//! Bills prepaid machines, such as capacity reservations, when a recording of a real cluster is compared with its
//! replay. They cost the same whether or not they run. A pool's *commitment* is what it has prepaid, and is assumed to
//! be the highest hourly price of the prepaid machines that it had at once. A [`BilledSpan`] is the period for which
//! one node is billed.

use super::case::ReplayCase;
use super::outcome::{BilledSpan, hourly_rate};
use ostler_model::Millis;
use std::collections::BTreeMap;
use std::ops::Range;

/// A period during which a pool paid `rate` per hour.
#[derive(Debug, Clone)]
pub(super) struct Charge<'t> {
    pub(super) pool: &'t str,
    pub(super) span: Range<Millis>,
    pub(super) rate: f64,
}

impl ReplayCase<'_> {
    /// The hourly price that each pool with prepaid machines pays at least.
    pub(super) fn commitments(&self) -> BTreeMap<&str, f64> {
        let spans = self.compared_nodes().map(|member| {
            BilledSpan::new(member.offering, member.node.from..member.node.to.unwrap_or(self.history.length))
        });
        let prepaid = Vec::from_iter(spans.filter(|billed| self.fleet.is_prepaid(billed.offering)));

        let mut commitments = BTreeMap::new();
        for billed in &prepaid {
            let pool = self.pool_name(billed);
            commitments.entry(pool).or_insert_with(|| {
                self.prepaid_in_use(pool, &prepaid).iter().map(|charge| charge.rate).fold(0.0, f64::max)
            });
        }
        commitments
    }

    /// The charges for the prepaid capacity that the nodes with these spans leave unused.
    pub(super) fn unused_commitments(&self, spans: &[BilledSpan]) -> Vec<Charge<'_>> {
        let mut unused = Vec::new();
        for (pool, committed) in self.commitments() {
            let below = self.prepaid_in_use(pool, spans).into_iter().filter(|charge| charge.rate < committed);
            unused.extend(below.map(|charge| Charge { rate: committed - charge.rate, ..charge }));
        }
        unused
    }

    /// The hourly price of the pool's prepaid machines among these spans, for each period of the recording.
    fn prepaid_in_use<'t>(&self, pool: &'t str, spans: &[BilledSpan]) -> Vec<Charge<'t>> {
        let mut changes = BTreeMap::from([(Millis(0), 0.0), (self.history.length, 0.0)]);
        for billed in spans
            .iter()
            .filter(|billed| self.fleet.is_prepaid(billed.offering) && self.pool_name(billed) == pool)
        {
            *changes.entry(billed.from).or_default() += hourly_rate(&self.fleet, billed.offering);
            *changes.entry(billed.to).or_default() -= hourly_rate(&self.fleet, billed.offering);
        }

        let mut rate = 0.0;
        let mut charges = Vec::new();
        for ((&from, change), &to) in changes.iter().zip(changes.keys().skip(1)) {
            rate += change;
            charges.push(Charge { pool, span: from..to, rate });
        }
        charges
    }

    fn pool_name(&self, billed: &BilledSpan) -> &str {
        self.fleet.offerings[billed.offering].pool.name.as_str()
    }
}
