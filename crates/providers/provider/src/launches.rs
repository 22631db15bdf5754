//! Which launches have been made, on disk, for machines from places that know no launch tokens: a repeated launch never creates a
//! second machine.
//!
//! Each launch token has a log file. It exists from before the launch begins. It is also locked, and a lock belongs to the open file: a
//! command that got the file as its standard error holds the lock for as long as it runs, even after Ostler was killed, and nobody else can
//! begin the same launch. Once the launch has succeeded, the machine's id is stored next to the log.

use crate::ProviderError;
use ostler_model::{Access, CloudId, FailureClass, LaunchToken, Millis};
use parking_lot::Mutex;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

/// How long launches are remembered. A launch is repeated within minutes, or after Ostler has been down for a while.
const REMEMBERED: Duration = Duration::from_secs(7 * 24 * 3600);
/// Between two searches for launches to forget.
const CLEANUP: Duration = Duration::from_secs(3600);
/// A log that is larger is emptied before the next call.
const LOG_MAX: u64 = 1 << 20;

/// Where a provider keeps its files. The logs and scripts of a read-only one stay apart from those of a live Ostler.
pub fn own_dir(state_dir: &Path, access: Access) -> PathBuf {
    if access.may_write() { state_dir.to_owned() } else { state_dir.join("read-only") }
}

/// The launches of one provider.
#[derive(Debug)]
pub struct Launches {
    dir: PathBuf,
    cleaned_at: Mutex<Option<Instant>>,
}

/// The right to launch, for as long as `log` is open.
#[derive(Debug)]
pub struct Attempt {
    /// For what the launch has to say.
    pub log: File,
    /// A launch for this token has begun before, and how it ended is not known.
    pub is_repeated: bool,
}

impl Launches {
    /// Creates the directory if it is missing.
    ///
    /// # Errors
    /// `OSTLER-P401`, here and below: the directory cannot be used.
    pub fn open(state_dir: &Path) -> Result<Self, ProviderError> {
        let dir = state_dir.join("launches");
        std::fs::create_dir_all(&dir).map_err(|error| unusable(&dir, &error))?;
        Ok(Self { dir, cleaned_at: Mutex::new(None) })
    }

    /// The log of `list` or `terminate`.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn log(&self, operation: &str) -> Result<File, ProviderError> {
        let path = self.dir.with_file_name(format!("{operation}.log"));
        let log = append(&path)?;
        if log.metadata().is_ok_and(|metadata| metadata.len() > LOG_MAX) {
            log.set_len(0).map_err(|error| unusable(&path, &error))?;
        }
        Ok(log)
    }

    /// The machine that was launched for a token.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn made(&self, token: &LaunchToken) -> Result<Option<CloudId>, ProviderError> {
        let path = self.path(token, "id");
        match std::fs::read_to_string(&path) {
            Ok(id) => Ok(Some(CloudId::new(id))),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(unusable(&path, &error)),
        }
    }

    /// Waits until no other launch for this token is running.
    ///
    /// # Errors
    /// As [`open`](Self::open); `OSTLER-P402` if it still runs after `patience`.
    pub async fn begin(&self, token: &LaunchToken, patience: Millis) -> Result<Attempt, ProviderError> {
        let path = self.path(token, "log");
        let is_repeated = path.exists();
        let log = append(&path)?;
        let deadline = Instant::now() + Duration::from_millis(patience.0);
        loop {
            match log.try_lock() {
                // Whoever had the lock may have failed and removed the file: then there is a new one to lock.
                Ok(()) if path.exists() => return Ok(Attempt { log, is_repeated }),
                Ok(()) => return Box::pin(self.begin(token, patience)).await,
                Err(TryLockError::Error(error)) => return Err(unusable(&path, &error)),
                Err(TryLockError::WouldBlock) if Instant::now() >= deadline => {
                    let message = format!("launch {token} is still running; its log is {}", path.display());
                    return Err(ProviderError::new(FailureClass::Transient, "OSTLER-P402", message));
                }
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(20)).await,
            }
        }
    }

    /// The launch has succeeded.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn remember(&self, token: &LaunchToken, id: &CloudId) -> Result<(), ProviderError> {
        // A launch and its repetition can get here at the same time, so each writes a file of its own.
        static WRITES: AtomicU64 = AtomicU64::new(0);
        let own = format!("{}-{}.part", std::process::id(), WRITES.fetch_add(1, Ordering::Relaxed));
        let (part, path) = (self.path(token, &own), self.path(token, "id"));
        let write = || {
            let mut file = File::create(&part)?;
            file.write_all(id.as_str().as_bytes())?;
            file.sync_all()?;
            std::fs::rename(&part, &path)
        };
        write().map_err(|error| unusable(&path, &error))
    }

    /// The launch was refused, so it may begin afresh.
    pub fn forget(&self, token: &LaunchToken) {
        let _ = std::fs::remove_file(self.path(token, "log")); // if it stays, the next launch only takes a look first
    }

    /// Removes files of launches that nobody repeats any more.
    pub fn forget_old(&self) {
        let mut cleaned_at = self.cleaned_at.lock();
        if cleaned_at.is_some_and(|at| at.elapsed() < CLEANUP) {
            return;
        }
        *cleaned_at = Some(Instant::now());
        let age = |entry: &std::fs::DirEntry| {
            let modified = entry.metadata().and_then(|metadata| metadata.modified()).ok()?;
            SystemTime::now().duration_since(modified).ok()
        };
        for entry in std::fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            if age(&entry).is_some_and(|age| age > REMEMBERED) {
                let _ = std::fs::remove_file(entry.path()); // tried again in an hour
            }
        }
    }

    /// A file for a token: forgotten with the launch.
    pub fn path(&self, token: &LaunchToken, extension: &str) -> PathBuf {
        let safe = |c: char| if c.is_ascii_alphanumeric() || "-_.".contains(c) { c } else { '_' };
        let name: String = token.as_str().chars().map(safe).collect();
        self.dir.join(format!("{name}.{extension}"))
    }
}

/// Makes a call in a task of its own: it keeps its own time limit, and is never left half done because its caller stops waiting.
///
/// # Errors
/// Those of the call; `OSTLER-P402` if it was interrupted.
pub async fn complete<T: Send + 'static>(
    call: impl Future<Output = Result<T, ProviderError>> + Send + 'static,
) -> Result<T, ProviderError> {
    tokio::spawn(call).await.unwrap_or_else(|error| {
        let message = format!("the call was interrupted: {error}");
        Err(ProviderError::new(FailureClass::Transient, "OSTLER-P402", message))
    })
}

fn append(path: &Path) -> Result<File, ProviderError> {
    OpenOptions::new().create(true).read(true).append(true).open(path).map_err(|error| unusable(path, &error))
}

fn unusable(path: &Path, error: &std::io::Error) -> ProviderError {
    let message = format!("cannot use {}: {error}", path.display());
    ProviderError::new(FailureClass::Transient, "OSTLER-P401", message)
}
