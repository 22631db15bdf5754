//! The [`Store`] trait, and the types of its commits and journal queries.
//!
//! For each *workload* (a cluster that Ostler scales), a store holds one *instance record* per machine, with that
//! machine's lifecycle state, and the planner's own state. It also has a journal of decisions, and elects the one
//! process that may write, the leader.

use crate::error::{CommitError, LeaderError, StoreError};
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;

/// The maximum length of a journal entry's message. A longer message is truncated.
pub const MAX_MESSAGE_BYTES: usize = 4 * 1024;
/// The maximum size of a journal entry's data. Larger data is replaced by a note of its size.
///
/// A journal of 100,000 entries typically takes 30 MB, and about 1.2 GB if every entry has the maximum size.
pub const MAX_DATA_BYTES: usize = 8 * 1024;
/// The maximum number of entries that one journal query returns, regardless of [`JournalQuery::limit`].
pub const MAX_QUERY_LIMIT: u32 = 10_000;

/// Durable storage for the state of all workloads, with one writer at a time.
///
/// All methods block on IO, so call them from a thread that may block. Every method is atomic, and an error means that
/// nothing has changed. The exception is [`CommitError::Failed`]: the failure may have come after the write, so load
/// the records again before the next decision.
pub trait Store: Send + fmt::Debug {
    /// Loads the records of one workload. A workload without commits is empty, at version 0.
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError>;

    /// Every workload that has a commit, sorted by name. This includes workloads that were removed from the
    /// configuration, whose machines may still be running.
    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError>;

    /// Durably writes the result of one planning pass, and returns the new version (`expected_version + 1`).
    /// The commit is rejected if its version or term is no longer current.
    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError>;

    /// Makes the process named `holder` the leader, and so the only writer. It stays the leader until it calls
    /// [`release`](Store::release) or exits, or until its lease has expired and another host takes over.
    ///
    /// Returns a term higher than all earlier ones, even if `holder` is the leader already. The lease, which lasts
    /// `ttl` from `now`, only matters to candidates on other hosts. On the same host, a dead leader is replaced at
    /// once, and a live one never.
    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError>;

    /// Extends the lease to `now` plus the `ttl` that it was acquired with.
    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError>;

    /// Gives up leadership, so that the next leader does not have to wait for the lease to expire.
    fn release(&mut self, term: Term) -> Result<(), LeaderError>;

    /// The journal entries that match `query`, in the query's order.
    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError>;
}

/// The fencing token of a leader. Each [`Store::acquire`] increments it, and a commit with an older term is rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Term(pub u64);

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Everything that is stored for one workload, apart from the journal: its instance records and the planner's state.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Records {
    /// The number of commits so far.
    pub version: u64,
    /// The instance records as JSON text, sorted by id.
    pub instances: Vec<(InstanceId, String)>,
    /// The state that the planner keeps between passes, as JSON text. `None` until a commit has set it.
    pub memory: Option<String>,
}

/// The changes from one planning pass of one workload, which are written atomically.
///
/// The Kubernetes store saves this type as JSON, so a new field needs a serde default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Commit {
    /// The workload whose records change.
    pub workload: WorkloadId,
    /// The [`Records::version`] that the plan was based on.
    pub expected_version: u64,
    /// The writer's fencing token.
    pub term: Term,
    /// The instance records to insert or replace, as JSON text.
    pub upserts: Vec<(InstanceId, String)>,
    /// The instance records to delete. Unknown ids are ignored. Deletes are applied before upserts.
    pub deletes: Vec<InstanceId>,
    /// The planner's new state, as JSON text. `None` keeps the stored state.
    pub memory: Option<String>,
    /// The entries to append to the journal.
    pub journal: Vec<JournalEntry>,
}

/// What a journal entry is about.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Subject {
    /// The type of object, such as `instance`, `pool`, `node`, `demand` or `workload`.
    pub kind: String,
    /// The object's name or id.
    pub id: String,
}

/// An entry of the journal, which is the log of Ostler's decisions and of the events that led to them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalEntry {
    /// The time of the event or decision.
    pub at: Timestamp,
    /// The object that the entry is about.
    pub subject: Subject,
    /// The stable code of the event or reason.
    pub code: String,
    /// A human-readable description. Truncated to [`MAX_MESSAGE_BYTES`] when stored.
    pub message: String,
    /// Machine-readable details, as JSON text. If larger than [`MAX_DATA_BYTES`], only their size is stored.
    pub data: String,
}

impl JournalEntry {
    /// The message as it is stored, truncated to [`MAX_MESSAGE_BYTES`].
    pub(crate) fn stored_message(&self) -> &str {
        &self.message[..self.message.floor_char_boundary(MAX_MESSAGE_BYTES)]
    }

    /// The data as it is stored: only its size, if it exceeds [`MAX_DATA_BYTES`].
    pub(crate) fn stored_data(&self) -> Cow<'_, str> {
        if self.data.len() <= MAX_DATA_BYTES {
            self.data.as_str().into()
        } else {
            format!("{{\"omitted_bytes\":{}}}", self.data.len()).into()
        }
    }
}

/// A stored journal entry, with its sequence number and workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JournalRecord {
    /// The sequence number. It increases by one with each entry across all workloads, and is never reused.
    pub seq: u64,
    /// The workload whose commit added the entry.
    pub workload: WorkloadId,
    /// The entry, within the size limits of the store.
    pub entry: JournalEntry,
}

/// A filter on the journal. An entry must meet every condition that is set. The default selects the newest 100 entries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JournalQuery {
    /// Selects the entries of this workload.
    pub workload: Option<WorkloadId>,
    /// Selects the entries about this object. A pool includes its offerings (kinds of machine) and its machines.
    pub subject: Option<Subject>,
    /// Selects entries at or after this time.
    pub since: Option<Timestamp>,
    /// Selects entries with a higher sequence number. To follow the journal, pass the last number received.
    pub after_seq: u64,
    /// Selects entries with a lower sequence number, for paging backwards.
    pub before_seq: Option<u64>,
    /// Selects entries whose message, code or subject id contains this text, ignoring ASCII case.
    pub text: Option<String>,
    /// The maximum number of entries to return, capped at [`MAX_QUERY_LIMIT`].
    pub limit: u32,
    /// The sort order, which is applied before `limit`.
    pub order: Order,
}

impl Default for JournalQuery {
    fn default() -> Self {
        Self {
            workload: None,
            subject: None,
            since: None,
            after_seq: 0,
            before_seq: None,
            text: None,
            limit: 100,
            order: Order::NewestFirst,
        }
    }
}

/// The sort order of a journal query.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    /// By descending sequence number.
    NewestFirst,
    /// By ascending sequence number.
    OldestFirst,
}
