//! The file `NAME.db-owner`, which names the configuration that last ran with the store `NAME.db`.
//!
//! It is beside the database and not in it, so that earlier releases still open the store.

use super::{ConfigurationFile, path};
use crate::processes::Process;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

const FORMAT: u32 = 1;
/// Enough for two paths of the greatest length in which every byte is escaped.
const BYTES_MAX: u64 = 64 * 1024;

/// Paths are in the form of [`path::to_text`].
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    format: u32,
    /// The store for which this was written. A copy of the store's directory does not inherit the owner.
    store: String,
    configuration: String,
    ray_cluster: Option<String>,
    /// The id of the `ostler run` process that used the configuration.
    process: i32,
}

impl Record {
    /// `None` if the store has no record, such as a store of release 0.6.0.
    pub(super) fn read(store: &Path) -> io::Result<Option<Self>> {
        let store = resolved(store);
        let location = location(&store);
        if !location.is_file() {
            return Ok(None);
        }

        let mut bytes = Vec::new();
        File::open(location)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
        let record: Self = serde_json::from_slice(&bytes)?;
        Ok((record.store == path::to_text(&store)).then_some(record))
    }

    /// Replaces the record in one step, so that neither a reader nor a crash sees half of it.
    pub(super) fn write(store: &Path, file: &ConfigurationFile, process: Process) -> io::Result<()> {
        let store = resolved(store);
        let record = Self {
            format: FORMAT,
            store: path::to_text(&store),
            configuration: path::to_text(&file.path),
            ray_cluster: file.ray_cluster.clone(),
            process: process.0,
        };
        let text = serde_json::to_string_pretty(&record)? + "\n";

        let location = location(&store);
        let draft = location.with_added_extension("new");
        let mut output = File::create(&draft)?;
        output.write_all(text.as_bytes())?;
        output.sync_all()?;
        fs::rename(draft, location)
    }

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

pub(super) fn location(store: &Path) -> PathBuf {
    let mut name = store.as_os_str().to_owned();
    name.push("-owner");
    name.into()
}

/// The store's path without links. If the database is lost, its providers' state may still be in the directory.
fn resolved(store: &Path) -> PathBuf {
    let in_its_directory = || {
        let store = std::path::absolute(store).ok()?;
        Some(fs::canonicalize(store.parent()?).ok()?.join(store.file_name()?))
    };
    fs::canonicalize(store).ok().or_else(in_its_directory).unwrap_or_else(|| store.to_owned())
}
