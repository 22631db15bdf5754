//! Finds the Ray nodes that run nothing but tasks, and how long those tasks have been running. The planner needs this
//! to consolidate nodes. The raylets are scanned in the background, so that observations and launches do not wait.

use crate::config::Config;
use crate::connection::{GcsClient, Session};
use crate::proto::gcs::{CoreWorkerStats, ResourceAllocations};
use crate::raylets;
use ostler_model::{Millis, Node, NodeId, Quantity, Resources, RunningTasks};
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
const OBJECT_STORE: &str = "object_store_memory";

/// The latest sample of each node, shared with the background task.
type Samples = Arc<Mutex<BTreeMap<NodeId, NodeSample>>>;

/// Repeatedly queries all raylets for their running tasks.
#[derive(Debug, Default)]
pub(crate) struct TaskScanner {
    samples: Samples,
    /// The background task of the current or last scan.
    scan: Option<JoinHandle<()>>,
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
    /// The running tasks, or a description of other state that rules out consolidation.
    tasks: Result<RunningTasks, &'static str>,
}

impl TaskScanner {
    /// Sets `only_tasks` on the workers that run nothing but tasks. For the others, it adds the reason to `activity`,
    /// which users see. Also starts the next scan if the previous one has finished.
    pub(crate) fn annotate_nodes(&mut self, config: &Config, session: &Session, nodes: &mut [Node]) {
        let is_supported = raylets::is_supported_version(&session.gcs.ray_version);
        if is_supported && self.scan.as_ref().is_none_or(JoinHandle::is_finished) {
            self.scan = Some(tokio::spawn(scan_raylets(
                config.clone(),
                session.gcs_client.clone(),
                self.samples.clone(),
            )));
        }

        let samples = self.samples.lock();
        for node in nodes.iter_mut().filter(|node| node.status.is_up() && !node.head && !node.is_stateful) {
            let tasks = if !is_supported {
                Err("Ostler cannot tell what a node holds in this release of Ray")
            } else if node.available.get(OBJECT_STORE) < node.total.get(OBJECT_STORE) {
                Err("it stores objects")
            } else {
                samples.get(&node.id).map_or(Err(raylets::NO_RESPONSE_REASON), |sample| sample.tasks.clone())
            };
            match tasks {
                Ok(tasks) => node.only_tasks = Some(tasks),
                Err(reason) => node.activity.push(format!("It is not consolidated, because {reason}.")),
            }
        }
    }
}

/// Samples every worker node once, and removes expired samples.
async fn scan_raylets(config: Config, gcs_client: GcsClient, samples: Samples) {
    let mut calls = JoinSet::new();
    for (node, address) in raylets::fetch_addresses(&gcs_client).await {
        calls.spawn(sample_node(config.clone(), gcs_client.clone(), node, address, samples.clone()));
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

/// Queries one raylet and stores the sample. If the query fails, the previous sample stays.
async fn sample_node(config: Config, gcs_client: GcsClient, node: NodeId, address: String, samples: Samples) {
    let Some(workers) = raylets::fetch_worker_stats(&config, &gcs_client, address).await else { return };

    let mut samples = samples.lock();
    let sample = NodeSample::new(&workers, samples.get(&node), Instant::now());
    samples.insert(node, sample);
}

impl NodeSample {
    fn new(workers: &[CoreWorkerStats], previous: Option<&Self>, now: Instant) -> Self {
        let mut task_starts = BTreeMap::new();
        let mut tasks = RunningTasks::default();
        for worker in workers.iter().filter(|worker| worker.num_running_tasks > 0) {
            // The reply has no start times. A new task is assumed to have started right after the previous sample.
            let task = (worker.worker_id.clone(), worker.num_executed_tasks);
            let started_at = match previous {
                Some(previous) => previous.task_starts.get(&task).copied().unwrap_or(previous.taken_at),
                None => now,
            };

            tasks.add(Millis::secs((now - started_at).as_secs()), &used_resources(worker));
            task_starts.insert(task, started_at);
        }

        let tasks = match raylets::describe_state(workers) {
            Some(reason) => Err(reason),
            None => Ok(tasks),
        };
        Self { taken_at: now, age_in_scans: 0, task_starts, tasks }
    }
}

/// The resources that are allocated to a worker, each summed over its instances (such as single GPUs).
fn used_resources(worker: &CoreWorkerStats) -> Resources {
    let amount = |used: &ResourceAllocations| {
        Quantity::from_f64(used.resource_slots.iter().map(|slot| slot.allocation).sum())
    };
    worker.used_resources.iter().filter_map(|(name, used)| Some((name.as_str(), amount(used)?))).collect()
}
