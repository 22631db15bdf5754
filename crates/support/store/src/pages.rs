//! Storage for the archive, Ostler's history of node drains and daily costs. It consists of a few numbered blobs,
//! called pages, which are kept apart from the state that scaling depends on.

use crate::error::StoreError;
use crate::sqlite::store_error;
use rusqlite::{Connection, OptionalExtension, params};
use std::fmt::Debug;
use std::path::PathBuf;

/// Reads and writes numbered blobs. Only the Ostler process that is the leader may write. All methods block on IO.
pub trait Pages: Send + Debug {
    /// Reads a page. A page that was never written is empty.
    ///
    /// # Errors
    /// If the page cannot be read.
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError>;

    /// Replaces a page atomically.
    ///
    /// # Errors
    /// If the write failed, or its outcome is unknown.
    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError>;
}

/// Stores pages in the SQLite file at the given path. The first write creates the file.
#[derive(Debug)]
pub struct FilePages(pub PathBuf);

impl FilePages {
    /// Opens the file, and creates the table if it is missing.
    fn connect(&self) -> Result<Connection, StoreError> {
        let connection = Connection::open(&self.0).map_err(|error| store_error(&self.0, error))?;
        let table =
            "CREATE TABLE IF NOT EXISTS page (number INTEGER PRIMARY KEY, content BLOB NOT NULL) STRICT";
        connection.execute_batch(table).map_err(|error| store_error(&self.0, error))?;
        Ok(connection)
    }
}

impl Pages for FilePages {
    fn read(&mut self, number: usize) -> Result<Vec<u8>, StoreError> {
        if !self.0.exists() {
            return Ok(Vec::new());
        }
        let select = "SELECT content FROM page WHERE number = ?1";
        let content = self.connect()?.query_row(select, [number as i64], |row| row.get(0)).optional();
        Ok(content.map_err(|error| store_error(&self.0, error))?.unwrap_or_default())
    }

    fn write(&mut self, number: usize, content: &[u8]) -> Result<(), StoreError> {
        let insert = "INSERT OR REPLACE INTO page VALUES (?1, ?2)";
        self.connect()?
            .execute(insert, params![number as i64, content])
            .map_err(|error| store_error(&self.0, error))?;
        Ok(())
    }
}
