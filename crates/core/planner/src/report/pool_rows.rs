//! A pool with `requirements` has one row in a report, followed by those of its offerings that are in use.

use crate::memory::Memory;
use crate::reason::Reason;
use crate::report::{PoolReport, Report};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::{Offering, OfferingId, PoolKind, Pools, Price, Resources};

/// The report begins with a row for each offering. Machines count only in the row of their offering, so sums stay right.
pub(crate) fn gather(report: &mut Report, offerings: &[Offering], memory: &Memory) {
    if !offerings.iter().any(Offering::is_from_catalogue) {
        return;
    }

    let mut rows: Vec<Option<PoolReport>> = report.pools.drain(..).map(Some).collect();
    for (pool, members) in Pools::of(offerings.iter().map(|offering| &offering.pool)).iter() {
        let mut own: Vec<PoolReport> = members.iter().filter_map(|&n| rows[n].take()).collect();
        if pool.kind == PoolKind::Catalogue {
            report.pools.push(of_pool(&offerings[members[0]], &own));
            own.retain(|row| is_in_use(row, memory));
        }
        report.pools.extend(own);
    }
    report.pools.extend(rows.into_iter().flatten());
}

fn of_pool(offering: &Offering, rows: &[PoolReport]) -> PoolReport {
    let of_first = rows.iter().take(1).flat_map(|row| &row.reasons);
    let holds_for_all = |reason: &&Reason| rows.iter().all(|row| row.reasons.contains(reason));

    // An open offering has no such time, so it comes first.
    let first_to_open =
        rows.iter().min_by_key(|row| row.backing_off_until).filter(|row| row.backing_off_until.is_some());
    PoolReport {
        backing_off_until: first_to_open.and_then(|row| row.backing_off_until),
        last_refusal: first_to_open.and_then(|row| row.last_refusal.clone()),
        pool: offering.pool.name.as_str().into(),
        resources: Resources::default(),
        min: offering.pool.min,
        max: offering.pool.max.unwrap_or(offering.max),
        price: Price::ZERO,
        reasons: of_first.filter(holds_for_all).cloned().collect(),
        ..PoolReport::new(offering)
    }
}

/// A refusal that covers many offerings shows in the row of the one that was asked for.
fn is_in_use(row: &PoolReport, memory: &Memory) -> bool {
    let was_asked_for = memory.offerings.contains_key(&row.pool);
    !row.states.is_empty()
        || row.backing_off_until.is_some() && was_asked_for
        || row.reasons.iter().any(|reason| matches!(reason, Reason::PoolLosesMachines { .. }))
        || memory.overrides.caps.contains_key(row.pool.as_str())
}

impl PoolReport {
    /// The pool that this row describes, as a whole or in one of its offerings.
    pub fn pool_name(&self) -> &str {
        if self.has_slash_in_name { self.pool.as_str() } else { self.pool.presumed_pool() }
    }
}

impl Report {
    /// Whether an offering counts in this row: the row is its own, or that of its pool.
    pub fn counts_in(&self, offering: &OfferingId, row: &PoolReport) -> bool {
        let own = self.pools.iter().find(|own| own.pool == *offering);
        *offering == row.pool
            || own.map_or(offering.presumed_pool(), PoolReport::pool_name) == row.pool.as_str()
    }

    /// The machines of a row by state, with those of its offerings.
    pub fn states_of(&self, pool: &PoolReport) -> BTreeMap<StateName, u32> {
        if pool.pool_name() != pool.pool.as_str() {
            return pool.states.clone();
        }

        let mut states = BTreeMap::new();
        for (&state, count) in
            self.pools.iter().filter(|row| row.pool_name() == pool.pool.as_str()).flat_map(|row| &row.states)
        {
            *states.entry(state).or_default() += count;
        }
        states
    }

    /// The most machines that a row can have. In a full pool, an offering can have only those that it has.
    pub fn max_of(&self, row: &PoolReport) -> u32 {
        let is_full = |pool: &PoolReport| self.states_of(pool).values().sum::<u32>() >= pool.max;
        let pool =
            self.pools.iter().find(|pool| pool.pool != row.pool && row.pool_name() == pool.pool.as_str());
        if pool.is_some_and(is_full) { row.max.min(row.states.values().sum()) } else { row.max }
    }
}
