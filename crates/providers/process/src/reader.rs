//! Lists the machines of a state directory without taking it over, so another Ostler may be using it.

use crate::host::{boot, unseen, unusable};
use crate::machine::Machine;
use crate::processes::Table;
use crate::record::Dir;
use async_trait::async_trait;
use ostler_config::ProcessConfig;
use ostler_model::{CloudId, FailureClass, LaunchToken};
use ostler_provider::{
    Capabilities, LaunchSpec, Listing, Problem, Provider, ProviderError, ServedPool, tags,
};
use rustix::fs::Access;
use std::io;
use std::path::{Path, PathBuf};

/// The provider for commands that only read. It takes no lock, writes no record and signals no process.
#[derive(Debug)]
pub struct LocalReader {
    state_dir: PathBuf,
}

impl LocalReader {
    /// Reads nothing yet.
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
        let listed = tokio::task::spawn_blocking(move || list(&state_dir)).await;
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

    async fn check(&self, _: &[ServedPool]) -> Vec<Problem> {
        let error = match could_be_written(&self.state_dir) {
            Ok(()) => self.list().await.err(),
            Err(error) => Some(unusable(&self.state_dir, &error)),
        };
        error.map(|error| Problem { pool: None, error }).into_iter().collect()
    }
}

fn list(state_dir: &Path) -> Result<Listing, ProviderError> {
    let unusable = |error| unusable(state_dir, &error);
    let Some((dir, site)) = Dir::find(state_dir).map_err(unusable)? else { return Ok(Listing::default()) };
    let (records, skipped) = dir.load().map_err(unusable)?;
    let boot = boot().map_err(unusable)?;
    let processes = Table::read(&site).map_err(|error| unseen(&error))?;

    let mut listing = Listing { skipped, ..Listing::default() };
    for record in records {
        // Only the Ostler that has the directory notes that a machine has ended, and none may be running.
        let leader = record.leader.as_ref().filter(|leader| leader.boot == boot);
        if record.has_ended() || processes.members(&record.token, leader).is_empty() {
            continue;
        }
        match tags::read(&site, &record.tags) {
            Some(Ok(tagged)) => listing.instances.push(Machine::new(record).describe(tagged)),
            Some(Err(why)) => listing.skipped.push(format!("{}: {why}", record.id)),
            None => listing.skipped.push(format!("{}: its record is of another state directory", record.id)),
        }
    }
    listing.instances.sort_by(|a, b| a.id.cmp(&b.id));
    Ok(listing)
}

/// A directory that is missing would be made in the nearest one that exists.
fn could_be_written(dir: &Path) -> io::Result<()> {
    let dir = std::path::absolute(dir)?;
    let existing = dir.ancestors().find(|ancestor| ancestor.exists()).unwrap_or(&dir);
    if !existing.is_dir() {
        return Err(io::ErrorKind::NotADirectory.into());
    }
    Ok(rustix::fs::access(existing, Access::WRITE_OK | Access::EXEC_OK)?)
}
