//! The background task that notifies Ray workers through annotations on their pods. The autoscaler of the Ray cluster,
//! which may be another process, reads the annotations and acts on them.
//!
//! Each pass collects the annotations that are missing from the cached pods, and writes them in this order:
//!
//! 1. A worker that a drain wants to move gets [`LEAVE`], which asks Ray to drain it. After a spot interruption notice
//!    it also gets [`LEAVE_BY`], the time at which its machine will be reclaimed.
//! 2. A pending worker gets [`NODE_STARTING`] if a node is being launched for it, or [`NO_NODE`] if none is.

use crate::cache::Cache;
use crate::error::request_error;
use crate::map::{Facts, Key, PodFacts};
use crate::nodes::format_time;
use crate::retries::Retries;
use kube::Client;
use kube::api::{Patch, PatchParams};
use ostler_kube_client::{annotate_pod, status_code};
use ostler_model::kube::moves::{LEAVE, LEAVE_BY, NO_NODE, NODE_STARTING};
use ostler_workload::{PodNotice, PodNoticeReason};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Limits the writes to 20 a second.
const PAUSE_BETWEEN_WRITES: Duration = Duration::from_millis(50);
/// The maximum number of writes in one pass, so that a new drain does not wait behind many pending workers.
const WRITES_PER_PASS_MAX: usize = 40;
/// Gives the watch time to show the writes of a pass, so that the next pass does not repeat them.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_millis(500);
/// The maximum number of characters in a pending worker's annotation. The text can list a reason for each pool.
const NOTICE_CHARS_MAX: usize = 1000;

/// Annotations that must be written on a worker's pod.
struct PodUpdate {
    pod: Arc<PodFacts>,
    /// A JSON merge patch of the annotations, in which `null` removes one.
    annotations: Value,
}

/// Keeps the annotations of Ray worker pods up to date with the node drains, and with the last plan: the daemon's
/// latest scaling decisions.
pub(crate) struct WorkerNotifier {
    client: Client,
    cache: Arc<Cache>,
    /// What the last plan has decided for each pending pod, whether or not it is a Ray worker.
    pod_notices: Mutex<Vec<PodNotice>>,
    /// The last write error, for as long as any pod is waiting for a retry.
    warning: Mutex<Option<String>>,
}

impl WorkerNotifier {
    pub(crate) fn new(client: Client, cache: Arc<Cache>) -> Self {
        Self { client, cache, pod_notices: Mutex::default(), warning: Mutex::default() }
    }

    /// Stores a new plan's decisions about pending pods, and wakes the task if they have changed.
    pub(crate) fn set_pod_notices(&self, notices: &[PodNotice]) {
        let mut stored = self.pod_notices.lock();
        if *stored != notices {
            *stored = notices.to_vec();
            self.cache.wake_workers.notify_one();
        }
    }

    /// A warning for `ostler status` if some workers cannot be annotated.
    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.lock().clone()
    }

    /// Runs the reconciliation loop until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut retries = Retries::default();
        loop {
            retries.wait(&self.cache.wake_workers).await;
            self.reconcile(&mut retries).await;
            if retries.is_empty() {
                *self.warning.lock() = None;
            }
            tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        }
    }

    /// Runs one pass. `retries` is keyed by pod UID, so a pod that cannot be annotated does not delay the others.
    async fn reconcile(&self, retries: &mut Retries<Arc<str>>) {
        let mut updates = self.draining_worker_updates();
        updates.extend(self.pending_worker_updates());

        let uids_to_update: BTreeSet<&Arc<str>> = updates.iter().map(|update| &update.pod.uid).collect();
        retries.retain(|uid| uids_to_update.contains(uid));
        updates.retain(|update| retries.is_due(&update.pod.uid));

        // Schedule another pass for the updates that do not fit into this one.
        if updates.len() > WRITES_PER_PASS_MAX {
            self.cache.wake_workers.notify_one();
        }

        for PodUpdate { pod, annotations } in updates.into_iter().take(WRITES_PER_PASS_MAX) {
            let result = self.annotate(&pod, annotations).await;
            retries.record(pod.uid.clone(), result.is_ok());
            if let Err(error) = result {
                self.set_warning(&error);
            }
            tokio::time::sleep(PAUSE_BETWEEN_WRITES).await;
        }
    }

    /// Stores a write error as the warning. Only the first error of a series is logged.
    fn set_warning(&self, error: &str) {
        let warning = format!("Ray workers learn nothing of drains and refusals: {error}");
        let previous = self.warning.lock().replace(warning.clone());
        if previous.is_none() {
            tracing::warn!("{warning}");
        }
    }

    /// The missing annotations of the workers that a drain wants to move.
    fn draining_worker_updates(&self) -> Vec<PodUpdate> {
        let pods_to_move = self.cache.move_requests();
        self.cache
            .read(|facts| pods_to_move.iter().filter_map(|key| draining_worker_update(facts, key)).collect())
            .unwrap_or_default()
    }

    /// The missing annotations of pending workers.
    fn pending_worker_updates(&self) -> Vec<PodUpdate> {
        let notices = self.pod_notices.lock();
        self.cache
            .read(|facts| notices.iter().filter_map(|notice| pending_worker_update(facts, notice)).collect())
            .unwrap_or_default()
    }

    /// Patches a pod's annotations. The UID in the patch protects a newer pod of the same name.
    async fn annotate(&self, pod: &PodFacts, annotations: Value) -> Result<(), String> {
        let params = PatchParams::default();
        let patch = Patch::Merge(json!({"metadata": {"uid": &*pod.uid, "annotations": annotations}}));
        match annotate_pod::<IgnoredAny>(&self.client, &pod.spec.namespace, &pod.name, &params, &patch).await
        {
            Ok(_) => Ok(()),
            // The pod was deleted or changed meanwhile. A later pass sees its new state.
            Err(error) if matches!(status_code(&error), Some(404 | 409)) => Ok(()),
            Err(error) => {
                Err(request_error(&format!("annotate pod {}/{}", pod.spec.namespace, pod.name), &error)
                    .to_string())
            }
        }
    }
}

/// The annotations that request a worker to leave its draining node. `None` if the pod is not a Ray worker on a
/// draining node, or already has them.
fn draining_worker_update(facts: &Facts, key: &Key) -> Option<PodUpdate> {
    let pod = facts.pods.parsed.get(key)?;
    let node = facts.nodes.get("", pod.node.as_ref()?.as_str())?;
    let deadline = node.drain.as_ref()?.interruption_at().map(format_time);

    // A worker that is already draining is annotated again only to add the deadline of an interruption.
    let needs_deadline = deadline.is_some() && !pod.has_leave_deadline;
    let ray_worker = pod.eviction.ray_worker?;
    if ray_worker.is_draining && !needs_deadline {
        return None;
    }

    let reason = node.drain_reason.as_deref().unwrap_or("Ostler removes the node.");
    let annotations =
        json!({ LEAVE: format!("node {} is drained: {reason}", node.node.id), LEAVE_BY: deadline });
    Some(PodUpdate { pod: pod.clone(), annotations })
}

/// The annotations that report whether a node is being launched for a pending worker. `None` if the pod is not a
/// pending Ray worker, or already has this outcome. A change of only the text is not written.
fn pending_worker_update(facts: &Facts, notice: &PodNotice) -> Option<PodUpdate> {
    let pod = facts.pods.get(&notice.namespace, &notice.name)?;
    let is_pending_worker = pod.uid == notice.uid && pod.eviction.ray_worker.is_some() && pod.node.is_none();
    if !is_pending_worker || pod.scale_up_notice == Some(notice.reason) {
        return None;
    }

    let text: String = notice.text.chars().take(NOTICE_CHARS_MAX).collect();
    let annotations = match notice.reason {
        PodNoticeReason::TriggeredScaleUp => json!({ NODE_STARTING: text, NO_NODE: null }),
        PodNoticeReason::NotTriggerScaleUp => json!({ NO_NODE: text, NODE_STARTING: null }),
    };
    Some(PodUpdate { pod: pod.clone(), annotations })
}
