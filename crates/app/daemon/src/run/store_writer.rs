//! The store on a thread of its own: its calls wait for the disk. Trouble with the disk is waited out; only another
//! leader ends this one.

use crate::clients::kubernetes::{Claims, connection};
use crate::clock::now;
use crate::error::DaemonError;
use crate::run::heartbeat::Heartbeat;
use crate::status::status_store::StatusStore;
use crate::status::words;
use backon::{BackoffBuilder, ExponentialBackoff, ExponentialBuilder};
use ostler_config::{ClusterStore, StoreConfig};
use ostler_console::Wording;
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::{Access, Millis, WorkloadId};
use ostler_planner::{Memory, Plan};
use ostler_store::{
    Commit, CommitError, JournalQuery, JournalRecord, LeaderError, SqliteStore, Store, StoreError, Term,
};
use ostler_store_kubernetes::KubernetesStore;
use ostler_wire::{memory_to_text, record_to_text, restore};
use ostler_workload_kubernetes::lease::Held;
use parking_lot::Mutex;
use std::fmt::Display;
use std::sync::mpsc as sync;
use std::sync::{Arc, LazyLock, Weak};
use std::time::{Duration, Instant};
use tokio::sync::{mpsc, oneshot};

const PAUSE_MAX: Duration = Duration::from_secs(2);
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(50))
    .with_max_delay(PAUSE_MAX)
    .without_max_times();
/// As good as that: a lease without a length is not renewed.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

/// This process. The number tells apart what the host and the process id do not: pods of a StatefulSet or with
/// `hostNetwork`, in which every process is number 1.
pub(crate) fn process_name() -> String {
    static UNIQUE: LazyLock<u64> = LazyLock::new(seed);
    format!("{}-{}-{:08x}", host_name(), std::process::id(), *UNIQUE as u32)
}

pub(crate) fn host_name() -> String {
    std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default().trim().to_owned()
}

enum Job {
    Load(WorkloadId),
    Commit { workload: WorkloadId, expected_version: u64, plan: Arc<Plan>, wording: Wording },
    Read { query: JournalQuery, answer: sync::SyncSender<Result<Vec<JournalRecord>, StoreError>> },
    Stop,
}

/// Reads the journal between two commits. A store in a cluster is in the writer's memory, so that takes no second copy.
#[derive(Debug)]
pub(crate) struct JournalReader(Mutex<Weak<sync::Sender<Job>>>);

impl JournalReader {
    pub(crate) fn read(&self, query: &JournalQuery) -> Result<Vec<JournalRecord>, StoreError> {
        // Readers take turns, so that a commit waits for one of them at most.
        let turn = self.0.lock();
        let (answer, answered) = sync::sync_channel(1);
        if let Some(jobs) = turn.upgrade() {
            let _ = jobs.send(Job::Read { query: query.clone(), answer });
        } else {
            drop(answer);
        }

        let stopped =
            |_| StoreError::Other { path: "journal".into(), detail: "Ostler is stopping".to_owned() };
        answered.recv().map_err(stopped)?
    }
}

/// The store, from the loop's side.
#[derive(Debug)]
pub(crate) struct StoreWriter {
    jobs: Arc<sync::Sender<Job>>,
    thread: Option<std::thread::JoinHandle<()>>,
}

impl StoreWriter {
    /// Starts the thread of a store that is ours under this `term`. The receiver tells when it is not any more.
    pub(crate) fn start(
        store: Box<dyn Store>,
        term: Term,
        lease: Millis,
        claims: Claims,
        heartbeat: Heartbeat,
        status: Arc<StatusStore>,
        inputs: mpsc::Sender<Input>,
    ) -> Result<(Self, oneshot::Receiver<DaemonError>), DaemonError> {
        let (jobs, queue) = sync::channel();
        let jobs = Arc::new(jobs);
        let _ = status.journal.set(Arc::new(JournalReader(Mutex::new(Arc::downgrade(&jobs)))));
        let (lost, lost_rx) = oneshot::channel();
        let thread = std::thread::Builder::new()
            .name("store-writer".to_owned())
            .spawn(move || {
                let renew_every = match lease {
                    Millis(0) => NEVER,
                    Millis(ms) => Duration::from_millis(ms / 3).max(Duration::from_millis(100)),
                };
                let trouble = Trouble { status, since: None, pauses: PAUSES.build() };
                let mut work = Work { store, term, claims, inputs, renew_every, heartbeat, trouble };
                if let Err(error) = work.run(&queue) {
                    let _ = lost.send(error);
                }
            })
            .map_err(|_| DaemonError::Part("the thread that writes the store"))?;
        Ok((Self { jobs, thread: Some(thread) }, lost_rx))
    }

    pub(crate) fn load(&self, workload: WorkloadId) {
        let _ = self.jobs.send(Job::Load(workload));
    }

    pub(crate) fn commit(
        &self,
        workload: WorkloadId,
        expected_version: u64,
        plan: Arc<Plan>,
        wording: Wording,
    ) {
        let _ = self.jobs.send(Job::Commit { workload, expected_version, plan, wording });
    }

    /// Ends the thread after what was asked of it, and steps down.
    pub(crate) fn stop(mut self) {
        let _ = self.jobs.send(Job::Stop);
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// Opens the store. A lock of another program and an API server that is away are waited out.
///
/// # Errors
/// [`StoreError`] if waiting does not help.
pub async fn open_store(config: &StoreConfig) -> Result<Box<dyn Store>, StoreError> {
    let open = || -> Result<Box<dyn Store>, StoreError> {
        Ok(match &config.kubernetes {
            Some(cluster) => Box::new(in_cluster(cluster, config.journal_entries)?),
            None => Box::new(SqliteStore::open(&config.path, config.journal_entries)?),
        })
    };
    patiently(open, StoreError::may_pass).await
}

pub(crate) fn in_cluster(config: &ClusterStore, journal_entries: u32) -> Result<KubernetesStore, StoreError> {
    let connection = connection(&config.connection).with(Access::ReadWrite);
    KubernetesStore::open(&connection, &config.namespace, &config.name, journal_entries)
}

/// How long the store belongs to a leader that is silent. In a cluster the Leases decide that, and whoever holds them need not
/// wait once more.
pub fn lease(config: &StoreConfig, held: &[Held]) -> Millis {
    if config.kubernetes.is_some() && !held.is_empty() { Millis(0) } else { config.lease }
}

/// Becomes the one writer of a store. A full disk and a lock of another program are waited out, and once the lease of
/// a leader on another host, which may be gone.
///
/// # Errors
/// Another Ostler has the store, or waiting does not help.
pub async fn acquire(store: &mut dyn Store, lease: Millis) -> Result<Term, LeaderError> {
    let mut ends = None;
    let may_pass = |error: &LeaderError| match error {
        LeaderError::Failed(error) => error.may_pass(),
        LeaderError::HeldBy { until, elsewhere: true, .. } => *until == *ends.get_or_insert(*until),
        _ => false,
    };
    let term = patiently(|| store.acquire(&process_name(), now(), lease), may_pass).await?;
    tracing::info!(%term, "this Ostler is the leader");
    Ok(term)
}

/// Calls until it works, or fails in a way that does not pass. Says only once that it waits.
async fn patiently<T, E: Display>(
    mut call: impl FnMut() -> Result<T, E>,
    mut may_pass: impl FnMut(&E) -> bool,
) -> Result<T, E> {
    for (tries, pause) in PAUSES.build().enumerate() {
        match call() {
            Err(error) if may_pass(&error) => {
                if tries == 0 {
                    tracing::error!(%error, "waiting for the store");
                }
                tokio::time::sleep(pause).await;
            }
            result => return result,
        }
    }
    call()
}

struct Work {
    store: Box<dyn Store>,
    term: Term,
    claims: Claims,
    inputs: mpsc::Sender<Input>,
    renew_every: Duration,
    heartbeat: Heartbeat,
    trouble: Trouble,
}

/// Failed writes: told once when they begin and once when they end.
struct Trouble {
    status: Arc<StatusStore>,
    since: Option<Instant>,
    pauses: ExponentialBackoff,
}

impl Trouble {
    fn wait_out(&mut self, error: &StoreError) {
        if self.since.is_none() {
            tracing::error!(%error, "cannot write to the store, trying again");
            self.since = Some(Instant::now());
        }
        self.status.store_failure(Some(error.to_string()));
        std::thread::sleep(self.pauses.next().unwrap_or(PAUSE_MAX));
    }

    fn is_over(&mut self) {
        self.pauses = PAUSES.build();
        if let Some(since) = self.since.take() {
            tracing::info!(after_s = since.elapsed().as_secs(), "the store can be written again");
            self.status.store_failure(None);
        }
    }
}

impl Work {
    fn run(&mut self, queue: &sync::Receiver<Job>) -> Result<(), DaemonError> {
        let mut renewed = Instant::now();
        loop {
            let wait = self.renew_every.saturating_sub(renewed.elapsed());
            match queue.recv_timeout(wait) {
                Ok(Job::Load(workload)) => self.load(workload),
                Ok(Job::Commit { workload, expected_version, plan, wording }) => {
                    self.commit(workload, expected_version, &plan, &wording)?;
                }
                Ok(Job::Read { query, answer }) => _ = answer.send(self.store.journal(&query)),
                Ok(Job::Stop) | Err(sync::RecvTimeoutError::Disconnected) => {
                    return self.store.release(self.term).map_err(DaemonError::from);
                }
                Err(sync::RecvTimeoutError::Timeout) => {}
            }
            if renewed.elapsed() >= self.renew_every && self.heartbeat.hangs_for().is_none() {
                match self.store.renew(self.term, now()) {
                    // Who else wants the store has the same trouble with it; the next commit tells.
                    Err(LeaderError::Failed(error)) => {
                        tracing::debug!(%error, "the lease is not renewed yet")
                    }
                    renewed => renewed?,
                }
                renewed = Instant::now();
            }
        }
    }

    fn load(&mut self, workload: WorkloadId) {
        let mut told = false;
        loop {
            match self.store.load(&workload) {
                Ok(records) => {
                    let (instances, memory) = decode(&workload, &records);
                    let version = records.version;
                    let _ = self.inputs.blocking_send(Input::Loaded { workload, version, instances, memory });
                    return;
                }
                Err(_) if self.inputs.is_closed() => return,
                Err(error) => {
                    if !std::mem::replace(&mut told, true) {
                        tracing::error!(%workload, %error, "cannot read the store, trying again");
                    }
                    std::thread::sleep(PAUSE_MAX);
                }
            }
        }
    }

    fn commit(
        &mut self,
        workload: WorkloadId,
        expected: u64,
        plan: &Plan,
        wording: &Wording,
    ) -> Result<(), DaemonError> {
        if !self.claims.hold() {
            tracing::warn!(%workload, "plan discarded: another Ostler may be the leader now [OSTLER-D014]");
            return Ok(()); // who waits for the Lease to be lost hears of it
        }
        let mut commit = encode(&workload, expected, self.term, plan, wording);
        let status = self.trouble.status.clone();
        let earlier = status.archivist.unjournalled(&workload);
        let count = earlier.len();
        commit.journal.splice(..0, earlier);

        let input = match self.store.commit(&commit) {
            Ok(version) => {
                self.trouble.is_over();
                status.archivist.journalled(&workload, count);
                Input::Committed { workload, version }
            }
            Err(CommitError::TermLost { .. }) => {
                return Err(DaemonError::Part("the lease on the store (another Ostler took it over), which"));
            }
            Err(CommitError::Failed(error)) => {
                self.trouble.wait_out(&error);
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

/// One record that cannot be read costs that record: its machine is found again by its tags.
pub(crate) fn decode(workload: &WorkloadId, records: &ostler_store::Records) -> (Vec<Instance>, Memory) {
    let restored = restore(&records.instances, records.memory.as_deref(), seed());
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

/// Unlike that of any other store: the standard library's hasher is keyed at random.
fn seed() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(now().0)
}

pub(crate) fn encode(
    workload: &WorkloadId,
    expected_version: u64,
    term: Term,
    plan: &Plan,
    wording: &Wording,
) -> Commit {
    Commit {
        workload: workload.clone(),
        expected_version,
        term,
        upserts: plan.changed.iter().map(|i| (i.id().clone(), record_to_text(i))).collect(),
        deletes: plan.forgotten.clone(),
        memory: plan.memory.as_ref().map(memory_to_text),
        journal: words::journal(plan, wording),
    }
}

#[cfg(test)]
mod tests;
