//! Keeps the marks of the pods in step with what Ray says of their nodes.
//!
//! Polling cannot mark a worker before its first task. So a worker is marked as soon as its pod is seen, and stays so until Ray
//! has reported it idle for a while. Whatever is not known counts as work.

use crate::api::Api;
use crate::marks::{Annotations, Changes, Says, changes};
use crate::object::Pod;
use ostler_model::kube::moves::{STATEFUL, WORKER};
use ostler_model::{Backoff, Millis, Node, NodeStatus};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// So many pods are annotated together, at most once in a [`ROUND`]: 100 in a second.
const WRITES_IN_A_ROUND: usize = 10;
const ROUND: Duration = Duration::from_millis(100);
/// One failed observation must not cause two writes for each idle worker.
const BLIND_AFTER: Duration = Duration::from_secs(15);
/// After a pod could not be annotated. Its mark protects its work, so the wait stays short.
const BACKOFF: Backoff = Backoff { first: Millis::secs(5), most: Millis::secs(60) };
const DEADLINE: Duration = Duration::from_secs(10);

/// Whether pods are marked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marking {
    /// A worker is marked until it has been idle for this long. `None`: always.
    Until(Option<Millis>),
    /// No pod is, and the marks of an earlier run are removed.
    Off,
}

#[derive(Debug)]
pub(crate) struct Marker {
    api: Arc<dyn Api>,
    marking: Marking,
    seen: Mutex<Seen>,
    news: Notify,
}

#[derive(Debug)]
struct Seen {
    pods: BTreeMap<String, Known>,
    /// Ray's nodes at the last observation that succeeded.
    nodes: Option<Arc<Vec<Node>>>,
    /// When that was, or when Ostler started.
    observed_at: Instant,
}

/// A pod that is not ending.
#[derive(Debug, Clone)]
struct Known {
    is_head: bool,
    version: String,
    annotations: Annotations,
    /// It shows all that happened before this time.
    as_of: Instant,
    failure: Option<Failure>,
}

/// A pod could not be annotated.
#[derive(Debug, Clone)]
struct Failure {
    at: Instant,
    in_a_row: u32,
    why: String,
}

impl Known {
    fn new(pod: &Pod, as_of: Instant) -> Self {
        let version = pod.metadata.resource_version.clone().unwrap_or_default();
        let annotations = pod.metadata.annotations.clone().unwrap_or_default();
        Self { is_head: pod.is_head(), version, annotations, as_of, failure: None }
    }
}

impl Marker {
    pub(crate) fn new(api: Arc<dyn Api>, marking: Marking) -> Self {
        let seen = Seen { pods: BTreeMap::new(), nodes: None, observed_at: Instant::now() };
        Self { api, marking, seen: Mutex::new(seen), news: Notify::new() }
    }

    /// A listing that began before a write may not show it.
    pub(crate) fn listed(&self, pods: &[Pod], began: Instant) {
        let mut seen = self.seen.lock();
        let mut before = std::mem::take(&mut seen.pods);
        for pod in pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let name = pod.metadata.name.clone().unwrap_or_default();
            let known = match before.remove(&name) {
                Some(known) if known.as_of > began => known,
                known => Known { failure: known.and_then(|known| known.failure), ..Known::new(pod, began) },
            };
            seen.pods.insert(name, known);
        }
        self.news.notify_one();
    }

    pub(crate) fn observed(&self, nodes: Arc<Vec<Node>>, at: Instant) {
        let mut seen = self.seen.lock();
        (seen.nodes, seen.observed_at) = (Some(nodes), at);
        self.news.notify_one();
    }

    pub(crate) fn warnings(&self, now: Instant) -> Vec<String> {
        let seen = self.seen.lock();
        let is_blind =
            seen.is_blind(now) && self.marking != Marking::Off && seen.pods.values().any(|pod| !pod.is_head);
        let blind = is_blind.then(|| {
            "Ray does not say which workers are idle, so all of them are marked and keep their nodes. Repair the head, or \
             delete the pods"
                .to_owned()
        });
        let failure = seen.pods.values().find_map(|pod| pod.failure.as_ref());
        let failure = failure.map(|Failure { why, .. }| {
            format!("node autoscalers do not learn which workers are busy: {why}")
        });
        blind.into_iter().chain(failure).collect()
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.news.notified().await;
            while self.round(Instant::now()).await > 0 {
                tokio::time::sleep(ROUND).await;
            }
        }
    }

    /// Returns how many pods it has tried to annotate.
    pub(crate) async fn round(&self, now: Instant) -> usize {
        let mut writes = JoinSet::new();
        for (name, version, changes) in self.due(now) {
            let api = self.api.clone();
            writes.spawn(async move {
                let answer =
                    match tokio::time::timeout(DEADLINE, api.annotate(&name, &version, &changes)).await {
                        Ok(answer) => answer.map_err(|error| error.to_string()),
                        Err(_) => Err("the API server does not answer".to_owned()),
                    };
                (name, answer)
            });
        }
        let answers = writes.join_all().await;
        let pods = &mut self.seen.lock().pods;
        for (name, answer) in &answers {
            match (answer, pods.get_mut(name)) {
                (Ok(Some(pod)), Some(known)) => *known = Known::new(pod, Instant::now()),
                (Err(why), Some(known)) => {
                    let before = known.failure.as_ref().map_or(0, |failure| failure.in_a_row);
                    known.failure =
                        Some(Failure { at: now, in_a_row: before.saturating_add(1), why: why.clone() });
                }
                _ => drop(pods.remove(name)),
            }
        }
        answers.len()
    }

    /// Workers that Ray reports at work come first, and those that are to lose their marks last.
    fn due(&self, now: Instant) -> Vec<(String, String, Changes)> {
        let mut seen = self.seen.lock();
        let (is_blind, nodes) = (seen.is_blind(now), seen.nodes.clone());
        let current = nodes.as_deref().filter(|_| !is_blind).map_or(&[][..], Vec::as_slice);
        let idle = idle_times(current);
        let stateful = stateful_pods(current);
        let mut due = Vec::new();
        for (name, pod) in &mut seen.pods {
            let idle = idle.get(name.as_str()).copied();
            let says = match self.marking {
                Marking::Off => Says::Nothing,
                _ if pod.is_head => Says::Head,
                // After a restart, the marks of the last run stand until Ray has answered.
                _ if nodes.is_none() && !is_blind && pod.annotations.contains_key(WORKER) => continue,
                Marking::Until(Some(after)) if idle.flatten().is_some_and(|idle| idle >= after) => Says::Idle,
                Marking::Until(_) if stateful.contains(name.as_str()) => Says::Stateful,
                // Only Ray can say that its actors are gone.
                Marking::Until(_) if is_blind && pod.annotations.contains_key(STATEFUL) => Says::Stateful,
                Marking::Until(_) => Says::Busy,
            };
            let changes = changes(&pod.annotations, says);
            if changes.is_empty() {
                pod.failure = None;
            } else if pod.failure.as_ref().is_none_or(|last| last.at + BACKOFF.pause(last.in_a_row) <= now) {
                due.push(((says, idle.is_none()), (name.clone(), pod.version.clone(), changes)));
            }
        }
        due.sort_by_key(|&(turn, _)| turn);
        due.into_iter().take(WRITES_IN_A_ROUND).map(|(_, write)| write).collect()
    }
}

impl Seen {
    fn is_blind(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.observed_at) >= BLIND_AFTER
    }
}

fn stateful_pods(nodes: &[Node]) -> BTreeSet<&str> {
    nodes
        .iter()
        .filter(|node| node.is_stateful)
        .filter_map(|node| Some(node.cloud.as_ref()?.as_str()))
        .collect()
}

/// By pod, for how long its node has been idle. `None`: it is not idle.
fn idle_times(nodes: &[Node]) -> BTreeMap<&str, Option<Millis>> {
    let mut times = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.status != NodeStatus::Dead) {
        let (Some(pod), idle) = (&node.cloud, (node.status == NodeStatus::Idle).then_some(node.idle)) else {
            continue;
        };
        times
            .entry(pod.as_str())
            .and_modify(|least: &mut Option<Millis>| *least = idle.min(*least))
            .or_insert(idle);
    }
    times
}
