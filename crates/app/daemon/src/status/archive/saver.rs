//! Loads and saves the archive of costs and disruptions on a thread of its own, so that slow or failing storage never
//! delays a scaling decision.
//!
//! A *disruption* is the drain of one or more Kubernetes nodes. The archive is stored as numbered pages, in files or in
//! Kubernetes. Page 0 is the *head*, with the daily costs and the recent disruptions. Finished disruptions are
//! *sealed*: moved from the head to the other pages, which form a ring buffer.

use crate::clients::kubernetes::{HeldLeases, read_only_connection};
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

/// How often the thread checks for changes to save. A crash loses the evictions of this interval, but not the list of
/// pods that was saved when their drain began.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// The wait after a failure to load or save.
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// How long Ostler's startup waits for the first load, and its shutdown for the last save.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The argument with which [`Archive::seal`] leaves the disruptions that are in progress in the head.
const ONLY_FINISHED: bool = false;
/// The argument with which [`Archive::seal`] moves all disruptions out of the head.
const INCLUDING_UNFINISHED: bool = true;

/// The handle of the thread that saves the archive. The thread ends when the handle is stopped or dropped.
#[derive(Debug)]
pub(crate) struct ArchiveSaver {
    /// Dropping this sender tells the thread to save once more and end.
    stop_sender: mpsc::Sender<()>,
    /// Completes when the thread has ended.
    finished: oneshot::Receiver<()>,
}

impl ArchiveSaver {
    /// Starts the thread, and waits up to [`WAIT_TIMEOUT`] for its first attempt to load the stored archive.
    pub(crate) async fn start(
        config: Option<Arc<Configuration>>,
        status: Arc<StatusStore>,
        leases: HeldLeases,
    ) -> Self {
        let (stop_sender, stop_receiver) = mpsc::channel();
        let (finished_sender, finished) = oneshot::channel();
        let (first_attempt_sender, first_attempt) = oneshot::channel::<()>();

        // Shadow mode only reports what Ostler would do. It drains no node and incurs no cost, so it needs no archive.
        if let Some(config) = config
            && !config.is_shadow()
        {
            let mut worker = Worker { config, status, leases, pages: None, unwritten_pages: BTreeMap::new() };
            std::thread::spawn(move || {
                let mut delay = worker.load_or_save(SaveMode::IfDue);
                drop(first_attempt_sender);
                while stop_receiver.recv_timeout(delay) == Err(RecvTimeoutError::Timeout) {
                    delay = worker.load_or_save(SaveMode::IfDue);
                }
                worker.load_or_save(SaveMode::Final);
                let _ = finished_sender.send(());
            });
            let _ = tokio::time::timeout(WAIT_TIMEOUT, first_attempt).await;
        }
        Self { stop_sender, finished }
    }

    /// Has the thread save the remaining changes, and waits up to [`WAIT_TIMEOUT`] for that.
    pub(crate) async fn stop(self) {
        drop(self.stop_sender);
        let _ = tokio::time::timeout(WAIT_TIMEOUT, self.finished).await;
    }
}

/// When unsaved changes are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SaveMode {
    /// Once their scheduled time has come.
    IfDue,
    /// At once, because the thread is stopping.
    Final,
}

/// The state of the saver's thread.
struct Worker {
    config: Arc<Configuration>,
    status: Arc<StatusStore>,
    leases: HeldLeases,
    /// The storage. `None` until the stored archive has been loaded, so that an unreadable archive is never
    /// overwritten.
    pages: Option<Box<dyn Pages>>,
    /// The contents of the ring buffer's pages that have changed and are not written yet, by page number.
    unwritten_pages: BTreeMap<usize, Arc<[u8]>>,
}

impl Worker {
    /// Loads the stored archive if that has not succeeded yet, and saves the changes otherwise. Returns the wait before
    /// the next call.
    fn load_or_save(&mut self, mode: SaveMode) -> Duration {
        let result = if self.pages.is_some() { self.save(mode) } else { self.load() };

        let mut state = self.status.archive.0.lock();
        if let Err(error) = &result
            && state.storage_error.is_none()
        {
            tracing::warn!(error, "cannot store disruptions and daily costs, trying again");
        }

        // While there is no storage, seal here, so that the ring buffer still bounds the archive's memory.
        if self.pages.is_none() {
            state.archive.seal(ONLY_FINISHED);
        }
        state.storage_error = result.err();
        if state.storage_error.is_some() { RETRY_DELAY } else { SAVE_INTERVAL }
    }

    /// Opens the archive's storage beside the store: in Kubernetes if the store is there, and on disk otherwise.
    fn open_pages(&self) -> Result<Box<dyn Pages>, StoreError> {
        let store = self.config.store_to_run();
        let Some(cluster) = &store.kubernetes else {
            return Ok(Box::new(FilePages(store.path.with_extension("archive"))));
        };
        let connection = read_only_connection(&cluster.connection).with_access(Access::ReadWrite);
        Ok(Box::new(ClusterPages::open(&connection, &cluster.namespace, &cluster.name)?))
    }

    /// Reads all pages, and merges the stored archive with the one in memory.
    fn load(&mut self) -> Result<(), String> {
        let mut pages = self.open_pages().map_err(|error| error.to_string())?;
        let mut contents = <[Vec<u8>; PAGES]>::default();
        for (number, content) in contents.iter_mut().enumerate() {
            *content = pages.read(number).map_err(|error| error.to_string())?;
        }

        let mut state = self.status.archive.0.lock();
        let stored =
            Archive::from_pages(contents, state.archive.head.since).map_err(|error| error.to_string())?;
        state.merge_stored(stored);
        self.pages = Some(pages);
        Ok(())
    }

    /// Saves the changes if their save is due, or if the thread is stopping.
    fn save(&mut self, mode: SaveMode) -> Result<(), String> {
        let mut state = self.status.archive.0.lock();
        if !state.save_at.is_some_and(|at| mode == SaveMode::Final || at <= now()) {
            return Ok(());
        }
        state.save_at = None;

        // A former leader must not overwrite the archive of its successor.
        if !self.leases.are_valid() {
            return Ok(());
        }

        // Serialize a copy, so that the main loop does not wait for the lock meanwhile.
        self.unwritten_pages.extend(state.archive.seal(ONLY_FINISHED));
        let archive = state.archive.clone();
        drop(state);
        let mut head = archive.packed_head();

        // With thousands of drains in progress, the head does not fit into a page. Seal the open disruptions too; their
        // drains continue in new ones.
        if head.len() > PAGE_BYTES_MAX {
            let mut state = self.status.archive.0.lock();
            self.unwritten_pages.extend(state.archive.seal(INCLUDING_UNFINISHED));
            head = state.archive.packed_head();
        }

        // After a failure, the changes are still unsaved.
        if let Err(error) = self.write_pages(&head) {
            self.status.archive.0.lock().save_within(Millis(0));
            return Err(error.to_string());
        }
        Ok(())
    }

    /// Writes the changed pages and then the head, so that a crash in between loses no disruption that has left the
    /// head.
    fn write_pages(&mut self, head: &[u8]) -> Result<(), StoreError> {
        let Some(pages) = &mut self.pages else { return Ok(()) };
        while let Some(page) = self.unwritten_pages.first_entry() {
            pages.write(*page.key(), page.get())?;
            page.remove();
        }
        pages.write(0, head)
    }
}
