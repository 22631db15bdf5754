//! The background task that evicts the pods of draining nodes.
//!
//! [`Evictor`] makes the decisions and does no I/O. This file runs it in a loop:
//!
//! 1. Pass the draining nodes from the cache to the evictor, which returns the next [`Step`]s.
//! 2. Send each step to the API server in a task of its own, so that a slow request delays no other.
//! 3. Wait for a change in the cluster, a response or a timer, and report all responses back to the evictor.

use crate::cache::Cache;
use crate::config::Config;
use crate::nodes::NodeWriter;
use crate::now;
use crate::publish::{EventMessage, EventObject, EventRecorder};
use kube::Client;
use kube::api::Api;
use ostler_drain::{ApiResponse, DrainPod, Evictor, PermittedDrains, Step};
use ostler_kube_client::{error_message, evict, retry_after, status_code};
use ostler_model::{Millis, NodeId, RemovalCause};
use ostler_workload::Eviction;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

/// How often the evictor runs during a drain if nothing wakes it. Deadlines and backoffs expire without a watch event.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The minimum time between two runs of the evictor. Each run scans all pods, so changes are handled in batches.
const PAUSE_BETWEEN_RUNS: Duration = Duration::from_millis(100);

/// Runs the eviction loop until the future is dropped.
pub(crate) async fn run(client: Client, cache: Arc<Cache>, events: EventRecorder, config: Config) {
    let executor =
        StepExecutor { nodes: NodeWriter::new(client.clone()), client, cache: cache.clone(), events };
    let mut evictor = Evictor::default();
    let mut in_flight = JoinSet::new();
    loop {
        let mut permits = cache.permits();
        let steps = next_steps(&mut evictor, &cache, &config, &mut permits);
        let is_draining = steps.is_some();

        // Some pods move without an eviction: a single replica whose replacement is started first (`surge`), and a Ray
        // worker that drains itself (`ray_workers`). Pass them to those controllers through the cache.
        let mut pods_to_move = BTreeSet::new();
        for step in steps.unwrap_or_default() {
            match step {
                Step::RequestMove { pod, .. } => {
                    pods_to_move.insert((pod.spec.namespace.clone(), pod.pod.name));
                }
                Step::Evict { ref node, .. }
                | Step::Annotate { ref node, .. }
                | Step::Cancel { ref node, .. } => {
                    // The cause is only reported, in an eviction's Event and in Ostler's history.
                    let cause = permits.nodes.get(node).copied().unwrap_or(RemovalCause::Requested);
                    in_flight.spawn(executor.clone().execute(step, cause));
                }
            }
        }
        cache.set_move_requests(pods_to_move);

        tokio::select! {
            () = cache.wake_evictor.notified() => {}
            Some(Ok((step, response))) = in_flight.join_next() => evictor.record_response(&step, response, now()),
            () = tokio::time::sleep(POLL_INTERVAL), if is_draining => {}
        }

        // Let more responses arrive, so that the next run handles them together.
        tokio::time::sleep(PAUSE_BETWEEN_RUNS).await;
        while let Some(Ok((step, response))) = in_flight.try_join_next() {
            evictor.record_response(&step, response, now());
        }
    }
}

/// Runs the evictor once on the cached state. Returns `None` if no node is draining or the cache has not synced yet.
///
/// The evictor only acts on the nodes in `permits`: the drains that the daemon's last plan allows to continue. Unless
/// [`Config::needs_permits`] is set, every draining node is added to them. The daemon always sets it.
fn next_steps(
    evictor: &mut Evictor,
    cache: &Cache,
    config: &Config,
    permits: &mut PermittedDrains,
) -> Option<Vec<Step>> {
    // Evictions depend on the readiness of other pods, so a stale cache pauses all drains except spot interruptions.
    let is_cache_fresh = cache.is_current_enough_to_evict();

    cache.read(|facts| {
        let drains = facts.drains(facts.pods.parsed.values());
        if !config.needs_permits {
            permits.nodes.extend(drains.iter().map(|drain| (drain.node.clone(), RemovalCause::Requested)));
        }

        // The evictor also runs without drains, so that it forgets the ones that have ended.
        let is_draining = !drains.is_empty();
        let steps = evictor.step(&config.drain, drains, facts, permits, is_cache_fresh, now());
        is_draining.then_some(steps)
    })?
}

/// Sends the evictor's steps to the API server. Each request in flight owns a clone.
#[derive(Clone)]
struct StepExecutor {
    client: Client,
    cache: Arc<Cache>,
    nodes: NodeWriter,
    events: EventRecorder,
}

impl StepExecutor {
    /// Sends one step, and returns it with the response. `cause` is why the step's node is being removed.
    async fn execute(self, step: Step, cause: RemovalCause) -> (Step, ApiResponse) {
        let result = match &step {
            Step::Evict { node, pod } => self.evict(node, pod, cause).await,
            Step::Annotate { node, annotations } => {
                self.nodes.update_drain_progress(node, annotations).await.inspect_err(|error| {
                    tracing::warn!(%node, %error, "cannot note the drain's progress on the node, trying again later");
                })
            }
            Step::Cancel { node, reason } => self.cancel_drain(node, reason).await,
            // `run` handles this step itself.
            Step::RequestMove { .. } => Ok(()),
        };

        let response = match result {
            Ok(()) => ApiResponse::Accepted,
            Err(error) => classify_error(&error),
        };
        (step, response)
    }

    /// Evicts a pod through the Eviction API, and counts the outcome.
    async fn evict(&self, node: &NodeId, pod: &DrainPod, cause: RemovalCause) -> Result<(), kube::Error> {
        let pods = Api::namespaced(self.client.clone(), &pod.spec.namespace);
        let result = evict(&pods, &pod.pod.name, &pod.pod.uid).await;
        match result.as_ref().map_err(status_code) {
            Ok(()) => self.report_eviction(node, pod, cause),
            // A request without a response, or for a pod that is already gone, does not count as refused.
            Err(None | Some(404 | 409)) => {}
            Err(Some(_)) => self.cache.pod_statistics().pods.evictions_refused += 1,
        }
        result
    }

    /// Records an accepted eviction for the daemon, and writes an Event on the pod.
    fn report_eviction(&self, node: &NodeId, DrainPod { pod, spec, .. }: &DrainPod, cause: RemovalCause) {
        let name = format!("{}/{}", spec.namespace, pod.name);
        let owner = pod.owner.as_ref().map(|owner| format!("{}/{}", owner.kind, owner.name));
        let text = format!(
            "Ostler evicted this pod to remove node {node} (reason: {cause}). `ostler explain pod/{name}` says more"
        );
        self.cache.pod_statistics().record_eviction(Eviction {
            at: now(),
            node: node.clone(),
            cause,
            pod: name,
            owner,
        });

        // Write the Event in the background, so that the drain does not wait for it.
        let object = EventObject::Pod {
            namespace: spec.namespace.clone(),
            name: pod.name.clone(),
            uid: pod.uid.clone(),
        };
        let events = self.events.clone();
        tokio::spawn(async move { events.record(&object, &EventMessage::normal("Evicted", text)).await });
    }

    /// Returns the node of a failed drain to service, and writes an Event with the reason.
    async fn cancel_drain(&self, node: &NodeId, reason: &str) -> Result<(), kube::Error> {
        tracing::warn!(%node, why = reason, "drain failed, the node stays");
        self.nodes.clear_drain(node).await?;

        let message = EventMessage::warning("ScaleDownFailed", format!("the node is not removed: {reason}"));
        self.events.record(&EventObject::Node(node.clone()), &message).await;
        Ok(())
    }
}

/// Converts a failed request to the response that the evictor bases its retry on.
fn classify_error(error: &kube::Error) -> ApiResponse {
    let message = detailed_message(error);
    match status_code(error) {
        // An eviction has the pod's UID as a precondition, so a conflict means that another pod has its name now.
        Some(404 | 409) => ApiResponse::Gone,
        // After a network error or a gateway error, the request may or may not have taken effect.
        None | Some(502 | 504) => ApiResponse::Lost { message },
        Some(_) => ApiResponse::Refused {
            message,
            retry_after: retry_after(error).map(|delay| Millis::secs(delay.as_secs())),
        },
    }
}

/// The most specific message of an error. For a refused eviction, only the causes name the PodDisruptionBudget.
fn detailed_message(error: &kube::Error) -> String {
    let kube::Error::Api(status) = error else { return error_message(error) };
    let causes = status.details.iter().flat_map(|details| &details.causes);
    let causes: Vec<_> = causes.map(|cause| cause.message.as_str()).filter(|text| !text.is_empty()).collect();
    if causes.is_empty() { status.message.clone() } else { causes.join("; ") }
}
