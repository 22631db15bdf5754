//! Tests that stores, recordings and histories of format 1 still load without loss. Commit 3fd5612 wrote the files
//! directly in `format_1`. Live runs of later releases wrote the subfolders, which are named after their commits.

use ostler_lifecycle::Instance;
use ostler_model::{InstanceId, Millis, OfferingId, Price, WorkloadId};
use ostler_planner::{Memory, Report, Snapshot, plan};
use ostler_store::{HISTORY_RETENTION, History, SplitMemory, SqliteStore, Store};
use ostler_wire::{Recording, memory_from_text, memory_to_text, record_from_text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

const WORKLOADS: [&str; 3] = ["kubernetes", "polars", "ray"];
const RELEASES: [&str; 6] = [".", "784708c", "e7f56f0", "3c758af8", "12921a78", "40a5c944"];
const LIVE_RUNS: [&str; 5] = ["784708c", "e7f56f0", "3c758af8", "12921a78", "40a5c944"];

fn file(name: &str) -> PathBuf {
    Path::new("tests/format_1").join(name)
}

fn recording(workload: &str) -> Recording {
    let text = std::fs::read_to_string(file(&format!("{workload}.json"))).expect("a recording");
    Recording::from_text(&text).unwrap_or_else(|error| panic!("{workload}: {error}"))
}

#[test]
fn recordings_open_with_what_is_particular_to_each_kind_of_workload() {
    let snapshot = recording("kubernetes").snapshot;
    assert!(snapshot.policy.kubernetes().is_some_and(|kube| kube.unneeded == Millis::secs(60)));
    assert_eq!(
        (
            snapshot.memory.kube.changes.len(),
            snapshot.memory.kube.nodes.iter().filter_map(|(_, node)| node.drain_failed_at).count()
        ),
        (1, 1)
    );

    let snapshot = recording("polars").snapshot;
    let target = snapshot.memory.polars.target.expect("a target").request;
    assert_eq!((target.amount, target.keep.len(), target.delete.len()), (5, 1, 1));
    assert!(snapshot.memory.polars.refused.is_some());
    assert!(snapshot.policy.polars().is_some_and(|polars| polars.untargetable_offerings.len() == 1));

    let snapshot = recording("ray").snapshot;
    assert_eq!(snapshot.policy.head_pool(), Some(&OfferingId::from("head")));
    let suspect = &serde_json::json!(snapshot.memory.attempts)["suspects"][0];
    assert_eq!((&suspect["failed"][0]["offering"], &suspect["in_a_row"]), (&"b".into(), &3.into()));
}

#[test]
fn recordings_that_are_written_again_open_too() {
    for name in RELEASES.into_iter().flat_map(|release| WORKLOADS.map(|kind| format!("{release}/{kind}"))) {
        let recording = recording(&name);
        let again = Recording::from_text(&recording.to_text());
        assert_eq!(again.expect("it was just written"), recording, "{name}");
    }
}

/// The recorded clusters are at rest, with back-offs, an unneeded node, a request, a cap and a protected worker.
#[test]
fn timers_back_offs_and_overrides_keep_their_effect() {
    let effects = |report: &Report| {
        let pools =
            report.pools.iter().map(|pool| (pool.max, pool.backing_off_until, pool.last_refusal.clone()));
        let machines = report.instances.iter().map(|one| (one.instance.clone(), one.state, one.removal_at));
        (
            pools.collect::<Vec<_>>(),
            machines.collect::<Vec<_>>(),
            report.overrides.clone(),
            report.target.clone(),
        )
    };
    for name in LIVE_RUNS.into_iter().flat_map(|release| WORKLOADS.map(|kind| format!("{release}/{kind}"))) {
        let Recording { snapshot, plan: recorded, .. } = recording(&name);
        let mut expected = recorded.expect("a plan").report;
        // That release added 18 s to the 15 minutes of this node, because replacing it saves little.
        if name == "3c758af8/kubernetes" {
            let node = &mut expected.instances[1];
            node.removal_at = node.removal_at.map(|at| at - Millis::secs(18));
        }

        assert_eq!(effects(&plan(&snapshot).report), effects(&expected), "{name}");
    }
}

/// Release 0.6.0 had a node that cost 0.11 an hour, where one for 0.10 would do.
#[test]
fn what_a_node_has_overspent_still_counts() {
    let overspent =
        |report: &Report| Vec::from_iter(report.instances.iter().filter_map(|node| node.overspend));
    let Recording { snapshot, plan: recorded, .. } = recording("40a5c944/kubernetes");
    let expected = overspent(&recorded.expect("a plan").report);

    std::assert_matches!(expected[..], [overspend] if overspend.since < snapshot.now, "{expected:?}");
    assert_eq!(overspent(&plan(&snapshot).report), expected);
}

#[test]
fn the_pools_that_kubernetes_remembered_are_still_known() {
    for (release, pool, price) in [
        ("784708c", "general", 200_000),
        ("e7f56f0", "general", 200_000),
        ("3c758af8", "general/m6i.large-on-demand-us-east-1a", 96_000),
        ("12921a78", "general/m6i.large-on-demand-us-east-1a", 96_000),
        ("40a5c944", "general/m6i.large-on-demand-us-east-1a", 96_000),
    ] {
        let known = recording(&format!("{release}/kubernetes")).snapshot.memory.known_offerings;
        assert_eq!(
            known.get(&OfferingId::from(pool)).map(|pool| pool.price),
            Some(Price(price)),
            "{release}"
        );
    }
}

/// That release did not store the pools of Ray and Polars. Their machines cost 0.1 an hour each.
#[test]
fn a_pool_that_is_renamed_with_the_upgrade_still_counts() {
    for (workload, old, machines) in [("ray", "small", 1), ("polars", "worker", 2)] {
        let launches = |per_hour: u64| {
            let mut snapshot = recording(&format!("e7f56f0/{workload}")).snapshot;
            // An idle machine would otherwise make room for the minimum.
            snapshot.memory.overrides.protected.extend(snapshot.instances.iter().map(|one| one.id().clone()));
            let offering =
                snapshot.offerings.iter_mut().find(|offering| offering.id.as_str() == old).expect("the pool");
            offering.rename("renamed");
            (offering.min, offering.max) = (8, 8);
            snapshot.policy.limits.as_mut().expect("limits").per_hour = Some(Price(per_hour));
            plan(&snapshot).changed.iter().filter(|record| record.offering().as_str() == "renamed").count()
        };
        assert_eq!([machines, machines + 1].map(|room| launches(room * 100_000)), [0, 1], "{workload}");
    }
}

#[test]
fn the_history_opens_with_its_numbers_and_pictures() {
    history_opens("784708c", r#""ready":8"#, r#""price":700000"#);
    history_opens("e7f56f0", r#""ready":6"#, r#""price":700000"#);
    history_opens("40a5c944", r#""ready":7"#, r#""price":706000"#);
}

fn history_opens(release: &str, ready: &str, price: &str) {
    let (_directory, path) = copy(&format!("{release}/store.history"));
    let history = History::open(Some(&path)).expect("it opens");
    let moments = history.metrics(HISTORY_RETENTION, Millis(1)).expect("it can be read");
    let [(at, numbers)] = &moments[..] else { panic!("one moment: {moments:?}") };
    assert!(numbers.contains(ready) && numbers.contains(price), "{numbers}");
    let picture = history.snapshot_at(*at).expect("it can be read").expect("a picture");
    assert!(picture.starts_with(b"\x1f\x8b"), "the page expects gzip");
}

/// Tests work on a copy, because opening a store modifies the file.
fn copy(name: &str) -> (TempDir, PathBuf) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("copy");
    std::fs::copy(file(name), &path).expect("a copy");
    (directory, path)
}

/// The store holds what was committed with the recorded plans.
#[test]
fn stores_open_with_every_record_and_the_memory() {
    RELEASES.into_iter().for_each(store_opens);
}

fn store_opens(release: &str) {
    let (_directory, path) = copy(&format!("{release}/store.sqlite"));
    let store = SqliteStore::open(&path, 100).expect("it opens");
    for workload in WORKLOADS {
        let found = store.load(&WorkloadId::from(workload)).expect("it can be read");
        let record = |(id, text): &(InstanceId, String)| {
            (id.clone(), record_from_text(text).unwrap_or_else(|error| panic!("{id}: {error}")))
        };
        let records: BTreeMap<InstanceId, Instance> = found.instances.iter().map(record).collect();
        let memory: Memory = memory_from_text(&found.memory.expect("a memory")).expect("it can be read");

        let Recording { snapshot, plan, .. } = recording(&format!("{release}/{workload}"));
        let plan = plan.expect("it was planned");
        let committed = snapshot.instances.iter().chain(&plan.changed);
        let mut committed: BTreeMap<_, _> = committed.map(|i| (i.id().clone(), i.clone())).collect();
        plan.forgotten.iter().for_each(|id| drop(committed.remove(id)));
        assert_eq!(records, committed, "{workload}");
        assert_eq!(memory, plan.memory.unwrap_or(snapshot.memory), "{workload}");
    }
}

/// A killed leader has left this store, so the offerings of its memory are in rows of their own.
#[test]
fn a_store_with_a_split_memory_opens_whole() {
    let (_directory, path) = copy("additions/split-memory.sqlite");
    let store = SqliteStore::open(&path, 100).expect("it opens");
    let text = store.load(&"cluster".into()).expect("it can be read").memory.expect("a memory");
    let whole = memory_from_text(&text).expect("it can be read");
    assert!(whole.known_offerings.len() > 5 && whole.kube.learned.len() > 5);

    // What an earlier release reads of today's memory lacks only the two tables.
    let split = SplitMemory::new(&memory_to_text(&whole));
    let mut without_tables = whole;
    without_tables.known_offerings.clear();
    without_tables.kube.learned.clear();
    assert_eq!(memory_from_text(&split.outline).expect("it can be read"), without_tables);
}

/// That release was stopped while it launched a node to replace another. It made the recordings after its restart.
#[test]
fn a_replacement_that_is_under_way_is_finished() {
    let (_directory, path) = copy("e1d47e60/store.sqlite");
    let store = SqliteStore::open(&path, 100).expect("it opens");
    let found = store.load(&WorkloadId::from("prod")).expect("it can be read");
    let mut memory: Memory = memory_from_text(&found.memory.expect("a memory")).expect("it can be read");
    assert_eq!((found.instances.len(), memory.kube.changes.len()), (2, 1));

    let mut states = BTreeMap::new();
    for number in 1..=4 {
        let Recording { mut snapshot, plan: recorded, .. } =
            recording(&format!("e1d47e60/replacement-{number}"));
        snapshot.memory = memory;
        let plan = plan(&snapshot);
        assert_eq!(plan.steps, recorded.expect("a plan").steps, "plan {number}");

        states.extend(
            plan.changed.iter().map(|record| (record.id().clone(), record.state().name().to_string())),
        );
        memory = plan.memory.unwrap_or(snapshot.memory);
    }
    assert_eq!(Vec::from_iter(states.into_values()), ["terminated", "running"]);
    assert_eq!(memory.kube.changes, []);
}

/// The records and the memory of a store that a killed release has left, as today's planner changes them.
struct Resumed {
    records: BTreeMap<InstanceId, Instance>,
    memory: Memory,
}

impl Resumed {
    fn open(store: &str, workload: &str) -> Self {
        let (_directory, path) = copy(store);
        let store = SqliteStore::open(&path, 100).expect("it opens");
        let found = store.load(&WorkloadId::from(workload)).expect("it can be read");
        let record =
            |(id, text): &(InstanceId, String)| (id.clone(), record_from_text(text).expect("a record"));
        Self {
            records: found.instances.iter().map(record).collect(),
            memory: memory_from_text(&found.memory.expect("a memory")).expect("it can be read"),
        }
    }

    /// Plans with what the release observed in a recording, and checks that the steps are the same as it took.
    fn plan(&mut self, name: &str) -> Report {
        let Recording { snapshot, plan: recorded, .. } = recording(name);
        let instances = self.records.values().cloned().collect();
        let plan = plan(&Snapshot { instances, memory: self.memory.clone(), ..snapshot });
        assert_eq!(plan.steps, recorded.expect("a plan").steps, "{name}");

        self.records.extend(plan.changed.iter().map(|record| (record.id().clone(), record.clone())));
        if let Some(memory) = plan.memory {
            self.memory = memory;
        }
        plan.report
    }

    fn states(&self) -> String {
        Vec::from_iter(self.records.values().map(|record| record.state().name().to_string())).join(", ")
    }

    /// The states in the store, and after each of the recordings `PREFIX-1` to `PREFIX-COUNT`.
    fn story(&mut self, prefix: &str, count: usize) -> Vec<String> {
        let mut story = vec![self.states()];
        for number in 1..=count {
            self.plan(&format!("{prefix}-{number}"));
            story.push(self.states());
        }
        story
    }
}

/// Release 0.6.0 was killed while a small node booted, which was to replace a large one.
#[test]
fn a_replacement_that_is_booting_is_finished() {
    let mut resumed = Resumed::open("40a5c944/replacement.sqlite", "prod");
    assert_eq!(resumed.memory.kube.changes.len(), 1);

    let expected = [
        "running, allocated",
        "drain_requested, running",
        "draining, running",
        "terminating, running",
        "terminated, running",
    ];
    assert_eq!(resumed.story("40a5c944/replacement", 4), expected);
    assert_eq!(resumed.memory.kube.changes, []);
}

/// Release 0.6.0 consolidated Ray nodes by draining them. It was killed while tasks still ran on such a node.
#[test]
fn a_ray_node_that_is_draining_stays_until_its_tasks_end() {
    let mut resumed = Resumed::open("40a5c944/consolidation.sqlite", "ray");

    let expected = ["draining, running", "draining, running", "terminating, running", "terminated, running"];
    assert_eq!(resumed.story("40a5c944/consolidation", 3), expected);
}

/// Release 0.5.0 was killed when it had evicted one of the two pods of a node, and while another pool backed off for 90
/// seconds. It made the recordings after its restart.
#[test]
fn a_drain_and_a_back_off_that_are_under_way_go_on() {
    let mut resumed = Resumed::open("12921a78/interrupted.sqlite", "prod");

    let mut story = Vec::new();
    for number in 1..=5 {
        let report = resumed.plan(&format!("12921a78/interrupted-{number}"));
        let until = report.pools.iter().find_map(|pool| pool.backing_off_until);
        let seconds = until.map_or(0, |until| until.since(report.at).0 / 1000);
        story.push(format!("{}; backs off for {seconds} s", resumed.states()));
    }

    // The second refusal doubles the wait, so the first one is remembered.
    let expected = [
        "draining, running, allocation_failed; backs off for 69 s",
        "terminating, running, allocation_failed; backs off for 57 s",
        "terminated, running, allocation_failed; backs off for 57 s",
        "terminated, running, allocation_failed, requested; backs off for 0 s",
        "terminated, running, allocation_failed, allocation_failed; backs off for 180 s",
    ];
    assert_eq!(story, expected);
    assert_eq!(resumed.memory.kube.changes, []);
}

/// These fields are optional, and earlier releases ignore them.
#[test]
fn additions_to_the_memory_are_kept_whole() {
    let json = |text: &str| serde_json::from_str::<serde_json::Value>(text).expect("JSON");
    for name in [
        "attempts",
        "attach-limits",
        "features",
        "moves",
        "moving-apps",
        "overspend",
        "relaunches",
        "stable-pods",
    ] {
        let text = std::fs::read_to_string(file(&format!("additions/{name}.json"))).expect("a sample");
        let memory: Memory = memory_from_text(&text).expect("it can be read");
        assert_eq!(json(&memory_to_text(&memory)), json(&text), "{name}");
    }
}

/// Release 0.5.0 had been denied five offerings, and was at the start of its second wait.
#[test]
fn the_back_off_of_a_pool_goes_on() {
    let text = std::fs::read_to_string(file("additions/pool-backoff.json")).expect("a sample");
    let memory: Memory = memory_from_text(&text).expect("it can be read");
    let mut snapshot = recording("3c758af8/kubernetes").snapshot;
    snapshot.offerings = memory.known_offerings.values().cloned().collect();
    snapshot.memory.attempts = memory.attempts;
    snapshot.now = ostler_model::Timestamp(1_798_719_459_630);

    let until = snapshot.now + snapshot.policy.launch_retry_backoff().delay_after(2);
    let waits: Vec<_> = plan(&snapshot).report.pools.iter().map(|row| row.backing_off_until).collect();
    assert_eq!(waits.first(), Some(&Some(until)), "{waits:?}");
}
