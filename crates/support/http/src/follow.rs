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
    /// Which file.
    pub file: PathBuf,
    /// What is wrong with it.
    pub reason: String,
}

impl FileError {
    pub(crate) fn new(file: impl Into<PathBuf>, reason: impl fmt::Display) -> Self {
        Self { file: file.into(), reason: reason.to_string() }
    }
}

type Parse<T> = Box<dyn Fn(&[Vec<u8>]) -> Result<T, FileError> + Send + Sync>;

/// The current value of some files.
pub struct Followed<T> {
    files: Vec<PathBuf>,
    parse: Parse<T>,
    current: Mutex<(Vec<Vec<u8>>, Arc<T>)>,
}

impl<T> fmt::Debug for Followed<T> {
    /// Without the value: it may be secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Followed").field("files", &self.files).finish_non_exhaustive()
    }
}

impl<T: Send + Sync + 'static> Followed<T> {
    /// A value that never changes.
    pub fn fixed(value: T) -> Arc<Self> {
        let parse = Box::new(|_: &[Vec<u8>]| Err(FileError::new("", "there is no file")));
        Arc::new(Self { files: Vec::new(), parse, current: Mutex::new((Vec::new(), Arc::new(value))) })
    }

    /// Reads the files now and whenever they change. If a change cannot be used, the last value stays and the log says
    /// why. Needs a Tokio runtime.
    ///
    /// # Errors
    /// If a file cannot be read or parsed now.
    pub fn start(
        files: Vec<PathBuf>,
        parse: impl Fn(&[Vec<u8>]) -> Result<T, FileError> + Send + Sync + 'static,
    ) -> Result<Arc<Self>, FileError> {
        let contents = read(&files)?;
        let value = Arc::new(parse(&contents)?);
        let followed =
            Arc::new(Self { files, parse: Box::new(parse), current: Mutex::new((contents, value)) });
        tokio::spawn(follow(Arc::downgrade(&followed)));
        Ok(followed)
    }

    /// The newest value.
    pub fn get(&self) -> Arc<T> {
        self.current.lock().1.clone()
    }

    /// Whether the value has changed.
    fn refresh(&self) -> Result<bool, FileError> {
        let contents = read(&self.files)?;
        if self.current.lock().0 == contents {
            return Ok(false);
        }
        let value = Arc::new((self.parse)(&contents)?);
        *self.current.lock() = (contents, value);
        Ok(true)
    }
}

async fn follow<T: Send + Sync + 'static>(followed: Weak<Followed<T>>) {
    let mut last_error = None;
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let Some(followed) = followed.upgrade() else { return };
        // The disk may hang.
        let refreshed = tokio::task::spawn_blocking(move || (followed.refresh(), followed.files.clone()));
        match refreshed.await {
            Ok((Ok(changed), files)) => {
                if changed {
                    tracing::info!(?files, "reloaded changed files");
                }
                last_error = None;
            }
            Ok((Err(error), _)) if last_error.as_ref() != Some(&error) => {
                tracing::warn!("{error}. The last usable content stays in effect");
                last_error = Some(error);
            }
            Ok((Err(_), _)) | Err(_) => {}
        }
    }
}

fn read(files: &[PathBuf]) -> Result<Vec<Vec<u8>>, FileError> {
    let read = |file: &PathBuf| {
        let mut content = Vec::new();
        let opened = std::fs::File::open(file);
        let read = opened.and_then(|opened| opened.take(FILE_BYTES_MAX).read_to_end(&mut content));
        read.map(|_| content).map_err(|error| FileError::new(file, error))
    };
    files.iter().map(read).collect()
}
