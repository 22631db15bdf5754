//! What the autoscaler of the nodes says about workers: that their node will go, or whether one comes for them.
//!
//! Ostler writes that on the pods. Of other autoscalers it can be learnt only from nodes and events, which KubeRay's Role does not
//! allow to read, so everything works without them.

use crate::api::Api;
use crate::map::{Stage, Worker, quoted};
use crate::object::{Event, Pod};
use ostler_model::kube::moves::{IDLE, LEAVE, LEAVE_BY, NO_NODE, NODE_COMING, WORKER};
use ostler_model::{EndNotice, FailureClass, Timestamp};
use ostler_provider::ProviderError;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// The sources of events, each with its reasons for "a node comes" and "none does".
const SOURCES: [(&str, &str, &str); 2] = [
    ("karpenter", "Nominated", "FailedScheduling"),
    ("cluster-autoscaler", "TriggeredScaleUp", "NotTriggerScaleUp"),
];
const ASK_EVERY: Duration = Duration::from_secs(2);
/// The permission may be granted later.
const DENIED_FOR: Duration = Duration::from_secs(300);
/// Launches and terminations wait meanwhile.
const DEADLINE: Duration = Duration::from_secs(2);

/// What the node layer has said of one worker.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Told {
    /// Why it is to leave its node.
    leave: Option<String>,
    /// When that node's machine is taken away.
    leave_by: Option<Timestamp>,
    /// Karpenter removes that node. It does not say why, so this may be a spot notice.
    is_node_ending: bool,
    pub(crate) answer: Option<Answer>,
    is_idle: bool,
}

/// Whether a node comes for a pending worker, in the node layer's words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    Coming(String),
    Refused(String),
}

impl Told {
    pub(crate) fn new(pod: &Pod) -> Self {
        let text = |name| pod.annotation(name).map(quoted);
        let leave_by =
            pod.annotation(LEAVE_BY).and_then(|text| text.parse().ok()).map(ostler_kube_client::timestamp);
        let answer = text(NO_NODE).map(Answer::Refused).or_else(|| text(NODE_COMING).map(Answer::Coming));
        let is_idle = pod.annotation(WORKER) == Some(IDLE);
        Self { leave: text(LEAVE), leave_by, is_node_ending: false, answer, is_idle }
    }
}

/// The notices of the workers that are to leave, by replica. A replica ends with its first host, so one with several hosts
/// leaves only once all of them are idle, unless it is lost anyway.
pub(crate) fn notices(workers: &[Worker]) -> BTreeMap<&str, EndNotice> {
    let mut notices = BTreeMap::new();
    for worker in workers {
        let Told { leave: Some(reason), leave_by, is_node_ending, .. } = &worker.told else { continue };
        let hosts = || workers.iter().filter(|host| host.replica == worker.replica);
        let is_alone = worker.replica == worker.name || hosts().count() == 1;
        if leave_by.is_some() || is_alone || hosts().all(|host| host.told.is_idle) {
            // With a time that has passed, the worker is drained without waiting for its replacement.
            let at = Some(leave_by.unwrap_or(worker.created_at));
            let is_request = leave_by.is_none() && !is_node_ending;
            let notice = EndNotice { at, reason: reason.clone(), is_request };
            let known = notices.entry(worker.replica.as_str()).or_insert_with(|| notice.clone());
            if !is_request {
                *known = notice;
            }
        }
    }
    notices
}

/// What Karpenter and Cluster Autoscaler have said.
#[derive(Debug, Default)]
pub(crate) struct Others {
    ending_nodes: Polled<BTreeSet<String>>,
    /// By the name of the pod.
    answers: Polled<BTreeMap<String, Answer>>,
}

impl Others {
    /// Adds it to what the pods say themselves.
    pub(crate) async fn tell(&mut self, api: &dyn Api, workers: &mut [Worker]) {
        if workers.iter().any(Worker::is_up) {
            self.ending_nodes.refresh(api.ending_nodes(), "Karpenter's drains").await;
        }
        let is_unanswered =
            |worker: &Worker| matches!(worker.stage, Stage::Unscheduled(_)) && worker.told.answer.is_none();
        if workers.iter().any(is_unanswered) {
            self.answers.refresh(answers(api), "the refusals of Karpenter and Cluster Autoscaler").await;
        }
        for worker in workers {
            let node = worker.node.as_ref().filter(|node| self.ending_nodes.last.contains(*node));
            let told = &mut worker.told;
            told.is_node_ending = node.is_some();
            told.leave = told.leave.take().or(node.map(|node| format!("Karpenter removes node {node}")));
            told.answer = told.answer.take().or_else(|| self.answers.last.get(&worker.name).cloned());
        }
    }
}

/// The last event of each autoscaler counts. If one of them launches a node, the refusal of another does not matter.
async fn answers(api: &dyn Api) -> Result<BTreeMap<String, Answer>, ProviderError> {
    let mut all = BTreeMap::new();
    for (source, coming, refused) in SOURCES {
        let mut events = api.pod_events(source).await?;
        events.retain(|event| event.reason == coming || event.reason == refused);
        events
            .sort_by_key(|event| (event.last_timestamp.as_ref().map(|time| time.0), event.reason == coming));
        let last: BTreeMap<&String, &Event> =
            events.iter().map(|event| (&event.involved_object.name, event)).collect();
        for (pod, event) in last {
            let text = format!("{source}: {}", quoted(&event.message));
            if event.reason == coming {
                all.insert(pod.clone(), Answer::Coming(text));
            } else {
                all.entry(pod.clone()).or_insert(Answer::Refused(text));
            }
        }
    }
    Ok(all)
}

/// The last answer to a request that may fail or be forbidden.
#[derive(Debug, Default)]
struct Polled<T> {
    last: T,
    next: Option<Instant>,
    was_denied: bool,
}

impl<T> Polled<T> {
    async fn refresh(&mut self, request: impl Future<Output = Result<T, ProviderError>>, what: &str) {
        if self.next.is_some_and(|next| Instant::now() < next) {
            return;
        }
        let mut pause = ASK_EVERY;
        match tokio::time::timeout(DEADLINE, request).await {
            Ok(Ok(answer)) => self.last = answer,
            Ok(Err(error)) if error.class == FailureClass::Denied => {
                pause = DENIED_FOR;
                if !std::mem::replace(&mut self.was_denied, true) {
                    tracing::warn!(
                        "Ostler may not read {what}. If they matter in this cluster, apply deploy/kuberay.yaml"
                    );
                }
            }
            Ok(Err(error)) => tracing::debug!(%error, "cannot read {what}"),
            Err(_) => tracing::debug!("cannot read {what} in time"),
        }
        self.next = Some(Instant::now() + pause);
    }
}
