//! The conformance suite for [`Store`]. Every implementation calls [`check`] from its tests.
//!
//! A store holds Ostler's state for each *workload* (a cluster that it scales), and a journal of its decisions. A
//! commit must name the workload's current *version* and the leader's current *term*, a fencing token.

use crate::contract::{
    Commit, JournalEntry, JournalQuery, MAX_DATA_BYTES, MAX_MESSAGE_BYTES, Order, Records, Store, Subject,
    Term,
};
use crate::error::{CommitError, LeaderError};
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};

/// Opens a new handle on one initially empty store, as another process would. Dropping a handle simulates a crash.
/// The store must retain exactly [`JOURNAL_ENTRIES`] journal entries.
pub type StoreOpener = Box<dyn FnMut() -> Box<dyn Store>>;

/// How a store detects that its leader's process has died.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CrashDetection {
    /// Immediately, through a lock that the process held on the same host.
    ProcessLock,
    /// Only when the leader's lease expires.
    LeaseExpiry,
}

/// The number of journal entries that the store under test must retain.
pub const JOURNAL_ENTRIES: u32 = 10;

const NOW: Timestamp = Timestamp(1_000_000);
const TTL: Millis = Millis::secs(15);

/// Runs every check, each on a new store from `new_store`. Panics at the first violation.
pub fn check(detection: CrashDetection, mut new_store: impl FnMut() -> StoreOpener) {
    let checks: [fn(StoreOpener); 10] = [
        an_unknown_workload_is_empty_at_version_zero,
        a_commit_is_durable_and_visible_to_other_handles,
        a_large_memory_is_read_as_it_was_written,
        a_stale_commit_changes_nothing,
        workloads_have_independent_versions,
        without_a_term_nothing_is_written,
        an_old_term_is_always_rejected,
        release_frees_the_store_and_invalidates_the_term,
        the_journal_is_bounded_ordered_and_filterable,
        a_query_for_a_pool_includes_its_offerings_and_instances,
    ];
    for check in checks {
        check(new_store());
    }
    only_a_dead_leader_is_replaced(detection, new_store());
}

fn an_unknown_workload_is_empty_at_version_zero(mut open: StoreOpener) {
    let store = open();
    assert_eq!(store.load(&"nobody".into()).expect("load"), Records::default());
    assert_eq!(store.workloads().expect("workloads"), []);
    assert_eq!(store.journal(&JournalQuery::default()).expect("journal"), []);
}

fn a_commit_is_durable_and_visible_to_other_handles(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    let first = Commit {
        upserts: vec![record("b", "1"), record("a", "2"), record("c", "3")],
        memory: Some("remembered".into()),
        ..commit(term, 0)
    };
    assert_eq!(store.commit(&first).expect("first"), 1);
    let second = Commit {
        deletes: vec!["b".into(), "unknown".into(), "c".into()],
        upserts: vec![record("a", "4"), record("c", "5")],
        ..commit(term, 1)
    };
    assert_eq!(store.commit(&second).expect("second"), 2);
    let expected = Records {
        version: 2,
        instances: vec![record("a", "4"), record("c", "5")], // deletes come before upserts
        memory: Some("remembered".into()),                   // a commit with `None` keeps the planner's state
    };
    assert_eq!(store.load(&workload()).expect("load"), expected);
    let other = open();
    assert_eq!(other.load(&workload()).expect("load"), expected);
    drop((store, other));
    assert_eq!(open().load(&workload()).expect("load"), expected);
}

/// A store may [split](crate::SplitMemory) a large memory. Here its entries change, appear and disappear.
fn a_large_memory_is_read_as_it_was_written(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    let mut memory = None;
    for (version, offerings) in (0..).zip([0..300, 0..300, 5..310, 0..1, 20..290, 0..0, 20..290]) {
        let mut table = serde_json::Map::new();
        for number in offerings {
            let price = if number % 50 == 0 { version } else { 1 };
            table.insert(
                format!("pool/{number}"),
                serde_json::json!({"price": price, "labels": "x".repeat(50)}),
            );
        }
        memory = Some(
            serde_json::json!({"known_pools": table, "kube": {"learned": table}, "serial": version})
                .to_string(),
        );

        store.commit(&Commit { memory: memory.clone(), ..commit(term, version) }).expect("commit");
        assert!(open().load(&workload()).expect("load").memory == memory, "version {version}");
    }

    store.release(term).expect("release");
    assert!(open().load(&workload()).expect("load").memory == memory, "after the release");
}

fn a_stale_commit_changes_nothing(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    store.commit(&Commit { upserts: vec![record("a", "1")], ..commit(term, 0) }).expect("commit");
    let before = store.load(&workload()).expect("load");
    for wrong in [0, 2, 7] {
        let stale = Commit {
            upserts: vec![record("x", "1")],
            deletes: vec!["a".into()],
            memory: Some("no".into()),
            journal: vec![entry("pool", "p", 1)],
            ..commit(term, wrong)
        };
        std::assert_matches!(store.commit(&stale), Err(CommitError::Stale { found: 1 }));
    }
    assert_eq!(store.load(&workload()).expect("load"), before);
    assert_eq!(store.journal(&JournalQuery::default()).expect("journal"), []);
}

fn workloads_have_independent_versions(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    let other = || Commit { workload: "other".into(), upserts: vec![record("a", "o")], ..commit(term, 0) };
    for version in 0..3 {
        store.commit(&Commit { upserts: vec![record("a", "1")], ..commit(term, version) }).expect("commit");
    }
    assert_eq!(store.commit(&other()).expect("other"), 1);
    store.commit(&Commit { deletes: vec!["a".into()], ..commit(term, 3) }).expect("commit");
    assert_eq!(store.load(&"other".into()).expect("load").instances, [record("a", "o")]);
    assert_eq!(store.load(&workload()).expect("load").instances, []);
    assert_eq!(store.workloads().expect("workloads"), ["other".into(), workload()]);
}

fn without_a_term_nothing_is_written(mut open: StoreOpener) {
    let mut store = open();
    for guess in [0, 1, 2] {
        let refused = store.commit(&commit(Term(guess), 0));
        std::assert_matches!(refused, Err(CommitError::TermLost { current: Term(0) }));
        std::assert_matches!(store.renew(Term(guess), NOW), Err(LeaderError::TermLost { .. }));
    }
    assert_eq!(store.load(&workload()).expect("load"), Records::default());
}

fn an_old_term_is_always_rejected(mut open: StoreOpener) {
    let mut store = open();
    let old = acquire(&mut *store);
    store.commit(&commit(old, 0)).expect("commit");
    let new = acquire(&mut *store);
    assert!(new > old, "{new} after {old}");
    // The term is checked first, so both a stale version (0) and the current one (1) report the lost term.
    for version in [0, 1] {
        let refused = store.commit(&commit(old, version));
        std::assert_matches!(refused, Err(CommitError::TermLost { current }) if current == new);
    }
    std::assert_matches!(store.renew(old, NOW), Err(LeaderError::TermLost { current }) if current == new);
    std::assert_matches!(store.release(old), Err(LeaderError::TermLost { current }) if current == new);
    assert_eq!(store.commit(&commit(new, 1)).expect("commit"), 2);
}

fn only_a_dead_leader_is_replaced(detection: CrashDetection, mut open: StoreOpener) {
    let mut first = open();
    let mut second = open();
    let term = first.acquire("first", NOW, TTL).expect("acquire");
    first.renew(term, NOW + TTL).expect("renew");

    // A leader that is known to be alive keeps the store even after its lease has expired. Otherwise, the lease
    // expires one TTL after the candidate first read it.
    let (refused_at, expires_at, free_at): (&[_], _, _) = match detection {
        CrashDetection::ProcessLock => (&[NOW, NOW + Millis::secs(3600)], NOW + TTL + TTL, NOW),
        CrashDetection::LeaseExpiry => (&[NOW], NOW + TTL, NOW + TTL),
    };
    for &now in refused_at {
        let refused = second.acquire("second", now, TTL);
        let Err(LeaderError::HeldBy { holder, until, .. }) = refused else { panic!("{refused:?}") };
        assert_eq!((holder.as_str(), until), ("first", expires_at));
    }
    first.commit(&commit(term, 0)).expect("the holder was not disturbed");

    drop(first);
    let next = second.acquire("second", free_at, TTL).expect("the first is dead");
    assert!(next > term);
    assert!(
        matches!(second.commit(&commit(term, 1)), Err(CommitError::TermLost { current }) if current == next)
    );
    assert_eq!(second.commit(&commit(next, 1)).expect("commit"), 2);
}

fn release_frees_the_store_and_invalidates_the_term(mut open: StoreOpener) {
    let mut first = open();
    let mut second = open();
    let term = acquire(&mut *first);
    first.release(term).expect("release");
    std::assert_matches!(first.commit(&commit(term, 0)), Err(CommitError::TermLost { .. }));
    std::assert_matches!(first.renew(term, NOW), Err(LeaderError::TermLost { .. }));
    let next = second.acquire("second", NOW, TTL).expect("free");
    assert!(next > term);
}

fn a_query_for_a_pool_includes_its_offerings_and_instances(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    let instance_entry =
        |pool: &str| JournalEntry { data: format!(r#"{{"pool":"{pool}"}}"#), ..entry("instance", "i", 0) };
    let journal = ["p", "p/a", "pq"]
        .into_iter()
        .flat_map(|pool| [entry("pool", pool, 0), instance_entry(pool)])
        .collect();
    store.commit(&Commit { journal, ..commit(term, 0) }).expect("commit");

    let subject = Some(Subject { kind: "pool".into(), id: "p".into() });
    let found =
        store.journal(&JournalQuery { subject, order: Order::OldestFirst, ..JournalQuery::default() });
    assert_eq!(found.expect("journal").iter().map(|record| record.seq).collect::<Vec<_>>(), [1, 2, 3, 4]);
}

fn the_journal_is_bounded_ordered_and_filterable(mut open: StoreOpener) {
    let mut store = open();
    let term = acquire(&mut *store);
    for n in 0..9 {
        let kind = if n % 3 == 0 { "pool" } else { "instance" };
        let journal = vec![entry(kind, "p", n), entry("node", &n.to_string(), n)];
        let name = if n % 2 == 0 { workload() } else { "other".into() };
        store.commit(&Commit { workload: name, journal, ..commit(term, n / 2) }).expect("commit");
    }
    let find = |query: JournalQuery| -> Vec<u64> {
        store.journal(&query).expect("journal").iter().map(|record| record.seq).collect()
    };
    let all = JournalQuery { order: Order::OldestFirst, ..JournalQuery::default() };
    assert_eq!(find(all.clone()), (9..=18).collect::<Vec<_>>(), "18 written, the newest 10 kept");
    assert_eq!(find(JournalQuery { limit: 2, ..all.clone() }), [9, 10]);
    assert_eq!(find(JournalQuery { limit: 2, order: Order::NewestFirst, ..all.clone() }), [18, 17]);
    assert_eq!(find(JournalQuery { after_seq: 16, ..all.clone() }), [17, 18]);
    assert_eq!(find(JournalQuery { before_seq: Some(11), ..all.clone() }), [9, 10]);
    assert_eq!(find(JournalQuery { text: Some("P".into()), before_seq: Some(13), ..all.clone() }), [9, 11]);
    assert_eq!(find(JournalQuery { since: Some(Timestamp(8)), ..all.clone() }), [17, 18]);
    assert_eq!(find(JournalQuery { workload: Some("other".into()), ..all.clone() }), [11, 12, 15, 16]);
    let subject = |kind: &str, id: &str| Some(Subject { kind: kind.into(), id: id.into() });
    assert_eq!(find(JournalQuery { subject: subject("instance", "p"), ..all.clone() }), [9, 11, 15, 17]);
    assert_eq!(find(JournalQuery { subject: subject("node", "7"), ..all.clone() }), [16]);

    let large = JournalEntry {
        message: "é".repeat(MAX_MESSAGE_BYTES),
        data: "x".repeat(MAX_DATA_BYTES + 1),
        ..entry("pool", "p", 9)
    };
    store.commit(&Commit { journal: vec![large], ..commit(term, 5) }).expect("commit");
    let kept = store.journal(&JournalQuery { limit: 1, ..JournalQuery::default() }).expect("journal");
    assert_eq!(kept[0].entry.message, "é".repeat(MAX_MESSAGE_BYTES / 2));
    assert_eq!(kept[0].entry.data, format!("{{\"omitted_bytes\":{}}}", MAX_DATA_BYTES + 1));
    assert_eq!((kept[0].seq, kept[0].workload.as_str()), (19, "w"));
}

fn workload() -> WorkloadId {
    "w".into()
}

fn acquire(store: &mut dyn Store) -> Term {
    store.acquire("holder", NOW, TTL).expect("nobody else holds it")
}

fn commit(term: Term, expected_version: u64) -> Commit {
    Commit {
        workload: workload(),
        expected_version,
        term,
        upserts: Vec::new(),
        deletes: Vec::new(),
        memory: None,
        journal: Vec::new(),
    }
}

fn record(id: &str, text: &str) -> (InstanceId, String) {
    (id.into(), text.into())
}

fn entry(kind: &str, id: &str, at: u64) -> JournalEntry {
    JournalEntry {
        at: Timestamp(at),
        subject: Subject { kind: kind.into(), id: id.into() },
        code: "code".into(),
        message: "message".into(),
        data: "{}".into(),
    }
}
