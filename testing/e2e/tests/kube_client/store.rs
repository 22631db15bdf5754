//! The records in the cluster: the contract of every store, and what only this one can meet.

use super::fixture::World;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, Patch, PatchParams};
use ostler_kube_client::Connection;
use ostler_model::{InstanceId, Millis, Timestamp};
use ostler_store::conformance::{self, CrashDetection, JOURNAL_ENTRIES};
use ostler_store::{Commit, CommitError, JournalQuery, LeaderError, Pages, Store, Term};
use ostler_store_kubernetes::{ClusterPages, Document, KubernetesStore};
use ostler_testkit::project;
use ostler_wire::archive::Archive;
use serde_json::json;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

/// Commits of the test below: enough for several snapshots.
const COMMITS: u64 = 120;
/// Bytes of each record that cannot be compressed.
const RECORD: usize = 8000;
/// Records of each side. All of them need more than one ConfigMap.
const PAIRS: u64 = 80;

fn connection(world: &World) -> Connection {
    Connection::read_write(world.lab.kubeconfig())
}

fn open(connection: &Connection, name: &str) -> KubernetesStore {
    KubernetesStore::open(connection, "default", name, JOURNAL_ENTRIES).expect("it opens")
}

#[tokio::test(flavor = "multi_thread")]
async fn the_contract_of_a_store_is_kept() {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let world = World::shared().await;
    let connection = connection(&world);
    conformance::check(CrashDetection::LeaseExpiry, || {
        let name = format!("store-{}", COUNT.fetch_add(1, Ordering::Relaxed));
        let connection = connection.clone();
        Box::new(move || Box::new(open(&connection, &name)))
    });
}

/// Live runs of releases wrote these ConfigMaps: the first a snapshot and one commit after it, the others only commits.
#[tokio::test(flavor = "multi_thread")]
async fn config_maps_of_format_1_open_whole() {
    let world = World::shared().await;
    for (release, name, workloads, entries) in [
        ("784708c", "ostler", [("kubernetes", 6, 4), ("polars", 288, 8), ("ray", 10, 5)], 626),
        ("e7f56f0", "released", [("kubernetes", 14, 3), ("polars", 9, 3), ("ray", 5, 2)], 38),
        ("3c758af8", "third", [("kubernetes", 13, 5), ("polars", 5, 2), ("ray", 5, 1)], 34),
        ("12921a78", "fifth", [("kubernetes", 10, 5), ("polars", 6, 2), ("ray", 7, 1)], 35),
        ("40a5c944", "sixth", [("kubernetes", 23, 5), ("polars", 12, 3), ("ray", 10, 3)], 64),
    ] {
        let samples = project("crates/support/wire/tests/format_1");
        world.lab.create(format!("{samples}/{release}/configmaps.json").as_ref());
        let store = KubernetesStore::open(&connection(&world), "default", name, 5000).expect("it opens");
        for (workload, version, records) in workloads {
            let found = store.load(&workload.into()).expect("it can be read");
            assert_eq!((found.version, found.instances.len()), (version, records), "{release} {workload}");
            for (_, text) in &found.instances {
                ostler_wire::record_from_text(text).expect("a record");
            }
            ostler_wire::memory_from_text(&found.memory.expect("a memory")).expect("it can be read");
        }
        let journal = store.journal(&JournalQuery { limit: 1000, ..JournalQuery::default() });
        assert_eq!(journal.expect("it can be read").len(), entries, "{release}");
    }

    // Release 0.6.0 is the first with an archive. It had replaced one node.
    let mut pages = ClusterPages::open(&connection(&world), "default", "sixth").expect("it opens");
    let pages = std::array::from_fn(|number| pages.read(number).expect("a page"));
    let archive = Archive::from_pages(pages, Timestamp(0)).expect("it can be read");
    assert_eq!(archive.search("web-", archive.head.since).count(), 1);
    assert!(archive.head.days.iter().any(|day| day.pool == "web" && day.cost > 0 && day.evictions == 1));
}

/// A killed leader has left these ConfigMaps, so the log has only the outline of its memory and the changed offerings.
#[tokio::test(flavor = "multi_thread")]
async fn a_split_memory_opens_whole_and_is_stored_whole_when_the_leader_stops() {
    let world = World::shared().await;
    world.lab.create(
        project("crates/support/wire/tests/format_1/additions/split-memory-configmaps.json").as_ref(),
    );
    let mut store = open(&connection(&world), "split");
    let records = store.load(&"cluster".into()).expect("it can be read");
    let memory =
        ostler_wire::memory_from_text(records.memory.as_ref().expect("a memory")).expect("it can be read");
    assert!(memory.known_offerings.len() > 5 && memory.kube.learned.len() > 5);

    // Only a log can have a split memory, so an earlier release reads all of a store whose log is empty.
    let term = store.acquire("next", Timestamp(0), Millis(0)).expect("the leader has no lease");
    store.release(term).expect("it leads");
    let maps: Api<ConfigMap> = Api::namespaced(world.admin.clone(), "default");
    let head = maps.get("split-records").await.expect("it exists");
    assert!(head.binary_data.into_iter().flatten().all(|(_, body)| body.0.is_empty()));
    assert!(open(&connection(&world), "split").load(&"cluster".into()).expect("it can be read") == records);
}

/// A text that looks random, in which nothing repeats.
fn noise(seed: u64) -> String {
    let mut state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        char::from(b'!' + (state >> 32) as u8 % 90)
    };
    (0..RECORD).map(|_| next()).collect()
}

/// The commit that makes version `from + 1`: all of it says so.
fn pass(term: Term, from: u64) -> Commit {
    let text = noise(from + 1);
    let record = |side: &str| (InstanceId::from(format!("{side}-{}", from % PAIRS)), text.clone());
    Commit {
        workload: "w".into(),
        expected_version: from,
        term,
        upserts: vec![record("left"), record("right")],
        deletes: Vec::new(),
        memory: Some((from + 1).to_string()),
        journal: Vec::new(),
    }
}

/// Reads a store, all of which must be of one commit.
fn version_of(store: &KubernetesStore) -> u64 {
    let records = store.load(&"w".into()).expect("it loads");
    assert_eq!(records.memory.as_deref().unwrap_or("0"), records.version.to_string());
    let find = |id: String| records.instances.iter().find(|(i, _)| i.as_str() == id).map(|(_, text)| text);
    for n in 0..PAIRS {
        assert_eq!(find(format!("left-{n}")), find(format!("right-{n}")));
    }
    records.version
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_see_whole_commits_while_leaders_change_and_snapshots_are_written() {
    let world = World::shared().await;
    let connection = connection(&world);
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let reader = scope.spawn(|| {
            let mut versions = vec![0];
            while !done.load(Ordering::Relaxed) {
                versions.push(version_of(&open(&connection, "busy")));
                std::thread::sleep(Duration::from_millis(50));
            }
            assert!(versions.is_sorted(), "{versions:?}");
        });
        let (mut leader, mut version) = (open(&connection, "busy"), 0);
        let mut term = leader.acquire("0", Timestamp(0), Millis(0)).expect("it is free");
        while version < COMMITS {
            version = leader.commit(&pass(term, version)).expect("it leads");
            if version.is_multiple_of(25) {
                // Another one takes over, and the first does not know.
                let mut next = open(&connection, "busy");
                let new =
                    next.acquire(&version.to_string(), Timestamp(1), Millis(0)).expect("its lease is over");
                let refused = leader.commit(&pass(term, version));
                assert!(
                    matches!(refused, Err(CommitError::TermLost { current }) if current == new),
                    "{refused:?}"
                );
                (leader, term) = (next, new);
            }
        }
        done.store(true, Ordering::Relaxed);
        reader.join().expect("the reader");
        assert_eq!(version_of(&open(&connection, "busy")), COMMITS);
    });
    let maps: Api<ConfigMap> = Api::namespaced(world.admin.clone(), "default");
    let parts = maps.list(&Default::default()).await.expect("a list").items;
    let parts: Vec<_> = parts.into_iter().filter_map(|map| map.metadata.name).collect();
    for part in ["busy-records-0", "busy-records-1", "busy-records-4", "busy-records-5"] {
        assert!(parts.iter().any(|name| name == part), "{part} was never written: {parts:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_provider_remembers_belongs_to_the_leader() {
    let world = World::shared().await;
    let connection = connection(&world);
    let mut store = open(&connection, "shop");
    store.acquire("first", Timestamp(0), Millis(0)).expect("it is free");
    let refused = Document::open(&store, "cloud", "second");
    std::assert_matches!(refused, Err(LeaderError::HeldBy { holder, .. }) if holder == "first");
    let first = Document::open(&store, "cloud", "first").expect("it leads");
    assert_eq!(first.load().expect("it loads"), None);
    first.save("one").expect("it leads");
    store.acquire("second", Timestamp(1), Millis(0)).expect("its lease is over");
    let second = Document::open(&store, "cloud", "second").expect("it leads now");
    assert_eq!(second.load().expect("it loads").as_deref(), Some("one"));
    let error = first.save("mine").expect_err("it does not lead any more").to_string();
    assert!(error.contains("another Ostler has taken over"), "{error}");
    second.save("two").expect("it leads");
    assert_eq!(second.load().expect("it loads").as_deref(), Some("two"));
}

#[tokio::test(flavor = "multi_thread")]
async fn records_of_a_newer_version_are_refused_and_left() {
    let world = World::shared().await;
    let connection = connection(&world);
    open(&connection, "newer").acquire("it", Timestamp(0), Millis(0)).expect("it is free");
    let maps: Api<ConfigMap> = Api::namespaced(world.admin.clone(), "default");
    let newer = Patch::Merge(json!({"data": {"format": "2", "ostler": "9.1.0"}}));
    maps.patch("newer-records", &PatchParams::default(), &newer).await.expect("it can be changed");
    let error = KubernetesStore::open(&connection, "default", "newer", 1).expect_err("it is newer");
    assert_eq!(
        error.to_string(),
        "the store kubernetes:default/newer was written by Ostler 9.1.0, which is newer than this one. Use that \
         version, or choose another `store` [OSTLER-S003]"
    );
}
