//! A store in memory, for simulations: the same contract, nothing on disk.

use crate::contents::Contents;
use crate::contract::{Commit, JournalQuery, JournalRecord, Records, Store, Term};
use crate::error::{CommitError, LeaderError, StoreError};
use crate::sqlite::DEFAULT_JOURNAL_ENTRIES;
use ostler_model::{Millis, Timestamp, WorkloadId};
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;

/// A handle on a store in memory. [`another`](Self::another) gives a second handle on the same store, as a second
/// process on the same file would have; to drop a handle is to kill its process.
#[derive(Debug)]
pub struct MemoryStore {
    shared: Arc<Mutex<Shared>>,
    handle: u64,
}

#[derive(Debug)]
struct Shared {
    contents: Contents,
    journal_entries: u32,
    next_handle: u64,
    term: Term,
    leader: Option<Leader>,
}

#[derive(Debug)]
struct Leader {
    handle: u64,
    holder: String,
    until: Timestamp,
    ttl: Millis,
}

impl MemoryStore {
    /// An empty store that keeps the newest `journal_entries` entries.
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

    /// A second handle on the same store.
    pub fn another(&self) -> Self {
        let mut shared = self.lock();
        let handle = shared.next_handle;
        shared.next_handle += 1;
        Self { shared: self.shared.clone(), handle }
    }

    /// A panic of another holder leaves whole commits behind, since nothing in between can panic.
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
        if let Some(leader) = shared.leader.as_ref().filter(|leader| leader.handle != self.handle) {
            return Err(LeaderError::HeldBy {
                holder: leader.holder.clone(),
                until: leader.until,
                elsewhere: false,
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
        let leader = shared.leader.as_mut().filter(|_| term == current);
        let leader = leader.ok_or(LeaderError::TermLost { current })?;
        leader.until = now + leader.ttl;
        Ok(())
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        let mut shared = self.lock();
        let current = shared.term;
        shared.leader.take_if(|_| term == current).map(drop).ok_or(LeaderError::TermLost { current })
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        Ok(self.lock().contents.journal(query))
    }
}
