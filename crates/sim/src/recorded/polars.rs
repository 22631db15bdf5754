//! What was asked for a Polars cluster: numbers of workers, each until the next.

use super::{Found, whole};
use ostler_config::scenario::write_span;
use ostler_model::Timestamp;
use ostler_planner::Snapshot;

/// The scheduler asks for the sum of its queries. So a larger request is a further query for the difference, and a
/// smaller one ends the newest queries. One query for each request would overlap the next, and the two would add up.
pub(super) fn demand(snapshots: &[&Snapshot], found: &mut Found<'_>) {
    let amount =
        |snapshot: &Snapshot| snapshot.memory.target.as_ref().map_or(0, |target| target.request.amount);
    let end = snapshots.last().map(|last| (last.now, 0));
    let mut running: Vec<(Timestamp, u32)> = Vec::new();
    let mut before = 0;
    for (now, workers) in snapshots.iter().map(|snapshot| (snapshot.now, amount(snapshot))).chain(end) {
        running.extend((workers > before).then(|| (now, workers - before)));
        let mut fewer = before.saturating_sub(workers);
        while fewer > 0
            && let Some((since, size)) = running.pop()
        {
            let ended = size.min(fewer);
            found.add(
                since,
                format!("query, workers: {ended}, lasts: {}", write_span(whole(now.since(since)))),
            );
            running.extend((ended < size).then_some((since, size - ended)));
            fewer -= ended;
        }
        before = workers;
    }
}
