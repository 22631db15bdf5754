//! Arranges the rows of the report's table of pools. A pool with `requirements` can have hundreds of offerings (kinds
//! of machine, from the catalogue of instance types), so it gets one summary row, followed by rows for only those
//! offerings that are in use.

use crate::memory::Memory;
use crate::reason::Reason;
use crate::report::{PoolReport, Report};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::{Offering, OfferingId, PoolKind, Pools, Price, Resources};

/// Replaces the report's initial rows, one for each offering, by the grouped rows. A machine is counted only in the row
/// of its offering and not in the summary row, so that sums over all rows stay correct.
pub(crate) fn group_rows_by_pool(report: &mut Report, offerings: &[Offering], memory: &Memory) {
    if !offerings.iter().any(Offering::is_from_catalogue) {
        return;
    }

    let mut rows: Vec<Option<PoolReport>> =
        core::mem::take(&mut report.pools).into_iter().map(Some).collect();
    for (pool, members) in Pools::from_offerings(offerings.iter().map(|offering| &offering.pool)).iter() {
        let mut offering_rows = Vec::new();
        for &index in members {
            if let Some(row) = rows[index].take() {
                offering_rows.push(row);
            }
        }
        if pool.kind == PoolKind::Catalogue {
            report.pools.push(summary_row(&offerings[members[0]], &offering_rows));
            offering_rows.retain(|row| is_in_use(row, memory));
        }
        report.pools.extend(offering_rows);
    }

    // The remaining rows are those of offerings that are no longer configured.
    report.pools.extend(rows.into_iter().flatten());
}

/// Summarizes the `rows` of all offerings of a pool. `offering` is any one of them.
fn summary_row(offering: &Offering, rows: &[PoolReport]) -> PoolReport {
    let first_reasons = rows.iter().take(1).flat_map(|row| &row.reasons);
    let shared_reasons = first_reasons.filter(|reason| rows.iter().all(|row| row.reasons.contains(reason)));

    // The pool is backing off only if all of its offerings are, until the first backoff ends. `None` sorts first, so
    // the minimum is `None` if any offering has no backoff.
    let first_to_recover =
        rows.iter().min_by_key(|row| row.backing_off_until).filter(|row| row.backing_off_until.is_some());
    PoolReport {
        backing_off_until: first_to_recover.and_then(|row| row.backing_off_until),
        last_refusal: first_to_recover.and_then(|row| row.last_refusal.clone()),
        pool: offering.pool.name.as_str().into(),
        resources: Resources::default(),
        min: offering.pool.min,
        max: offering.pool.max.unwrap_or(offering.max),
        price: Price::ZERO,
        reasons: shared_reasons.cloned().collect(),
        ..PoolReport::new(offering)
    }
}

/// Whether an offering's row is worth showing: it has machines, recent failures, or a cap set by an operator.
fn is_in_use(row: &PoolReport, memory: &Memory) -> bool {
    // One refusal can put many offerings into backoff. Show it only for an offering that was actually requested.
    let was_requested = memory.offerings.contains_key(&row.pool);
    !row.states.is_empty()
        || (row.backing_off_until.is_some() && was_requested)
        || row.reasons.iter().any(|reason| matches!(reason, Reason::PoolLosesMachines { .. }))
        || memory.overrides.caps.contains_key(row.pool.as_str())
}

impl PoolReport {
    /// The name of the pool that the row belongs to, whether it describes the whole pool or one offering.
    pub fn pool_name(&self) -> &str {
        if self.has_slash_in_name { self.pool.as_str() } else { self.pool.presumed_pool() }
    }
}

impl Report {
    /// Whether the row covers the offering: it is the offering's own row, or the summary row of its pool.
    pub fn row_covers_offering(&self, offering: &OfferingId, row: &PoolReport) -> bool {
        let offering_row = self.pools.iter().find(|candidate| candidate.pool == *offering);
        *offering == row.pool
            || offering_row.map_or(offering.presumed_pool(), PoolReport::pool_name) == row.pool.as_str()
    }

    /// The number of machines in each state. For a pool's summary row, those of all of its offerings are added up.
    pub fn states_of(&self, row: &PoolReport) -> BTreeMap<StateName, u32> {
        let is_offering_row = row.pool_name() != row.pool.as_str();
        if is_offering_row {
            return row.states.clone();
        }

        let rows_of_pool = self.pools.iter().filter(|other| other.pool_name() == row.pool.as_str());
        let mut states = BTreeMap::new();
        for (&state, count) in rows_of_pool.flat_map(|other| &other.states) {
            *states.entry(state).or_default() += count;
        }
        states
    }

    /// The effective maximum of a row. If its pool is full, an offering cannot grow beyond its current machines.
    pub fn max_of(&self, row: &PoolReport) -> u32 {
        let summary =
            self.pools.iter().find(|other| other.pool != row.pool && row.pool_name() == other.pool.as_str());
        let is_pool_full =
            summary.is_some_and(|summary| self.states_of(summary).values().sum::<u32>() >= summary.max);
        if is_pool_full { row.max.min(row.states.values().sum()) } else { row.max }
    }
}
