//! An advisory file lock that allows one writer per store, the SQLite file with Ostler's state. The operating system
//! releases the lock when the process exits, even after a crash.
//!
//! The lock is on a separate file, because closing any descriptor of the database file would drop SQLite's own POSIX
//! locks on it.

use crate::error::StoreError;
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// How long to wait for the lock. If Ostler was killed just after a `fork`, the child holds the lock until its `exec`.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// An exclusive lock on the file `STORE-lock`. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct ProcessLock {
    path: PathBuf,
    /// The open lock file, while this process holds the lock.
    held: Option<File>,
}

impl ProcessLock {
    /// The lock for the store at `path`, not yet acquired.
    pub(super) fn for_store(path: &Path) -> Self {
        let mut name = OsString::from(path);
        name.push("-lock");
        Self { path: name.into(), held: None }
    }

    pub(super) fn is_held(&self) -> bool {
        self.held.is_some()
    }

    /// Tries to acquire the lock for up to [`LOCK_TIMEOUT`].
    /// Returns `true` if this call acquired it, and `false` if this or another process holds it already.
    pub(super) fn try_acquire(&mut self) -> Result<bool, StoreError> {
        if self.is_held() {
            return Ok(false);
        }
        let to_error =
            |error: std::io::Error| StoreError::Open { path: self.path.clone(), reason: error.to_string() };
        // Rust opens files with close-on-exec, so a machine that runs as a child process cannot keep the lock.
        let file =
            File::options().write(true).create(true).truncate(false).open(&self.path).map_err(to_error)?;

        let deadline = Instant::now() + LOCK_TIMEOUT;
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    sleep(Duration::from_millis(10))
                }
                Err(TryLockError::WouldBlock) => return Ok(false),
                Err(TryLockError::Error(error)) => return Err(to_error(error)),
            }
        }
        self.held = Some(file);
        Ok(true)
    }

    /// Releases the lock. The file is not deleted, or two processes could lock different files of the same name.
    pub(super) fn release(&mut self) {
        // Closing is not enough: a child that another thread has forked shares the descriptor until its `exec`.
        if let Some(file) = self.held.take() {
            let _ = file.unlock(); // On failure, the lock is released when the last descriptor is closed.
        }
    }
}

impl Drop for ProcessLock {
    fn drop(&mut self) {
        self.release();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = directory.path().join("ostler.db");
        let (mut first, mut second) = (ProcessLock::for_store(&store), ProcessLock::for_store(&store));
        assert!(first.try_acquire().expect("the file opens"));
        let _copy = first.held.as_ref().expect("it is held").try_clone().expect("a descriptor");
        assert!(!second.try_acquire().expect("the file opens"));
        drop(first);
        assert!(second.try_acquire().expect("the file opens"));
    }

    #[test]
    fn a_child_of_a_killed_holder_is_waited_for() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = directory.path().join("ostler.db");
        let (mut killed, mut next) = (ProcessLock::for_store(&store), ProcessLock::for_store(&store));
        assert!(killed.try_acquire().expect("the file opens"));

        let child_descriptor = killed.held.take();
        std::thread::spawn(move || {
            sleep(Duration::from_millis(100));
            drop(child_descriptor);
        });
        assert!(next.try_acquire().expect("the file opens"));
    }
}
