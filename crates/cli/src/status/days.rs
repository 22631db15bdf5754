//! Cost and evictions by day and pool.

use crate::out::Out;
use crate::table::table;
use ostler_console::{DayView, PoolDay, day_views};
use ostler_wire::Status;
use std::io;

const WEEK: u64 = 7;
/// Pools of each day without `--verbose`.
const POOLS_MAX: usize = 3;

/// The last week, or with `verbose` all days and pools.
pub(super) fn text(status: &Status, verbose: bool, out: &mut Out) -> io::Result<()> {
    let days = day_views(status, if verbose { u64::MAX } else { WEEK });
    if days.is_empty() {
        return Ok(());
    }

    let pools_max = if verbose { usize::MAX } else { POOLS_MAX };
    let mut rows: Vec<Vec<String>> = days.iter().flat_map(|day| rows_of(day, pools_max)).collect();
    rows.push(row("total", "", days.iter().flat_map(|day| &day.pools)));

    out.line("")?;
    out.lines(table(0, &["DAY (UTC)", "POOL", "COST", "EVICTIONS"], &rows))
}

fn rows_of(day: &DayView, pools_max: usize) -> Vec<Vec<String>> {
    // A row for one other pool would save no room.
    let shown = if day.pools.len() - 1 > pools_max { pools_max } else { day.pools.len() };
    let (named, others) = day.pools.split_at(shown);

    let mut rows: Vec<_> = named.iter().map(|pool| row(&day.date, &pool.name, [pool])).collect();
    if !others.is_empty() {
        rows.push(row(&day.date, &format!("{} others", others.len()), others));
    }
    rows
}

fn row<'p>(day: &str, name: &str, pools: impl IntoIterator<Item = &'p PoolDay>) -> Vec<String> {
    let add =
        |(cost, evictions), pool: &PoolDay| (pool.cost.saturating_add(cost), pool.evictions + evictions);
    let (cost, evictions) = pools.into_iter().fold((0, 0), add);
    let hundredths = cost / 10_000;
    vec![
        day.to_owned(),
        name.to_owned(),
        format!("{}.{:02}", hundredths / 100, hundredths % 100),
        evictions.to_string(),
    ]
}
