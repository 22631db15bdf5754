//! [`SqliteStore`], the implementation of [`Store`] on a single SQLite file.
//!
//! The file uses a write-ahead log with `synchronous=FULL`. Readers never wait for the writer, and an acknowledged
//! commit survives a power failure, at the cost of one `fsync` per commit.
//!
//! For each workload (a cluster that Ostler scales), the file has a record per machine in the table `instance`, and the
//! planner's state in the column `memory` and the table `memory_entry`. Only the leader may commit. Its *term* is a
//! fencing token that each new leader increments.

mod failure;
mod journal;
mod lock;
mod memory;
mod open;

use crate::contract::{Commit, JournalQuery, JournalRecord, Records, Store, Term};
use crate::error::{CommitError, LeaderError, StoreError};
use crate::lease::ForeignLease;
pub(crate) use failure::store_error;
use lock::ProcessLock;
use ostler_model::{InstanceId, Millis, Timestamp, WorkloadId};
use rusqlite::{Connection, OptionalExtension, Transaction, TransactionBehavior, params};
use std::path::{Path, PathBuf};

/// The default number of journal entries to retain. On a busy cluster this covers weeks, in about 30 MB.
pub const DEFAULT_JOURNAL_ENTRIES: u32 = 100_000;

/// A store in one SQLite file, plus the files with the suffixes `-wal`, `-shm` and `-lock`.
#[derive(Debug)]
pub struct SqliteStore {
    path: PathBuf,
    connection: Connection,
    lock: ProcessLock,
    /// The local hostname. The file lock only shows whether a leader on the same host is alive.
    host: String,
    /// Tracks the renewals of a leader on another host, to decide by the local clock when its lease expires.
    foreign_lease: ForeignLease,
    /// The number of journal entries to retain.
    journal_entries: u32,
}

impl SqliteStore {
    /// Opens the store for reading and writing. Creates the file and its directory if needed, and migrates an older
    /// format. The journal retains its newest `journal_entries` entries, and at least one.
    pub fn open(path: &Path, journal_entries: u32) -> Result<Self, StoreError> {
        Self::from_connection(path, open::read_write(path)?, journal_entries)
    }

    /// Opens the store for reading. Another process may be writing to it.
    pub fn open_read_only(path: &Path) -> Result<Self, StoreError> {
        Self::from_connection(path, open::read_only(path)?, DEFAULT_JOURNAL_ENTRIES)
    }

    fn from_connection(
        path: &Path,
        connection: Connection,
        journal_entries: u32,
    ) -> Result<Self, StoreError> {
        Ok(Self {
            path: path.to_owned(),
            connection,
            lock: ProcessLock::for_store(path),
            host: std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default(),
            foreign_lease: ForeignLease::default(),
            journal_entries: journal_entries.max(1),
        })
    }

    /// Runs `body` in a write transaction, which is rolled back on any error.
    ///
    /// The outer result of `body` is for SQLite's errors, and the inner one for a failed precondition.
    fn write<T, E: From<StoreError>>(
        &mut self,
        body: impl FnOnce(&Transaction<'_>) -> rusqlite::Result<Result<T, E>>,
    ) -> Result<T, E> {
        let to_error = |error| E::from(store_error(&self.path, error));
        // An immediate transaction takes the write lock before its first read, so preconditions hold until the commit.
        let transaction =
            self.connection.transaction_with_behavior(TransactionBehavior::Immediate).map_err(to_error)?;
        let value = body(&transaction).map_err(to_error)??;
        transaction.commit().map_err(to_error)?;
        Ok(value)
    }

    /// Builds the error for a file lock that another process holds. Only reads, so that it never blocks the leader.
    fn lock_held_error(&self) -> Result<LeaderError, StoreError> {
        let leader = Leader::read(&self.connection).map_err(|error| store_error(&self.path, error))?;
        // The process with the lock may not have written its name yet, or may just have cleared it.
        let holder =
            leader.holder.unwrap_or_else(|| "a process that starts or ends at this moment".to_owned());
        Ok(LeaderError::HeldBy { holder, until: leader.until, is_remote: false })
    }
}

impl Store for SqliteStore {
    fn load(&self, workload: &WorkloadId) -> Result<Records, StoreError> {
        load(&self.connection, workload).map_err(|error| store_error(&self.path, error))
    }

    fn workloads(&self) -> Result<Vec<WorkloadId>, StoreError> {
        list_workloads(&self.connection).map_err(|error| store_error(&self.path, error))
    }

    fn commit(&mut self, commit: &Commit) -> Result<u64, CommitError> {
        let journal_entries = self.journal_entries;
        self.write(|transaction| {
            let leader = Leader::read(transaction)?;
            if !leader.holds_term(commit.term) {
                return Ok(Err(CommitError::TermLost { current: leader.term }));
            }
            let found = version(transaction, &commit.workload)?;
            if found != commit.expected_version {
                return Ok(Err(CommitError::Stale { found }));
            }
            apply(transaction, commit)?;
            journal::append(transaction, &commit.workload, &commit.journal, journal_entries)?;
            Ok(Ok(found + 1))
        })
    }

    fn acquire(&mut self, holder: &str, now: Timestamp, ttl: Millis) -> Result<Term, LeaderError> {
        let is_newly_locked = self.lock.try_acquire()?;
        if !self.lock.is_held() {
            return Err(self.lock_held_error()?);
        }

        let host = self.host.clone();
        let mut foreign_lease = self.foreign_lease;
        let term = self.write(|transaction| {
            let leader = Leader::read(transaction)?;
            // This process has the file lock, so a previous leader on this host is dead. A leader on another host
            // counts as alive until its lease expires.
            if leader.host != host
                && let Some(holder) = leader.holder.clone()
            {
                let until = foreign_lease.observe_expiry(leader.until, leader.ttl, now);
                if until > now {
                    return Ok(Err(LeaderError::HeldBy { holder, until, is_remote: true }));
                }
            }
            let term = Term(leader.term.0 + 1);
            transaction.execute(
                "UPDATE leader SET term = ?1, holder = ?2, host = ?3, until_ms = ?4, ttl_ms = ?5",
                params![term.0 as i64, holder, host, (now + ttl).0 as i64, ttl.0 as i64],
            )?;
            Ok(Ok(term))
        });
        self.foreign_lease = foreign_lease;

        if term.is_err() && is_newly_locked {
            self.lock.release();
        }
        term
    }

    fn renew(&mut self, term: Term, now: Timestamp) -> Result<(), LeaderError> {
        self.write(|transaction| {
            let leader = Leader::read(transaction)?;
            if !leader.holds_term(term) {
                return Ok(Err(LeaderError::TermLost { current: leader.term }));
            }
            transaction.execute("UPDATE leader SET until_ms = ?1 + ttl_ms", [now.0 as i64])?;
            Ok(Ok(()))
        })
    }

    fn release(&mut self, term: Term) -> Result<(), LeaderError> {
        self.write(|transaction| {
            let leader = Leader::read(transaction)?;
            if !leader.holds_term(term) {
                return Ok(Err(LeaderError::TermLost { current: leader.term }));
            }
            memory::join_all(transaction)?;
            transaction.execute("UPDATE leader SET holder = NULL", [])?;
            Ok(Ok(()))
        })?;
        self.lock.release();
        Ok(())
    }

    fn journal(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        journal::select(&self.connection, query).map_err(|error| store_error(&self.path, error))
    }
}

/// The only row of the table `leader`.
struct Leader {
    term: Term,
    /// The leader's name. `None` before the first leader, and after the leader has given up the lease.
    holder: Option<String>,
    /// The leader's hostname.
    host: String,
    /// When the lease expires, by the leader's clock.
    until: Timestamp,
    /// The duration of the lease after each renewal.
    ttl: Millis,
}

impl Leader {
    fn read(connection: &Connection) -> rusqlite::Result<Self> {
        connection.prepare_cached("SELECT term, holder, host, until_ms, ttl_ms FROM leader")?.query_row(
            [],
            |row| {
                Ok(Self {
                    term: Term(row.get::<_, i64>(0)? as u64),
                    holder: row.get(1)?,
                    host: row.get(2)?,
                    until: Timestamp(row.get::<_, i64>(3)? as u64),
                    ttl: Millis(row.get::<_, i64>(4)? as u64),
                })
            },
        )
    }

    /// Whether `term` is the current term, and its leader has not given up the lease.
    fn holds_term(&self, term: Term) -> bool {
        self.holder.is_some() && self.term == term
    }
}

fn list_workloads(connection: &Connection) -> rusqlite::Result<Vec<WorkloadId>> {
    let mut statement = connection.prepare_cached("SELECT id FROM workload ORDER BY id")?;
    let rows = statement.query_map([], |row| row.get::<_, String>(0).map(WorkloadId::from))?;
    rows.collect()
}

/// The version of a workload's records, which is 0 before the first commit.
fn version(connection: &Connection, workload: &WorkloadId) -> rusqlite::Result<u64> {
    let mut statement = connection.prepare_cached("SELECT version FROM workload WHERE id = ?1")?;
    let version = statement.query_row([workload.as_str()], |row| row.get::<_, i64>(0)).optional()?;
    Ok(version.unwrap_or(0) as u64)
}

/// Loads a workload's version and records in one read transaction, so that they are consistent.
fn load(connection: &Connection, workload: &WorkloadId) -> rusqlite::Result<Records> {
    let snapshot = connection.unchecked_transaction()?;
    let workload_row = snapshot
        .prepare_cached("SELECT version, memory FROM workload WHERE id = ?1")?
        .query_row([workload.as_str()], |row| Ok((row.get::<_, i64>(0)? as u64, row.get(1)?)))
        .optional()?;
    let Some((version, stored_memory)) = workload_row else { return Ok(Records::default()) };
    let memory = match stored_memory {
        Some(stored) => Some(memory::read(&snapshot, workload.as_str(), stored)?),
        None => None,
    };

    let mut statement =
        snapshot.prepare_cached("SELECT id, record FROM instance WHERE workload = ?1 ORDER BY id")?;
    let rows = statement.query_map([workload.as_str()], |row| {
        Ok((InstanceId::from(row.get::<_, String>(0)?), row.get::<_, String>(1)?))
    })?;
    Ok(Records { version, instances: rows.collect::<rusqlite::Result<_>>()?, memory })
}

/// Writes a commit's records and planner state, and increments the workload's version.
fn apply(transaction: &Transaction<'_>, commit: &Commit) -> rusqlite::Result<()> {
    let workload = commit.workload.as_str();
    transaction
        .prepare_cached(
            "INSERT INTO workload (id, version) VALUES (?1, 1)
             ON CONFLICT (id) DO UPDATE SET version = version + 1",
        )?
        .execute([workload])?;
    if let Some(memory) = &commit.memory {
        memory::write(transaction, workload, memory)?;
    }

    let mut delete = transaction.prepare_cached("DELETE FROM instance WHERE workload = ?1 AND id = ?2")?;
    for id in &commit.deletes {
        delete.execute(params![workload, id.as_str()])?;
    }
    let mut upsert = transaction.prepare_cached(
        "INSERT INTO instance (workload, id, record) VALUES (?1, ?2, ?3)
         ON CONFLICT (workload, id) DO UPDATE SET record = excluded.record",
    )?;
    for (id, record) in &commit.upserts {
        upsert.execute(params![workload, id.as_str(), record])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests;
