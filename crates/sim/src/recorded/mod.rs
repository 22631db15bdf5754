//! Recordings as a scenario: how workloads were configured, what was asked of them, and what went wrong, so that it can
//! happen again in the simulator.

mod kube;
mod names;
mod polars;
mod pools;
mod ray;
mod trouble;

pub use names::Names;

use ostler_config::scenario::{flow, write_span, write_workload};
use ostler_model::{Millis, Timestamp, WorkloadId, WorkloadPolicy};
use ostler_planner::Snapshot;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// Minutes after the last snapshot, so that what is no longer needed has time to go.
const AFTERWARDS: u64 = 10;

/// What is found out about one workload.
struct Found<'a> {
    start: Timestamp,
    names: &'a mut Names,
    /// When it happens, and the rest of the event.
    events: Vec<(Timestamp, String)>,
    /// What a scenario cannot say.
    left_out: &'a mut BTreeSet<&'static str>,
}

impl Found<'_> {
    fn add(&mut self, at: Timestamp, event: String) {
        self.events.push((at, event));
    }
}

/// A scenario file in which happens what these snapshots show. They may be of several workloads, in any order.
pub fn scenario(snapshots: &[Snapshot], names: &mut Names) -> String {
    let mut workloads: BTreeMap<&WorkloadId, Vec<&Snapshot>> = BTreeMap::new();
    for snapshot in snapshots {
        workloads.entry(&snapshot.workload).or_default().push(snapshot);
    }
    workloads.values_mut().for_each(|all| all.sort_by_key(|snapshot| snapshot.now));
    let times = || snapshots.iter().map(|snapshot| snapshot.now);
    let (start, end) = (times().min().unwrap_or_default(), times().max().unwrap_or_default());
    let (mut sections, mut timeline, mut left_out) = (String::new(), Vec::new(), BTreeSet::new());
    let mut providers = BTreeSet::new();
    for (id, snapshots) in &workloads {
        let Some(last) = snapshots.last() else { continue };
        let name = names.of(kind(last), id.as_str());
        let pools = pools::pools(snapshots, names);
        providers.extend(pools.iter().map(|(pool, _)| pool.provider.to_string()));
        sections += &write_workload(&name, &names.policy(&pools::policy(last)), &pools);
        let mut found = Found { start, names: &mut *names, events: Vec::new(), left_out: &mut left_out };
        match &last.policy.workload {
            WorkloadPolicy::Ray(_) => ray::demand(snapshots, &mut found),
            WorkloadPolicy::Kubernetes(_) => kube::demand(snapshots, &mut found),
            WorkloadPolicy::Polars(_) => polars::demand(snapshots, &mut found),
        }
        trouble::find(snapshots, &mut found);
        let workload =
            if workloads.len() > 1 { format!(", workload: {}", flow(&json!(name))) } else { String::new() };
        timeline.extend(found.events.into_iter().map(|(at, event)| (at, format!("{event}{workload}"))));
    }
    timeline.sort();
    let mut text = String::from("# What recordings show, written by `ostler sim --from`.\n");
    for what in left_out {
        let _ = writeln!(text, "# Left out: {what}.");
    }
    let minutes = end.since(start).0.div_ceil(60_000) + AFTERWARDS;
    let _ = writeln!(text, "end: {}\nproviders:", write_span(Millis::secs(minutes * 60)));
    for provider in providers {
        let _ = writeln!(text, "  {}: {{}}", flow(&json!(provider)));
    }
    let _ = write!(text, "workloads:\n{sections}timeline:{}\n", if timeline.is_empty() { " []" } else { "" });
    for (at, event) in timeline {
        let _ = writeln!(
            text,
            "  - {{at: {}, event: {event}}}",
            write_span(Millis::secs(at.since(start).0 / 1000))
        );
    }
    text
}

const fn kind(snapshot: &Snapshot) -> &'static str {
    match snapshot.policy.workload {
        WorkloadPolicy::Ray(_) => "ray",
        WorkloadPolicy::Kubernetes(_) => "kubernetes",
        WorkloadPolicy::Polars(_) => "polars",
    }
}

/// In whole seconds, at least one.
fn whole(span: Millis) -> Millis {
    Millis::secs(span.0.div_ceil(1000).max(1))
}
