//! The file `NAME.db-owner`, which names the configuration file that last ran with the store `NAME.db`, Ostler's SQLite
//! database. Commands refuse to use the store with another configuration file.
//!
//! It is beside the database and not in it, so that earlier releases still open the store.

use super::{ConfigurationFile, path};
use crate::processes::Process;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

/// The version of the file's format.
const FORMAT: u32 = 1;
/// The read limit: enough for two paths of maximum length in which every byte is escaped.
const BYTES_MAX: u64 = 64 * 1024;

/// The JSON content of the owner file. Paths are encoded with [`path::to_text`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct OwnerRecord {
    format: u32,
    /// The store for which the record was written, so that a copy of the store's directory does not inherit the owner.
    store: String,
    /// The path of the owning configuration file.
    configuration: String,
    /// The cluster's name, if the configuration is a Ray cluster file.
    ray_cluster: Option<String>,
    /// The id of the `ostler run` process that used the configuration.
    process: i32,
}

impl OwnerRecord {
    /// Reads the record of a store. `None` if it has none, like a store of release 0.6.0, or only a copied one.
    pub(super) fn read(store: &Path) -> io::Result<Option<Self>> {
        let store = resolve_links(store);
        let location = location(&store);
        if !location.is_file() {
            return Ok(None);
        }

        let mut bytes = Vec::new();
        File::open(location)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
        let record: Self = serde_json::from_slice(&bytes)?;
        Ok((record.store == path::to_text(&store)).then_some(record))
    }

    /// Replaces the record atomically, so that neither a concurrent reader nor a crash leaves it half written.
    pub(super) fn write(store: &Path, file: &ConfigurationFile, process: Process) -> io::Result<()> {
        let store = resolve_links(store);
        let record = Self {
            format: FORMAT,
            store: path::to_text(&store),
            configuration: path::to_text(&file.path),
            ray_cluster: file.ray_cluster.clone(),
            process: process.0,
        };
        let text = serde_json::to_string_pretty(&record)? + "\n";

        let location = location(&store);
        let temporary = location.with_added_extension("new");
        let mut output = File::create(&temporary)?;
        output.write_all(text.as_bytes())?;
        output.sync_all()?;
        fs::rename(temporary, location)
    }

    /// The configuration file that owns the store.
    pub(super) fn file(&self) -> ConfigurationFile {
        ConfigurationFile {
            path: path::from_text(&self.configuration),
            ray_cluster: self.ray_cluster.clone(),
        }
    }

    pub(super) const fn process(&self) -> Process {
        Process(self.process)
    }
}

/// The path of a store's owner file.
pub(super) fn location(store: &Path) -> PathBuf {
    let mut name = store.as_os_str().to_owned();
    name.push("-owner");
    name.into()
}

/// The store's path with symbolic links resolved. If the database file is missing, only its directory is resolved: the
/// owner still matters then, because the providers' state may still be in that directory.
fn resolve_links(store: &Path) -> PathBuf {
    fs::canonicalize(store).ok().or_else(|| resolve_directory(store)).unwrap_or_else(|| store.to_owned())
}

fn resolve_directory(store: &Path) -> Option<PathBuf> {
    let store = std::path::absolute(store).ok()?;
    Some(fs::canonicalize(store.parent()?).ok()?.join(store.file_name()?))
}
