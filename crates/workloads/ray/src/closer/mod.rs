//! Closes and reopens Ray nodes. A *closed* node is resized to the CPUs that it has in use, so it takes no new work.
//! The CPUs that a task frees become available again, so a background task repeats the resize.
//!
//! The rest of Ostler never sees the reduced size: [`annotate_nodes`] restores the full one in each observation.

pub(crate) mod idle_times;
pub(crate) mod records;
mod round;

use crate::config::Config;
use crate::connection::GcsClient;
use crate::error::{timed_out, transient};
use crate::raylets::Raylets;
use ostler_model::{Closing, ClosingState, Node, NodeId, NodeStatus};
use ostler_workload::WorkloadError;
use parking_lot::Mutex;
use records::Records;
use round::{Round, RoundOutcome};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

/// The pause between rounds while closed nodes have CPUs in use. A new task can start on freed CPUs for this long.
const SHORT_PAUSE: Duration = Duration::from_millis(200);
/// Each closed node with CPUs in use lengthens the pause by this much, which limits the calls that the GCS gets.
const PAUSE_PER_NODE: Duration = Duration::from_millis(5);
/// The pause between rounds that examine all closed nodes.
const LONG_PAUSE: Duration = Duration::from_secs(2);
/// No round runs once the last observation is this old, as when this process is no longer the leader.
const OBSERVATION_LIFETIME: Duration = Duration::from_secs(30);
/// How many rounds [`Closer::reopen_all`] gives a raylet to answer.
const REOPEN_ATTEMPTS: u32 = 3;
/// Users are warned once every round has failed for this long.
const WARN_AFTER: Duration = Duration::from_secs(30);

/// Keeps the nodes closed that the latest plan names, and reopens all others.
#[derive(Debug)]
pub(crate) struct Closer {
    shared: Arc<Shared>,
    /// The background task. It starts with the first plan, so that a restart reopens nothing before that.
    task: Mutex<Option<JoinHandle<()>>>,
}

#[derive(Debug)]
struct Shared {
    config: Config,
    wanted: Mutex<BTreeSet<NodeId>>,
    cluster: Mutex<Option<ObservedCluster>>,
    /// Since when no round has reached all of its nodes.
    failing_since: Mutex<Option<Instant>>,
    /// Notified when `wanted` changes.
    changed: Notify,
    /// See [`Round::reopened_at`]. The lock also keeps rounds from overlapping.
    reopened_at: tokio::sync::Mutex<BTreeMap<NodeId, Instant>>,
}

/// What the closer needs from the latest observation.
#[derive(Debug, Clone)]
pub(crate) struct ObservedCluster {
    pub(crate) at: Instant,
    pub(crate) gcs_client: GcsClient,
    pub(crate) raylets: Arc<Raylets>,
    pub(crate) has_records: bool,
    /// Whether another autoscaler launches the cluster's nodes. The closed nodes may then be those of another Ostler.
    pub(crate) has_other_autoscaler: bool,
}

impl Closer {
    pub(crate) fn new(config: Config) -> Self {
        let shared = Shared {
            config,
            wanted: Mutex::default(),
            cluster: Mutex::default(),
            failing_since: Mutex::default(),
            changed: Notify::new(),
            reopened_at: Default::default(),
        };
        Self { shared: Arc::new(shared), task: Mutex::default() }
    }

    pub(crate) fn update_cluster(&self, cluster: ObservedCluster) {
        *self.shared.cluster.lock() = Some(cluster);
    }

    /// Sets the nodes that should be closed.
    pub(crate) fn set_closed(&self, nodes: &[NodeId]) {
        let nodes: BTreeSet<NodeId> = nodes.iter().cloned().collect();
        let previous = std::mem::replace(&mut *self.shared.wanted.lock(), nodes.clone());
        if previous != nodes {
            self.shared.changed.notify_one();
        }

        let is_in_charge =
            self.shared.cluster.lock().as_ref().is_some_and(|cluster| !cluster.has_other_autoscaler);
        if is_in_charge {
            self.task.lock().get_or_insert_with(|| tokio::spawn(run_rounds(self.shared.clone())));
        }
    }

    /// Whether this closer has been given a plan to carry out. If not, the closed nodes may be another Ostler's.
    pub(crate) fn is_running(&self) -> bool {
        self.task.lock().is_some()
    }

    /// Whether resizes have been failing for a while, so that some node is not as the plan has it.
    pub(crate) fn is_failing(&self) -> bool {
        self.shared.failing_since.lock().is_some_and(|since| since.elapsed() > WARN_AFTER)
    }

    /// Stops closing nodes, and reopens all that are closed.
    pub(crate) async fn reopen_all(&self) -> Result<(), WorkloadError> {
        // A round in progress finishes first, so that none of its resizes arrives after the reopening.
        let round_lock = self.shared.reopened_at.lock().await;
        if let Some(task) = self.task.lock().take() {
            task.abort();
        }
        self.shared.wanted.lock().clear();
        drop(round_lock);

        let Some(cluster) = self.shared.cluster.lock().clone() else { return Ok(()) };
        for _ in 0..REOPEN_ATTEMPTS {
            let skips_empty_nodes = false;
            let outcome = self.shared.run_round(&cluster, skips_empty_nodes).await?;
            if outcome.is_complete && !outcome.records.values().any(|record| record.lacks_cpus()) {
                return Ok(());
            }
        }
        Err(transient("ray.closed", "the raylet of a closed node does not answer"))
    }
}

impl Drop for Closer {
    fn drop(&mut self) {
        if let Some(task) = self.task.get_mut() {
            task.abort();
        }
    }
}

impl Shared {
    async fn run_round(
        &self,
        cluster: &ObservedCluster,
        skips_empty_nodes: bool,
    ) -> Result<RoundOutcome, WorkloadError> {
        let mut reopened_at = self.reopened_at.lock().await;
        let wanted = self.wanted.lock().clone();
        let round = Round {
            config: &self.config,
            gcs_client: &cluster.gcs_client,
            raylets: &cluster.raylets,
            wanted: &wanted,
            reopened_at: &mut reopened_at,
            skips_empty_nodes,
        };
        let limit = self.config.call_timeout;
        let result = timeout(limit, round.run()).await;
        result.map_err(|_| timed_out(&self.config.address, "a call to close or reopen nodes", limit))?
    }
}

/// Runs rounds until the task is aborted. No call is made while no node is closed or should be.
async fn run_rounds(shared: Arc<Shared>) {
    let mut last_full_round_at = Instant::now();
    let mut records = Records::new();
    loop {
        let cluster = shared.cluster.lock().clone();
        let has_work = !records.is_empty() || !shared.wanted.lock().is_empty();
        if let Some(cluster) = cluster
            && (has_work || cluster.has_records)
            && cluster.at.elapsed() < OBSERVATION_LIFETIME
        {
            let is_full_round = last_full_round_at.elapsed() >= LONG_PAUSE;
            if is_full_round {
                last_full_round_at = Instant::now();
            }
            let outcome = shared.run_round(&cluster, !is_full_round).await;

            let mut failing_since = shared.failing_since.lock();
            if outcome.as_ref().is_ok_and(|outcome| outcome.is_complete) {
                *failing_since = None;
            } else {
                failing_since.get_or_insert_with(Instant::now);
            }
            match outcome {
                Ok(outcome) => records = outcome.records,
                Err(error) => tracing::debug!(%error, "cannot close or reopen nodes"),
            }
        } else {
            *shared.failing_since.lock() = None;
        }

        let in_use =
            records.values().filter(|record| record.left.is_some_and(|left| !left.is_zero())).count();
        let pause = if in_use == 0 { LONG_PAUSE } else { SHORT_PAUSE + PAUSE_PER_NODE * in_use as u32 };
        let _ = timeout(pause, shared.changed.notified()).await;
    }
}

/// Restores the full size of the nodes that have a record, and sets `closing` on those that are closed or could be.
/// `raylets` is empty if Ostler cannot close any node.
pub(crate) fn annotate_nodes(records: &Records, raylets: &Raylets, nodes: &mut [Node]) {
    for node in nodes.iter_mut().filter(|node| node.status != NodeStatus::Dead) {
        let reported = node.total.get("CPU");
        let state = if let Some(record) = records.get(&node.id) {
            let free = node.available.get("CPU") + record.cpus.saturating_sub(reported);
            node.total.0.insert("CPU".into(), record.cpus);
            node.available.0.insert("CPU".into(), free.min(record.cpus));
            record.state()
        } else if raylets.get(&node.id).is_some_and(|raylet| raylet.cpus == reported && !reported.is_zero()) {
            ClosingState::Open
        } else {
            continue;
        };
        node.closing = Some(Closing { state, holds_results: false, refills: 0, largest_work: None });
    }
}
