//! Runs the conformance suite on the in-memory store and the SQLite store.

use ostler_store::conformance::{self, CrashDetection, JOURNAL_ENTRIES};
use ostler_store::{MemoryStore, SqliteStore};

#[test]
fn memory() {
    conformance::check(CrashDetection::ProcessLock, || {
        let store = MemoryStore::new(JOURNAL_ENTRIES);
        Box::new(move || Box::new(store.new_handle()))
    });
}

#[test]
fn sqlite() {
    conformance::check(CrashDetection::ProcessLock, || {
        let directory = tempfile::tempdir().expect("a directory");
        Box::new(move || {
            let path = directory.path().join("made/on/the/way/ostler.db");
            Box::new(SqliteStore::open(&path, JOURNAL_ENTRIES).expect("opens"))
        })
    });
}
