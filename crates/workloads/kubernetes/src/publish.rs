//! Reports Ostler's decisions to the cluster's users, as Events on pods and nodes and as a status ConfigMap.
//!
//! The daemon sends a [`StatusUpdate`] after each planning pass. A notice in it is a message about a pod or a node,
//! such as "triggered a scale-up". Every update repeats all notices that still apply, so the [`Publisher`] remembers
//! what it has written and skips duplicates.

use crate::config::Config;
use crate::error::request_error;
use crate::retries::Retries;
use k8s_openapi::api::core::v1::{ConfigMap, ObjectReference};
use k8s_openapi::api::events::v1::Event as KubeEvent;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use k8s_openapi::jiff;
use kube::Client;
use kube::api::{Api, Patch, PatchParams, PostParams};
use ostler_kube_client::status_code;
use ostler_model::NodeId;
use ostler_workload::{
    NodeNotice, NodeNoticeReason, PodNotice, PodNoticeReason, Severity, StatusUpdate, WorkloadError,
};
use parking_lot::Mutex;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Ostler's name as the reporter of Events and as a field manager.
const COMPONENT: &str = "ostler";
pub(crate) const STATUS_CONFIG_MAP: &str = "ostler-status";
/// The maximum number of Events for one status update. Remaining notices are written with the next update.
const EVENTS_PER_UPDATE_MAX: usize = 50;
/// A notice that still applies is written again after this time, because Kubernetes deletes Events after an hour.
const REPEAT_INTERVAL: Duration = Duration::from_secs(20 * 60);
/// A pod gets an Event with this reason at most once per [`REPEAT_INTERVAL`], even if later plans place it on another
/// node. The scheduler makes the final choice anyway.
const TRIGGERED_SCALE_UP: &str = "TriggeredScaleUp";
/// The API server limits the length of an Event's `note`.
const NOTE_BYTES_MAX: usize = 1000;
/// A ConfigMap can hold 1 MiB.
const STATUS_BYTES_MAX: usize = 500_000;

/// The object that an Event is about.
#[derive(Debug, Clone)]
pub(crate) enum EventObject {
    Pod {
        namespace: Arc<str>,
        name: Arc<str>,
        uid: Arc<str>,
    },
    Node(NodeId),
    /// The status ConfigMap, for Events about Ostler itself.
    Status,
}

/// The type, reason and text of an Event.
#[derive(Debug, Clone)]
pub(crate) struct EventMessage {
    is_warning: bool,
    reason: &'static str,
    text: String,
}

impl EventMessage {
    pub(crate) fn warning(reason: &'static str, text: String) -> Self {
        Self { is_warning: true, reason, text }
    }

    pub(crate) fn normal(reason: &'static str, text: String) -> Self {
        Self { is_warning: false, reason, text }
    }
}

/// Creates Kubernetes Events.
#[derive(Clone)]
pub(crate) struct EventRecorder {
    client: Client,
    /// The namespace of the status ConfigMap.
    namespace: String,
    /// Makes the names of Events unique.
    sequence: Arc<AtomicU64>,
}

impl EventRecorder {
    /// Creates an Event, and returns whether that has succeeded. Events are best effort, so a failure is only logged.
    pub(crate) async fn record(&self, object: &EventObject, message: &EventMessage) -> bool {
        let regarding = self.regarding(object);
        let namespace = regarding.namespace.clone().unwrap_or_else(|| "default".to_owned());
        let event = self.event(&namespace, regarding, message);
        let events: Api<KubeEvent> = Api::namespaced(self.client.clone(), &namespace);
        match events.create(&PostParams::default(), &event).await {
            Ok(_) => true,
            Err(error) => {
                tracing::debug!(%error, reason = message.reason, text = message.text, "an event could not be written");
                false
            }
        }
    }

    fn regarding(&self, object: &EventObject) -> ObjectReference {
        let reference = |kind: &str, namespace: Option<&str>, name: &str, uid: &str| ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some(kind.to_owned()),
            namespace: namespace.map(str::to_owned),
            name: Some(name.to_owned()),
            uid: Some(uid.to_owned()).filter(|uid| !uid.is_empty()),
            ..ObjectReference::default()
        };
        match object {
            EventObject::Pod { namespace, name, uid } => reference("Pod", Some(namespace), name, uid),
            // Like the kubelet, use the node's name as its UID.
            EventObject::Node(node) => reference("Node", None, node.as_str(), node.as_str()),
            EventObject::Status => reference("ConfigMap", Some(&self.namespace), STATUS_CONFIG_MAP, ""),
        }
    }

    fn event(&self, namespace: &str, regarding: ObjectReference, message: &EventMessage) -> KubeEvent {
        let at = jiff::Timestamp::now();
        let unique = self.sequence.fetch_add(1, Ordering::Relaxed);
        let name = regarding.name.as_deref().unwrap_or(COMPONENT);
        let name = format!("{}.{:x}.{unique:x}", truncate(name, 200), at.as_nanosecond());
        KubeEvent {
            metadata: ObjectMeta {
                name: Some(name),
                namespace: Some(namespace.to_owned()),
                ..ObjectMeta::default()
            },
            action: Some(message.reason.to_owned()),
            reason: Some(message.reason.to_owned()),
            note: Some(truncate(&message.text, NOTE_BYTES_MAX).to_owned()),
            type_: Some(if message.is_warning { "Warning" } else { "Normal" }.to_owned()),
            event_time: Some(MicroTime(at)),
            regarding: Some(regarding),
            reporting_controller: Some(format!("{COMPONENT}.dev/{COMPONENT}")),
            reporting_instance: Some(COMPONENT.to_owned()),
            ..KubeEvent::default()
        }
    }
}

/// Shortens a text to at most `bytes_max` bytes, at a character boundary.
pub(crate) fn truncate(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rev().find(|&n| text.is_char_boundary(n)).unwrap_or(0);
    &text[..end]
}

/// Identifies a notice across status updates.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct NoticeKey {
    /// The UID of a pod, or the name of a node.
    object_id: Arc<str>,
    reason: &'static str,
}

/// The last Event that was written for a notice.
struct SentNotice {
    text: String,
    sent_at: Instant,
}

/// An Event that is yet to be written.
struct PendingEvent {
    object: EventObject,
    message: EventMessage,
    /// `None` for a one-off Event, which needs no deduplication.
    key: Option<NoticeKey>,
}

/// A destination with its own backoff, because a missing permission, a quota or a missing namespace can block it alone.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum BackoffKey {
    /// The status ConfigMap.
    Status,
    /// The Events of one namespace.
    Events(String),
}

/// Writes the daemon's status updates to the cluster.
pub(crate) struct Publisher {
    events: EventRecorder,
    /// The highest generation (sequence number) of any update so far. An update with a lower one is outdated.
    generation: AtomicU64,
    sent_notices: Mutex<BTreeMap<NoticeKey, SentNotice>>,
    /// The text that was last written to the ConfigMap.
    last_status: tokio::sync::Mutex<Option<String>>,
    /// Whether the warning about the ConfigMap's missing namespace has been logged.
    is_namespace_missing: AtomicBool,
    retries: Mutex<Retries<BackoffKey>>,
}

impl Publisher {
    pub(crate) fn new(client: Client, config: &Config) -> Self {
        let events = EventRecorder { client, namespace: config.namespace.clone(), sequence: Arc::default() };
        Self {
            events,
            generation: AtomicU64::new(0),
            sent_notices: Mutex::default(),
            last_status: tokio::sync::Mutex::default(),
            is_namespace_missing: AtomicBool::new(false),
            retries: Mutex::default(),
        }
    }

    pub(crate) fn events(&self) -> EventRecorder {
        self.events.clone()
    }

    /// Updates the status ConfigMap, and writes the Events that have not been written yet. Ignores an update that is
    /// older than one already seen. If writing the ConfigMap fails, returns that error and writes no Event.
    pub(crate) async fn publish(&self, status: &StatusUpdate) -> Result<(), WorkloadError> {
        if status.generation < self.generation.fetch_max(status.generation, Ordering::Relaxed) {
            return Ok(());
        }
        self.write_status(&status.status_text).await?;
        for PendingEvent { object, message, key } in self.due_events(status) {
            if self.record(&object, &message).await
                && let Some(key) = key
            {
                self.sent_notices
                    .lock()
                    .insert(key, SentNotice { text: message.text, sent_at: Instant::now() });
            }
        }
        Ok(())
    }

    /// Writes an Event unless its namespace is backing off. Returns whether it was written.
    async fn record(&self, object: &EventObject, message: &EventMessage) -> bool {
        let backoff_key = self.backoff_key(object);
        if !self.retries.lock().is_due(&backoff_key) {
            return false;
        }
        let is_written = self.events.record(object, message).await;
        self.retries.lock().record(backoff_key, is_written);
        is_written
    }

    /// The backoff key for Events about this object. Nodes have no namespace, so they share the empty one.
    fn backoff_key(&self, object: &EventObject) -> BackoffKey {
        BackoffKey::Events(self.events.regarding(object).namespace.unwrap_or_default())
    }

    /// Writes the ConfigMap, unless the text is empty or unchanged, or an earlier failure is still backing off.
    async fn write_status(&self, text: &str) -> Result<(), WorkloadError> {
        let mut last = self.last_status.lock().await;
        if text.is_empty()
            || last.as_deref() == Some(text)
            || !self.retries.lock().is_due(&BackoffKey::Status)
        {
            return Ok(());
        }

        let config_maps: Api<ConfigMap> = Api::namespaced(self.events.client.clone(), &self.events.namespace);
        let map = json!({
            "apiVersion": "v1",
            "kind": "ConfigMap",
            "metadata": {"name": STATUS_CONFIG_MAP},
            "data": {"status": truncate(text, STATUS_BYTES_MAX)},
        });
        // Ask only for the metadata, so that the API server does not send the text back.
        let written = config_maps
            .patch_metadata(STATUS_CONFIG_MAP, &PatchParams::apply(COMPONENT).force(), &Patch::Apply(&map))
            .await;
        self.retries.lock().record(BackoffKey::Status, written.is_ok());
        match written {
            Ok(_) => {
                self.is_namespace_missing.store(false, Ordering::Relaxed);
                *last = Some(text.to_owned());
                Ok(())
            }
            // An apply creates a missing object, so a 404 means that the namespace is missing. Events can still be
            // written.
            Err(error) if status_code(&error) == Some(404) => {
                self.warn_of_missing_namespace();
                Ok(())
            }
            Err(error) => Err(request_error(&format!("write the ConfigMap {STATUS_CONFIG_MAP}"), &error)),
        }
    }

    /// Logs that the ConfigMap's namespace does not exist, once until a write succeeds again.
    fn warn_of_missing_namespace(&self) {
        let namespace = &self.events.namespace;
        if !self.is_namespace_missing.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "there is no namespace {namespace}, so the ConfigMap {STATUS_CONFIG_MAP} is not written: create it (kubectl create \
                 namespace {namespace}), or set `namespace` [kubernetes.namespace]"
            );
        }
    }

    /// Returns the Events to write now: the update's one-off Events, and then its new or changed notices, up to
    /// [`EVENTS_PER_UPDATE_MAX`] in all. Also forgets the sent notices and the backoffs that no longer matter.
    fn due_events(&self, status: &StatusUpdate) -> Vec<PendingEvent> {
        let mut sent_notices = self.sent_notices.lock();
        let notices: Vec<_> =
            status.pods.iter().map(pod_event).chain(status.nodes.iter().map(node_event)).collect();

        // Forget the notices that no longer apply or are due to be repeated. `TriggeredScaleUp` is remembered even
        // while it does not apply, so that a pod that drops out of one plan gets no second Event from the next.
        let current_keys: BTreeSet<_> = notices.iter().filter_map(|notice| notice.key.as_ref()).collect();
        sent_notices.retain(|key, sent| {
            (current_keys.contains(key) || key.reason == TRIGGERED_SCALE_UP)
                && sent.sent_at.elapsed() < REPEAT_INTERVAL
        });

        let mut pending = Vec::new();
        for event in &status.events {
            let text = event.text.clone();
            let message = if event.severity > Severity::Info {
                EventMessage::warning("Ostler", text)
            } else {
                EventMessage::normal("Ostler", text)
            };
            pending.push(PendingEvent { object: EventObject::Status, message, key: None });
        }
        for notice in notices {
            let sent = notice.key.as_ref().and_then(|key| sent_notices.get(key));
            let is_duplicate = sent.is_some_and(|sent| {
                sent.text == notice.message.text || notice.message.reason == TRIGGERED_SCALE_UP
            });
            if !is_duplicate {
                pending.push(notice);
            }
        }

        // Skip the namespaces that are backing off, so that they do not use up the limit.
        let backoff_keys: BTreeSet<_> = pending.iter().map(|event| self.backoff_key(&event.object)).collect();
        let mut retries = self.retries.lock();
        retries
            .retain(|backoff_key| *backoff_key == BackoffKey::Status || backoff_keys.contains(backoff_key));
        pending
            .into_iter()
            .filter(|event| retries.is_due(&self.backoff_key(&event.object)))
            .take(EVENTS_PER_UPDATE_MAX)
            .collect()
    }
}

fn pod_event(notice: &PodNotice) -> PendingEvent {
    let reason = match notice.reason {
        PodNoticeReason::TriggeredScaleUp => TRIGGERED_SCALE_UP,
        PodNoticeReason::NotTriggerScaleUp => "NotTriggerScaleUp",
    };
    PendingEvent {
        object: EventObject::Pod {
            namespace: notice.namespace.clone(),
            name: notice.name.clone(),
            uid: notice.uid.clone(),
        },
        message: EventMessage::normal(reason, notice.text.clone()),
        key: Some(NoticeKey { object_id: notice.uid.clone(), reason }),
    }
}

fn node_event(notice: &NodeNotice) -> PendingEvent {
    let message = match notice.reason {
        NodeNoticeReason::ScaleDown => EventMessage::normal("ScaleDown", notice.text.clone()),
        NodeNoticeReason::ScaleDownFailed => EventMessage::warning("ScaleDownFailed", notice.text.clone()),
    };
    let key = NoticeKey { object_id: notice.node.as_str().into(), reason: message.reason };
    PendingEvent { object: EventObject::Node(notice.node.clone()), message, key: Some(key) }
}
