//! A few numbered pages of bytes beside the store, for the archive of disruptions and costs. No decision depends on them.

use crate::error::StoreError;
use crate::sqlite::explain;
use rusqlite::{Connection, OptionalExtension, params};
use std::fmt::Debug;
use std::path::PathBuf;

/// Only the leader writes them. Calls block.
pub trait Pages: Send + Debug {
    /// A page that was never written is empty.
    ///
    /// # Errors
    /// If it cannot be read.
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError>;

    /// Replaces a page as a whole.
    ///
    /// # Errors
    /// If it may not have been written.
    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError>;
}

/// Pages in the SQLite file at this path, which is created by the first write.
#[derive(Debug)]
pub struct FilePages(pub PathBuf);

impl FilePages {
    fn with<T>(&self, work: impl FnOnce(&Connection) -> rusqlite::Result<T>) -> Result<T, StoreError> {
        let done = Connection::open(&self.0).and_then(|connection| {
            let table =
                "CREATE TABLE IF NOT EXISTS page (number INTEGER PRIMARY KEY, content BLOB NOT NULL) STRICT";
            connection.execute_batch(table)?;
            work(&connection)
        });
        done.map_err(|error| explain(&self.0, error))
    }
}

impl Pages for FilePages {
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError> {
        if !self.0.exists() {
            return Ok(Vec::new());
        }
        let select = "SELECT content FROM page WHERE number = ?1";
        let content =
            self.with(|file| file.query_row(select, [number as i64], |row| row.get(0)).optional())?;
        Ok(content.unwrap_or_default())
    }

    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError> {
        let insert = "INSERT OR REPLACE INTO page VALUES (?1, ?2)";
        self.with(|file| file.execute(insert, params![number as i64, content])).map(drop)
    }
}
