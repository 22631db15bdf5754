//! A pool with `requirements` has one row in a report, followed by those of its offerings that are in use.

use crate::memory::Memory;
use crate::reason::Reason;
use crate::report::{PoolReport, Report};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use ostler_lifecycle::StateName;
use ostler_model::{Pool, Price, Resources};

/// The report begins with a row for each of `pools`. Machines count only in the row of their offering, so sums stay right.
pub(crate) fn gather(report: &mut Report, pools: &[Pool], memory: &Memory) {
    if !pools.iter().any(Pool::is_from_catalogue) {
        return;
    }

    let mut rows = core::mem::take(&mut report.pools).into_iter();
    for offerings in pools.chunk_by(|a, b| a.group() == b.group()) {
        let mut own: Vec<PoolReport> = rows.by_ref().take(offerings.len()).collect();
        if offerings[0].is_from_catalogue() {
            report.pools.push(of_pool(&offerings[0], &own));
            own.retain(|row| is_in_use(row, memory));
        }
        report.pools.extend(own);
    }
    report.pools.extend(rows);
}

fn of_pool(offering: &Pool, rows: &[PoolReport]) -> PoolReport {
    let of_first = rows.iter().take(1).flat_map(|row| &row.reasons);
    let holds_for_all = |reason: &&Reason| rows.iter().all(|row| row.reasons.contains(reason));
    PoolReport {
        pool: offering.group().into(),
        resources: Resources::default(),
        min: offering.group_min(),
        max: offering.group_max().unwrap_or(offering.max),
        price: Price::ZERO,
        reasons: of_first.filter(holds_for_all).cloned().collect(),
        ..PoolReport::new(offering)
    }
}

/// A refusal that covers many offerings shows in the row of the one that was asked for.
fn is_in_use(row: &PoolReport, memory: &Memory) -> bool {
    let was_asked_for = memory.pools.contains_key(&row.pool) || row.last_refusal.is_none();
    !row.states.is_empty()
        || row.backing_off_until.is_some() && was_asked_for
        || row.reasons.iter().any(|reason| matches!(reason, Reason::PoolLosesMachines { .. }))
        || memory.overrides.caps.contains_key(&row.pool)
}

impl Report {
    /// The machines of a row by state, with those of its offerings.
    pub fn states_of(&self, pool: &PoolReport) -> BTreeMap<StateName, u32> {
        if pool.pool.group() != pool.pool.as_str() {
            return pool.states.clone();
        }

        let mut states = BTreeMap::new();
        for (&state, count) in
            self.pools.iter().filter(|row| row.pool.is_part_of(&pool.pool)).flat_map(|row| &row.states)
        {
            *states.entry(state).or_default() += count;
        }
        states
    }

    /// The most machines that a row can have. In a full pool, an offering can have only those that it has.
    pub fn max_of(&self, row: &PoolReport) -> u32 {
        let is_full = |pool: &PoolReport| self.states_of(pool).values().sum::<u32>() >= pool.max;
        let pool = self.pools.iter().find(|pool| pool.pool != row.pool && row.pool.is_part_of(&pool.pool));
        if pool.is_some_and(is_full) { row.max.min(row.states.values().sum()) } else { row.max }
    }
}
