//! Adds up cost and evictions by day and pool.

use ostler_model::{Millis, Price, Timestamp, WorkloadId};
use ostler_wire::Day;
use ostler_wire::archive::{KEPT, Rates};
use std::collections::BTreeMap;

const HOUR_MS: u64 = 3600 * 1000;
const DAY_MS: u64 = Millis::DAY.0;
/// Machines run on while no Ostler does. Nobody knows for how long, so a longer gap counts as this.
const GAP_MAX: Millis = Millis(HOUR_MS);
/// This is enough for 300 pools, and keeps the head of the archive small.
const ROWS_MAX: usize = 10_000;

/// Charges the time since a workload was last counted. Returns what each pool has cost in that time.
pub(super) fn count(
    days: &mut Vec<Day>,
    workload: &WorkloadId,
    rates: &mut Rates,
    now: Timestamp,
) -> BTreeMap<String, u64> {
    let mut costs = BTreeMap::new();
    let (mut from, until) = (rates.counted_until.0, now.min(rates.counted_until + GAP_MAX).0);
    while from < until {
        let midnight = from - from % DAY_MS;
        let to = until.min(midnight + DAY_MS);
        for (pool, &price) in &rates.pools {
            // Both amounts are rounded down from the same midnight, so many short spans add up exactly.
            let cost = cost_of(price, to - midnight) - cost_of(price, from - midnight);
            add(
                days,
                Day {
                    day: Timestamp(midnight),
                    workload: workload.clone(),
                    pool: pool.clone(),
                    cost,
                    evictions: 0,
                },
            );
            let sum: &mut u64 = costs.entry(pool.clone()).or_default();
            *sum = sum.saturating_add(cost);
        }
        from = to;
    }

    rates.counted_until = now;
    costs
}

pub(super) fn count_eviction(days: &mut Vec<Day>, workload: &WorkloadId, pool: &str, at: Timestamp) {
    let day = Timestamp(at.0 - at.0 % DAY_MS);
    add(days, Day { day, workload: workload.clone(), pool: pool.to_owned(), cost: 0, evictions: 1 });
}

/// Adds to the row of the same day and pool. A new row makes old ones expire.
pub(super) fn add(days: &mut Vec<Day>, more: Day) {
    let key = (more.day, &more.workload, &more.pool);
    match days.binary_search_by(|row| (row.day, &row.workload, &row.pool).cmp(&key)) {
        Ok(index) => {
            days[index].cost = days[index].cost.saturating_add(more.cost);
            days[index].evictions += more.evictions;
        }
        Err(index) => {
            let oldest = more.day - KEPT;
            days.insert(index, more);
            let expired = days.partition_point(|row| row.day <= oldest);
            days.drain(..expired.max(days.len().saturating_sub(ROWS_MAX)));
        }
    }
}

fn cost_of(price: Price, ms: u64) -> u64 {
    u64::try_from(u128::from(price.0) * u128::from(ms) / u128::from(HOUR_MS)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: u64 = 20_000 * DAY_MS;

    /// The cost of each day, if a pool at 0.1 an hour is counted at these times after a midnight.
    fn costs(first: u64, later: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let pools = [("general".to_owned(), Price(100_000))].into();
        let (mut days, mut rates) = (Vec::new(), Rates { counted_until: Timestamp(START + first), pools });
        for at in later {
            count(&mut days, &"prod".into(), &mut rates, Timestamp(START + at));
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
