//! Adds up the cost and the evictions of each pool by day (UTC), for the archive, which is the stored history that
//! `ostler status` and the web console show. The rows are kept sorted by day, workload and pool. Costs are in
//! millionths of the currency, like [`Price`].

use ostler_model::{Millis, Price, Timestamp, WorkloadId};
use ostler_wire::DailyPoolCost;
use ostler_wire::archive::{RETENTION, Rates};
use std::collections::BTreeMap;

const HOUR_MS: u64 = 3600 * 1000;
const DAY_MS: u64 = Millis::DAY.0;
/// The most time that is charged at once. Machines keep running while Ostler is down, but nobody knows for how long, so
/// a longer gap counts as one hour.
const GAP_MAX: Millis = Millis(HOUR_MS);
/// The most rows that are kept. This is enough for 30 days of 300 pools. All rows are saved in one object, which must
/// stay small.
const ROWS_MAX: usize = 10_000;

/// Charges a workload's pools, at the hourly prices in `rates`, for the time since they were last charged. Returns what
/// each pool has cost in that time.
pub(super) fn accrue(
    days: &mut Vec<DailyPoolCost>,
    workload: &WorkloadId,
    rates: &mut Rates,
    now: Timestamp,
) -> BTreeMap<String, u64> {
    let mut cost_by_pool = BTreeMap::new();
    let mut from = rates.counted_until.0;
    let until = now.min(rates.counted_until + GAP_MAX).0;

    // Split the time at midnight, so that each day gets its own share.
    while from < until {
        let midnight = from - from % DAY_MS;
        let to = until.min(midnight + DAY_MS);
        for (pool, &price) in &rates.pools {
            // Both amounts are measured from the same midnight, so rounding errors cancel out over many short spans.
            let cost = cost_for(price, to - midnight) - cost_for(price, from - midnight);
            let row = DailyPoolCost {
                day: Timestamp(midnight),
                workload: workload.clone(),
                pool: pool.clone(),
                cost,
                evictions: 0,
            };
            add_row(days, row);

            let total: &mut u64 = cost_by_pool.entry(pool.clone()).or_default();
            *total = total.saturating_add(cost);
        }
        from = to;
    }

    rates.counted_until = now;
    cost_by_pool
}

/// Counts one eviction from a node of `pool`, on the day of `at`.
pub(super) fn count_eviction(
    days: &mut Vec<DailyPoolCost>,
    workload: &WorkloadId,
    pool: &str,
    at: Timestamp,
) {
    let day = Timestamp(at.0 - at.0 % DAY_MS);
    add_row(
        days,
        DailyPoolCost { day, workload: workload.clone(), pool: pool.to_owned(), cost: 0, evictions: 1 },
    );
}

/// Adds the cost and evictions of `addition` to the row with the same day, workload and pool, or inserts it as a new
/// row.
pub(super) fn add_row(days: &mut Vec<DailyPoolCost>, addition: DailyPoolCost) {
    let key = (addition.day, &addition.workload, &addition.pool);
    match days.binary_search_by(|row| (row.day, &row.workload, &row.pool).cmp(&key)) {
        Ok(index) => {
            days[index].cost = days[index].cost.saturating_add(addition.cost);
            days[index].evictions += addition.evictions;
        }
        Err(index) => {
            let cutoff = addition.day - RETENTION;
            days.insert(index, addition);

            // Drop the rows beyond the retention period, and more of the oldest ones if there are still too many.
            let expired = days.partition_point(|row| row.day <= cutoff);
            let surplus = days.len().saturating_sub(ROWS_MAX);
            days.drain(..expired.max(surplus));
        }
    }
}

/// The cost of `ms` milliseconds at an hourly price, rounded down.
fn cost_for(hourly_price: Price, ms: u64) -> u64 {
    u64::try_from(u128::from(hourly_price.0) * u128::from(ms) / u128::from(HOUR_MS)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 20_000 * DAY_MS;

    /// The cost of each day for a pool at 0.1 an hour, which is charged from `first` at each of the `later` times. All
    /// times are milliseconds after a midnight.
    fn costs(first: u64, later: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let pools = [("general".to_owned(), Price(100_000))].into();
        let (mut days, mut rates) = (Vec::new(), Rates { counted_until: Timestamp(START + first), pools });
        for at in later {
            accrue(&mut days, &"prod".into(), &mut rates, Timestamp(START + at));
        }
        days.iter().map(|day| day.cost).collect()
    }

    #[test]
    fn short_spans_lose_nothing_to_rounding() {
        assert_eq!(costs(0, (0..=HOUR_MS).step_by(25)), [100_000]);
    }

    #[test]
    fn a_span_is_divided_at_midnight() {
        assert_eq!(costs(DAY_MS - HOUR_MS / 4, [DAY_MS + HOUR_MS / 2]), [25_000, 50_000]);
    }

    #[test]
    fn a_long_outage_counts_as_an_hour() {
        assert_eq!(costs(0, [3 * DAY_MS, 3 * DAY_MS + HOUR_MS / 2]), [100_000, 50_000]);
    }

    #[test]
    fn thirty_days_are_kept() {
        assert_eq!(costs(0, (1..=40 * 24).map(|hour| hour * HOUR_MS)), [2_400_000; 30]);
    }
}
