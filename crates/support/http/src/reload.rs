//! Values that are read from files, and read again when the files change, so that renewed certificates and tokens
//! need no restart.

use parking_lot::Mutex;
use std::fmt;
use std::io::Read;
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// How often the files are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// A file cannot be used.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("cannot use {}: {reason}", .file.display())]
pub struct FileError {
    pub file: PathBuf,
    pub reason: String,
}

impl FileError {
    pub(crate) fn new(file: impl Into<PathBuf>, reason: impl fmt::Display) -> Self {
        Self { file: file.into(), reason: reason.to_string() }
    }
}

/// Builds the value from the contents of the files, in the order of their paths.
type Parser<T> = Box<dyn Fn(&[Vec<u8>]) -> Result<T, FileError> + Send + Sync>;

/// A value that is parsed from files, and is kept up to date by a background task.
pub struct Reloadable<T> {
    files: Vec<PathBuf>,
    parse: Parser<T>,
    current: Mutex<Loaded<T>>,
}

/// A value, and the file contents from which it was parsed.
struct Loaded<T> {
    contents: Vec<Vec<u8>>,
    value: Arc<T>,
}

impl<T> fmt::Debug for Reloadable<T> {
    /// Omits the value, because it may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reloadable").field("files", &self.files).finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Reloadable<T> {
    /// A value that never changes.
    pub fn fixed(value: T) -> Arc<Self> {
        let parse = Box::new(|_: &[Vec<u8>]| Err(FileError::new("", "there is no file")));
        let current = Mutex::new(Loaded { contents: Vec::new(), value: Arc::new(value) });
        Arc::new(Self { files: Vec::new(), parse, current })
    }

    /// Reads the files now, and again whenever they change. If a change is invalid, the last value stays in use and a
    /// warning is logged. This must be called in a Tokio runtime.
    ///
    /// # Errors
    /// If a file cannot be read or parsed now.
    pub fn from_files(
        files: Vec<PathBuf>,
        parse: impl Fn(&[Vec<u8>]) -> Result<T, FileError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, FileError> {
        let contents = read_files(&files)?;
        let value = Arc::new(parse(&contents)?);
        let reloadable =
            Arc::new(Self { files, parse: Box::new(parse), current: Mutex::new(Loaded { contents, value }) });
        tokio::spawn(poll_files(Arc::downgrade(&reloadable)));
        Ok(reloadable)
    }

    /// The most recent valid value.
    pub fn get(&self) -> Arc<T> {
        self.current.lock().value.clone()
    }

    /// Reads the files, and replaces the value if they have changed. Returns whether they have.
    fn reload(&self) -> Result<bool, FileError> {
        let contents = read_files(&self.files)?;
        if self.current.lock().contents == contents {
            return Ok(false);
        }
        let value = Arc::new((self.parse)(&contents)?);
        *self.current.lock() = Loaded { contents, value };
        Ok(true)
    }
}

/// Reloads the value periodically, until it is dropped.
async fn poll_files<T: Send + Sync + 'static>(reloadable: Weak<Reloadable<T>>) {
    let mut last_error = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(reloadable) = reloadable.upgrade() else { return };

        // Read on a blocking thread, because the disk may hang.
        let task = tokio::task::spawn_blocking(move || (reloadable.reload(), reloadable.files.clone()));
        let Ok((result, files)) = task.await else { continue };
        match result {
            Ok(has_changed) => {
                if has_changed {
                    tracing::info!(?files, "reloaded changed files");
                }
                last_error = None;
            }
            // Log a persistent error only once.
            Err(error) if last_error.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!("{error}. The last usable content stays in effect");
                last_error = Some(error);
            }
        }
    }
}

/// Reads up to [`FILE_BYTES_MAX`] of each file.
fn read_files(paths: &[PathBuf]) -> Result<Vec<Vec<u8>>, FileError> {
    let mut contents = Vec::new();
    for path in paths {
        let mut content = Vec::new();
        let file = std::fs::File::open(path).map_err(|error| FileError::new(path, error))?;
        file.take(FILE_BYTES_MAX).read_to_end(&mut content).map_err(|error| FileError::new(path, error))?;
        contents.push(content);
    }
    Ok(contents)
}
