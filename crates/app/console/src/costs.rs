//! Cost and evictions by day and pool, as `ostler status` and the web console show them.

use crate::words::utc;
use ostler_lifecycle::StateName;
use ostler_model::{Millis, Price};
use ostler_planner::PoolReport;
use ostler_wire::{Day, Status};
use serde::Serialize;

/// One day in UTC.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct DayView {
    /// As in `2026-11-01`.
    pub date: String,
    /// In millionths.
    pub cost: u64,
    pub evictions: u64,
    /// The most expensive one is first.
    pub pools: Vec<PoolDay>,
}

/// One pool on one day.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct PoolDay {
    /// With its workload, if there are several.
    pub name: String,
    pub cost: u64,
    pub evictions: u64,
}

/// What the machines of a row cost in an hour. Launches that have no machine yet are free.
pub fn hourly_price(pool: &PoolReport) -> Price {
    let machines =
        pool.states.iter().filter(|(state, _)| !matches!(state, StateName::Queued | StateName::Requested));
    pool.price.times(machines.map(|(_, &count)| u64::from(count)).sum())
}

/// The last `count` days up to today, oldest first. Days without cost or evictions are left out.
pub fn day_views(status: &Status, count: u64) -> Vec<DayView> {
    let first = status.days.partition_point(|row| status.at.since(row.day).0 / Millis::DAY.0 >= count);
    let has_several = status.days.iter().any(|row| row.workload != status.days[0].workload);
    let pool = |row: &Day| PoolDay {
        name: if has_several { format!("{}:{}", row.workload, row.pool) } else { row.pool.clone() },
        cost: row.cost,
        evictions: row.evictions,
    };

    let day = |rows: &[Day]| {
        let mut pools: Vec<PoolDay> = rows.iter().map(pool).collect();
        pools.sort_by_key(|pool| std::cmp::Reverse((pool.cost, pool.evictions)));
        DayView {
            date: utc(rows[0].day)[.."2026-11-01".len()].to_owned(),
            cost: pools.iter().fold(0, |sum, pool| pool.cost.saturating_add(sum)),
            evictions: pools.iter().map(|pool| pool.evictions).sum(),
            pools,
        }
    };
    status.days[first..].chunk_by(|a, b| a.day == b.day).map(day).collect()
}
