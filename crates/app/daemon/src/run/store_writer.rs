//! Opens the store, acquires its leadership, and runs all calls to it on a dedicated thread, because they block on IO.
//!
//! The thread takes jobs from a queue (load a workload's records, commit a plan, read the journal), and sends the
//! results of loads and commits to the main loop. Between jobs it renews the store's lease. A failing store, such as a
//! full disk, is retried indefinitely; the thread gives up only when another process has become the leader.
//!
//! The store is the database with Ostler's state. For each workload it holds an *instance record* for each machine, the
//! planner's state between plans ([`Memory`]), and the *journal*, a log of decisions for operators. The store has a
//! lease of its own, which is separate from the Kubernetes Leases of leader election.

use crate::clients::kubernetes::{HeldLeases, read_only_connection};
use crate::clock::now;
use crate::error::DaemonError;
use crate::process::{process_name, random_seed};
use crate::run::heartbeat::Heartbeat;
use crate::status::messages;
use crate::status::status_store::StatusStore;
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use ostler_config::{ClusterStore, StoreConfig};
use ostler_console::PlanFormatter;
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::{Access, Millis, WorkloadId};
use ostler_planner::{Memory, Plan};
use ostler_store::{
    Commit, CommitError, JournalQuery, JournalRecord, LeaderError, SqliteStore, Store, StoreError, Term,
};
use ostler_store_kubernetes::KubernetesStore;
use ostler_wire::{memory_to_text, record_to_text, restore};
use ostler_workload_kubernetes::lease::HeldLease;
use parking_lot::Mutex;
use std::fmt::Display;
use std::sync::mpsc as sync;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};

/// The longest wait before a failed call to the store is repeated.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// The waits between the retries of a failed call to the store. The sequence never ends.
const RETRY_DELAYS: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(RETRY_DELAY_MAX)
    .without_max_times();
/// The renewal interval of a lease of length zero, which needs no renewal. A year is as good as never.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

/// A request to the store's thread.
enum Job {
    /// Read a workload's records, and send [`Input::Loaded`].
    Load(WorkloadId),
    /// Write a plan, and send [`Input::Committed`] or [`Input::CommitRefused`].
    Commit { workload: WorkloadId, expected_version: u64, plan: Arc<Plan>, formatter: PlanFormatter },
    /// Query the journal, and send the result to `reply`.
    ReadJournal { query: JournalQuery, reply: sync::SyncSender<Result<Vec<JournalRecord>, StoreError>> },
    /// Give up the leadership, and end the thread.
    Stop,
}

/// Lets the HTTP API read the journal through the store's thread, between two commits. A store in Kubernetes is cached
/// in that thread's memory, so a separate reader would need a second copy.
#[derive(Debug)]
pub(crate) struct JournalReader(Mutex<Weak<sync::Sender<Job>>>);

impl JournalReader {
    /// Blocks until the store's thread has run the query.
    pub(crate) fn read(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        // The lock is held until the reply arrives, so that a commit has to wait for one reader at most.
        let queue = self.0.lock();
        let (reply, response) = sync::sync_channel(1);
        if let Some(jobs) = queue.upgrade() {
            let _ = jobs.send(Job::ReadJournal { query: query.clone(), reply });
        } else {
            // The writer has stopped. Dropping the sender makes `recv` fail instead of blocking.
            drop(reply);
        }

        match response.recv() {
            Ok(result) => result,
            Err(_) => {
                Err(StoreError::Other { path: "journal".into(), detail: "Ostler is stopping".to_owned() })
            }
        }
    }
}

/// The main loop's handle to the store's thread. Only [`stop`](Self::stop) blocks.
#[derive(Debug)]
pub(crate) struct StoreWriter {
    jobs: Arc<sync::Sender<Job>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl StoreWriter {
    /// Starts the thread for a store whose leadership this process has acquired under `term`. The returned receiver
    /// gets the error with which the thread stops, for example when the leadership is lost.
    pub(crate) fn start(
        store: Box<dyn Store>,
        term: Term,
        lease_duration: Millis,
        leases: HeldLeases,
        heartbeat: Heartbeat,
        status: Arc<StatusStore>,
        inputs: mpsc::Sender<Input>,
    ) -> Result<(Self, oneshot::Receiver<DaemonError>), DaemonError> {
        let (jobs, queue) = sync::channel();
        let jobs = Arc::new(jobs);
        let _ = status.journal.set(Arc::new(JournalReader(Mutex::new(Arc::downgrade(&jobs)))));

        let (error_sender, error_receiver) = oneshot::channel();
        let thread = std::thread::Builder::new()
            .name("store-writer".to_owned())
            .spawn(move || {
                // Three renewals in each lease period leave room for one that fails.
                let renewal_interval = match lease_duration {
                    Millis(0) => NEVER,
                    Millis(ms) => Duration::from_millis(ms / 3).max(Duration::from_millis(100)),
                };
                let failures = WriteFailures { status, since: None, delays: RETRY_DELAYS.build() };
                let mut worker =
                    Worker { store, term, leases, inputs, renewal_interval, heartbeat, failures };
                if let Err(error) = worker.run(&queue) {
                    let _ = error_sender.send(error);
                }
            })
            .map_err(|_| DaemonError::ComponentStopped("the thread that writes the store"))?;
        Ok((Self { jobs, thread: Some(thread) }, error_receiver))
    }

    /// Queues the loading of a workload's records.
    pub(crate) fn load(&self, workload: WorkloadId) {
        let _ = self.jobs.send(Job::Load(workload));
    }

    /// Queues the commit of a plan. The store refuses the commit unless the records still have `expected_version`.
    pub(crate) fn commit(
        &self,
        workload: WorkloadId,
        expected_version: u64,
        plan: Arc<Plan>,
        formatter: PlanFormatter,
    ) {
        let _ = self.jobs.send(Job::Commit { workload, expected_version, plan, formatter });
    }

    /// Waits until the thread has finished the queued jobs and has given up the leadership of the store.
    pub(crate) fn stop(mut self) {
        let _ = self.jobs.send(Job::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Opens the configured store, in SQLite or in Kubernetes. Retries while another program has locked the file, or the
/// API server is unavailable.
///
/// # Errors
/// [`StoreError`] if the failure is not a temporary one.
pub async fn open_store(config: &StoreConfig) -> Result<Box<dyn Store>, StoreError> {
    let open = || -> Result<Box<dyn Store>, StoreError> {
        Ok(match &config.kubernetes {
            Some(cluster) => Box::new(open_kubernetes_store(cluster, config.journal_entries)?),
            None => Box::new(SqliteStore::open(&config.path, config.journal_entries)?),
        })
    };
    retry(open, StoreError::is_transient).await
}

/// Opens a store in Kubernetes for writing. Its journal keeps `journal_entries` entries.
pub(crate) fn open_kubernetes_store(
    config: &ClusterStore,
    journal_entries: u32,
) -> Result<KubernetesStore, StoreError> {
    let connection = read_only_connection(&config.connection).with_access(Access::ReadWrite);
    KubernetesStore::open(&connection, &config.namespace, &config.name, journal_entries)
}

/// How long leadership of the store lasts without a renewal. Zero for a store in Kubernetes if this process holds
/// Leases: the Leases already elect the leader, who need not wait for a second lease to expire.
pub fn store_lease_duration(config: &StoreConfig, held: &[HeldLease]) -> Millis {
    if config.kubernetes.is_some() && !held.is_empty() { Millis(0) } else { config.lease }
}

/// Makes this process the store's leader, which is its only writer, and returns the fencing token.
///
/// Retries while the disk is full or another program has locked the file. If the leader is on another host, it may have
/// died, so this function waits for its lease to expire, but gives up as soon as that lease is renewed.
///
/// # Errors
/// Another Ostler process is the leader, or the store's failure is not a temporary one.
pub async fn acquire_store(store: &mut dyn Store, lease_duration: Millis) -> Result<Term, LeaderError> {
    let mut first_expiry = None;
    let should_retry = |error: &LeaderError| match error {
        LeaderError::Failed(error) => error.is_transient(),
        // An expiry time that moves means that the other leader is alive.
        LeaderError::HeldBy { until, is_remote: true, .. } => *until == *first_expiry.get_or_insert(*until),
        _ => false,
    };
    let term = retry(|| store.acquire(&process_name(), now(), lease_duration), should_retry).await?;
    tracing::info!(%term, "this Ostler is the leader");
    Ok(term)
}

/// Repeats `call` until it succeeds, or `should_retry` rejects its error. Logs only the first failure.
async fn retry<T, E: Display>(
    mut call: impl FnMut() -> Result<T, E>,
    mut should_retry: impl FnMut(&E) -> bool,
) -> Result<T, E> {
    for (attempt, delay) in RETRY_DELAYS.build().enumerate() {
        match call() {
            Err(error) if should_retry(&error) => {
                if attempt == 0 {
                    tracing::error!(%error, "waiting for the store");
                }
                tokio::time::sleep(delay).await;
            }
            result => return result,
        }
    }
    call()
}

/// Tracks a series of failed commits. The series is logged once when it begins and once when it ends.
struct WriteFailures {
    status: Arc<StatusStore>,
    /// When the first commit of the series failed. `None` while commits succeed.
    since: Option<Instant>,
    /// The remaining backoff delays of the series.
    delays: ExponentialBackoff,
}

impl WriteFailures {
    /// Shows the error in the status, and blocks the thread for the next backoff delay.
    fn report_and_back_off(&mut self, error: &StoreError) {
        if self.since.is_none() {
            tracing::error!(%error, "cannot write to the store, trying again");
            self.since = Some(Instant::now());
        }
        self.status.set_store_error(Some(error.to_string()));
        std::thread::sleep(self.delays.next().unwrap_or(RETRY_DELAY_MAX));
    }

    /// Ends the series after a successful commit.
    fn reset(&mut self) {
        self.delays = RETRY_DELAYS.build();
        if let Some(since) = self.since.take() {
            tracing::info!(after_s = since.elapsed().as_secs(), "the store can be written again");
            self.status.set_store_error(None);
        }
    }
}

/// The state of the store's thread.
struct Worker {
    store: Box<dyn Store>,
    /// The fencing token of this leader.
    term: Term,
    leases: HeldLeases,
    /// The main loop's input queue, which receives the results.
    inputs: mpsc::Sender<Input>,
    /// How often the store's own lease is renewed.
    renewal_interval: Duration,
    heartbeat: Heartbeat,
    failures: WriteFailures,
}

impl Worker {
    /// Runs jobs and renews the store's lease, until the thread is told to stop or the leadership is lost.
    fn run(&mut self, queue: &sync::Receiver<Job>) -> Result<(), DaemonError> {
        let mut renewed_at = Instant::now();
        loop {
            let until_renewal = self.renewal_interval.saturating_sub(renewed_at.elapsed());
            match queue.recv_timeout(until_renewal) {
                Ok(Job::Load(workload)) => self.load(workload),
                Ok(Job::Commit { workload, expected_version, plan, formatter }) => {
                    self.commit(workload, expected_version, &plan, &formatter)?;
                }
                Ok(Job::ReadJournal { query, reply }) => _ = reply.send(self.store.journal(&query)),
                Ok(Job::Stop) | Err(sync::RecvTimeoutError::Disconnected) => {
                    return self.store.release(self.term).map_err(DaemonError::from);
                }
                Err(sync::RecvTimeoutError::Timeout) => {}
            }

            // Let the lease expire if the main loop hangs, so that another replica can take over.
            if renewed_at.elapsed() >= self.renewal_interval && self.heartbeat.hung_for().is_none() {
                match self.store.renew(self.term, now()) {
                    // A failing store also fails for any competitor. If the leadership is lost, the next commit shows
                    // it.
                    Err(LeaderError::Failed(error)) => {
                        tracing::debug!(%error, "the lease is not renewed yet")
                    }
                    result => result?,
                }
                renewed_at = Instant::now();
            }
        }
    }

    /// Reads a workload's records and sends them to the main loop. Retries until that works, or the daemon stops.
    fn load(&mut self, workload: WorkloadId) {
        let mut is_logged = false;
        loop {
            match self.store.load(&workload) {
                Ok(records) => {
                    let (instances, memory) = decode_records(&workload, &records);
                    let version = records.version;
                    let _ = self.inputs.blocking_send(Input::Loaded { workload, version, instances, memory });
                    return;
                }
                Err(_) if self.inputs.is_closed() => return,
                Err(error) => {
                    if !is_logged {
                        is_logged = true;
                        tracing::error!(%workload, %error, "cannot read the store, trying again");
                    }
                    std::thread::sleep(RETRY_DELAY_MAX);
                }
            }
        }
    }

    /// Writes a plan in one transaction, and sends the outcome to the main loop. A commit that fails is not repeated:
    /// the engine reloads the records and plans again. Returns an error only if another process has become the leader.
    fn commit(
        &mut self,
        workload: WorkloadId,
        expected_version: u64,
        plan: &Plan,
        formatter: &PlanFormatter,
    ) -> Result<(), DaemonError> {
        // An expired Lease needs no error from here, because the caller of `run` watches the Leases itself.
        if !self.leases.are_valid() {
            tracing::warn!(%workload, "plan discarded: another Ostler may be the leader now [OSTLER-D014]");
            return Ok(());
        }

        // The drains and evictions since the last commit go into the journal before the plan's own entries.
        let mut commit = build_commit(&workload, expected_version, self.term, plan, formatter);
        let status = self.failures.status.clone();
        let pending_entries = status.archive.pending_journal_entries(&workload);
        let pending_count = pending_entries.len();
        commit.journal.splice(..0, pending_entries);

        let input = match self.store.commit(&commit) {
            Ok(version) => {
                self.failures.reset();
                status.archive.confirm_journal_entries(&workload, pending_count);
                Input::Committed { workload, version }
            }
            Err(CommitError::TermLost { current }) => return Err(LeaderError::TermLost { current }.into()),
            Err(CommitError::Failed(error)) => {
                self.failures.report_and_back_off(&error);
                Input::CommitRefused { workload }
            }
            Err(error @ CommitError::Stale { .. }) => {
                tracing::warn!(%workload, %error, "the records have changed, planning again");
                Input::CommitRefused { workload }
            }
        };
        let _ = self.inputs.blocking_send(input);
        Ok(())
    }
}

/// Parses a workload's stored instance records and planner state. An unreadable record is logged and skipped; its
/// machine is found again by its tags.
pub(crate) fn decode_records(
    workload: &WorkloadId,
    records: &ostler_store::Records,
) -> (Vec<Instance>, Memory) {
    let restored = restore(&records.instances, records.memory.as_deref(), random_seed());
    for (record, error) in restored.unreadable {
        match record {
            Some(id) => {
                tracing::error!(%workload, %id, %error, "skipped a record that cannot be read; its machine will be found again")
            }
            None => tracing::error!(%workload, %error, "skipped the planner's memory, which cannot be read"),
        }
    }
    (restored.instances, restored.memory)
}

/// Serializes a plan into the transaction that writes its records, its planner state and its journal entries.
pub(crate) fn build_commit(
    workload: &WorkloadId,
    expected_version: u64,
    term: Term,
    plan: &Plan,
    formatter: &PlanFormatter,
) -> Commit {
    Commit {
        workload: workload.clone(),
        expected_version,
        term,
        upserts: plan.changed.iter().map(|record| (record.id().clone(), record_to_text(record))).collect(),
        deletes: plan.forgotten.clone(),
        memory: plan.memory.as_ref().map(memory_to_text),
        journal: messages::journal_entries(plan, formatter),
    }
}

#[cfg(test)]
mod tests;
