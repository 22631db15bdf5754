//! Writes Ostler's taints, labels and annotations on nodes.
//!
//! Taints and cordons of others are never touched; each change holds only for the node as it was read.

use crate::map::{
    self, DRAIN_BEGAN, DRAIN_PODS, DRAIN_REASON, DRAIN_RENEWAL, DRAIN_SAVING, DRAIN_TAINT, EVICT_UNTIL,
    EXCLUDED_AT, GOES_FIRST, NO_LOAD_BALANCERS, OURS,
};
use crate::now;
use crate::object::{self, Object};
use k8s_openapi::jiff;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_drain::Marks;
use ostler_kube_client::status;
use ostler_model::kube::{HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverQuestion};
use ostler_model::{Motive, NodeId, Timestamp};
use ostler_workload::{DrainCause, DrainRequest};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// A change of a node is tried so often if others change it at the same time.
const TRIES: u32 = 10;
/// Room for a sentence in an annotation.
const REASON_MAX: usize = 200;

#[derive(Debug, Clone)]
pub(crate) struct Nodes(Api<Object>);

impl Nodes {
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
    pub(crate) async fn taint(
        &self,
        node: &NodeId,
        request: &DrainRequest,
        soft_taints: &[&str],
    ) -> Result<Option<Object>, kube::Error> {
        let cause = request.cause.taint_value();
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
            let mut taints = with_closing(object, soft_taints);
            taints.push(json!({"key": DRAIN_TAINT, "value": cause, "effect": "NoSchedule"}));
            let marks = json!({
                EVICT_UNTIL: null, DRAIN_BEGAN: null, EXCLUDED_AT: null, DRAIN_PODS: null,
                DRAIN_REASON: reason, DRAIN_SAVING: saving, DRAIN_RENEWAL: renewal,
            });
            Some(json!({"metadata": {"annotations": marks}, "spec": {"taints": taints}}))
        };
        self.edit(node, change).await
    }

    /// Sets the go-mark; `false` if the taint has gone meanwhile.
    pub(crate) async fn go(&self, node: &NodeId, marks: &Marks) -> Result<Option<bool>, kube::Error> {
        let change = |object: &Object| {
            let mut patch = exclusion(object, marks);
            patch["annotations"][EVICT_UNTIL] = written(marks.until).into();
            if annotation(object, DRAIN_BEGAN).is_none() {
                patch["annotations"][DRAIN_BEGAN] = marks.began.map(written).into();
            }
            is_tainted(object).then(|| json!({ "metadata": patch }))
        };
        Ok(self.edit(node, change).await?.map(|object| is_tainted(&object)))
    }

    /// Writes the marks that change during a drain, unless that drain has ended meanwhile.
    pub(crate) async fn mark(&self, node: &NodeId, marks: &Marks) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let mut patch = exclusion(object, marks);
            patch["annotations"][DRAIN_PODS] = marks.roster.to_string().into();

            let is_same_drain = annotation(object, DRAIN_BEGAN).and_then(map::moment) == marks.began;
            (is_draining(object) && is_same_drain).then(|| json!({ "metadata": patch }))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Gives it exactly these of the taints of a closed node, unless a drain has set its own.
    pub(crate) async fn close(&self, node: &NodeId, keys: &[&str]) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let all = with_closing(object, keys);
            (all != taints(object) && !is_tainted(object)).then(|| json!({"spec": {"taints": all}}))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Writes the answer to a question of `ostler handover`, unless that has been withdrawn.
    pub(crate) async fn answer(&self, node: &NodeId, id: &str, answer: &str) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let question: HandoverQuestion =
                serde_json::from_str(annotation(object, HANDOVER_QUESTION)?).ok()?;
            let annotations = json!({ HANDOVER_ANSWER: answer });
            (question.id == id).then(|| json!({"metadata": {"annotations": annotations}}))
        };
        self.edit(node, change).await.map(drop)
    }

    /// Takes all marks of a drain away.
    pub(crate) async fn clear(&self, node: &NodeId) -> Result<(), kube::Error> {
        let change = |object: &Object| {
            let marks = [
                EVICT_UNTIL,
                DRAIN_BEGAN,
                DRAIN_PODS,
                DRAIN_REASON,
                DRAIN_SAVING,
                DRAIN_RENEWAL,
                EXCLUDED_AT,
            ];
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
                let mut taints = with_closing(object, &[]);
                taints.retain(|taint| !is_ours(taint));
                patch["spec"] = json!({ "taints": taints });
            }
            Some(patch)
        };
        self.edit(node, change).await.map(drop).inspect_err(|error| {
            tracing::warn!(%node, %error, "cannot uncordon the node, trying again later");
        })
    }
}

fn taints(object: &Object) -> Vec<Value> {
    object.value.pointer("/spec/taints").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// The node's taints, with exactly these of a closed node.
fn with_closing(object: &Object, keys: &[&str]) -> Vec<Value> {
    let mut all = taints(object);
    all.retain(|taint| {
        !map::is_closing(taint["key"].as_str().unwrap_or_default(), taint["effect"] == "PreferNoSchedule")
    });
    all.extend(keys.iter().map(|key| json!({"key": key, "effect": "PreferNoSchedule"})));
    all
}

/// The patch of the metadata that takes the node out of load balancers, if that is still to be done.
fn exclusion(object: &Object, marks: &Marks) -> Value {
    if marks.excluded_at.is_none() || label(object, NO_LOAD_BALANCERS).is_some() {
        return json!({});
    }
    json!({"labels": {NO_LOAD_BALANCERS: OURS}, "annotations": {EXCLUDED_AT: written(now())}})
}

pub(crate) fn is_draining(object: &Object) -> bool {
    is_tainted(object) && annotation(object, EVICT_UNTIL).is_some()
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
