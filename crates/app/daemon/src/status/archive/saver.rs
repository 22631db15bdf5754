//! Reads and writes the stored archive in the background, so that trouble with it delays no decision.

use crate::clients::kubernetes::{Claims, connection};
use crate::clock::now;
use crate::status::status_store::StatusStore;
use ostler_config::Configuration;
use ostler_model::{Access, Millis};
use ostler_store::{FilePages, Pages, StoreError};
use ostler_store_kubernetes::ClusterPages;
use ostler_wire::archive::{Archive, PAGE_BYTES_MAX, PAGES};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use tokio::sync::oneshot;

/// A crash loses the evictions of this time, but not the pods of their drain.
const INTERVAL: Duration = Duration::from_secs(1);
const AFTER_A_FAILURE: Duration = Duration::from_secs(15);
/// How long the start and the end of Ostler wait for the archive.
const PATIENCE: Duration = Duration::from_secs(3);

/// Saves until it is dropped.
#[derive(Debug)]
pub(crate) struct Saver {
    stop: mpsc::Sender<()>,
    stopped: oneshot::Receiver<()>,
}

impl Saver {
    /// Returns once the stored archive has been read, unless that is slow or fails.
    pub(crate) async fn start(
        config: Option<Arc<Configuration>>,
        status: Arc<StatusStore>,
        claims: Claims,
    ) -> Self {
        let (stop, stopping) = mpsc::channel();
        let (has_stopped, stopped) = oneshot::channel();
        let (has_tried, tried) = oneshot::channel::<()>();

        // A shadow disrupts nothing, and pays for nothing.
        if let Some(config) = config.filter(|config| !config.is_shadow()) {
            let mut work = Work { config, status, claims, pages: None, unwritten: BTreeMap::new() };
            std::thread::spawn(move || {
                let mut pause = work.step(false);
                drop(has_tried);
                while stopping.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
                    pause = work.step(false);
                }
                work.step(true);
                let _ = has_stopped.send(());
            });
            let _ = tokio::time::timeout(PATIENCE, tried).await;
        }
        Self { stop, stopped }
    }

    /// Saves once more.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        let _ = tokio::time::timeout(PATIENCE, self.stopped).await;
    }
}

struct Work {
    config: Arc<Configuration>,
    status: Arc<StatusStore>,
    claims: Claims,
    /// `None` until the stored archive has been read. One that cannot be read is never overwritten.
    pages: Option<Box<dyn Pages>>,
    /// Pages of the ring that have changed in memory.
    unwritten: BTreeMap<usize, Arc<[u8]>>,
}

impl Work {
    /// Returns the time until the next step.
    fn step(&mut self, is_last: bool) -> Duration {
        let failure = if self.pages.is_some() { self.save(is_last) } else { self.load() }.err();

        let mut state = self.status.archivist.0.lock();
        if let Some(error) = failure.as_ref().filter(|_| state.failure.is_none()) {
            tracing::warn!(error, "cannot store disruptions and daily costs, trying again");
        }
        // This bounds the memory of an archive that cannot be stored.
        if self.pages.is_none() {
            state.archive.seal(false);
        }
        state.failure = failure;
        if state.failure.is_some() { AFTER_A_FAILURE } else { INTERVAL }
    }

    fn open(&self) -> Result<Box<dyn Pages>, StoreError> {
        let store = self.config.store_to_run();
        let Some(cluster) = &store.kubernetes else {
            return Ok(Box::new(FilePages(store.path.with_extension("archive"))));
        };
        let connection = connection(&cluster.connection).with(Access::ReadWrite);
        Ok(Box::new(ClusterPages::open(&connection, &cluster.namespace, &cluster.name)?))
    }

    fn load(&mut self) -> Result<(), String> {
        let mut pages = self.open().map_err(|error| error.to_string())?;
        let mut contents = <[Vec<u8>; PAGES]>::default();
        for (number, content) in contents.iter_mut().enumerate() {
            *content = pages.read(number).map_err(|error| error.to_string())?;
        }

        let mut state = self.status.archivist.0.lock();
        let stored =
            Archive::from_pages(contents, state.archive.head.since).map_err(|error| error.to_string())?;
        state.continue_from(stored);
        self.pages = Some(pages);
        Ok(())
    }

    fn save(&mut self, is_last: bool) -> Result<(), String> {
        let mut state = self.status.archivist.0.lock();
        if state.save_at.take_if(|at| is_last || *at <= now()).is_none() || !self.claims.hold() {
            return Ok(());
        }
        self.unwritten.extend(state.archive.seal(false));
        let archive = state.archive.clone();
        drop(state);

        let mut head = archive.packed_head();
        if head.len() > PAGE_BYTES_MAX {
            // Thousands of drains are in progress. They go on in new records.
            let mut state = self.status.archivist.0.lock();
            self.unwritten.extend(state.archive.seal(true));
            head = state.archive.packed_head();
        }

        let written = self.write(&head).map_err(|error| error.to_string());
        written.inspect_err(|_| self.status.archivist.0.lock().save_within(Millis(0)))
    }

    fn write(&mut self, head: &[u8]) -> Result<(), StoreError> {
        let Some(pages) = &mut self.pages else { return Ok(()) };
        while let Some(page) = self.unwritten.first_entry() {
            pages.write(*page.key(), page.get())?;
            page.remove();
        }
        pages.write(0, head)
    }
}
