//! The read-only variant of the process provider. It lists the machines of a state directory without locking it, so it
//! works while another Ostler is using the directory.
//!
//! A *machine* is one run of a configured command on this host, and the state directory has a record of each. The
//! `site` is the id of that directory, and a machine's `leader` is its first process.

use crate::host::{read_boot_id, scan_error, state_dir_error};
use crate::machine::Machine;
use crate::processes::ProcessTable;
use crate::state_dir::{StateDir, StoredRecords};
use async_trait::async_trait;
use ostler_config::ProcessConfig;
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{
    Capabilities, CheckFailure, LaunchSpec, Listing, Provider, ProviderError, ServedPool, tags,
};
use rustix::fs::Access;
use std::io;
use std::path::{Path, PathBuf};

/// The process provider for read-only commands. It takes no lock, writes no record and signals no process.
#[derive(Debug)]
pub struct LocalReader {
    state_dir: PathBuf,
}

impl LocalReader {
    /// Creates the reader without touching the directory.
    pub fn new(config: &ProcessConfig) -> Self {
        Self { state_dir: config.state_dir.clone() }
    }
}

#[async_trait]
impl Provider for LocalReader {
    fn capabilities(&self) -> Capabilities {
        Capabilities { joins_by_itself: true, ..Capabilities::default() }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let state_dir = self.state_dir.clone();
        let listed = tokio::task::spawn_blocking(move || list_machines(&state_dir)).await;
        listed.unwrap_or_else(|error| {
            let message = format!("a call was interrupted: {error}. Ostler tries again");
            Err(ProviderError::new(FailureClass::Transient, "OSTLER-P112", message))
        })
    }

    async fn launch(&self, _: &LaunchSpec, _: &LaunchToken) -> Result<CloudId, ProviderError> {
        Err(ProviderError::read_only("launch"))
    }

    async fn terminate(&self, _: &CloudId) -> Result<(), ProviderError> {
        Err(ProviderError::read_only("terminate"))
    }

    async fn check(&self, _: &[ServedPool]) -> Vec<CheckFailure> {
        if let Err(error) = check_writable(&self.state_dir) {
            return vec![CheckFailure { offering: None, error: state_dir_error(&self.state_dir, &error) }];
        }
        match self.list().await {
            Ok(_) => Vec::new(),
            Err(error) => vec![CheckFailure { offering: None, error }],
        }
    }
}

/// Lists the recorded machines that have live processes. The listing is empty if no Ostler has used the directory.
fn list_machines(state_dir: &Path) -> Result<Listing, ProviderError> {
    let dir_error = |error| state_dir_error(state_dir, &error);
    let Some((dir, site)) = StateDir::open_existing(state_dir).map_err(dir_error)? else {
        return Ok(Listing::default());
    };
    let StoredRecords { records, unreadable } = dir.load_records().map_err(dir_error)?;
    let boot_id = read_boot_id().map_err(dir_error)?;
    let processes = ProcessTable::scan(&site).map_err(|error| scan_error(&error))?;

    let mut listing = Listing { skipped: unreadable, ..Listing::default() };
    for record in records {
        // Check the processes too: a record is stale if no Ostler was running when its machine exited.
        let leader = record.leader.as_ref().filter(|leader| leader.boot_id == boot_id);
        if record.has_exited() || processes.machine_processes(&record.token, leader).is_empty() {
            continue;
        }
        match tags::read(&site, &record.tags) {
            Some(Ok(tagged)) => listing.instances.push(Machine::new(record).describe(tagged)),
            Some(Err(reason)) => listing.skipped.push(format!("{}: {reason}", record.id)),
            None => listing.skipped.push(format!("{}: its record is of another state directory", record.id)),
        }
    }
    listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(listing)
}

/// Checks that `dir` is writable or, if it does not exist, that it could be created in its nearest existing ancestor.
fn check_writable(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let existing = dir.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(&dir);
    if !existing.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    Ok(rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK)?)
}
