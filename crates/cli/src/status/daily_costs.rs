//! The last table of `ostler status`: cost and evictions by day and pool.

use crate::output::Output;
use crate::table::table;
use ostler_console::{DayView, PoolDay, day_views};
use ostler_wire::Status;
use std::io;

/// How many days are shown without `--verbose`.
const DAYS_MAX: u64 = 7;
/// How many pools of each day get a row of their own without `--verbose`. The rest share one row.
const POOLS_MAX: usize = 3;

/// Prints the table for the last week, or with `verbose` for all days and pools.
pub(super) fn print_table(status: &Status, verbose: bool, out: &mut Output) -> io::Result<()> {
    let days = day_views(status, if verbose { u64::MAX } else { DAYS_MAX });
    if days.is_empty() {
        return Ok(());
    }

    let pools_max = if verbose { usize::MAX } else { POOLS_MAX };
    let mut rows: Vec<Vec<String>> = days.iter().flat_map(|day| day_rows(day, pools_max)).collect();
    rows.push(sum_row("total", "", days.iter().flat_map(|day| &day.pools)));

    out.line("")?;
    out.lines(table(0, &["DAY (UTC)", "POOL", "COST", "EVICTIONS"], &rows))
}

fn day_rows(day: &DayView, pools_max: usize) -> Vec<Vec<String>> {
    // If only one pool exceeds the limit, show it, since a row for "1 others" would save no space.
    let shown = if day.pools.len() - 1 > pools_max { pools_max } else { day.pools.len() };
    let (named, others) = day.pools.split_at(shown);

    let mut rows: Vec<_> = named.iter().map(|pool| sum_row(&day.date, &pool.name, [pool])).collect();
    if !others.is_empty() {
        rows.push(sum_row(&day.date, &format!("{} others", others.len()), others));
    }
    rows
}

/// A row with the total cost and evictions of `pools`.
fn sum_row<'p>(day: &str, name: &str, pools: impl IntoIterator<Item = &'p PoolDay>) -> Vec<String> {
    let mut cost = 0;
    let mut evictions = 0;
    for pool in pools {
        cost = pool.cost.saturating_add(cost);
        evictions += pool.evictions;
    }

    // Costs are in millionths, and are shown rounded down to two decimals.
    let hundredths = cost / 10_000;
    vec![
        day.to_owned(),
        name.to_owned(),
        format!("{}.{:02}", hundredths / 100, hundredths % 100),
        evictions.to_string(),
    ]
}
