//! An on-disk journal that makes launches idempotent for services that have no idempotency tokens.
//!
//! Each launch has a *launch token*, which stays the same when the launch is retried. Each token has a log file, which
//! is created and locked before the launch begins. The lock belongs to the open file, so a command that inherits the
//! file as its standard error holds the lock until it exits, even if Ostler is killed. A retry therefore cannot overlap
//! with the first launch. After a successful launch, the machine's id is stored next to the log.

use crate::ProviderError;
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis};
use parking_lot::Mutex;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// How long the files of a launch are kept. A retry comes within minutes, or after Ostler has been down for a while.
const RETENTION: Duration = Duration::from_secs(7 * 24 * 3600);
/// The time between two scans for expired files.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(3600);
/// An operation log with more bytes than this is truncated before the next call.
const LOG_MAX: u64 = 1 << 20;

/// The directory for a provider's files. A read-only provider gets a subdirectory, so that it does not overwrite the
/// logs and scripts of a running Ostler.
pub fn provider_dir(state_dir: &Path, access: Access) -> PathBuf {
    if access.may_write() { state_dir.to_owned() } else { state_dir.join("read-only") }
}

/// The journal of one provider's launches: a directory with a log file and an id file per launch token.
#[derive(Debug)]
pub struct LaunchJournal {
    dir: PathBuf,
    /// When expired files were last removed. `None` before the first cleanup.
    cleaned_at: Mutex<Option<Instant>>,
}

/// The exclusive right to launch with one token. The lock is held until every handle of `log` is closed.
#[derive(Debug)]
pub struct LaunchGuard {
    /// The locked log file, which takes the output of the launch.
    pub log: File,
    /// Whether an earlier launch with this token has begun. That launch may have created a machine.
    pub is_repeated: bool,
}

impl LaunchJournal {
    /// Opens the journal under `state_dir`, and creates its directory if necessary.
    ///
    /// # Errors
    /// `OSTLER-P401` if the directory cannot be used.
    pub fn open(state_dir: &Path) -> Result<Self, ProviderError> {
        let dir = state_dir.join("launches");
        std::fs::create_dir_all(&dir).map_err(|error| io_error(&dir, &error))?;
        Ok(Self { dir, cleaned_at: Mutex::new(None) })
    }

    /// Opens the log that all calls of one `operation` share, such as `list` or `terminate`.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_operation_log(&self, operation: &str) -> Result<File, ProviderError> {
        let path = self.dir.with_file_name(format!("{operation}.log"));
        let log = open_for_append(&path)?;
        if log.metadata().is_ok_and(|metadata| metadata.len() > LOG_MAX) {
            log.set_len(0).map_err(|error| io_error(&path, &error))?;
        }
        Ok(log)
    }

    /// The id of the machine that was launched with `token`, or `None` if no success was recorded.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn launched_id(&self, token: &LaunchToken) -> Result<Option<CloudId>, ProviderError> {
        let path = self.path(token, "id");
        match std::fs::read_to_string(&path) {
            Ok(id) => Ok(Some(CloudId::new(id))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(io_error(&path, &error)),
        }
    }

    /// Locks the token's log file, waiting for any running launch with the same token to finish.
    ///
    /// # Errors
    /// As [`open`](Self::open); `OSTLER-P402` if the other launch is still running after `timeout`.
    pub async fn begin(&self, token: &LaunchToken, timeout: Millis) -> Result<LaunchGuard, ProviderError> {
        let path = self.path(token, "log");
        let is_repeated = path.exists();
        let log = open_for_append(&path)?;
        let deadline = Instant::now() + Duration::from_millis(timeout.0);
        loop {
            match log.try_lock() {
                // If the previous holder's launch was rejected, it has removed the file. Then lock a new one.
                Ok(()) if path.exists() => return Ok(LaunchGuard { log, is_repeated }),
                Ok(()) => return Box::pin(self.begin(token, timeout)).await,
                Err(TryLockError::Error(error)) => return Err(io_error(&path, &error)),
                Err(TryLockError::WouldBlock) if Instant::now() >= deadline => {
                    let message = format!("launch {token} is still running; its log is {}", path.display());
                    return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P402", message));
                }
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// Durably stores the id of the machine that was launched with `token`.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn record_success(&self, token: &LaunchToken, id: &CloudId) -> Result<(), ProviderError> {
        // A launch and its retry can get here concurrently, so each writes its own temporary file.
        static WRITES: AtomicU64 = AtomicU64::new(0);
        let extension = format!("{}-{}.part", std::process::id(), WRITES.fetch_add(1, Ordering::Relaxed));
        let temporary = self.path(token, &extension);
        let path = self.path(token, "id");
        let write = || {
            let mut file = File::create(&temporary)?;
            file.write_all(id.as_str().as_bytes())?;
            file.sync_all()?;
            std::fs::rename(&temporary, &path)
        };
        write().map_err(|error| io_error(&path, &error))
    }

    /// Removes the log of a rejected launch, so that the next launch with `token` does not count as a retry.
    pub fn forget(&self, token: &LaunchToken) {
        // A failure is harmless: the next launch then just checks for an existing machine first.
        let _ = std::fs::remove_file(self.path(token, "log"));
    }

    /// Removes files that are too old to be needed by a retry. Scans the directory at most once an hour.
    pub fn remove_expired(&self) {
        let mut cleaned_at = self.cleaned_at.lock();
        if cleaned_at.is_some_and(|at| at.elapsed() < CLEANUP_INTERVAL) {
            return;
        }
        *cleaned_at = Some(Instant::now());
        let age = |entry: &std::fs::DirEntry| {
            let modified = entry.metadata().and_then(|metadata| metadata.modified()).ok()?;
            SystemTime::now().duration_since(modified).ok()
        };
        for entry in std::fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            if age(&entry).is_some_and(|age| age > RETENTION) {
                // After a failure, the next cleanup tries again.
                let _ = std::fs::remove_file(entry.path());
            }
        }
    }

    /// The path of a file that belongs to `token`. The file expires like the rest of the journal.
    pub fn path(&self, token: &LaunchToken, extension: &str) -> PathBuf {
        let sanitize = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let name: String = token.as_str().chars().map(sanitize).collect();
        self.dir.join(format!("{name}.{extension}"))
    }
}

/// Runs `call` in its own task, so that it finishes even if the caller drops the future. `call` must enforce its own
/// timeout.
///
/// # Errors
/// The errors of `call`; `OSTLER-P402` if the task panicked or was cancelled.
pub async fn run_detached<T: Send + 'static>(
    call: impl Future<Output = Result<T, ProviderError>> + Send + 'static,
) -> Result<T, ProviderError> {
    tokio::spawn(call).await.unwrap_or_else(|error| {
        let message = format!("the call was interrupted: {error}");
        Err(ProviderError::new(FailureClass::Transient, "OSTLER-P402", message))
    })
}

fn open_for_append(path: &Path) -> Result<File, ProviderError> {
    OpenOptions::new().create(true).read(true).append(true).open(path).map_err(|error| io_error(path, &error))
}

fn io_error(path: &Path, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot use {}: {error}", path.display());
    ProviderError::new(FailureClass::Transient, "OSTLER-P401", message)
}
