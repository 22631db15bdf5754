//! Past states of the cluster, for the web console's charts and timeline.
//!
//! The history is a separate SQLite file next to the store, which holds the state that scaling depends on. So a problem
//! with the history never delays a decision, and its file can safely be deleted.

use crate::error::StoreError;
use crate::sqlite::store_error;
use ostler_model::{Millis, Timestamp};
use rusqlite::{Connection, OptionalExtension, params};
use std::path::{Path, PathBuf};

/// How long samples are retained.
pub const HISTORY_RETENTION: Millis = Millis::secs(30 * 24 * 3600);
/// The maximum total size of all snapshots. Above it, every second snapshot of the older half is dropped, so the
/// resolution decreases with age.
pub const HISTORY_BYTES_MAX: u64 = 64 << 20;

/// A time series of samples. Each has a few metrics and, while there is room, a full snapshot of the console's view.
///
/// Both are opaque to this type. The table calls a sample `moment`, its metrics `numbers` and its snapshot `picture`.
#[derive(Debug)]
pub struct History {
    path: PathBuf,
    connection: Connection,
    /// [`HISTORY_BYTES_MAX`], except in tests.
    bytes_max: u64,
}

impl History {
    /// Opens or creates the history file at `path`. With `None`, the history is kept in memory.
    ///
    /// # Errors
    /// If the file is not writable, or is not an SQLite database.
    pub fn open(path: Option<&Path>) -> Result<Self, StoreError> {
        let name = path.unwrap_or(Path::new(":memory:")).to_owned();
        let connection = Self::connect(path).map_err(|error| store_error(&name, error))?;
        Ok(Self { path: name, connection, bytes_max: HISTORY_BYTES_MAX })
    }

    fn connect(path: Option<&Path>) -> rusqlite::Result<Connection> {
        let connection = path.map_or_else(Connection::open_in_memory, Connection::open)?;
        // Writes are not synced: losing the last few minutes in a power failure is acceptable.
        let setup = "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
                 CREATE TABLE IF NOT EXISTS moment (at_ms INTEGER PRIMARY KEY, numbers TEXT NOT NULL, picture BLOB) STRICT;";
        connection.execute_batch(setup)?;
        Ok(connection)
    }

    /// Adds a sample, then enforces the limits on age and size.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn add(&mut self, at: Timestamp, metrics: &str, snapshot: &[u8]) -> Result<(), StoreError> {
        self.try_add(at, metrics, snapshot).map_err(|error| store_error(&self.path, error))
    }

    fn try_add(&mut self, at: Timestamp, metrics: &str, snapshot: &[u8]) -> rusqlite::Result<()> {
        let transaction = self.connection.transaction()?;
        let insert = "INSERT OR REPLACE INTO moment VALUES (?1, ?2, ?3)";
        transaction.prepare_cached(insert)?.execute(params![at.0 as i64, metrics, snapshot])?;

        let oldest = at - HISTORY_RETENTION;
        transaction.prepare_cached("DELETE FROM moment WHERE at_ms < ?1")?.execute([oldest.0 as i64])?;

        // Drop every second snapshot of the older half until the rest fit. The metrics are small, and stay.
        let size = "SELECT coalesce(sum(length(picture)), 0) FROM moment";
        while transaction.prepare_cached(size)?.query_row([], |row| row.get::<_, i64>(0))? as u64
            > self.bytes_max
        {
            let dropped = transaction.execute(
                "UPDATE moment SET picture = NULL WHERE at_ms IN (
                     SELECT at_ms FROM (SELECT at_ms, row_number() OVER (ORDER BY at_ms) AS n, count(*) OVER () AS count
                                        FROM moment WHERE picture IS NOT NULL)
                     WHERE n % 2 = 1 AND n <= (count + 1) / 2)",
                [],
            )?;
            if dropped == 0 {
                break;
            }
        }
        transaction.commit()
    }

    /// Deletes all samples.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn clear(&mut self) -> Result<(), StoreError> {
        let cleared = self.connection.execute("DELETE FROM moment", []);
        cleared.map(drop).map_err(|error| store_error(&self.path, error))
    }

    /// The metrics of the `span` that ends at the newest sample, oldest first. Returns the last sample of each `step`.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn metrics(&self, span: Millis, step: Millis) -> Result<Vec<(Timestamp, String)>, StoreError> {
        let select = "SELECT max(at_ms), numbers FROM moment
                      WHERE at_ms >= (SELECT max(at_ms) FROM moment) - ?1 GROUP BY at_ms / ?2 ORDER BY at_ms";
        let rows = self.connection.prepare_cached(select).and_then(|mut statement| {
            let parameters = [span.0 as i64, step.0.max(1) as i64];
            let rows = statement
                .query_map(parameters, |row| Ok((Timestamp(row.get::<_, i64>(0)? as u64), row.get(1)?)))?;
            rows.collect()
        });
        rows.map_err(|error| store_error(&self.path, error))
    }

    /// The newest snapshot taken at or before `at`.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn snapshot_at(&self, at: Timestamp) -> Result<Option<Vec<u8>>, StoreError> {
        let select = "SELECT picture FROM moment WHERE at_ms <= ?1 AND picture IS NOT NULL ORDER BY at_ms DESC LIMIT 1";
        let snapshot = self.connection.query_row(select, [at.0 as i64], |row| row.get(0)).optional();
        snapshot.map_err(|error| store_error(&self.path, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(n: u64) -> Timestamp {
        Timestamp(60_000 * n)
    }

    #[test]
    fn samples_can_be_read_after_reopening() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut history = History::open(Some(file.path())).expect("opened");
        (1..=10).for_each(|n| history.add(minute(n), &n.to_string(), &[n as u8]).expect("added"));
        let history = History::open(Some(file.path())).expect("opened again");
        let numbers = history.metrics(Millis::secs(420), Millis::secs(240)).expect("read");
        assert_eq!(numbers, [(minute(3), "3".into()), (minute(7), "7".into()), (minute(10), "10".into())]);
        assert_eq!(history.snapshot_at(minute(7) + Millis(5)).expect("read"), Some(vec![7]));
        assert_eq!(history.snapshot_at(Timestamp(5)).expect("read"), None);
    }

    #[test]
    fn old_snapshots_are_thinned_out_and_then_expire() {
        let mut history = History { bytes_max: 1000, ..History::open(None).expect("opened") };
        (1..=100).for_each(|n| history.add(minute(n), "", &[n as u8; 100]).expect("added"));
        let known = |n: &u64| {
            history.snapshot_at(minute(*n)).expect("read").is_some_and(|snapshot| snapshot[0] == *n as u8)
        };
        let known: Vec<u64> = (1..=100).filter(known).collect();
        assert!(known.len() <= 10 && known.ends_with(&[98, 99, 100]) && known[0] < 90, "{known:?}");
        assert_eq!(
            history.metrics(HISTORY_RETENTION, Millis(1)).expect("read").len(),
            100,
            "numbers are small"
        );
        history.add(minute(100) + HISTORY_RETENTION, "", &[]).expect("added");
        assert_eq!(history.metrics(HISTORY_RETENTION, Millis(1)).expect("read").len(), 2);
    }
}
