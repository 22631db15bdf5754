//! Finds the nodes that hold nothing but tasks, and how long those run. The raylets are asked in the background, so that no
//! launch waits for them.

use crate::config::Config;
use crate::link::{Caller, Session};
use crate::proto::gcs::{CoreWorkerStats, ResourceAllocations};
use crate::raylets;
use ostler_model::{Millis, Node, NodeId, Quantity, Resources, RunningTasks};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep};

const BETWEEN_RAYLETS: Duration = Duration::from_millis(20);
const BETWEEN_ROUNDS: Duration = Duration::from_secs(1);
/// A worker that is just exiting does not answer, so a finding outlasts a round or two.
const VALID_ROUNDS: u32 = 3;
const OBJECT_STORE: &str = "object_store_memory";

type Findings = Arc<Mutex<BTreeMap<NodeId, Finding>>>;

#[derive(Debug, Default)]
pub(crate) struct Survey {
    findings: Findings,
    round: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct Finding {
    at: Instant,
    rounds_ago: u32,
    /// When each task may have begun. A task is known by its worker, and by how many tasks that has finished.
    began: BTreeMap<(Vec<u8>, i64), Instant>,
    tasks: Result<RunningTasks, &'static str>,
}

impl Survey {
    /// Adds the last findings to the nodes, and begins the next round if it is due.
    pub(crate) fn mark(&mut self, config: &Config, session: &Session, nodes: &mut [Node]) {
        let is_understood = raylets::are_understood(&session.greeting.ray_version);
        if is_understood && self.round.as_ref().is_none_or(JoinHandle::is_finished) {
            self.round =
                Some(tokio::spawn(round(config.clone(), session.caller.clone(), self.findings.clone())));
        }

        let findings = self.findings.lock();
        for node in nodes.iter_mut().filter(|node| node.status.is_up() && !node.head && !node.is_stateful) {
            let tasks = if !is_understood {
                Err("Ostler cannot tell what a node holds in this release of Ray")
            } else if node.available.get(OBJECT_STORE) < node.total.get(OBJECT_STORE) {
                Err("it stores objects")
            } else {
                findings.get(&node.id).map_or(Err(raylets::NO_ANSWER), |finding| finding.tasks.clone())
            };
            match tasks {
                Ok(tasks) => node.only_tasks = Some(tasks),
                Err(why) => node.activity.push(format!("It is not consolidated, because {why}.")),
            }
        }
    }
}

async fn round(config: Config, caller: Caller, findings: Findings) {
    let mut calls = JoinSet::new();
    for (node, address) in raylets::addresses(&caller).await {
        calls.spawn(ask(config.clone(), caller.clone(), node, address, findings.clone()));
        sleep(BETWEEN_RAYLETS).await;
    }
    calls.join_all().await;

    findings.lock().retain(|_, finding| {
        finding.rounds_ago += 1;
        finding.rounds_ago <= VALID_ROUNDS
    });
    sleep(BETWEEN_ROUNDS).await;
}

async fn ask(config: Config, caller: Caller, node: NodeId, address: String, findings: Findings) {
    let Some(workers) = raylets::workers(&config, &caller, address).await else { return };

    let mut findings = findings.lock();
    let finding = Finding::of(&workers, findings.get(&node), Instant::now());
    findings.insert(node, finding);
}

impl Finding {
    fn of(workers: &[CoreWorkerStats], last: Option<&Self>, now: Instant) -> Self {
        let mut began = BTreeMap::new();
        let mut tasks = RunningTasks::default();
        for worker in workers.iter().filter(|worker| worker.num_running_tasks > 0) {
            let task = (worker.worker_id.clone(), worker.num_executed_tasks);
            let since = last.map_or(now, |last| last.began.get(&task).copied().unwrap_or(last.at));

            tasks.add(Millis::secs((now - since).as_secs()), &uses(worker));
            began.insert(task, since);
        }
        Self { at: now, rounds_ago: 0, began, tasks: raylets::state_of(workers).map_or(Ok(tasks), Err) }
    }
}

fn uses(worker: &CoreWorkerStats) -> Resources {
    let amount = |used: &ResourceAllocations| {
        Quantity::from_f64(used.resource_slots.iter().map(|slot| slot.allocation).sum())
    };
    worker.used_resources.iter().filter_map(|(name, used)| Some((name.as_str(), amount(used)?))).collect()
}
