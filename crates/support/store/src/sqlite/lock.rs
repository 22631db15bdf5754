//! One writer for each file, as long as its process lives: an advisory lock that the system itself gives back when
//! the process ends, however it ends.
//!
//! It lies on a file of its own. On the database it would do harm: to close any descriptor of that file drops the
//! locks that SQLite holds on it.

use crate::error::StoreError;
use std::ffi::OsString;
use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// A child that a killed Ostler was starting keeps the lock until its `exec`.
const LOCK_PATIENCE: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct ProcessLock {
    path: PathBuf,
    held: Option<File>,
}

impl ProcessLock {
    /// The lock of the store at `path`; not taken yet.
    pub(super) fn beside(path: &Path) -> Self {
        let mut name = OsString::from(path);
        name.push("-lock");
        Self { path: name.into(), held: None }
    }

    pub(super) fn is_held(&self) -> bool {
        self.held.is_some()
    }

    /// Tries to take it, for a moment. `true`: it was free and is ours now.
    pub(super) fn take(&mut self) -> Result<bool, StoreError> {
        if self.is_held() {
            return Ok(false);
        }
        let failed =
            |error: std::io::Error| StoreError::Open { path: self.path.clone(), reason: error.to_string() };
        // Closed on exec, so that a machine which we start as a child process does not hold the lock after us.
        let file =
            File::options().write(true).create(true).truncate(false).open(&self.path).map_err(failed)?;

        let until = Instant::now() + LOCK_PATIENCE;
        loop {
            match file.try_lock() {
                Ok(()) => break,
                Err(TryLockError::WouldBlock) if Instant::now() < until => sleep(Duration::from_millis(10)),
                Err(TryLockError::WouldBlock) => return Ok(false),
                Err(TryLockError::Error(error)) => return Err(failed(error)),
            }
        }
        self.held = Some(file);
        Ok(true)
    }

    /// The file stays: to remove it would let two processes lock two files of one name.
    pub(super) fn give_back(&mut self) {
        // Closing is not enough, because a child that another thread has forked shares the descriptor until its `exec`.
        if let Some(file) = self.held.take() {
            let _ = file.unlock(); // If this fails, the lock ends with the last descriptor.
        }
    }
}

impl Drop for ProcessLock {
    fn drop(&mut self) {
        self.give_back();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_lock() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = directory.path().join("ostler.db");
        let (mut first, mut second) = (ProcessLock::beside(&store), ProcessLock::beside(&store));
        assert!(first.take().expect("the file opens"));
        let _copy = first.held.as_ref().expect("it is held").try_clone().expect("a descriptor");
        assert!(!second.take().expect("the file opens"));
        drop(first);
        assert!(second.take().expect("the file opens"));
    }

    #[test]
    fn a_child_of_a_killed_holder_is_waited_for() {
        let directory = tempfile::tempdir().expect("a directory");
        let store = directory.path().join("ostler.db");
        let (mut killed, mut next) = (ProcessLock::beside(&store), ProcessLock::beside(&store));
        assert!(killed.take().expect("the file opens"));

        let of_the_child = killed.held.take();
        std::thread::spawn(move || {
            sleep(Duration::from_millis(100));
            drop(of_the_child);
        });
        assert!(next.take().expect("the file opens"));
    }
}
