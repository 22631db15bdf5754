//! The simulated kubelet: one task that acts as the kubelet of all simulated nodes of a *site* (one installation of
//! Ostler). The nodes carry the site's name in a label.
//!
//! The task works like a Kubernetes controller. Watches of nodes and pods fill a cache (`cache.rs`), which determines
//! the next action for each object and when it is due. A work queue (`queue.rs`) orders the objects by that time, and
//! `client.rs` sends the requests.

mod cache;
mod client;
mod pod;
mod queue;

use crate::node::{SITE_LABEL, now};
use cache::{Action, Cache, ObjectKey, ScheduledAction, pod_key};
use client::KubeletClient;
use k8s_openapi::api::core::v1::Node;
use kube::runtime::watcher::{self, Event};
use kube::runtime::{WatchStreamExt, watcher as watch};
use kube::{Api, Client, ResourceExt};
use ostler_kube_client::Connection;
use ostler_model::Millis;
use pod::Pod;
use queue::WorkQueue;
use std::collections::BTreeSet;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_stream::StreamExt;

/// The maximum number of concurrent actions. Each takes a few milliseconds, so this allows a few thousand a second.
const CONCURRENCY: usize = 32;
/// How long to wait for the watch to show the effect of a successful action before the action is repeated.
const WATCH_DELAY_MAX: Millis = Millis::secs(3);
/// The delay before a failed action is retried.
const RETRY_DELAY: Millis = Millis(1_000);
/// The interval between two *sweeps*. A deleted node's Lease is kept for a while, so that a retried launch does not
/// create the node again. A sweep deletes the expired Leases, and reports the nodes of the others as deleted.
const LEASE_SWEEP_INTERVAL: Duration = Duration::from_secs(600);
/// The longest time that the main loop sleeps.
const SLEEP_MAX: Millis = Millis::secs(60);

/// A handle to the simulated kubelet of a site. Dropping it stops the kubelet, and a new one resumes its work.
#[derive(Debug)]
pub struct Kubelet {
    /// Never used to send. Dropping it closes the channel, which stops the task.
    _shutdown: oneshot::Sender<()>,
}

impl Kubelet {
    /// Starts the kubelet on the current Tokio runtime.
    pub fn start(site: &str, client: Client) -> Self {
        let (shutdown_sender, shutdown) = oneshot::channel();
        tokio::spawn(run_until(shutdown, KubeletClient { client, site: site.to_owned() }));
        Self { _shutdown: shutdown_sender }
    }

    /// Starts the kubelet with its own thread and API client, so that simulating a thousand nodes does not slow down
    /// the rest of the process. The thread is named `kwok-kubelet`, so its CPU time can be told apart in
    /// `/proc/PID/task`.
    ///
    /// # Errors
    /// The thread or its runtime cannot be created.
    pub(crate) fn start_on_own_thread(site: &str, connection: Connection) -> std::io::Result<Self> {
        let (shutdown_sender, shutdown) = oneshot::channel();
        let site = site.to_owned();
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        std::thread::Builder::new().name("kwok-kubelet".to_owned()).spawn(move || {
            runtime.block_on(async move {
                match connection.client() {
                    Ok(client) => run_until(shutdown, KubeletClient { client, site }).await,
                    Err(error) => tracing::error!(%error, "cannot start the kubelet of simulated nodes"),
                }
            });
        })?;
        Ok(Self { _shutdown: shutdown_sender })
    }
}

async fn run_until(shutdown: oneshot::Receiver<()>, api: KubeletClient) {
    tokio::select! {
        () = run(api) => {}
        _ = shutdown => {}
    }
}

/// An action whose requests have completed.
struct FinishedAction {
    key: ObjectKey,
    action: Action,
    result: Result<(), kube::Error>,
}

/// The main loop. Each iteration starts the due actions, handles one event, and requeues the objects that it affects.
async fn run(api: KubeletClient) {
    let mut cache = Cache::default();
    let mut queue = WorkQueue::default();

    let site_nodes = watcher::Config::default().labels(&format!("{SITE_LABEL}={}", api.site));
    let bound_pods = watcher::Config::default().fields("spec.nodeName!=");
    let mut node_events = pin!(watch(Api::<Node>::all(api.client.clone()), site_nodes).default_backoff());
    let mut pod_events = pin!(watch(Api::<Pod>::all(api.client.clone()), bound_pods).default_backoff());
    let mut listed_nodes = BTreeSet::new();
    let mut listed_pods = BTreeSet::new();

    let mut sweep_timer =
        tokio::time::interval_at(Instant::now() + LEASE_SWEEP_INTERVAL, LEASE_SWEEP_INTERVAL);
    let mut actions: JoinSet<FinishedAction> = JoinSet::new();
    let mut sweeps: JoinSet<Result<Vec<String>, kube::Error>> = JoinSet::new();
    loop {
        let until_next_due = start_due_actions(&api, &cache, &mut queue, &mut actions);
        let affected = tokio::select! {
            Some(joined) = actions.join_next(), if !actions.is_empty() => match joined {
                Ok(finished) => vec![handle_finished_action(&mut cache, &mut queue, finished)],
                Err(error) => {
                    tracing::error!(%error, "a request of the simulated kubelet failed");
                    Vec::new()
                }
            },
            Some(event) = node_events.next() => {
                // Nodes that were deleted before this listing are known only from their Leases, and an earlier sweep
                // may have missed one.
                if matches!(event, Ok(Event::InitDone)) {
                    sweep_timer.reset_immediately();
                }
                let affected = handle_node_event(&mut cache, &mut listed_nodes, event);
                queue.clear_delays(&affected);
                affected
            }
            Some(event) = pod_events.next() => {
                let affected = handle_pod_event(&mut cache, &mut listed_pods, event);
                queue.clear_delays(&affected);
                affected
            }
            _ = sweep_timer.tick() => {
                let api = api.clone();
                sweeps.spawn(async move { api.sweep_leases().await });
                Vec::new()
            }
            Some(joined) = sweeps.join_next(), if !sweeps.is_empty() => match joined {
                Ok(Ok(deleted_nodes)) => cache.add_deleted_nodes(deleted_nodes, now()),
                Ok(Err(error)) => {
                    tracing::debug!(%error, "old leases stay until the next sweep");
                    Vec::new()
                }
                Err(error) => {
                    tracing::error!(%error, "cleaning up simulated nodes failed");
                    Vec::new()
                }
            },
            () = tokio::time::sleep(until_next_due) => Vec::new(),
        };
        for key in affected {
            queue.requeue(&cache, key);
        }
    }
}

/// Starts the due actions, up to [`CONCURRENCY`]. Returns how long the main loop may sleep.
fn start_due_actions(
    api: &KubeletClient,
    cache: &Cache,
    queue: &mut WorkQueue,
    actions: &mut JoinSet<FinishedAction>,
) -> Duration {
    let now = now();
    while actions.len() < CONCURRENCY
        && let Some(key) = queue.pop_due(now)
    {
        // The object may have changed since it was queued.
        let Some(ScheduledAction { action, .. }) = cache.next_action(&key) else { continue };
        queue.start(key.clone());
        let api = api.clone();
        let pod = cache.pod(&key).cloned();
        actions.spawn(async move {
            let result = match (&key, pod) {
                (ObjectKey::Node(name), _) => api.apply_to_node(name, &action).await,
                (ObjectKey::Pod(..), Some(pod)) => api.apply_to_pod(&pod, &action).await,
                (ObjectKey::Pod(..), None) => Ok(()),
            };
            FinishedAction { key, action, result }
        });
    }

    // At the concurrency limit no timer is needed, since the next action that finishes wakes the loop.
    let sleep = match queue.next_due_at() {
        Some(due_at) if actions.len() < CONCURRENCY => due_at.since(now).min(SLEEP_MAX),
        _ => SLEEP_MAX,
    };
    Duration::from_millis(sleep.0)
}

/// Records the result of an action, and delays the object's next action. Returns the object to requeue.
fn handle_finished_action(cache: &mut Cache, queue: &mut WorkQueue, finished: FinishedAction) -> ObjectKey {
    let FinishedAction { key, action, result } = finished;
    let delay = match result {
        Ok(()) => {
            // Leases are not watched, so the cache learns of their updates only here.
            match (&key, &action) {
                (ObjectKey::Node(name), Action::Renew | Action::MarkNodeReady) => {
                    cache.record_renewal(name, now())
                }
                (ObjectKey::Node(name), Action::WriteTombstone) => cache.record_tombstone(name),
                _ => {}
            }
            if action == Action::Renew { Millis(0) } else { WATCH_DELAY_MAX }
        }
        Err(error) => {
            tracing::debug!(?key, ?action, %error, "the simulated kubelet tries again");
            RETRY_DELAY
        }
    };
    queue.finish(&key, now() + delay);
    key
}

/// Applies a node watch event to the cache, and returns the affected objects. `listed` collects the nodes of a relist,
/// so that nodes that were deleted while the watch was down can be detected.
fn handle_node_event(
    cache: &mut Cache,
    listed: &mut BTreeSet<String>,
    event: Result<Event<Node>, watcher::Error>,
) -> Vec<ObjectKey> {
    match event {
        Ok(Event::Apply(node)) => cache.update_node(&node),
        Ok(Event::Delete(node)) => cache.remove_node(&node.name_any(), now()),
        Ok(Event::Init) => {
            listed.clear();
            Vec::new()
        }
        Ok(Event::InitApply(node)) => {
            listed.insert(node.name_any());
            cache.update_node(&node)
        }
        Ok(Event::InitDone) => {
            let mut affected = Vec::new();
            for name in cache.node_names().difference(listed) {
                affected.extend(cache.remove_node(name, now()));
            }
            affected
        }
        Err(error) => {
            tracing::warn!(%error, "cannot watch simulated nodes, trying again");
            Vec::new()
        }
    }
}

/// Applies a pod watch event to the cache, and returns the affected objects. `listed` collects the pods of a relist.
fn handle_pod_event(
    cache: &mut Cache,
    listed: &mut BTreeSet<ObjectKey>,
    event: Result<Event<Pod>, watcher::Error>,
) -> Vec<ObjectKey> {
    match event {
        Ok(Event::Apply(pod)) => cache.update_pod(pod),
        Ok(Event::Delete(pod)) => cache.remove_pod(&pod_key(&pod)),
        Ok(Event::Init) => {
            listed.clear();
            Vec::new()
        }
        Ok(Event::InitApply(pod)) => {
            listed.insert(pod_key(&pod));
            cache.update_pod(pod)
        }
        Ok(Event::InitDone) => {
            let mut affected = Vec::new();
            for key in cache.pod_keys().difference(listed) {
                affected.extend(cache.remove_pod(key));
            }
            affected
        }
        Err(error) => {
            tracing::warn!(%error, "cannot watch pods of simulated nodes, trying again");
            Vec::new()
        }
    }
}
