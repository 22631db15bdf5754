//! Tests of failures that only the SQLite store can have. Each must give a clear error, and leave the file unchanged.

use super::*;
use expect_test::{Expect, expect};
use rusqlite::Connection;

/// Opens a file with this content and compares the error; the file must not have changed.
fn check_refused(make: impl FnOnce(&Path), expected: Expect) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    make(&path);
    let before = std::fs::read(&path).ok();
    let error = SqliteStore::open(&path, 10).expect_err("refused").to_string();
    expected.assert_eq(&error.replace(&format!("{}/", directory.path().display()), ""));
    assert_eq!(std::fs::read(&path).ok(), before, "the file was changed");
    let entries = std::fs::read_dir(directory.path()).expect("lists").count();
    assert!(entries <= 1, "nothing was put beside it");
}

fn ours(path: &Path) -> SqliteStore {
    SqliteStore::open(path, 10).expect("opens")
}

#[test]
fn a_text_file_is_refused() {
    check_refused(
        |path| std::fs::write(path, "dear diary ".repeat(100)).expect("writes"),
        expect![
            "ostler.db is not a store of Ostler (not an SQLite file). It was left as it is: choose another `store.path` [OSTLER-S002]"
        ],
    );
}

#[test]
fn a_database_of_another_program_is_refused() {
    check_refused(
        |path| {
            let other = Connection::open(path).expect("opens");
            other.execute_batch("CREATE TABLE bookmarks (url TEXT)").expect("makes");
        },
        expect![
            "ostler.db is not a store of Ostler (a database of another program). It was left as it is: choose another `store.path` [OSTLER-S002]"
        ],
    );
}

#[test]
fn a_directory_is_refused() {
    check_refused(
        |path| std::fs::create_dir(path).expect("makes"),
        expect![
            "ostler.db is not a store of Ostler (a directory). It was left as it is: choose another `store.path` [OSTLER-S002]"
        ],
    );
}

#[test]
fn a_newer_format_is_refused() {
    check_refused(
        |path| ours(path).connection.pragma_update(None, "user_version", 99).expect("sets"),
        expect![
            "the store ostler.db was written by a newer version of Ostler (format 99; this version reads up to 1). Use that version, or choose another `store.path` [OSTLER-S003]"
        ],
    );
}

#[test]
fn the_version_that_wrote_a_newer_format_is_named() {
    let migration = "INSERT INTO written_by VALUES (99, '9.1.0'); PRAGMA user_version = 99";
    check_refused(
        |path| ours(path).connection.execute_batch(migration).expect("migrates"),
        expect![
            "the store ostler.db was written by Ostler 9.1.0, which is newer than this one. Use that version, or choose another `store` [OSTLER-S003]"
        ],
    );
}

#[test]
fn a_damaged_file_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    drop(ours(&path));
    let mut bytes = std::fs::read(&path).expect("reads");
    bytes[4096..].fill(0xA5);
    std::fs::write(&path, &bytes).expect("writes");
    let error = SqliteStore::open(&path, 10).expect_err("refused");
    assert_eq!(error.code(), "OSTLER-S004", "{error}");
    assert_eq!(std::fs::read(&path).expect("reads"), bytes, "the file was changed");
}

#[test]
fn a_path_that_cannot_be_made_is_refused() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    for open in [
        SqliteStore::open(&file.path().join("ostler.db"), 10),
        SqliteStore::open_read_only("/no/such".as_ref()),
    ] {
        assert_eq!(open.expect_err("refused").code(), "OSTLER-S001");
    }
}

fn commit_of(bytes: usize, term: Term, version: u64) -> Commit {
    Commit {
        workload: "w".into(),
        expected_version: version,
        term,
        upserts: vec![("i".into(), "x".repeat(bytes))],
        deletes: Vec::new(),
        memory: None,
        journal: Vec::new(),
    }
}

#[test]
fn a_full_disk_is_a_clean_error_and_goes_on_when_there_is_room() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut store = ours(&directory.path().join("ostler.db"));
    let term = store.acquire("h", Timestamp(0), Millis::secs(1)).expect("free");
    store.commit(&commit_of(10, term, 0)).expect("fits");
    let set_pages = |store: &SqliteStore, pages: u32| {
        store.connection.pragma_update_and_check(None, "max_page_count", pages, |_| Ok(())).expect("sets");
    };
    set_pages(&store, 20);
    let error = store.commit(&commit_of(1 << 20, term, 1)).expect_err("full");
    assert_eq!(error.code(), "OSTLER-S006", "{error}");
    let records = store.load(&"w".into()).expect("loads");
    assert_eq!((records.version, records.instances[0].1.len()), (1, 10));
    set_pages(&store, 10_000);
    assert_eq!(store.commit(&commit_of(1 << 20, term, 1)).expect("room again"), 2);
}

#[test]
fn a_store_opened_to_read_reads_and_does_not_write() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    let mut writer = ours(&path);
    let term = writer.acquire("h", Timestamp(0), Millis::secs(1)).expect("free");
    writer.commit(&commit_of(10, term, 0)).expect("commits");
    let mut reader = SqliteStore::open_read_only(&path).expect("opens beside the writer");
    assert_eq!(reader.load(&"w".into()).expect("loads").version, 1);
    let error = reader.commit(&commit_of(10, term, 1)).expect_err("refused");
    assert_eq!(error.code(), "OSTLER-S005", "{error}");
    drop((writer, reader));
    let reader = SqliteStore::open_read_only(&path).expect("opens with no writer");
    assert_eq!(reader.load(&"w".into()).expect("loads").version, 1);
}

#[test]
fn a_lock_of_another_program_is_a_clean_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    let mut store = ours(&path);
    let term = store.acquire("h", Timestamp(0), Millis::secs(1)).expect("free");
    let other = Connection::open(&path).expect("opens");
    other.execute_batch("BEGIN IMMEDIATE").expect("locks");
    store.connection.busy_timeout(std::time::Duration::ZERO).expect("sets");
    assert_eq!(store.commit(&commit_of(1, term, 0)).expect_err("busy").code(), "OSTLER-S007");
    other.execute_batch("ROLLBACK").expect("unlocks");
    store.commit(&commit_of(1, term, 0)).expect("free again");
}

#[test]
fn a_lease_of_another_host_is_waited_for() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    let mut elsewhere = ours(&path);
    elsewhere.host = "elsewhere".into();
    let old = elsewhere.acquire("theirs", Timestamp(1000), Millis::secs(15)).expect("free");
    drop(elsewhere); // as if this host did not see their lock
    let mut here = ours(&path);
    let held = here.acquire("mine", Timestamp(2000), Millis::secs(15)).expect_err("their lease runs");
    assert!(
        matches!(&held, LeaderError::HeldBy { holder, until: Timestamp(16_000), .. } if holder == "theirs"),
        "{held}"
    );
    let new = here.acquire("mine", Timestamp(16_000), Millis::secs(15)).expect("their lease has run out");
    assert!(new > old);
}

#[test]
fn a_lease_by_a_wrong_clock_ends_when_it_is_not_renewed() {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("ostler.db");
    let mut elsewhere = ours(&path);
    elsewhere.host = "elsewhere".into();
    let in_30_days = Timestamp(30 * 86_400_000);
    let theirs = elsewhere.acquire("theirs", in_30_days, Millis::secs(15)).expect("free");
    elsewhere.lock.release(); // as if this host did not see their lock
    let mut here = ours(&path);
    let until = |tried: Result<Term, LeaderError>| match tried {
        Err(LeaderError::HeldBy { until, is_remote: true, .. }) => until,
        other => panic!("{other:?}"),
    };
    assert_eq!(until(here.acquire("mine", Timestamp(1000), Millis::secs(15))), Timestamp(16_000));
    elsewhere.renew(theirs, in_30_days + Millis::secs(5)).expect("it lives");
    assert_eq!(until(here.acquire("mine", Timestamp(16_000), Millis::secs(15))), Timestamp(31_000));
    here.acquire("mine", Timestamp(31_000), Millis::secs(15)).expect("it does not live any more");
}

#[test]
fn others_cannot_read_a_store() {
    use std::os::unix::fs::PermissionsExt;
    let directory = tempfile::tempdir().expect("a directory");
    let mut store = ours(&directory.path().join("ostler.db"));
    store.acquire("h", Timestamp(0), Millis::secs(1)).expect("free");
    for name in ["ostler.db", "ostler.db-wal"] {
        let mode = std::fs::metadata(directory.path().join(name)).expect("it is there").permissions().mode();
        assert_eq!(mode & 0o007, 0, "{name}: {mode:o}");
    }
}

/// A memory with 1,000 entries, of which the first has this price.
fn large_memory(price: u64) -> String {
    let mut table: serde_json::Map<_, _> =
        (0..1000).map(|number| (format!("pool/{number}"), "x".repeat(100).into())).collect();
    table["pool/0"] = price.into();
    serde_json::json!({"known_pools": table, "serial": price}).to_string()
}

fn commit_memory(store: &mut SqliteStore, term: Term, memory: String) {
    let workload = WorkloadId::from("w");
    let commit = Commit {
        expected_version: store.load(&workload).expect("loads").version,
        workload,
        term,
        upserts: Vec::new(),
        deletes: Vec::new(),
        memory: Some(memory),
        journal: Vec::new(),
    };
    store.commit(&commit).expect("commits");
}

#[test]
fn a_commit_writes_only_the_changed_entries_and_a_rollback_works() {
    let directory = tempfile::tempdir().expect("a directory");
    let mut store = ours(&directory.path().join("ostler.db"));
    let column = |store: &SqliteStore| -> String {
        store.connection.query_row("SELECT memory FROM workload", [], |row| row.get(0)).expect("a row")
    };
    let term = store.acquire("it", Timestamp(0), Millis(0)).expect("it is free");
    commit_memory(&mut store, term, large_memory(1));

    // The version, the outline and one entry are written.
    let rows_before = store.connection.total_changes();
    commit_memory(&mut store, term, large_memory(2));
    assert_eq!(store.connection.total_changes() - rows_before, 3);
    assert_eq!(column(&store), r#"{"has_entries":true,"known_pools":{},"serial":2}"#);

    // An earlier release reads and writes only the column.
    store.release(term).expect("releases");
    assert!(column(&store) == large_memory(2));
    store.connection.execute("UPDATE workload SET memory = ?1", [r#"{"known_pools":{}}"#]).expect("writes");
    assert_eq!(store.load(&"w".into()).expect("loads").memory.as_deref(), Some(r#"{"known_pools":{}}"#));
}
