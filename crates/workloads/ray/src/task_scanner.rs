//! Finds out what runs on each Ray node, and what its workers own. The planner needs this to close and remove nodes.
//! The raylets are scanned in the background, so that observations and launches do not wait.

use crate::closer::records::Records;
use crate::config::Config;
use crate::connection::GcsClient;
use crate::proto::gcs::{CoreWorkerStats, ResourceAllocations};
use crate::raylets::{self, GROUP_RESOURCE_INFIX, Raylets};
use ostler_model::{Millis, Node, NodeId, NodeStatus, Quantity, Resources, RunningTasks};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

/// The delay between the calls to two raylets, which spreads the load of a scan.
const DELAY_BETWEEN_RAYLETS: Duration = Duration::from_millis(20);
const DELAY_BETWEEN_SCANS: Duration = Duration::from_secs(1);
/// How many scans a sample stays valid for. A node yields no new sample while one of its workers is exiting.
const SAMPLE_LIFETIME_SCANS: u32 = 3;
/// How long a raylet that does not answer the check for owners keeps its node. A stuck worker must not keep it forever.
const SILENCE_MAX: Duration = Duration::from_secs(300);
const OBJECT_STORE: &str = "object_store_memory";

/// The latest sample of each node, shared with the background task.
type Samples = Arc<Mutex<BTreeMap<NodeId, NodeSample>>>;

/// Repeatedly queries raylets for their running tasks and their owners.
#[derive(Debug, Default)]
pub(crate) struct TaskScanner {
    samples: Samples,
    /// The background task of the current or last scan.
    scan: Mutex<Option<JoinHandle<()>>>,
    /// Since when each raylet has failed every check for owners.
    silent_since: Mutex<BTreeMap<NodeId, Instant>>,
}

/// The result of querying one raylet.
#[derive(Debug)]
struct NodeSample {
    taken_at: Instant,
    /// How many scans have finished since the sample was taken.
    age_in_scans: u32,
    /// The estimated start of each running task. A task is identified by its worker's id and by the number of tasks
    /// that this worker has finished.
    task_starts: BTreeMap<(Vec<u8>, i64), Instant>,
    tasks: RunningTasks,
    /// The CPUs that the node had left, if it was closed.
    closed_size: Option<Quantity>,
    /// How many tasks with CPUs have started since the closed node got that size.
    refills: u32,
    /// A description of work that is not expected to end.
    lasting_work: Option<&'static str>,
    /// A description of what the node's workers own.
    owners: Option<&'static str>,
}

/// A raylet to query.
struct Target {
    node: NodeId,
    address: String,
    /// The CPUs that the node has left, if it is closed.
    closed_size: Option<Quantity>,
}

impl TaskScanner {
    /// Starts the next scan if the previous one has finished. Unless Ostler `consolidates` nodes, the scan covers only
    /// those whose removal may be waiting: the closed ones, and those that had owners when they were last queried.
    pub(crate) fn continue_scanning(
        &self,
        config: &Config,
        gcs_client: &GcsClient,
        raylets: &Raylets,
        records: &Records,
        consolidates: bool,
    ) {
        self.silent_since.lock().retain(|node, _| raylets.contains_key(node));
        let mut scan = self.scan.lock();
        if scan.as_ref().is_some_and(|scan| !scan.is_finished()) {
            return;
        }

        let samples = self.samples.lock();
        let mut targets = Vec::new();
        for (node, raylet) in raylets {
            let closed_size = records.get(node).and_then(|record| record.left);
            let has_owners = samples.get(node).is_some_and(|sample| sample.owners.is_some());
            if consolidates || closed_size.is_some() || has_owners {
                targets.push(Target { node: node.clone(), address: raylet.address.clone(), closed_size });
            }
        }
        if !targets.is_empty() || !samples.is_empty() {
            let samples = self.samples.clone();
            *scan = Some(tokio::spawn(scan_raylets(config.clone(), gcs_client.clone(), targets, samples)));
        }
    }

    /// Queries a node's raylet just before its drain, and describes what would be lost with its workers, if anything.
    pub(crate) async fn check_owners(
        &self,
        config: &Config,
        gcs_client: &GcsClient,
        node: &NodeId,
        address: String,
    ) -> Option<&'static str> {
        let target = Target { node: node.clone(), address: address.clone(), closed_size: None };
        if sample_node(config.clone(), gcs_client.clone(), target, self.samples.clone()).await {
            self.silent_since.lock().remove(node);
            return self.samples.lock().get(node)?.owners;
        }

        // Where Ostler cannot reach the raylets at all, waiting would only delay every removal.
        let may_answer_later =
            self.samples.lock().contains_key(node) || raylets::is_reachable(&address).await;
        let silent_for = self.silent_since.lock().entry(node.clone()).or_insert_with(Instant::now).elapsed();
        if may_answer_later && silent_for < SILENCE_MAX {
            return Some(raylets::NO_RESPONSE_REASON);
        }
        tracing::warn!(%node, "removing a Ray node without the check for owners, because its raylet does not answer");
        None
    }

    /// Adds what the raylets have reported to the nodes that can be closed. Users see in a node's `activity` what keeps
    /// it, and with `consolidates` also why it is not closed.
    pub(crate) fn annotate_nodes(&self, nodes: &mut [Node], consolidates: bool) {
        let samples = self.samples.lock();
        for node in nodes.iter_mut().filter(|node| node.status.is_up() && !node.head) {
            let obstacle = if node.closing.is_none() {
                Some("it has no CPUs, or somebody else has resized it")
            } else if let Some(sample) = samples.get(&node.id) {
                sample.annotate(node);
                sample.lasting_work
            } else {
                Some(raylets::NO_RESPONSE_REASON)
            };

            // The silence counts only while the node waits for its removal.
            if node.status != NodeStatus::Idle {
                self.silent_since.lock().remove(&node.id);
            }
            if consolidates && let Some(obstacle) = obstacle {
                node.activity.push(format!("It is not consolidated, because {obstacle}."));
            }
        }
    }
}

/// Samples each target once, and removes expired samples.
async fn scan_raylets(config: Config, gcs_client: GcsClient, targets: Vec<Target>, samples: Samples) {
    let mut calls = JoinSet::new();
    for target in targets {
        calls.spawn(sample_node(config.clone(), gcs_client.clone(), target, samples.clone()));
        sleep(DELAY_BETWEEN_RAYLETS).await;
    }
    calls.join_all().await;

    expire_samples(&mut samples.lock());
    // The next scan starts only after this task has finished.
    sleep(DELAY_BETWEEN_SCANS).await;
}

fn expire_samples(samples: &mut BTreeMap<NodeId, NodeSample>) {
    for sample in samples.values_mut() {
        sample.age_in_scans += 1;
    }
    samples.retain(|_, sample| sample.age_in_scans <= SAMPLE_LIFETIME_SCANS);
}

/// Queries one raylet and stores the sample. Returns whether it has answered; if not, the previous sample stays.
async fn sample_node(config: Config, gcs_client: GcsClient, target: Target, samples: Samples) -> bool {
    let Target { node, address, closed_size } = target;
    let Some(workers) = raylets::fetch_worker_stats(&config, &gcs_client, address).await else {
        return false;
    };

    let mut samples = samples.lock();
    let sample = NodeSample::new(&workers, closed_size, samples.get(&node), Instant::now());
    samples.insert(node, sample);
    true
}

impl NodeSample {
    fn new(
        workers: &[CoreWorkerStats],
        closed_size: Option<Quantity>,
        previous: Option<&Self>,
        now: Instant,
    ) -> Self {
        let mut task_starts = BTreeMap::new();
        let mut tasks = RunningTasks::default();
        let mut new_tasks = 0;
        for worker in workers.iter().filter(|worker| worker.num_running_tasks > 0) {
            // The reply has no start times. A new task is assumed to have started right after the previous sample.
            let task = (worker.worker_id.clone(), worker.num_executed_tasks);
            let started_at = match previous {
                Some(previous) => previous.task_starts.get(&task).copied().unwrap_or(previous.taken_at),
                None => now,
            };

            let used = used_resources(worker);
            let is_new = previous.is_some_and(|previous| !previous.task_starts.contains_key(&task));
            if is_new && !used.get("CPU").is_zero() {
                new_tasks += 1;
            }
            tasks.add(Millis::secs((now - started_at).as_secs()), &used);
            task_starts.insert(task, started_at);
        }

        let refills = match previous {
            Some(previous) if closed_size.is_some() && closed_size == previous.closed_size => {
                previous.refills.saturating_add(new_tasks)
            }
            _ => 0,
        };
        Self {
            taken_at: now,
            age_in_scans: 0,
            task_starts,
            tasks,
            closed_size,
            refills,
            lasting_work: raylets::describe_lasting_work(workers),
            owners: raylets::describe_owners(workers),
        }
    }

    /// Sets `only_tasks` and completes `closing`.
    fn annotate(&self, node: &mut Node) {
        let stores_objects = node.available.get(OBJECT_STORE) < node.total.get(OBJECT_STORE);
        let holds_results = stores_objects || self.owners.is_some();
        if let Some(owners) = self.owners
            && node.status == NodeStatus::Idle
        {
            node.activity.push(format!("It is not removed, because {owners}."));
        }
        if stores_objects && node.is_closed() && node.available.get("CPU") == node.total.get("CPU") {
            node.activity
                .push("It is not removed, because a program still refers to a result on it.".to_owned());
        }
        if !node.is_stateful && !holds_results && self.lasting_work.is_none() {
            node.only_tasks = Some(self.tasks.clone());
        }

        let mut largest_work = self.tasks.largest.clone();
        for bundle in node.bundles.values().flatten() {
            largest_work.raise_to(&bundle.shape.resources);
        }
        let refills = if node.is_closed() { self.refills } else { 0 };
        if let Some(closing) = &mut node.closing {
            closing.holds_results = holds_results;
            closing.refills = refills;
            closing.largest_work = self.lasting_work.is_none().then_some(largest_work);
        }
    }
}

/// The resources that are allocated to a worker, each summed over its instances (such as single GPUs). Those within a
/// bundle are left out, because the bundle counts as a whole.
fn used_resources(worker: &CoreWorkerStats) -> Resources {
    let amount = |used: &ResourceAllocations| {
        Quantity::from_f64(used.resource_slots.iter().map(|slot| slot.allocation).sum())
    };
    let outside_bundles =
        worker.used_resources.iter().filter(|(name, _)| !name.contains(GROUP_RESOURCE_INFIX));
    outside_bundles.filter_map(|(name, used)| Some((name.as_str(), amount(used)?))).collect()
}
