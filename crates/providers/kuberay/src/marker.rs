//! The background task that keeps the do-not-disrupt annotations ("marks") of Ray pods in sync with Ray's node states.
//!
//! Polling Ray cannot mark a worker in time for its first task. A worker is therefore marked as busy as soon as its pod
//! is listed, and stays marked until Ray has reported it idle for a while. A worker whose state is unknown counts as
//! busy.
//!
//! A busy worker is *stateful* if it has actors or placement group bundles. In the Ray nodes that Ostler observes,
//! `cloud` is the id of the node's machine, which here is the name of its pod.

use crate::api::Api;
use crate::do_not_disrupt::{Activity, AnnotationChanges, Annotations, required_changes};
use crate::object::Pod;
use ostler_model::kube::moves::{STATEFUL, WORKER};
use ostler_model::{Backoff, Millis, Node, NodeStatus};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use tokio::task::JoinSet;

/// The number of pods that are annotated concurrently. With [`BATCH_INTERVAL`], this allows 100 writes a second.
const BATCH_SIZE: usize = 10;
const BATCH_INTERVAL: Duration = Duration::from_millis(100);
/// How long an observation of Ray stays valid. Without this tolerance, one failed observation would mark and unmark
/// every idle worker.
const STALE_AFTER: Duration = Duration::from_secs(15);
/// The backoff after a failed write. It stays short, because a pod's work is unprotected until the pod is marked.
const WRITE_BACKOFF: Backoff = Backoff { initial: Millis::secs(5), max: Millis::secs(60) };
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// Whether and for how long pods are marked, from the settings `mark_busy` and `unmark_after`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Marking {
    /// A worker stays marked until it has been idle for this long. With `None`, it stays marked forever.
    UntilIdleFor(Option<Millis>),
    /// No pod is marked, and the marks of an earlier run are removed.
    Off,
}

/// Annotates the pods of one RayCluster. The provider supplies pods and Ray nodes, and [`Self::run`] does the writes.
#[derive(Debug)]
pub(crate) struct Marker {
    api: Arc<dyn Api>,
    marking: Marking,
    cache: Mutex<Cache>,
    /// Wakes [`Self::run`] after an update of the cache.
    cache_updated: Notify,
}

/// The latest known state of the pods and of Ray.
#[derive(Debug)]
struct Cache {
    /// The pods that are not being deleted, by name.
    pods: BTreeMap<String, CachedPod>,
    /// Ray's nodes at the last successful observation. `None` before the first one.
    nodes: Option<Arc<Vec<Node>>>,
    /// When `nodes` was observed, or else when the marker was created.
    observed_at: Instant,
}

#[derive(Debug, Clone)]
struct CachedPod {
    is_head: bool,
    resource_version: String,
    annotations: Annotations,
    /// The entry includes all changes of the pod up to this time.
    as_of: Instant,
    /// Set if the last write to the pod failed.
    failure: Option<WriteFailure>,
}

/// The latest failed attempt to annotate a pod.
#[derive(Debug, Clone)]
struct WriteFailure {
    at: Instant,
    /// The number of consecutive failures, which determines the backoff.
    count: u32,
    message: String,
}

/// A change of one pod's annotations that is due.
struct PendingWrite {
    pod: String,
    resource_version: String,
    changes: AnnotationChanges,
    activity: Activity,
    /// Whether Ray reports a live node for the pod.
    has_joined: bool,
}

impl CachedPod {
    fn new(pod: &Pod, as_of: Instant) -> Self {
        Self {
            is_head: pod.is_head(),
            resource_version: pod.metadata.resource_version.clone().unwrap_or_default(),
            annotations: pod.metadata.annotations.clone().unwrap_or_default(),
            as_of,
            failure: None,
        }
    }

    fn is_backing_off(&self, now: Instant) -> bool {
        self.failure
            .as_ref()
            .is_some_and(|failure| now < failure.at + WRITE_BACKOFF.duration_after(failure.count))
    }
}

impl Marker {
    pub(crate) fn new(api: Arc<dyn Api>, marking: Marking) -> Self {
        let cache = Cache { pods: BTreeMap::new(), nodes: None, observed_at: Instant::now() };
        Self { api, marking, cache: Mutex::new(cache), cache_updated: Notify::new() }
    }

    /// Replaces the cached pods with the result of a list request that started at `listed_at`.
    pub(crate) fn update_pods(&self, pods: &[Pod], listed_at: Instant) {
        let mut cache = self.cache.lock();
        let mut previous = std::mem::take(&mut cache.pods);
        for pod in pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()) {
            let name = pod.metadata.name.clone().unwrap_or_default();
            let entry = match previous.remove(&name) {
                // A list request that started before the marker's last write may not include that write.
                Some(cached) if cached.as_of > listed_at => cached,
                Some(cached) => CachedPod { failure: cached.failure, ..CachedPod::new(pod, listed_at) },
                None => CachedPod::new(pod, listed_at),
            };
            cache.pods.insert(name, entry);
        }
        self.cache_updated.notify_one();
    }

    /// Records a successful observation of Ray's nodes.
    pub(crate) fn update_nodes(&self, nodes: Arc<Vec<Node>>, observed_at: Instant) {
        let mut cache = self.cache.lock();
        cache.nodes = Some(nodes);
        cache.observed_at = observed_at;
        self.cache_updated.notify_one();
    }

    /// Returns warnings for `ostler status`: that Ray cannot be observed, or that a pod cannot be annotated.
    pub(crate) fn warnings(&self, now: Instant) -> Vec<String> {
        let cache = self.cache.lock();
        let mut warnings = Vec::new();
        if cache.is_stale(now) && self.marking != Marking::Off && cache.pods.values().any(|pod| !pod.is_head)
        {
            warnings.push(
                "Ray does not say which workers are idle, so all of them are marked and keep their nodes. Repair the head, or \
                 delete the pods"
                    .to_owned(),
            );
        }
        if let Some(WriteFailure { message, .. }) = cache.pods.values().find_map(|pod| pod.failure.as_ref()) {
            warnings.push(format!("node autoscalers do not learn which workers are busy: {message}"));
        }
        warnings
    }

    /// Writes the due annotations after each update of the cache. Runs until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            self.cache_updated.notified().await;
            while self.write_batch(Instant::now()).await > 0 {
                tokio::time::sleep(BATCH_INTERVAL).await;
            }
        }
    }

    /// Annotates one batch of pods concurrently. Returns the number of attempted writes.
    pub(crate) async fn write_batch(&self, now: Instant) -> usize {
        let mut writes = JoinSet::new();
        for write in self.next_batch(now) {
            let api = self.api.clone();
            writes.spawn(async move {
                let request = api.annotate(&write.pod, &write.resource_version, &write.changes);
                let result = match tokio::time::timeout(WRITE_TIMEOUT, request).await {
                    Ok(result) => result.map_err(|error| error.to_string()),
                    Err(_) => Err("the API server does not answer".to_owned()),
                };
                (write.pod, result)
            });
        }
        let results = writes.join_all().await;

        let pods = &mut self.cache.lock().pods;
        for (name, result) in &results {
            let Some(cached) = pods.get_mut(name) else { continue };
            match result {
                Ok(Some(pod)) => *cached = CachedPod::new(pod, Instant::now()),
                // The pod was deleted.
                Ok(None) => {
                    pods.remove(name);
                }
                Err(message) => {
                    let count = cached.failure.as_ref().map_or(0, |failure| failure.count).saturating_add(1);
                    cached.failure = Some(WriteFailure { at: now, count, message: message.clone() });
                }
            }
        }
        results.len()
    }

    /// Returns the most urgent writes that are due, at most [`BATCH_SIZE`].
    fn next_batch(&self, now: Instant) -> Vec<PendingWrite> {
        let mut cache = self.cache.lock();
        let is_stale = cache.is_stale(now);
        let last_nodes = cache.nodes.clone();
        let awaits_first_observation = last_nodes.is_none() && !is_stale;

        // A stale observation proves no worker idle.
        let nodes: &[Node] = match &last_nodes {
            Some(nodes) if !is_stale => nodes,
            _ => &[],
        };
        let idle_times = idle_times(nodes);
        let stateful = stateful_pods(nodes);

        let mut writes = Vec::new();
        for (name, pod) in &mut cache.pods {
            let has_joined = idle_times.contains_key(name.as_str());
            let idle_for = idle_times.get(name.as_str()).copied().flatten();
            let activity = match self.marking {
                Marking::Off => Activity::Unreported,
                _ if pod.is_head => Activity::Head,
                // After a restart, keep the marks of the previous run until Ray has been observed.
                _ if awaits_first_observation && pod.annotations.contains_key(WORKER) => continue,
                Marking::UntilIdleFor(Some(limit)) if idle_for.is_some_and(|idle| idle >= limit) => {
                    Activity::Idle
                }
                Marking::UntilIdleFor(_) if stateful.contains(name.as_str()) => Activity::Stateful,
                // A worker stays stateful until Ray confirms that its actors are gone.
                Marking::UntilIdleFor(_) if is_stale && pod.annotations.contains_key(STATEFUL) => {
                    Activity::Stateful
                }
                Marking::UntilIdleFor(_) => Activity::Busy,
            };

            let changes = required_changes(&pod.annotations, activity);
            if changes.is_empty() {
                pod.failure = None;
            } else if !pod.is_backing_off(now) {
                let resource_version = pod.resource_version.clone();
                writes.push(PendingWrite {
                    pod: name.clone(),
                    resource_version,
                    changes,
                    activity,
                    has_joined,
                });
            }
        }

        // Protect busy workers first, starting with those that have joined Ray. Removing marks comes last.
        writes.sort_by_key(|write| (write.activity, !write.has_joined));
        writes.truncate(BATCH_SIZE);
        writes
    }
}

impl Cache {
    /// Whether Ray has not been observed for [`STALE_AFTER`].
    fn is_stale(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.observed_at) >= STALE_AFTER
    }
}

/// Returns the names of the pods whose Ray nodes have actors or placement group bundles.
fn stateful_pods(nodes: &[Node]) -> BTreeSet<&str> {
    nodes
        .iter()
        .filter(|node| node.is_stateful)
        .filter_map(|node| Some(node.cloud.as_ref()?.as_str()))
        .collect()
}

/// Returns how long each pod with a live Ray node has been idle, by pod name. `None` means that it is not idle.
fn idle_times(nodes: &[Node]) -> BTreeMap<&str, Option<Millis>> {
    let mut times = BTreeMap::new();
    for node in nodes.iter().filter(|node| node.status != NodeStatus::Dead) {
        let Some(pod) = &node.cloud else { continue };
        let idle_for =
            if node.status == NodeStatus::Idle && !node.holds_results() { Some(node.idle) } else { None };

        // If a pod has several nodes, the busiest one counts. `None` sorts before any duration.
        let shortest = times.entry(pod.as_str()).or_insert(idle_for);
        *shortest = idle_for.min(*shortest);
    }
    times
}
