//! Cost and evictions by day and pool, as `ostler status` and the web console show them.

use crate::humanize::format_utc;
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Price};
use ostler_planner::PoolReport;
use ostler_wire::{DailyPoolCost, Status};
use serde::Serialize;

/// The cost and evictions of all pools on one UTC day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DayView {
    /// The date, formatted like `2026-11-01`.
    pub date: String,
    /// The total cost, in millionths of the currency unit.
    pub cost: u64,
    pub evictions: u64,
    /// The share of each pool, most expensive first.
    pub pools: Vec<PoolDay>,
}

/// The cost and evictions of one pool on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolDay {
    /// `POOL`, or `WORKLOAD:POOL` if there are several workloads.
    pub name: String,
    /// The cost, in millionths of the currency unit.
    pub cost: u64,
    pub evictions: u64,
}

/// The total hourly price of the machines in one row of a plan's report, which is a pool or one of its kinds of
/// machine. Launches that have no machine yet cost nothing.
pub fn hourly_price(pool: &PoolReport) -> Price {
    let billed_states =
        pool.states.iter().filter(|(state, _)| !matches!(state, StateName::Queued | StateName::Requested));
    pool.price.times(billed_states.map(|(_, &count)| u64::from(count)).sum())
}

/// The last `count` days including today, oldest first. Days without cost or evictions are omitted.
pub fn day_views(status: &Status, count: u64) -> Vec<DayView> {
    let first = status.days.partition_point(|row| status.at.since(row.day).0 / Millis::DAY.0 >= count);
    let has_several_workloads = status.days.iter().any(|row| row.workload != status.days[0].workload);
    status.days[first..]
        .chunk_by(|a, b| a.day == b.day)
        .map(|rows| day_view(rows, has_several_workloads))
        .collect()
}

/// Sums up `rows`, which must be non-empty and all of the same day.
fn day_view(rows: &[DailyPoolCost], show_workload: bool) -> DayView {
    let mut pools = Vec::with_capacity(rows.len());
    for row in rows {
        let name = if show_workload { format!("{}:{}", row.workload, row.pool) } else { row.pool.clone() };
        pools.push(PoolDay { name, cost: row.cost, evictions: row.evictions });
    }
    pools.sort_by_key(|pool| std::cmp::Reverse((pool.cost, pool.evictions)));

    DayView {
        date: format_utc(rows[0].day)[.."2026-11-01".len()].to_owned(),
        cost: pools.iter().fold(0, |sum, pool| pool.cost.saturating_add(sum)),
        evictions: pools.iter().map(|pool| pool.evictions).sum(),
        pools,
    }
}
