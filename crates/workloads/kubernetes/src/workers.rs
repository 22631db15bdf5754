//! Tells Ray workers, through annotations on their pods, that their node is being drained, or whether a node comes for them.
//! Their own autoscaler acts on that.

use crate::cache::Cache;
use crate::error::explain;
use crate::map::{Facts, Key, PodFacts};
use crate::nodes::written;
use crate::retries::Retries;
use kube::Client;
use kube::api::{Patch, PatchParams};
use ostler_kube_client::{annotate_pod, status};
use ostler_model::kube::moves::{LEAVE, LEAVE_BY, NO_NODE, NODE_COMING};
use ostler_workload::{PodNews, PodNotice};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// At most 20 pods are annotated in a second.
const BETWEEN_WRITES: Duration = Duration::from_millis(50);
/// After so many writes the list is made anew, so that a drain does not wait behind pending workers.
const WRITES_IN_A_ROUND: usize = 40;
/// The watch has shown a round's writes by then.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_millis(500);
/// Room for the reasons of many pools.
const TEXT_MAX: usize = 1000;

/// A pod, and the annotations that it lacks.
type Message = (Arc<PodFacts>, Value);

pub(crate) struct Workers {
    client: Client,
    cache: Arc<Cache>,
    pending: Mutex<Vec<PodNotice>>,
    warning: Mutex<Option<String>>,
}

impl Workers {
    pub(crate) fn new(client: Client, cache: Arc<Cache>) -> Self {
        Self { client, cache, pending: Mutex::default(), warning: Mutex::default() }
    }

    /// What the last plan says of pending pods.
    pub(crate) fn plan(&self, notices: &[PodNotice]) {
        let mut pending = self.pending.lock();
        if *pending != notices {
            *pending = notices.to_vec();
            self.cache.for_workers.notify_one();
        }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.lock().clone()
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut retries = Retries::default();
        loop {
            retries.wait(&self.cache.for_workers).await;
            self.round(&mut retries).await;
            if retries.is_empty() {
                *self.warning.lock() = None;
            }
            tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        }
    }

    /// One pod that cannot be annotated does not hold up the others.
    async fn round(&self, retries: &mut Retries<Arc<str>>) {
        let asked = self.cache.asked_to_leave();
        let mut messages = self
            .cache
            .read(|facts| asked.iter().filter_map(|pod| to_leave(facts, pod)).collect::<Vec<_>>())
            .unwrap_or_default();
        messages.extend(self.to_pending());
        let pods: BTreeSet<&Arc<str>> = messages.iter().map(|(pod, _)| &pod.uid).collect();
        retries.retain(|uid| pods.contains(uid));
        messages.retain(|(pod, _)| retries.is_due(&pod.uid));
        if messages.len() > WRITES_IN_A_ROUND {
            self.cache.for_workers.notify_one();
        }

        for (pod, annotations) in messages.into_iter().take(WRITES_IN_A_ROUND) {
            let written = self.annotate(&pod, annotations).await;
            retries.note(pod.uid.clone(), written.is_ok());
            if let Err(why) = written {
                self.warn(&why);
            }
            tokio::time::sleep(BETWEEN_WRITES).await;
        }
    }

    fn warn(&self, why: &str) {
        let warning = format!("Ray workers learn nothing of drains and refusals: {why}");
        if self.warning.lock().replace(warning.clone()).is_none() {
            tracing::warn!("{warning}");
        }
    }

    fn to_pending(&self) -> Vec<Message> {
        let pending = self.pending.lock();
        let messages = self.cache.read(|facts| {
            let message = |notice: &PodNotice| {
                let pod = facts.pods.get(&notice.namespace, &notice.name)?;
                let listens = pod.uid == notice.uid && pod.eviction.worker.is_some() && pod.node.is_none();
                (listens && pod.told != Some(notice.news)).then(|| (pod.clone(), of_notice(notice)))
            };
            pending.iter().filter_map(message).collect()
        });
        messages.unwrap_or_default()
    }

    async fn annotate(&self, pod: &PodFacts, annotations: Value) -> Result<(), String> {
        let params = PatchParams::default();
        let patch = json!({"metadata": {"uid": &*pod.uid, "annotations": annotations}});
        match annotate_pod::<IgnoredAny>(
            &self.client,
            &pod.spec.namespace,
            &pod.name,
            &params,
            &Patch::Merge(patch),
        )
        .await
        {
            Ok(_) => {}
            Err(error) if matches!(status(&error), Some(404 | 409)) => {}
            Err(error) => {
                return Err(
                    explain(&format!("annotate pod {}/{}", pod.spec.namespace, pod.name), &error).to_string()
                );
            }
        }
        Ok(())
    }
}

/// Returns what a pod that is asked to leave has yet to be told, if it is a Ray worker.
fn to_leave(facts: &Facts, pod: &Key) -> Option<Message> {
    let pod = facts.pods.good.get(pod)?;
    let node = facts.nodes.get("", pod.node.as_ref()?.as_str())?;
    let by = node.drain.as_ref()?.machine_ends_at().map(written);
    if pod.eviction.worker?.is_leaving && (by.is_none() || pod.knows_its_end) {
        return None;
    }

    let why = node.drain_reason.as_deref().unwrap_or("Ostler removes the node.");
    Some((pod.clone(), json!({ LEAVE: format!("node {} is drained: {why}", node.node.id), LEAVE_BY: by })))
}

fn of_notice(notice: &PodNotice) -> Value {
    let text: String = notice.text.chars().take(TEXT_MAX).collect();
    match notice.news {
        PodNews::TriggeredScaleUp => json!({ NODE_COMING: text, NO_NODE: null }),
        PodNews::NotTriggerScaleUp => json!({ NO_NODE: text, NODE_COMING: null }),
    }
}
