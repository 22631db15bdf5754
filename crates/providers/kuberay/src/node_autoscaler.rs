//! Signals from the node autoscaler (Ostler, Karpenter or Cluster Autoscaler) about Ray workers: that a worker's node
//! is being removed, or whether a node is being launched for a pending worker.
//!
//! When Ostler is the node autoscaler, it writes these signals as pod annotations. For Karpenter and Cluster
//! Autoscaler, they are read from nodes and events. KubeRay's default Role does not permit that, so those signals are
//! optional.
//!
//! A worker whose node is being removed gets a [`TerminationNotice`], which makes Ostler drain it in Ray. A *replica*
//! is one worker pod or, in a group with `numOfHosts` above 1, several pods (*hosts*) that are only removed together.

use crate::api::Api;
use crate::object::{Event, Pod};
use crate::workers::{Worker, WorkerPhase, inline_message};
use ostler_model::kube::moves::{IDLE, LEAVE, LEAVE_BY, NO_NODE, NODE_STARTING, WORKER};
use ostler_model::{FailureClass, TerminationNotice, Timestamp};
use ostler_provider::ProviderError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A node autoscaler that reports on pending pods through events.
struct EventSource {
    /// The `source.component` of its events.
    component: &'static str,
    /// The event reason which means that a node is being launched for the pod.
    launching_reason: &'static str,
    /// The event reason which means that no node will be launched for the pod.
    refused_reason: &'static str,
}

const EVENT_SOURCES: [EventSource; 2] = [
    EventSource { component: "karpenter", launching_reason: "Nominated", refused_reason: "FailedScheduling" },
    EventSource {
        component: "cluster-autoscaler",
        launching_reason: "TriggeredScaleUp",
        refused_reason: "NotTriggerScaleUp",
    },
];
/// The minimum time between two reads of the nodes, and between two reads of the events.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The delay after a forbidden read. The read is retried, since the permission may be granted later.
const RETRY_AFTER_DENIAL: Duration = Duration::from_secs(300);
/// The timeout of a read. It is short, because the read delays launches and terminations.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// What the node autoscaler has reported about one worker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeSignals {
    /// Why the worker should leave its node. `None` if the node is not being drained.
    leave_reason: Option<String>,
    /// When the node's machine will be reclaimed, if there is a deadline.
    leave_by: Option<Timestamp>,
    /// Whether Karpenter is removing the node. Karpenter gives no reason, so the cause may be a spot interruption.
    is_node_terminating: bool,
    /// For a pending worker, the node autoscaler's decision. `None` if none was reported.
    pub(crate) scale_up: Option<ScaleUpStatus>,
    /// Whether the pod is annotated as an idle worker.
    is_idle: bool,
}

/// Whether a node is being launched for a pending worker, with the node autoscaler's message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ScaleUpStatus {
    Launching(String),
    Refused(String),
}

impl NodeSignals {
    /// Reads the signals that Ostler has written as annotations of the pod.
    pub(crate) fn from_pod(pod: &Pod) -> Self {
        let scale_up = match pod.annotation(NO_NODE) {
            Some(reason) => Some(ScaleUpStatus::Refused(inline_message(reason))),
            None => pod.annotation(NODE_STARTING).map(|node| ScaleUpStatus::Launching(inline_message(node))),
        };
        Self {
            leave_reason: pod.annotation(LEAVE).map(inline_message),
            leave_by: pod
                .annotation(LEAVE_BY)
                .and_then(|text| text.parse().ok())
                .map(ostler_kube_client::timestamp),
            is_node_terminating: false,
            scale_up,
            is_idle: pod.annotation(WORKER) == Some(IDLE),
        }
    }
}

/// Returns, by replica name, a termination notice for each replica that should leave its node.
pub(crate) fn termination_notices(workers: &[Worker]) -> BTreeMap<&str, TerminationNotice> {
    let mut notices = BTreeMap::new();
    for worker in workers {
        let NodeSignals { leave_reason: Some(reason), leave_by, is_node_terminating, .. } = &worker.signals
        else {
            continue;
        };

        // Removing one host removes its whole replica. A multi-host replica therefore leaves only once all of its hosts
        // are idle, unless a deadline means that it is lost anyway.
        let hosts = || workers.iter().filter(|host| host.replica == worker.replica);
        // A worker that belongs to no multi-host replica has its pod's name as its replica name.
        let is_single_host = worker.replica == worker.name || hosts().count() == 1;
        let may_leave = leave_by.is_some() || is_single_host || hosts().all(|host| host.signals.is_idle);
        if !may_leave {
            continue;
        }

        // Without a deadline, use a time in the past, so that the worker is drained at once. With `at: None`, the drain
        // would first wait for the worker's replacement.
        let at = Some(leave_by.unwrap_or(worker.created_at));
        let is_advisory = leave_by.is_none() && !is_node_terminating;
        let notice = TerminationNotice { at, reason: reason.clone(), is_request: is_advisory };

        // An advisory notice will not be enforced, so it never overrides the notice of another host of the replica.
        if is_advisory {
            notices.entry(worker.replica.as_str()).or_insert(notice);
        } else {
            notices.insert(worker.replica.as_str(), notice);
        }
    }
    notices
}

/// The cached signals of Karpenter and Cluster Autoscaler.
#[derive(Debug, Default)]
pub(crate) struct ExternalAutoscalers {
    /// The names of the nodes that Karpenter is removing.
    terminating_nodes: Polled<BTreeSet<String>>,
    /// The scale-up status of pending pods, by pod name.
    scale_ups: Polled<BTreeMap<String, ScaleUpStatus>>,
}

impl ExternalAutoscalers {
    /// Refreshes the cache, and adds its signals to the workers. A pod's own annotations take precedence.
    pub(crate) async fn add_signals(&mut self, api: &dyn Api, workers: &mut [Worker]) {
        // Skip each read if it cannot affect any worker.
        if workers.iter().any(Worker::is_up) {
            self.terminating_nodes.refresh(api.terminating_nodes(), "Karpenter's drains").await;
        }
        let needs_status = |worker: &Worker| {
            matches!(worker.phase, WorkerPhase::Unscheduled(_)) && worker.signals.scale_up.is_none()
        };
        if workers.iter().any(needs_status) {
            self.scale_ups
                .refresh(read_scale_ups(api), "the refusals of Karpenter and Cluster Autoscaler")
                .await;
        }

        for worker in workers {
            let signals = &mut worker.signals;
            let terminating_node =
                worker.node.as_ref().filter(|node| self.terminating_nodes.value.contains(*node));
            signals.is_node_terminating = terminating_node.is_some();
            if signals.leave_reason.is_none() {
                signals.leave_reason = terminating_node.map(|node| format!("Karpenter removes node {node}"));
            }
            if signals.scale_up.is_none() {
                signals.scale_up = self.scale_ups.value.get(&worker.name).cloned();
            }
        }
    }
}

/// Reads the scale-up status of pending pods from the events of the node autoscalers. The keys are pod names.
async fn read_scale_ups(api: &dyn Api) -> Result<BTreeMap<String, ScaleUpStatus>, ProviderError> {
    let mut statuses = BTreeMap::new();
    for EventSource { component, launching_reason, refused_reason } in EVENT_SOURCES {
        // Use each autoscaler's latest event for a pod. On a tie, a launch wins over a refusal.
        let mut events = api.pod_events(component).await?;
        events.retain(|event| event.reason == launching_reason || event.reason == refused_reason);
        events.sort_by_key(|event| {
            (event.last_timestamp.as_ref().map(|time| time.0), event.reason == launching_reason)
        });
        let latest_by_pod: BTreeMap<&String, &Event> =
            events.iter().map(|event| (&event.involved_object.name, event)).collect();

        // If one autoscaler launches a node, the refusal of another does not matter.
        for (pod, event) in latest_by_pod {
            let text = format!("{component}: {}", inline_message(&event.message));
            if event.reason == launching_reason {
                statuses.insert(pod.clone(), ScaleUpStatus::Launching(text));
            } else {
                statuses.entry(pod.clone()).or_insert(ScaleUpStatus::Refused(text));
            }
        }
    }
    Ok(statuses)
}

/// The cached result of an optional, rate-limited read that may fail or be forbidden.
#[derive(Debug, Default)]
struct Polled<T> {
    /// The result of the last successful read, or the default.
    value: T,
    /// The earliest time for the next read. `None` before the first one.
    next_read_at: Option<Instant>,
    /// Whether a denied read was logged already. The warning is logged only once.
    has_warned: bool,
}

impl<T> Polled<T> {
    /// Awaits `request` if a read is due, and keeps the old value if it fails. `subject` names the data in log
    /// messages.
    async fn refresh(&mut self, request: impl Future<Output = Result<T, ProviderError>>, subject: &str) {
        if self.next_read_at.is_some_and(|next| Instant::now() < next) {
            return;
        }

        let mut delay = POLL_INTERVAL;
        match tokio::time::timeout(REQUEST_TIMEOUT, request).await {
            Ok(Ok(value)) => self.value = value,
            Ok(Err(error)) if error.class == FailureClass::Denied => {
                delay = RETRY_AFTER_DENIAL;
                if !self.has_warned {
                    self.has_warned = true;
                    tracing::warn!(
                        "Ostler may not read {subject}. If they matter in this cluster, apply deploy/kuberay.yaml"
                    );
                }
            }
            Ok(Err(error)) => tracing::debug!(%error, "cannot read {subject}"),
            Err(_) => tracing::debug!("cannot read {subject} in time"),
        }
        self.next_read_at = Some(Instant::now() + delay);
    }
}
