//! [`MemoryStore`], an implementation of [`Store`] that keeps everything in memory, for simulations and tests.
//!
//! As in the other stores, only the leader may commit, and its *term* is a fencing token that each [`Store::acquire`]
//! increments.

use crate::contents::Contents;
use crate::contract::{Commit, JournalQuery, JournalRecord, Records, Store, Term};
use crate::error::{CommitError, LeaderError, StoreError};
use crate::sqlite::DEFAULT_JOURNAL_ENTRIES;
use ostler_model::{Millis, Timestamp, WorkloadId};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// A handle on an in-memory store. Each handle plays the role of one process: [`new_handle`](Self::new_handle) opens
/// the same store again, and dropping a handle simulates a crash.
#[derive(Debug)]
pub struct MemoryStore {
    shared: Arc<Mutex<Shared>>,
    /// The id of this handle, unique within the store.
    handle: u64,
}

/// The state that all handles on one store share.
#[derive(Debug)]
struct Shared {
    contents: Contents,
    /// The number of journal entries to retain.
    journal_entries: u32,
    /// The id of the next handle.
    next_handle: u64,
    /// The term of the current or most recent leader.
    term: Term,
    leader: Option<Leader>,
}

/// The current leader, with its name (`holder`) and its lease, which lasts `ttl` per renewal. `until` is only reported:
/// leadership ends when it is released, or when its handle is dropped.
#[derive(Debug)]
struct Leader {
    /// The handle that acquired the store.
    handle: u64,
    holder: String,
    until: Timestamp,
    ttl: Millis,
}

impl MemoryStore {
    /// An empty store whose journal retains the newest `journal_entries` entries.
    pub fn new(journal_entries: u32) -> Self {
        let shared = Shared {
            contents: Contents::default(),
            journal_entries: journal_entries.max(1),
            next_handle: 1,
            term: Term(0),
            leader: None,
        };
        Self { shared: Arc::new(Mutex::new(shared)), handle: 0 }
    }

    /// Opens another handle on the same store.
    pub fn new_handle(&self) -> Self {
        let mut shared = self.lock();
        let handle = shared.next_handle;
        shared.next_handle += 1;
        Self { shared: self.shared.clone(), handle }
    }

    /// Locks the shared state. It needs no poisoning, because nothing can panic in the middle of a commit.
    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock()
    }
}

impl Default for MemoryStore {
    fn default() -> Self {
        Self::new(DEFAULT_JOURNAL_ENTRIES)
    }
}

impl Drop for MemoryStore {
    fn drop(&mut self) {
        // Give up leadership, just as the exit of a process releases the file lock of the SQLite store.
        let handle = self.handle;
        self.lock().leader.take_if(|leader| leader.handle == handle);
    }
}

impl Store for MemoryStore {
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError> {
        Ok(self.lock().contents.load(workload))
    }

    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError> {
        Ok(self.lock().contents.workloads())
    }

    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError> {
        let mut shared = self.lock();
        let current = shared.term;
        if shared.leader.is_none() || commit.term != current {
            return Err(CommitError::TermLost { current });
        }
        let found = shared.contents.version(&commit.workload);
        if commit.expected_version != found {
            return Err(CommitError::Stale { found });
        }
        let journal_entries = shared.journal_entries;
        shared.contents.apply(commit, journal_entries);
        Ok(found + 1)
    }

    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError> {
        let mut shared = self.lock();
        if let Some(leader) = &shared.leader
            && leader.handle != self.handle
        {
            return Err(LeaderError::HeldBy {
                holder: leader.holder.clone(),
                until: leader.until,
                is_remote: false,
            });
        }
        shared.term = Term(shared.term.0 + 1);
        shared.leader =
            Some(Leader { handle: self.handle, holder: holder.to_owned(), until: now + ttl, ttl });
        Ok(shared.term)
    }

    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        let mut shared = self.lock();
        let current = shared.term;
        match &mut shared.leader {
            Some(leader) if term == current => {
                leader.until = now + leader.ttl;
                Ok(())
            }
            _ => Err(LeaderError::TermLost { current }),
        }
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        let mut shared = self.lock();
        let current = shared.term;
        if shared.leader.is_none() || term != current {
            return Err(LeaderError::TermLost { current });
        }
        shared.leader = None;
        Ok(())
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        Ok(self.lock().contents.journal(query))
    }
}
