//! Opens the SQLite file in which Ostler keeps its state (the store), and migrates it to the current format.
//!
//! An existing file is modified only after checking that it is an Ostler store, has a supported format, and is intact.

use super::failure::{BUSY_TIMEOUT_S, store_error};
use crate::error::StoreError;
use rusqlite::{Connection, OpenFlags, TransactionBehavior};
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::Duration;

/// Identifies Ostler's files in the SQLite header. The bytes spell "OSTL".
const APPLICATION_ID: i32 = 0x4F53_544C;

/// Element `n` migrates a file from format `n` to `n + 1`. Never edit a released migration; append a new one.
const MIGRATIONS: &[&str] = &[include_str!("format_1.sql")];

/// The format that this version writes. It is stored as SQLite's `user_version`.
pub(super) const FORMAT: u32 = MIGRATIONS.len() as u32;

/// Opens the store for writing, and creates or migrates it if needed.
pub(super) fn read_write(path: &Path) -> Result<Connection, StoreError> {
    check_header(path)?;
    if let Some(directory) = path.parent()
        && !directory.as_os_str().is_empty()
    {
        std::fs::create_dir_all(directory).map_err(|error| open_error(path, &error))?;
    }
    create_private_file(path).map_err(|error| open_error(path, &error))?;

    let flags =
        OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_CREATE | OpenFlags::SQLITE_OPEN_NO_MUTEX;
    let mut connection = connect(path, flags)?;
    prepare(path, &mut connection)?;
    Ok(connection)
}

/// Creates the file, unless it exists, with access for its owner and group only. Records contain hashes of launch
/// settings, which may be secret. SQLite gives its auxiliary files the same permissions.
fn create_private_file(path: &Path) -> std::io::Result<()> {
    use std::os::unix::fs::OpenOptionsExt;
    match File::options().write(true).create_new(true).mode(0o640).open(path) {
        Err(error) if error.kind() != std::io::ErrorKind::AlreadyExists => Err(error),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Opens an existing store for reading. An older format is an error, because migrating it would be a write.
pub(super) fn read_only(path: &Path) -> Result<Connection, StoreError> {
    if !check_header(path)? {
        return Err(StoreError::Open { path: path.to_owned(), reason: "there is no such store".to_owned() });
    }
    let connection = connect(path, OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    let found = read_format(&connection).map_err(|error| store_error(path, error))?;
    reject_newer_format(path, found)?;
    if found < FORMAT {
        let found = format!("its format {found} is older: let `ostler run` open it once");
        return Err(StoreError::NotAStore { path: path.to_owned(), found });
    }
    Ok(connection)
}

/// Checks that the file is an Ostler store of a supported format. Returns `false` if the file is missing or empty.
///
/// Reads the header directly, because SQLite may modify another program's database just by opening it: it replays
/// rollback journals and checkpoints write-ahead logs.
fn check_header(path: &Path) -> Result<bool, StoreError> {
    let io_error = |error| open_error(path, &error);
    let not_a_store =
        |found: &str| Err(StoreError::NotAStore { path: path.to_owned(), found: found.to_owned() });

    let mut header = Vec::new();
    match File::open(path) {
        Ok(file) if file.metadata().map_err(io_error)?.is_dir() => return not_a_store("a directory"),
        Ok(file) => file.take(100).read_to_end(&mut header).map_err(io_error)?,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(false),
        Err(error) => return Err(io_error(error)),
    };
    if header.is_empty() {
        return Ok(false);
    }

    // SQLite's header has 100 bytes, with `user_version` at offset 60 and `application_id` at offset 68.
    if header.len() < 100 || !header.starts_with(b"SQLite format 3\0") {
        return not_a_store("not an SQLite file");
    }
    if header[68..72] != APPLICATION_ID.to_be_bytes() {
        return not_a_store("a database of another program");
    }
    reject_newer_format(path, u32::from_be_bytes([header[60], header[61], header[62], header[63]]))?;
    Ok(true)
}

fn open_error(path: &Path, error: &std::io::Error) -> StoreError {
    StoreError::Open { path: path.to_owned(), reason: error.to_string() }
}

fn reject_newer_format(path: &Path, found: u32) -> Result<(), StoreError> {
    if found > FORMAT {
        return Err(match written_by(path, found) {
            Some(version) => StoreError::NewerVersion { path: path.to_owned(), version },
            None => StoreError::NewerFormat { path: path.to_owned(), found, known: FORMAT },
        });
    }
    Ok(())
}

/// The version of Ostler that migrated the file to `format`, if it can be read.
/// Opens the file as `immutable`, so that SQLite modifies nothing.
fn written_by(path: &Path, format: u32) -> Option<String> {
    let path = path.to_str()?.replace('%', "%25").replace('?', "%3f").replace('#', "%23");
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    let connection = Connection::open_with_flags(format!("file:{path}?immutable=1"), flags).ok()?;
    let query = "SELECT substr(version, 1, 64) FROM written_by WHERE format = ?1";
    connection.query_row(query, [format], |row| row.get(0)).ok()
}

fn connect(path: &Path, flags: OpenFlags) -> Result<Connection, StoreError> {
    let to_error = |error| store_error(path, error);
    let connection = Connection::open_with_flags(path, flags).map_err(to_error)?;
    connection.busy_timeout(Duration::from_secs(BUSY_TIMEOUT_S)).map_err(to_error)?;
    connection.pragma_update(None, "synchronous", "FULL").map_err(to_error)?;
    Ok(connection)
}

/// Checks the file's integrity, migrates it, and enables the write-ahead log.
fn prepare(path: &Path, connection: &mut Connection) -> Result<(), StoreError> {
    let to_error = |error| store_error(path, error);
    let found = read_format(connection).map_err(to_error)?;
    reject_newer_format(path, found)?;
    let integrity: String =
        connection.query_row("PRAGMA quick_check(1)", [], |row| row.get(0)).map_err(to_error)?;
    if integrity != "ok" {
        return Err(StoreError::Corrupt { path: path.to_owned(), detail: integrity });
    }

    // Do not write to a store that is up to date, because the current leader may be using it.
    if found < FORMAT {
        migrate(connection).map_err(to_error)?;
    }

    // Enable the log only after the first migration. `check_header` needs the application id in the main file.
    let mode: String =
        connection.pragma_query_value(None, "journal_mode", |row| row.get(0)).map_err(to_error)?;
    if mode != "wal" {
        connection.pragma_update_and_check(None, "journal_mode", "WAL", |_| Ok(())).map_err(to_error)?;
    }
    Ok(())
}

/// Applies all missing migrations in one transaction.
fn migrate(connection: &mut Connection) -> rusqlite::Result<()> {
    let transaction = connection.transaction_with_behavior(TransactionBehavior::Immediate)?;
    // Another process may have migrated the file since the caller read the format.
    let found = read_format(&transaction)?;
    if found >= FORMAT {
        return Ok(());
    }
    for step in &MIGRATIONS[found as usize..] {
        transaction.execute_batch(step)?;
    }
    // Older versions read this table for their error message, so its schema must never change.
    transaction
        .execute_batch("CREATE TABLE IF NOT EXISTS written_by (format INTEGER, version TEXT) STRICT")?;
    transaction.execute("INSERT INTO written_by VALUES (?1, ?2)", (FORMAT, env!("CARGO_PKG_VERSION")))?;
    transaction.pragma_update(None, "application_id", APPLICATION_ID)?;
    transaction.pragma_update(None, "user_version", FORMAT)?;
    transaction.commit()
}

fn read_format(connection: &Connection) -> rusqlite::Result<u32> {
    connection.pragma_query_value(None, "user_version", |row| row.get(0))
}
