//! The directory in which the process provider keeps its files. A *machine* is one run of a configured command on this
//! host, and the *site* is the directory's id.
//!
//! | path | contents |
//! |---|---|
//! | `site` | the directory's id, which every process of its machines carries in `OSTLER_STATE_ID` |
//! | `lock` | locked by the Ostler that uses the directory |
//! | `machines/ID.json` | a machine's [`Record`] |
//! | `machines/ID.lock` | locked from before a machine's process is spawned, see [`crate::spawn`] |
//! | `logs/ID.log`, `logs/ID.log.old` | a machine's output, and its rotated part |

use crate::record::{Record, machine_id};
use ostler_model::CloudId;
use std::fs;
use std::io::{self, Read};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// The limit on reading a file. A record is under a kilobyte, plus the user's tags.
const MAX_FILE_BYTES: u64 = 1 << 20;

/// The path of a state directory, with access to its files.
#[derive(Debug, Clone)]
pub(crate) struct StateDir(PathBuf);

/// The result of reading all records of a state directory.
#[derive(Default)]
pub(crate) struct StoredRecords {
    pub(crate) records: Vec<Record>,
    /// An error message for each record that could not be read, sorted.
    pub(crate) unreadable: Vec<String>,
}

impl StateDir {
    /// Creates any missing directories. Only their owner gets access, because logs may contain secrets.
    pub(crate) fn create(path: &Path) -> io::Result<Self> {
        let root = std::path::absolute(path)?;
        for directory in [root.clone(), root.join("machines"), root.join("logs")] {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(directory)?;
        }
        Ok(Self(root))
    }

    /// Returns the directory and its site id without creating anything, or `None` if no Ostler has used it yet.
    pub(crate) fn open_existing(path: &Path) -> io::Result<Option<(Self, String)>> {
        match read_file(&path.join("site")) {
            Ok(site) => Ok(Some((Self(path.to_owned()), site.trim().to_owned()))),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    pub(crate) fn lock_path(&self) -> PathBuf {
        self.0.join("lock")
    }

    fn record_path(&self, id: &CloudId) -> PathBuf {
        self.0.join(format!("machines/{id}.json"))
    }

    pub(crate) fn start_lock_path(&self, id: &CloudId) -> PathBuf {
        self.0.join(format!("machines/{id}.lock"))
    }

    pub(crate) fn log_path(&self, id: &CloudId) -> PathBuf {
        self.0.join(format!("logs/{id}.log"))
    }

    pub(crate) fn old_log_path(&self, id: &CloudId) -> PathBuf {
        self.0.join(format!("logs/{id}.log.old"))
    }

    /// Returns the directory's site id. If it has none, stores the id that `recover` finds in running processes, or
    /// else a new UUID.
    pub(crate) fn read_or_create_site(
        &self,
        recover: impl FnOnce() -> io::Result<Option<String>>,
    ) -> io::Result<String> {
        let path = self.0.join("site");
        match read_file(&path) {
            Ok(text) if !text.trim().is_empty() => return Ok(text.trim().to_owned()),
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(_) | Err(_) => {}
        }

        let site = match recover()? {
            Some(site) => site,
            None => read_file(Path::new("/proc/sys/kernel/random/uuid"))?,
        };
        write_atomically(&path, site.as_bytes())?;
        Ok(site.trim().to_owned())
    }

    pub(crate) fn save_record(&self, record: &Record) -> io::Result<()> {
        write_atomically(&self.record_path(&record.id), &serde_json::to_vec_pretty(record)?)
    }

    /// Removes all files of a machine.
    pub(crate) fn remove_machine(&self, id: &CloudId) {
        self.remove_logs(id);
        remove_or_warn(&self.start_lock_path(id));
        remove_or_warn(&self.record_path(id));
    }

    pub(crate) fn remove_logs(&self, id: &CloudId) {
        remove_or_warn(&self.log_path(id));
        remove_or_warn(&self.old_log_path(id));
    }

    /// Reads all records. A damaged record is reported in the result, and does not fail the call.
    pub(crate) fn load_records(&self) -> io::Result<StoredRecords> {
        let mut stored = StoredRecords::default();
        for entry in fs::read_dir(self.0.join("machines"))? {
            let path = entry?.path();
            if path.extension().is_none_or(|extension| extension != "json") {
                continue;
            }
            match self.load_record(&path) {
                Ok(record) => stored.records.push(record),
                Err(reason) => {
                    let message = format!("{}: {reason}; if no such machine runs, remove it", path.display());
                    stored.unreadable.push(message);
                }
            }
        }
        stored.unreadable.sort();
        Ok(stored)
    }

    /// Reads one record, and checks that its file name, id and launch token agree.
    fn load_record(&self, path: &Path) -> Result<Record, String> {
        let text = read_file(path).map_err(|error| error.to_string())?;
        let record: Record = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        if self.record_path(&record.id) != path || machine_id(&record.token).as_ref() != Ok(&record.id) {
            return Err("its name does not match its contents".into());
        }
        Ok(record)
    }
}

/// Reads at most [`MAX_FILE_BYTES`] of a text file.
fn read_file(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    fs::File::open(path)?.take(MAX_FILE_BYTES).read_to_string(&mut text)?;
    Ok(text)
}

/// Replaces a file through a rename, so that neither a reader nor a crash of Ostler sees a partial write. There is no
/// `fsync`, because a crash of the host also terminates all machines.
fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    fs::write(&temporary, bytes)?;
    fs::rename(&temporary, path)
}

/// Removes a file if it exists, and only logs a failure.
fn remove_or_warn(path: &Path) {
    if let Err(error) = fs::remove_file(path)
        && error.kind() != io::ErrorKind::NotFound
    {
        tracing::warn!(path = %path.display(), %error, "cannot remove a file of a terminated machine");
    }
}
