//! Persists the [`State`] of the `externalgrpc` provider, which has one [`GroupRecord`] for each node group. Each write
//! is atomic, and is durable before Ostler acts on it. Concurrent changes are combined into one write.

use crate::error::{STATE_LOCKED, STATE_UNUSABLE, STATE_WRITE_FAILED};
use crate::state::{GroupRecord, State};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use parking_lot::{Mutex, RwLock};
use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The most bytes that are read from a state file. A machine takes a few hundred.
const BYTES_MAX: u64 = 256 << 20;
/// How long to wait for the lock, in case another Ostler is just shutting down.
const LOCK_TIMEOUT: Duration = Duration::from_secs(2);

/// Durable storage for the serialized state of one provider. The methods may block.
pub trait Storage: Send + Sync + fmt::Debug {
    /// The bytes that were saved last, or `None` if nothing was ever saved.
    ///
    /// # Errors
    /// The storage cannot be read.
    fn load(&self) -> io::Result<Option<Vec<u8>>>;
    /// Atomically replaces the stored bytes. After a crash, `load` returns either the old or the new bytes; once this
    /// method has returned `Ok`, always the new ones.
    ///
    /// # Errors
    /// The write failed, and may or may not have taken effect.
    fn save(&self, bytes: &[u8]) -> io::Result<()>;
}

/// Stores the state in a file, which is locked against other Ostler processes.
#[derive(Debug)]
pub struct FileStorage {
    path: PathBuf,
    /// The locked file `NAME.lock`. The kernel releases the lock when this value is dropped or the process dies.
    _lock: File,
}

impl FileStorage {
    /// Locks the state file, and creates its directory if necessary. Waits up to 2 s for another Ostler to release it.
    ///
    /// # Errors
    /// `OSTLER-P302` if the file cannot be used, and `OSTLER-P303` if another Ostler is using it.
    pub async fn open(path: &Path) -> Result<Self, ProviderError> {
        let path = std::path::absolute(path).map_err(|error| unusable_file(path, &error))?;
        if let Some(dir) = path.parent() {
            fs::create_dir_all(dir).map_err(|error| unusable_file(&path, &error))?;
        }

        let deadline = Instant::now() + LOCK_TIMEOUT;
        let mut lock_path = path.clone().into_os_string();
        lock_path.push(".lock");
        let file = File::create(&lock_path).map_err(|error| unusable_file(&path, &error))?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(Self { path, _lock: file }),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    tokio::time::sleep(Duration::from_millis(10)).await;
                }
                Err(TryLockError::WouldBlock) => {
                    let message = format!(
                        "another Ostler is using the state file {}. Stop it, or choose another path",
                        path.display()
                    );
                    return Err(ProviderError::new(FailureClass::Permanent, STATE_LOCKED, message));
                }
                Err(TryLockError::Error(error)) => return Err(unusable_file(&path, &error)),
            }
        }
    }
}

impl Storage for FileStorage {
    fn load(&self) -> io::Result<Option<Vec<u8>>> {
        read_file(&self.path)
    }

    fn save(&self, bytes: &[u8]) -> io::Result<()> {
        let mut temporary = self.path.clone().into_os_string();
        temporary.push(".new");
        let mut file = File::create(&temporary)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        fs::rename(&temporary, &self.path)?;
        // The rename is only durable once the directory is synced.
        self.path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
    }
}

/// A state file that another Ostler may be using. It is read without the lock, and changes stay in memory.
#[derive(Debug)]
pub(crate) struct ReadOnlyFile(pub(crate) PathBuf);

impl Storage for ReadOnlyFile {
    fn load(&self) -> io::Result<Option<Vec<u8>>> {
        read_file(&self.0)
    }

    fn save(&self, _: &[u8]) -> io::Result<()> {
        Ok(())
    }
}

fn read_file(path: &Path) -> io::Result<Option<Vec<u8>>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        other => other?,
    };
    let mut bytes = Vec::new();
    file.take(BYTES_MAX).read_to_end(&mut bytes)?;
    Ok(Some(bytes))
}

/// The in-memory copy of the state, with its storage. Clones share both.
#[derive(Clone)]
pub(crate) struct Store {
    storage: Arc<dyn Storage>,
    /// The last saved state. It is replaced after each write, so readers never wait for the disk.
    state: Arc<RwLock<Arc<State>>>,
    /// Held while queued changes are applied and saved.
    writing: Arc<Mutex<()>>,
    queue: Arc<Mutex<Vec<Change>>>,
}

/// A queued change to the record of one group.
struct Change {
    group: String,
    apply: Box<dyn FnOnce(&mut GroupRecord) + Send>,
    outcome: Outcome,
}

/// The result of saving a change, or `None` until the write has been tried.
type Outcome = Arc<Mutex<Option<Result<(), String>>>>;

impl Store {
    /// Loads the state from `storage`. `path` is only used in error messages.
    pub(crate) fn open(storage: Arc<dyn Storage>, path: &Path) -> Result<Self, ProviderError> {
        let state = match storage.load().map_err(|error| unusable_file(path, &error))? {
            None => State::default(),
            Some(bytes) => parse_state(&bytes).map_err(|error| unusable_file(path, &error))?,
        };
        let state = Arc::new(RwLock::new(Arc::new(state)));
        Ok(Self { storage, state, writing: Arc::default(), queue: Arc::default() })
    }

    /// The last saved state.
    pub(crate) fn state(&self) -> Arc<State> {
        self.state.read().clone()
    }

    /// Applies `change` to the record of `group`, saves the state, and returns the closure's result. Dropping the
    /// future does not cancel the change, so the change must be correct whenever it is applied.
    ///
    /// # Errors
    /// `OSTLER-P304` (transient) if the write failed. The caller must not act on the change.
    pub(crate) async fn change<T: Send + 'static>(
        &self,
        group: &str,
        change: impl FnOnce(&mut GroupRecord) -> T + Send + 'static,
    ) -> Result<T, ProviderError> {
        // Another thread may apply the change, so its return value comes back through a shared slot.
        let value_slot = Arc::new(Mutex::new(None));
        let outcome = Outcome::default();
        let slot = value_slot.clone();
        let apply = Box::new(move |record: &mut GroupRecord| *slot.lock() = Some(change(record)));
        self.queue.lock().push(Change { group: group.to_owned(), apply, outcome: outcome.clone() });

        let store = self.clone();
        let joined = tokio::task::spawn_blocking(move || store.flush(&outcome)).await;
        let written = joined.map_err(|error| write_error(&error))?;
        written.map_err(|error| write_error(&error))?;

        let value = value_slot.lock().take();
        value.ok_or_else(|| write_error(&"it was not tried"))
    }

    /// Applies and saves all queued changes, and returns the result for the change that has `outcome`.
    fn flush(&self, outcome: &Outcome) -> Result<(), String> {
        let _guard = self.writing.lock();
        // Another thread may have saved this change while this one waited for the lock.
        if let Some(result) = outcome.lock().take() {
            return result;
        }

        let changes = std::mem::take(&mut *self.queue.lock());
        let mut updated = State::clone(&self.state());
        let mut outcomes = Vec::new();
        for change in changes {
            outcomes.push(change.apply_to(&mut updated));
        }

        let written = self.save_if_changed(updated).map_err(|error| error.to_string());
        for slot in &outcomes {
            *slot.lock() = Some(written.clone());
        }
        outcome.lock().take().unwrap_or_else(|| Err("another change failed".into()))
    }

    fn save_if_changed(&self, updated: State) -> io::Result<()> {
        if *self.state() != updated {
            self.storage.save(&serde_json::to_vec(&updated)?)?;
            *self.state.write() = Arc::new(updated);
        }
        Ok(())
    }
}

impl Change {
    /// Applies the change to `state`, and returns the slot for the result of the write.
    fn apply_to(self, state: &mut State) -> Outcome {
        let record = state.groups.entry(self.group).or_default();
        let mut updated = GroupRecord::clone(record);
        (self.apply)(&mut updated);
        if **record != updated {
            *record = Arc::new(updated);
        }
        self.outcome
    }
}

impl fmt::Debug for Store {
    /// Omits the state, which can be very long.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Store").field("storage", &self.storage).finish_non_exhaustive()
    }
}

/// Parses the stored bytes, and adds advice for the user to an error.
fn parse_state(bytes: &[u8]) -> Result<State, io::Error> {
    crate::state::parse(bytes).map_err(|error| {
        io::Error::other(format!("{error}. Restore the file, or remove it: Ostler then adopts all machines"))
    })
}

fn unusable_file(path: &Path, error: &io::Error) -> ProviderError {
    ProviderError::new(
        FailureClass::Permanent,
        STATE_UNUSABLE,
        format!("cannot use the state file {}: {error}", path.display()),
    )
}

fn write_error(error: &dyn fmt::Display) -> ProviderError {
    let message = format!("cannot write the state file: {error}. Free some space. Nothing was changed");
    ProviderError::new(FailureClass::Transient, STATE_WRITE_FAILED, message)
}
