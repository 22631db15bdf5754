//! What the cluster looked like, so that people can look back.
//!
//! It has a file of its own beside the store: trouble with it never delays a decision, and it may be deleted.

use crate::error::StoreError;
use crate::sqlite::explain;
use ostler_model::{Millis, Timestamp};
use rusqlite::{Connection, OptionalExtension, params};
use std::path::{Path, PathBuf};

/// How far people can look back.
pub const HISTORY_KEPT: Millis = Millis::secs(30 * 24 * 3600);
/// All pictures together. Above it, every other picture of the older half goes: the longer ago, the fewer there are.
pub const HISTORY_BYTES_MAX: u64 = 64 << 20;

/// Moments: numbers of each, and pictures of as many as there is room for.
#[derive(Debug)]
pub struct History {
    path: PathBuf,
    connection: Connection,
    bytes_max: u64,
}

impl History {
    /// The history in this file, or one in memory that ends with the process.
    ///
    /// # Errors
    /// If the file cannot be written, or is something else.
    pub fn open(path: Option<&Path>) -> Result<Self, StoreError> {
        let name = path.unwrap_or(Path::new(":memory:")).to_owned();
        let connection = path.map_or_else(Connection::open_in_memory, Connection::open);
        let history = connection.and_then(|connection| {
            // Losing the last minutes with the power is fine.
            connection.execute_batch(
                "PRAGMA journal_mode = WAL; PRAGMA synchronous = OFF;
                 CREATE TABLE IF NOT EXISTS moment (at_ms INTEGER PRIMARY KEY, numbers TEXT NOT NULL, picture BLOB) STRICT;",
            )?;
            Ok(Self { path: name.clone(), connection, bytes_max: HISTORY_BYTES_MAX })
        });
        history.map_err(|error| explain(&name, error))
    }

    /// Adds a moment, and drops what is too old or too much.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn add(&mut self, at: Timestamp, numbers: &str, picture: &[u8]) -> Result<(), StoreError> {
        self.try_add(at, numbers, picture).map_err(|error| explain(&self.path, error))
    }

    fn try_add(&mut self, at: Timestamp, numbers: &str, picture: &[u8]) -> rusqlite::Result<()> {
        let transaction = self.connection.transaction()?;
        let insert = "INSERT OR REPLACE INTO moment VALUES (?1, ?2, ?3)";
        transaction.prepare_cached(insert)?.execute(params![at.0 as i64, numbers, picture])?;
        let oldest = at - HISTORY_KEPT;
        transaction.prepare_cached("DELETE FROM moment WHERE at_ms < ?1")?.execute([oldest.0 as i64])?;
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

    /// Forgets everything.
    ///
    /// # Errors
    /// If it cannot be written.
    pub fn clear(&mut self) -> Result<(), StoreError> {
        let cleared = self.connection.execute("DELETE FROM moment", []);
        cleared.map(drop).map_err(|error| explain(&self.path, error))
    }

    /// Numbers of the last `span` before the newest moment, oldest first: the last ones of every `every`.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn numbers(&self, span: Millis, every: Millis) -> Result<Vec<(Timestamp, String)>, StoreError> {
        let select = "SELECT max(at_ms), numbers FROM moment
                      WHERE at_ms >= (SELECT max(at_ms) FROM moment) - ?1 GROUP BY at_ms / ?2 ORDER BY at_ms";
        let rows = self.connection.prepare_cached(select).and_then(|mut statement| {
            let of = [span.0 as i64, every.0.max(1) as i64];
            let rows =
                statement.query_map(of, |row| Ok((Timestamp(row.get::<_, i64>(0)? as u64), row.get(1)?)))?;
            rows.collect()
        });
        rows.map_err(|error| explain(&self.path, error))
    }

    /// The newest picture that is not from after this time.
    ///
    /// # Errors
    /// If it cannot be read.
    pub fn picture(&self, at: Timestamp) -> Result<Option<Vec<u8>>, StoreError> {
        let select = "SELECT picture FROM moment WHERE at_ms <= ?1 AND picture IS NOT NULL ORDER BY at_ms DESC LIMIT 1";
        let picture = self.connection.query_row(select, [at.0 as i64], |row| row.get(0)).optional();
        picture.map_err(|error| explain(&self.path, error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(n: u64) -> Timestamp {
        Timestamp(60_000 * n)
    }

    #[test]
    fn people_look_back() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let mut history = History::open(Some(file.path())).expect("opened");
        (1..=10).for_each(|n| history.add(minute(n), &n.to_string(), &[n as u8]).expect("added"));
        let history = History::open(Some(file.path())).expect("opened again");
        let numbers = history.numbers(Millis::secs(420), Millis::secs(240)).expect("read");
        assert_eq!(numbers, [(minute(3), "3".into()), (minute(7), "7".into()), (minute(10), "10".into())]);
        assert_eq!(history.picture(minute(7) + Millis(5)).expect("read"), Some(vec![7]));
        assert_eq!(history.picture(Timestamp(5)).expect("read"), None);
    }

    #[test]
    fn the_distant_past_has_fewer_pictures_and_then_none() {
        let mut history = History { bytes_max: 1000, ..History::open(None).expect("opened") };
        (1..=100).for_each(|n| history.add(minute(n), "", &[n as u8; 100]).expect("added"));
        let known =
            |n: &u64| history.picture(minute(*n)).expect("read").is_some_and(|one| one[0] == *n as u8);
        let known: Vec<u64> = (1..=100).filter(known).collect();
        assert!(known.len() <= 10 && known.ends_with(&[98, 99, 100]) && known[0] < 90, "{known:?}");
        assert_eq!(history.numbers(HISTORY_KEPT, Millis(1)).expect("read").len(), 100, "numbers are small");
        history.add(minute(100) + HISTORY_KEPT, "", &[]).expect("added");
        assert_eq!(history.numbers(HISTORY_KEPT, Millis(1)).expect("read").len(), 2);
    }
}
