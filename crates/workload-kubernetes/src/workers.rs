//! Tells Ray workers, through annotations on their pods, that their node is being drained, or whether a node comes for them.
//! Their own autoscaler acts on that.

use crate::cache::{Cache, DrainFacts};
use crate::drain::written;
use crate::error::explain;
use crate::map::PodFacts;
use crate::object::{self, Object};
use crate::retries::Retries;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_kube_client::status;
use ostler_model::Motive;
use ostler_model::kube::moves::{LEAVE, LEAVE_BY, NO_NODE, NODE_COMING};
use ostler_workload::{PodNews, PodNotice};
use parking_lot::Mutex;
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
        let mut messages: Vec<Message> = self.cache.drains().iter().flat_map(to_leave).collect();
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
        let pods: Api<Object> =
            Api::namespaced_with(self.client.clone(), &pod.spec.namespace, &object::PODS.resource());
        let patch = json!({"metadata": {"uid": &*pod.uid, "annotations": annotations}});
        match pods.patch(&pod.name, &PatchParams::default(), &Patch::Merge(patch)).await {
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

/// A drain by choice asks no worker whose work would suffer: it is cancelled instead.
fn to_leave(DrainFacts { node, pods, .. }: &DrainFacts) -> Vec<Message> {
    let must_leave = |pod: &&Arc<PodFacts>| {
        let Some(worker) = pod.eviction.worker.filter(|_| pod.gone_by.is_none()) else { return false };
        match node.motive {
            Motive::Saving => !worker.is_leaving && !worker.is_busy,
            Motive::Renewal => !worker.is_leaving && !worker.is_stateful,
            Motive::Order => !worker.is_leaving,
            // An earlier request, which had no deadline, may have been put off.
            Motive::Notice => !pod.knows_its_end,
        }
    };
    let why = node.drain_reason.as_deref().unwrap_or("Ostler removes the node.");
    let by = node.evict_until.filter(|_| node.is_reclaimed()).map(written);
    let annotations = json!({ LEAVE: format!("node {} is drained: {why}", node.node.id), LEAVE_BY: by });
    pods.iter().filter(must_leave).map(|pod| (pod.clone(), annotations.clone())).collect()
}

fn of_notice(notice: &PodNotice) -> Value {
    let text: String = notice.text.chars().take(TEXT_MAX).collect();
    match notice.news {
        PodNews::TriggeredScaleUp => json!({ NODE_COMING: text, NO_NODE: null }),
        PodNews::NotTriggerScaleUp => json!({ NO_NODE: text, NODE_COMING: null }),
    }
}
