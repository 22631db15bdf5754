//! Converts SQLite's errors to [`StoreError`].

use crate::error::StoreError;
use rusqlite::{Error, ErrorCode};
use std::path::Path;

/// How long to wait for another program's lock on the database, in seconds. A backup takes well under a second, so a
/// longer wait usually means that someone left a transaction open in an SQLite shell.
pub(super) const BUSY_TIMEOUT_S: u64 = 5;

/// Classifies an error from the SQLite file at `path` by its error code.
pub(crate) fn store_error(path: &Path, error: Error) -> StoreError {
    let path = path.to_owned();
    let detail = error.to_string();
    match error.sqlite_error_code() {
        Some(ErrorCode::NotADatabase) => {
            StoreError::NotAStore { path, found: "not an SQLite file".to_owned() }
        }
        Some(ErrorCode::DatabaseCorrupt) => StoreError::Corrupt { path, detail },
        Some(ErrorCode::ReadOnly | ErrorCode::PermissionDenied) => StoreError::ReadOnly { path },
        Some(ErrorCode::DiskFull) => StoreError::Full { path },
        Some(ErrorCode::DatabaseBusy | ErrorCode::DatabaseLocked) => {
            StoreError::Busy { path, waited_s: BUSY_TIMEOUT_S }
        }
        Some(ErrorCode::CannotOpen) => StoreError::Open { path, reason: detail },
        _ => StoreError::Other { path, detail },
    }
}
