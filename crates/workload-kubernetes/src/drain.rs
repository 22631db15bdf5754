//! Letting a node go, and taking it back. Level-driven: all that is known of a drain is on the node itself.
//!
//! 1. The node is tainted, so that no more pods come. A taint alone is a drain that is being checked;
//!    whoever finds one without going on (a crash) takes it back.
//! 2. The scheduler is given time to see it.
//! 3. What is on the node is read afresh. If it may not be moved, the taint goes again, and the answer is
//!    no.
//! 4. The go-mark says until when pods are evicted. From here on the evictor (`evict`) does the rest, also after a restart.
//!    It also takes the node out of external load balancers, unless the node is empty or will be taken away: that is done at once.
//! 5. The node counts as drained once load balancers have had their time and its volumes are detached (`map/farewell`).
//!
//! Taints and cordons of others are never touched; each change holds only for the node as it was read.

use crate::cache::Cache;
use crate::config::Config;
use crate::error::explain;
use crate::map::{
    self, DRAIN_BEGAN, DRAIN_REASON, DRAIN_RECLAIMED, DRAIN_RENEWAL, DRAIN_SAVING, DRAIN_TAINT, EVICT_UNTIL,
    EXCLUDED_AT, GOES_FIRST, NO_LOAD_BALANCERS, OURS, PodFacts,
};
use crate::now;
use crate::object::{self, Object};
use k8s_openapi::jiff;
use kube::Client;
use kube::api::{Api, ListParams, Patch, PatchParams};
use ostler_kube_client::status;
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{
    DrainRules, EvictionBlocker, HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverAnswer, HandoverQuestion, Pod,
};
use ostler_model::{Motive, NodeId, Timestamp};
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest, WorkloadError};
use serde_json::{Map, Value, json};
use std::sync::Arc;
use std::time::Duration;

/// A change of a node is tried so often if others change it at the same time.
const TRIES: u32 = 10;
/// A machine that will be taken away waits no longer than this for the scheduler to see its taint.
const RECLAIMED_SETTLE_MAX: Duration = Duration::from_secs(2);
/// Room for a sentence in an annotation.
const REASON_MAX: usize = 200;

/// Marks nodes.
#[derive(Debug, Clone)]
pub(crate) struct Marks(Api<Object>);

impl Marks {
    pub(crate) fn new(client: Client) -> Self {
        Self(Api::all_with(client, &object::NODES.resource()))
    }

    /// Changes a node to what `change` makes of it, once more if somebody else changes it meanwhile. `None`
    /// from `change`: it is well as it is. Answers the node as it was read last, `None` if it is not there.
    async fn edit(
        &self,
        node: &NodeId,
        change: impl Fn(&Object) -> Option<Value>,
    ) -> Result<Option<Object>, kube::Error> {
        let mut tried = 0;
        loop {
            let Some(object) = self.0.get_opt(node.as_str()).await? else { return Ok(None) };
            let Some(mut patch) = change(&object) else { return Ok(Some(object)) };
            patch["metadata"]["resourceVersion"] = object.value["metadata"]["resourceVersion"].clone();
            match self.0.patch(node.as_str(), &PatchParams::default(), &Patch::Merge(&patch)).await {
                Ok(_) => return Ok(Some(object)),
                Err(error) if status(&error) == Some(404) => return Ok(None),
                Err(error) if status(&error) == Some(409) && tried < TRIES => {
                    tried += 1;
                    tokio::time::sleep(Duration::from_millis(20 * u64::from(tried))).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Taints it, unless it is.
    async fn taint(&self, node: &NodeId, request: &DrainRequest) -> Result<Option<Object>, kube::Error> {
        let cause = match request.cause {
            DrainCause::Idle { .. } => "idle",
            DrainCause::Preemption | DrainCause::Saving | DrainCause::Renewal { .. } => "preemption",
            DrainCause::Reclaimed => DRAIN_RECLAIMED,
        };
        let saving = (request.cause.motive() == Motive::Saving).then_some("true");
        let renewal = match request.cause {
            DrainCause::Renewal { goes_first } => Some(if goes_first { GOES_FIRST } else { "true" }),
            _ => None,
        };
        let reason = &request.message;
        let end = (0..=REASON_MAX.min(reason.len())).rev().find(|&n| reason.is_char_boundary(n)).unwrap_or(0);
        let reason = &reason[..end];
        let change = |object: &Object| {
            if is_tainted(object) {
                return None;
            }
            let mut taints = taints(object);
            taints.push(json!({"key": DRAIN_TAINT, "value": cause, "effect": "NoSchedule"}));
            let marks = json!({
                EVICT_UNTIL: null, DRAIN_BEGAN: null, EXCLUDED_AT: null,
                DRAIN_REASON: reason, DRAIN_SAVING: saving, DRAIN_RENEWAL: renewal,
            });
            Some(json!({"metadata": {"annotations": marks}, "spec": {"taints": taints}}))
        };
        self.edit(node, change).await
    }

    /// Sets the go-mark; `false` if the taint has gone meanwhile.
    async fn go(
        &self,
        node: &NodeId,
        until: Timestamp,
        cause: DrainCause,
    ) -> Result<Option<bool>, kube::Error> {
        let leaves_at_once = matches!(cause, DrainCause::Idle { .. } | DrainCause::Reclaimed);
        let (until, began) = (written(until), written(now()));
        let change = |object: &Object| {
            let mut marks = json!({"annotations": {EVICT_UNTIL: until}});
            if annotation(object, DRAIN_BEGAN).is_none() {
                marks["annotations"][DRAIN_BEGAN] = began.clone().into();
            }
            if leaves_at_once && label(object, NO_LOAD_BALANCERS).is_none() {
                marks["labels"] = json!({ NO_LOAD_BALANCERS: OURS });
                marks["annotations"][EXCLUDED_AT] = began.clone().into();
            }
            is_tainted(object).then(|| json!({ "metadata": marks }))
        };
        Ok(self.edit(node, change).await?.map(|object| is_tainted(&object)))
    }

    /// Takes it out of load balancers, unless its drain has ended meanwhile.
    pub(crate) async fn exclude(&self, node: &NodeId) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let is_drained = is_tainted(object) && annotation(object, EVICT_UNTIL).is_some();
            let marks =
                json!({"labels": {NO_LOAD_BALANCERS: OURS}, "annotations": {EXCLUDED_AT: written(now())}});
            (is_drained && label(object, NO_LOAD_BALANCERS).is_none()).then(|| json!({ "metadata": marks }))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Gives it exactly these of the taints of a closed node.
    pub(crate) async fn close(&self, node: &NodeId, keys: &[&str]) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let mut all = taints(object);
            all.retain(|taint| {
                !map::is_closing(
                    taint["key"].as_str().unwrap_or_default(),
                    taint["effect"] == "PreferNoSchedule",
                )
            });
            all.extend(keys.iter().map(|key| json!({"key": key, "effect": "PreferNoSchedule"})));
            (all != taints(object)).then(|| json!({"spec": {"taints": all}}))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Writes the answer to a question of `ostler handover`, unless that has been withdrawn.
    pub(crate) async fn answer(&self, node: &NodeId, answer: &HandoverAnswer) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let question: HandoverQuestion =
                serde_json::from_str(annotation(object, HANDOVER_QUESTION)?).ok()?;
            let annotations = json!({ HANDOVER_ANSWER: json!(answer).to_string() });
            (question.id == answer.id).then(|| json!({"metadata": {"annotations": annotations}}))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Takes all marks of a drain away.
    pub(crate) async fn clear(&self, node: &NodeId) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let marks = [EVICT_UNTIL, DRAIN_BEGAN, DRAIN_REASON, DRAIN_SAVING, DRAIN_RENEWAL, EXCLUDED_AT];
            let marked = marks.iter().any(|mark| annotation(object, mark).is_some());
            let unbalanced = label(object, NO_LOAD_BALANCERS) == Some(OURS);
            if !marked && !unbalanced && !is_tainted(object) {
                return None;
            }
            let marks: Map<_, _> = marks.map(|mark| (mark.to_owned(), Value::Null)).into_iter().collect();
            let mut patch = json!({"metadata": {"annotations": marks}});
            if unbalanced {
                patch["metadata"]["labels"] = json!({ NO_LOAD_BALANCERS: null });
            }
            if is_tainted(object) {
                let mut taints = taints(object);
                taints.retain(|taint| !is_ours(taint));
                patch["spec"] = json!({ "taints": taints });
            }
            Some(patch)
        };
        self.edit(node, change).await.map(drop)
    }
}

fn taints(object: &Object) -> Vec<Value> {
    object.value.pointer("/spec/taints").and_then(Value::as_array).cloned().unwrap_or_default()
}

fn is_ours(taint: &Value) -> bool {
    taint.get("key").and_then(Value::as_str) == Some(DRAIN_TAINT)
}

fn is_tainted(object: &Object) -> bool {
    taints(object).iter().any(is_ours)
}

fn annotation<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.value.get("metadata")?.get("annotations")?.get(name)?.as_str()
}

fn label<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.value.get("metadata")?.get("labels")?.get(name)?.as_str()
}

/// RFC 3339.
pub(crate) fn written(at: Timestamp) -> String {
    let at = i64::try_from(at.0).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    at.unwrap_or(jiff::Timestamp::MAX).to_string()
}

/// Drains, as they are asked for.
#[derive(Debug)]
pub(crate) struct Drains {
    marks: Marks,
    pods: Api<Object>,
    cache: Arc<Cache>,
    rules: Rules,
    settle: Duration,
    timeout: Duration,
}

impl Drains {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, config: &Config) -> Self {
        Self {
            pods: Api::all_with(client.clone(), &object::PODS.resource()),
            marks: Marks::new(client),
            cache,
            rules: Rules::of(config),
            settle: config.settle,
            timeout: config.drain_timeout,
        }
    }

    /// See the module.
    pub(crate) async fn drain(
        &self,
        node: &NodeId,
        request: &DrainRequest,
    ) -> Result<DrainAnswer, WorkloadError> {
        let failed = |error: kube::Error| explain(&format!("taint node {node}"), &error);
        let Some(before) = self.marks.taint(node, request).await.map_err(failed)? else {
            return Ok(DrainAnswer::Accepted);
        };
        if is_tainted(&before) && annotation(&before, EVICT_UNTIL).is_some() {
            // It is on its way already; only another time may be told.
            if let Some(until) = request.deadline {
                self.marks.go(node, until, request.cause).await.map_err(failed)?;
            }
            return Ok(DrainAnswer::Accepted);
        }
        let settle = match request.cause {
            DrainCause::Reclaimed => self.settle.min(RECLAIMED_SETTLE_MAX),
            _ => self.settle,
        };
        tokio::time::sleep(settle).await;
        if let Some(why) = self.objection(node, request.cause).await? {
            self.marks.clear(node).await.map_err(failed)?;
            return Ok(DrainAnswer::Rejected(why));
        }
        let until = request.deadline.unwrap_or_else(|| {
            Timestamp(now().0.saturating_add(u64::try_from(self.timeout.as_millis()).unwrap_or(u64::MAX)))
        });
        match self.marks.go(node, until, request.cause).await.map_err(failed)? {
            Some(false) => Ok(DrainAnswer::Rejected(format!("the drain of node {node} was cancelled"))),
            Some(true) | None => {
                self.cache.for_evictor.notify_one();
                Ok(DrainAnswer::Accepted)
            }
        }
    }

    /// Takes a drain back.
    pub(crate) async fn undrain(&self, node: &NodeId) -> Result<(), WorkloadError> {
        self.marks.clear(node).await.map_err(|error| explain(&format!("untaint node {node}"), &error))
    }

    /// Why the node must stay, by what the API server says now.
    async fn objection(&self, node: &NodeId, cause: DrainCause) -> Result<Option<String>, WorkloadError> {
        if cause == DrainCause::Reclaimed {
            return Ok(None);
        }
        let on_it = ListParams::default().fields(&format!("spec.nodeName={node}"));
        let list = self
            .pods
            .list(&on_it)
            .await
            .map_err(|error| explain(&format!("list the pods of node {node}"), &error))?;
        let at = now();
        for object in list.items {
            let (namespace, name) = object.key();
            let mut pod = match map::pod(object.value, self.cache.release()) {
                Ok(None) => continue,
                Ok(Some(pod)) => pod,
                Err(why) => return Ok(Some(format!("pod {namespace}/{name} cannot be read: {why}"))),
            };
            let idle = matches!(cause, DrainCause::Idle { .. });
            if idle && plain(&pod).is_movable() {
                return Ok(Some(format!("pod {namespace}/{name} was placed on it")));
            }
            pod.eviction.surge = self.cache.read(|facts| facts.surge_of(&pod, Surge::Impossible)).flatten();
            if let Some(blocker) = self.rules.for_motive(cause.motive()).blocker(&pod, at) {
                return Ok(Some(format!("pod {namespace}/{name} cannot be evicted: {blocker}")));
            }
        }
        Ok(None)
    }
}

/// Which pods may be evicted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Rules {
    pub(crate) drain: DrainRules,
    expendable_below: i32,
}

impl Rules {
    pub(crate) const fn of(config: &Config) -> Self {
        Self { drain: config.rules, expendable_below: config.expendable_below }
    }

    pub(crate) const fn for_motive(self, motive: Motive) -> Self {
        Self { drain: self.drain.for_motive(motive), ..self }
    }

    pub(crate) fn is_expendable(&self, pod: &PodFacts) -> bool {
        pod.spec.priority < self.expendable_below
    }

    pub(crate) fn blocker(&self, pod: &PodFacts, at: Timestamp) -> Option<EvictionBlocker> {
        plain(pod).eviction_blocker(&self.drain.for_priority(pod.spec.priority, self.expendable_below), at)
    }
}

/// As far as a drain cares.
pub(crate) fn plain(pod: &PodFacts) -> Pod {
    Pod {
        name: pod.name.clone(),
        uid: pod.uid.clone(),
        spec: 0,
        node: pod.node.clone(),
        nominated: None,
        created_at: pod.created_at,
        terminating: pod.gone_by.is_some(),
        ignored: None,
        owner: pod.owner.clone(),
        eviction: pod.eviction.clone(),
    }
}
