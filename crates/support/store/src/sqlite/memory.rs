//! Reads and writes the planner's state (its *memory*) in an SQLite store, [split](crate::SplitMemory) into the column
//! `workload.memory` and the table `memory_entry`.
//!
//! That table is an addition to format 1, which earlier releases ignore. It is created when it is first needed.

use crate::split_memory::{MemoryEntries, SplitMemory};
use rusqlite::{Connection, params};

const CREATE_TABLE: &str = "CREATE TABLE IF NOT EXISTS memory_entry (
    workload TEXT NOT NULL,
    key      TEXT NOT NULL,
    entry    TEXT NOT NULL,
    PRIMARY KEY (workload, key)
) STRICT";

/// Returns the whole memory of a workload, given the text in its column.
pub(super) fn read(connection: &Connection, workload: &str, stored: String) -> rusqlite::Result<String> {
    if !SplitMemory::is_outline(&stored) {
        return Ok(stored);
    }
    Ok(SplitMemory::join(&stored, &read_entries(connection, workload)?))
}

/// Replaces the memory of a workload that has a row. Entries that have not changed are not written.
pub(super) fn write(connection: &Connection, workload: &str, memory: &str) -> rusqlite::Result<()> {
    let split = SplitMemory::new(memory);
    write_column(connection, workload, &split.outline)?;
    // Entries that are left from a larger memory are ignored, and corrected once it is split again.
    if split.entries.is_empty() {
        return Ok(());
    }

    connection.execute_batch(CREATE_TABLE)?;
    let mut upsert = connection.prepare_cached("INSERT OR REPLACE INTO memory_entry VALUES (?1, ?2, ?3)")?;
    let mut delete =
        connection.prepare_cached("DELETE FROM memory_entry WHERE workload = ?1 AND key = ?2")?;
    for (key, entry) in split.changes_from(&read_entries(connection, workload)?) {
        match entry {
            Some(entry) => upsert.execute(params![workload, key, entry])?,
            None => delete.execute(params![workload, key])?,
        };
    }
    Ok(())
}

/// Writes each split memory whole into its column, where an earlier release finds all of it after a rollback.
pub(super) fn join_all(connection: &Connection) -> rusqlite::Result<()> {
    let mut select = connection.prepare("SELECT id, memory FROM workload WHERE memory IS NOT NULL")?;
    let rows = select.query_map([], |row| Ok((row.get(0)?, row.get(1)?)))?;
    let memories: Vec<(String, String)> = rows.collect::<rusqlite::Result<_>>()?;

    for (workload, stored) in memories {
        if SplitMemory::is_outline(&stored) {
            write_column(connection, &workload, &read(connection, &workload, stored)?)?;
        }
    }
    Ok(())
}

fn write_column(connection: &Connection, workload: &str, text: &str) -> rusqlite::Result<()> {
    let mut update = connection.prepare_cached("UPDATE workload SET memory = ?2 WHERE id = ?1")?;
    update.execute([workload, text]).map(drop)
}

fn read_entries(connection: &Connection, workload: &str) -> rusqlite::Result<MemoryEntries> {
    let mut select = connection.prepare_cached("SELECT key, entry FROM memory_entry WHERE workload = ?1")?;
    let rows = select.query_map([workload], |row| Ok((row.get(0)?, row.get(1)?)))?;
    rows.collect()
}
