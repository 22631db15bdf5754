//! Tests how the store's thread handles a full disk, a hung main loop, and a takeover by another Ostler.

use super::*;
use crate::clients::connect::ClientFactory;
use crate::clients::connections::Connections;
use crate::configuration::reload::tests::configuration;
use ostler_console::ReadModel;
use ostler_model::Timestamp;
use ostler_store::{JournalQuery, JournalRecord, MemoryStore, Records};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// An in-memory store whose writes fail while `full` is set, and which records in `renewed` that its lease was renewed.
#[derive(Debug, Default)]
struct FlakyStore {
    store: MemoryStore,
    full: Arc<AtomicBool>,
    renewed: Arc<AtomicBool>,
}

impl FlakyStore {
    fn write(&self) -> Result<(), StoreError> {
        let full = self.full.load(Ordering::Relaxed);
        if full { Err(StoreError::Full { path: "s.db".into() }) } else { Ok(()) }
    }
}

impl Store for FlakyStore {
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError> {
        self.store.load(workload)
    }
    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError> {
        self.store.workloads()
    }
    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError> {
        self.write()?;
        self.store.commit(commit)
    }
    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError> {
        self.write()?;
        self.store.acquire(holder, now, ttl)
    }
    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        self.write()?;
        self.renewed.store(true, Ordering::Relaxed);
        self.store.renew(term, now)
    }
    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        self.write()?;
        self.store.release(term)
    }
    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        self.store.journal(query)
    }
}

fn status(dir: &Path) -> Arc<StatusStore> {
    let text = format!(
        "workloads: {{w: {{kind: ray, address: '127.0.0.1:1', pools: {{p: {{provider: here, max: 3, resources: {{CPU: 1}}}}}}}}}}\n\
         providers: {{here: {{type: process, state_dir: {}, command: 'true'}}}}",
        dir.display()
    );
    let connections = Connections::new(Arc::new(ClientFactory::default()), configuration(&text));
    Arc::new(StatusStore::new(
        Arc::new(connections.expect("it can be used")),
        Heartbeat::default(),
        tokio::sync::mpsc::channel(1).0,
    ))
}

fn formatter() -> PlanFormatter {
    PlanFormatter { vocabulary: ostler_planner::Vocabulary::Ray, failures: std::collections::BTreeMap::new() }
}

fn plan() -> Arc<Plan> {
    Arc::new(ostler_planner::plan(&crate::recording::passes::tests::snapshot()))
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_retried_until_a_full_disk_has_room() {
    let dir = tempfile::tempdir().expect("a directory");
    let (full, lease) = (Arc::new(AtomicBool::new(true)), Millis(300));
    let mut store = FlakyStore { full: full.clone(), ..FlakyStore::default() };
    let room = async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        full.store(false, Ordering::Relaxed);
    };
    let (term, ()) = tokio::join!(acquire_store(&mut store, lease), room);
    let term = term.expect("it waits until there is room");

    let (sender, mut inputs) = mpsc::channel(8);
    let status = status(dir.path());
    let (claims, heartbeat) = (HeldLeases::default(), Heartbeat::default());
    let started = StoreWriter::start(Box::new(store), term, lease, claims, heartbeat, status.clone(), sender);
    let (writer, mut lost) = started.expect("it starts");
    full.store(true, Ordering::Relaxed);
    for _ in 0..4 {
        writer.commit("w".into(), 0, plan(), formatter());
        assert_eq!(inputs.recv().await, Some(Input::CommitRefused { workload: "w".into() }));
    }
    let says_disk_is_full = || status.status().notices.iter().any(|notice| notice.contains("OSTLER-S006"));
    assert!(says_disk_is_full(), "{:?}", status.status().notices);
    tokio::time::sleep(Duration::from_millis(3 * lease.0)).await;
    assert!(lost.try_recv().is_err(), "a lease that cannot be renewed for a while is not lost");

    full.store(false, Ordering::Relaxed);
    writer.commit("w".into(), 0, plan(), formatter());
    assert_eq!(inputs.recv().await, Some(Input::Committed { workload: "w".into(), version: 1 }));
    assert!(!says_disk_is_full());
    writer.stop();
}

/// A hung process must let its lease expire, so that another replica can take over.
#[tokio::test(flavor = "multi_thread")]
async fn the_lease_is_not_renewed_while_the_main_loop_hangs() {
    for (heartbeat, hangs) in [(Heartbeat::default(), false), (Heartbeat::hung(), true)] {
        let (dir, lease) = (tempfile::tempdir().expect("a directory"), Millis(300));
        let mut store = FlakyStore::default();
        let (renewed, term) =
            (store.renewed.clone(), acquire_store(&mut store, lease).await.expect("it is free"));
        let (sender, mut inputs) = mpsc::channel(8);
        let status = status(dir.path());
        let store = Box::new(store);
        let started =
            StoreWriter::start(store, term, lease, HeldLeases::default(), heartbeat.clone(), status, sender);
        let writer = started.expect("it starts").0;
        if hangs {
            // The thread considers a renewal after each job, and one is due by the second.
            for pause in [0, lease.0] {
                tokio::time::sleep(Duration::from_millis(pause)).await;
                writer.load("w".into());
                inputs.recv().await.expect("the records");
            }
        } else {
            let deadline = Instant::now() + Duration::from_secs(60);
            while !renewed.load(Ordering::Relaxed) && Instant::now() < deadline {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        writer.stop();
        assert_eq!((renewed.load(Ordering::Relaxed), heartbeat.hung_for().is_some()), (!hangs, hangs));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_after_a_takeover_reports_the_takeover_and_no_bug() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut store = FlakyStore::default();
    let old_term = store.acquire("old", now(), Millis(300)).expect("the store is free");
    store.acquire("new", now(), Millis(300)).expect("the same handle may acquire it again");

    // A lease of length zero is never renewed, so only the commit can notice the newer term.
    let (sender, _inputs) = mpsc::channel(8);
    let (writer, error) = StoreWriter::start(
        Box::new(store),
        old_term,
        Millis(0),
        HeldLeases::default(),
        Heartbeat::default(),
        status(dir.path()),
        sender,
    )
    .expect("the thread starts");
    writer.commit("w".into(), 0, plan(), formatter());

    let message = error.await.expect("the thread stops with an error").to_string();
    assert!(message.ends_with("[OSTLER-S011]"), "{message}");
    writer.stop();
}
