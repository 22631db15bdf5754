//! Writes Ostler's taints, labels and annotations on nodes.
//!
//! Taints and cordons that others have set are left unchanged. Every patch carries the `resourceVersion` of the node as
//! it was read, so it cannot overwrite a concurrent change.

use crate::map::{
    self, DRAIN_BEGAN, DRAIN_FIRST, DRAIN_PODS, DRAIN_REASON, DRAIN_RENEWAL, DRAIN_SAVING, DRAIN_TAINT,
    EVICT_UNTIL, EXCLUDED_AT, NO_LOAD_BALANCERS, SET_BY_OSTLER,
};
use crate::now;
use crate::object::{self, Object};
use crate::publish::truncate;
use k8s_openapi::jiff;
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_drain::DrainAnnotations;
use ostler_kube_client::status_code;
use ostler_model::kube::{HANDOVER_REQUEST, HANDOVER_RESPONSE, HandoverRequest};
use ostler_model::{DrainMotive, NodeId, Timestamp};
use ostler_workload::{DrainCause, DrainRequest};
use serde_json::{Map, Value, json};
use std::time::Duration;

/// How many times a patch is retried after a conflict with another writer.
const CONFLICT_RETRIES_MAX: u32 = 10;
/// The maximum length of the annotation [`DRAIN_REASON`].
const REASON_BYTES_MAX: usize = 200;
/// The annotations that a drain may leave on its node.
const DRAIN_ANNOTATIONS: [&str; 7] =
    [EVICT_UNTIL, DRAIN_BEGAN, DRAIN_PODS, DRAIN_REASON, DRAIN_SAVING, DRAIN_RENEWAL, EXCLUDED_AT];

/// The result of [`NodeWriter::set_eviction_deadline`].
pub(crate) enum StartOutcome {
    Started,
    /// Nothing was written, because the drain taint has been removed in the meantime.
    TaintRemoved,
    NodeDeleted,
}

/// A client for changing Node objects.
#[derive(Debug, Clone)]
pub(crate) struct NodeWriter(Api<Object>);

impl NodeWriter {
    pub(crate) fn new(client: Client) -> Self {
        Self(Api::all_with(client, &object::NODES.resource()))
    }

    /// Reads a node and applies the merge patch that `make_patch` returns for it, if any. Starts over after a conflict.
    /// Returns the node as it was before the patch, or `None` if it does not exist.
    async fn update(
        &self,
        node: &NodeId,
        make_patch: impl Fn(&Object) -> Option<Value>,
    ) -> Result<Option<Object>, kube::Error> {
        let mut conflicts = 0;
        loop {
            let Some(object) = self.0.get_opt(node.as_str()).await? else { return Ok(None) };
            let Some(mut patch) = make_patch(&object) else { return Ok(Some(object)) };
            patch["metadata"]["resourceVersion"] = object.value["metadata"]["resourceVersion"].clone();

            match self.0.patch(node.as_str(), &PatchParams::default(), &Patch::Merge(&patch)).await {
                Ok(_) => return Ok(Some(object)),
                Err(error) if status_code(&error) == Some(404) => return Ok(None),
                Err(error) if status_code(&error) == Some(409) && conflicts < CONFLICT_RETRIES_MAX => {
                    conflicts += 1;
                    tokio::time::sleep(Duration::from_millis(20 * u64::from(conflicts))).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Adds the `NoSchedule` drain taint and the annotations that say why the node is drained. Ostler's
    /// `PreferNoSchedule` taints are replaced with those whose keys are `soft_taints`. Writes nothing if the node
    /// already has the drain taint. Returns the node as it was before, or `None` if it does not exist.
    pub(crate) async fn add_drain_taint(
        &self,
        node: &NodeId,
        request: &DrainRequest,
        soft_taints: &[&str],
    ) -> Result<Option<Object>, kube::Error> {
        let cause = request.cause.taint_value();
        // Record whether the drain is a consolidation (`saving`), or replaces an expired or outdated node (`renewal`),
        // so that it continues by the same rules after a restart.
        let saving = if request.cause.motive() == DrainMotive::Saving { Some("true") } else { None };
        let renewal = match request.cause {
            // `drain_first` is the pool's setting to drain a node before its replacement is launched.
            DrainCause::Renewal { drain_first: true } => Some(DRAIN_FIRST),
            DrainCause::Renewal { drain_first: false } => Some("true"),
            _ => None,
        };
        let reason = truncate(&request.message, REASON_BYTES_MAX);

        let make_patch = |object: &Object| {
            if has_drain_taint(object) {
                return None;
            }
            let mut taints = replace_closing_taints(object, soft_taints);
            taints.push(json!({"key": DRAIN_TAINT, "value": cause, "effect": "NoSchedule"}));
            // The nulls remove whatever an earlier drain has left behind.
            let annotations = json!({
                EVICT_UNTIL: null, DRAIN_BEGAN: null, EXCLUDED_AT: null, DRAIN_PODS: null,
                DRAIN_REASON: reason, DRAIN_SAVING: saving, DRAIN_RENEWAL: renewal,
            });
            Some(json!({"metadata": {"annotations": annotations}, "spec": {"taints": taints}}))
        };
        self.update(node, make_patch).await
    }

    /// Writes [`EVICT_UNTIL`], which allows evictions to begin, and excludes the node from load balancers if `drain`
    /// says so. A drain that is already running keeps its start time. Writes nothing without the drain taint.
    pub(crate) async fn set_eviction_deadline(
        &self,
        node: &NodeId,
        drain: &DrainAnnotations,
    ) -> Result<StartOutcome, kube::Error> {
        let make_patch = |object: &Object| {
            let mut metadata = load_balancer_exclusion_patch(object, drain);
            metadata["annotations"][EVICT_UNTIL] = format_time(drain.deadline).into();
            if annotation(object, DRAIN_BEGAN).is_none() {
                metadata["annotations"][DRAIN_BEGAN] = drain.started_at.map(format_time).into();
            }
            has_drain_taint(object).then(|| json!({ "metadata": metadata }))
        };
        Ok(match self.update(node, make_patch).await? {
            Some(object) if has_drain_taint(&object) => StartOutcome::Started,
            Some(_) => StartOutcome::TaintRemoved,
            None => StartOutcome::NodeDeleted,
        })
    }

    /// Writes the list of pods that the drain evicts, and the node's exclusion from load balancers. Writes nothing if
    /// the drain has ended meanwhile, or if another drain (with another start time) has replaced it.
    pub(crate) async fn update_drain_progress(
        &self,
        node: &NodeId,
        drain: &DrainAnnotations,
    ) -> Result<(), kube::Error> {
        let make_patch = |object: &Object| {
            let mut metadata = load_balancer_exclusion_patch(object, drain);
            metadata["annotations"][DRAIN_PODS] = drain.roster.to_string().into();

            let is_same_drain = annotation(object, DRAIN_BEGAN).and_then(map::parse_time) == drain.started_at;
            (is_draining(object) && is_same_drain).then(|| json!({ "metadata": metadata }))
        };
        self.update(node, make_patch).await.map(drop)
    }

    /// Replaces the node's closing taints: the `PreferNoSchedule` taints with which Ostler steers new pods away from a
    /// node that should become empty. Skips a node that has the drain taint, because a drain sets its own.
    pub(crate) async fn set_closing_taints(&self, node: &NodeId, keys: &[&str]) -> Result<(), kube::Error> {
        let make_patch = |object: &Object| {
            let desired = replace_closing_taints(object, keys);
            (desired != taints(object) && !has_drain_taint(object))
                .then(|| json!({"spec": {"taints": desired}}))
        };
        self.update(node, make_patch).await.map(drop)
    }

    /// Writes the daemon's response to a request that the command `ostler handover` has left in an annotation of the
    /// node, unless that request has been withdrawn or replaced.
    pub(crate) async fn write_handover_response(
        &self,
        node: &NodeId,
        request_id: &str,
        response: &str,
    ) -> Result<(), kube::Error> {
        let make_patch = |object: &Object| {
            let request: HandoverRequest =
                serde_json::from_str(annotation(object, HANDOVER_REQUEST)?).ok()?;
            let annotations = json!({ HANDOVER_RESPONSE: response });
            (request.id == request_id).then(|| json!({"metadata": {"annotations": annotations}}))
        };
        self.update(node, make_patch).await.map(drop)
    }

    /// Removes the taints, annotations and load balancer label of a drain. A failure is logged as well as returned.
    pub(crate) async fn clear_drain(&self, node: &NodeId) -> Result<(), kube::Error> {
        self.update(node, clear_drain_patch).await.map(drop).inspect_err(|error| {
            tracing::warn!(%node, %error, "cannot uncordon the node, trying again later");
        })
    }
}

/// The patch that removes all traces of a drain from a node, or `None` if there are none.
fn clear_drain_patch(object: &Object) -> Option<Value> {
    let has_annotations = DRAIN_ANNOTATIONS.iter().any(|name| annotation(object, name).is_some());
    let is_excluded_by_ostler = label(object, NO_LOAD_BALANCERS) == Some(SET_BY_OSTLER);
    if !has_annotations && !is_excluded_by_ostler && !has_drain_taint(object) {
        return None;
    }

    let annotations: Map<_, _> =
        DRAIN_ANNOTATIONS.into_iter().map(|name| (name.to_owned(), Value::Null)).collect();
    let mut patch = json!({"metadata": {"annotations": annotations}});
    if is_excluded_by_ostler {
        patch["metadata"]["labels"] = json!({ NO_LOAD_BALANCERS: null });
    }
    if has_drain_taint(object) {
        let mut taints = replace_closing_taints(object, &[]);
        taints.retain(|taint| !is_drain_taint(taint));
        patch["spec"] = json!({ "taints": taints });
    }
    Some(patch)
}

fn taints(object: &Object) -> Vec<Value> {
    object.value.pointer("/spec/taints").and_then(Value::as_array).cloned().unwrap_or_default()
}

/// Returns the node's taints, with its closing taints replaced by `PreferNoSchedule` taints with these keys.
fn replace_closing_taints(object: &Object, keys: &[&str]) -> Vec<Value> {
    let mut taints = taints(object);
    taints.retain(|taint| {
        !map::is_closing_taint(
            taint["key"].as_str().unwrap_or_default(),
            taint["effect"] == "PreferNoSchedule",
        )
    });
    taints.extend(keys.iter().map(|key| json!({"key": key, "effect": "PreferNoSchedule"})));
    taints
}

/// The metadata patch that excludes the node from external load balancers. It is empty if the drain does not want that
/// yet, or if the node is already excluded.
fn load_balancer_exclusion_patch(object: &Object, drain: &DrainAnnotations) -> Value {
    if drain.excluded_at.is_none() || label(object, NO_LOAD_BALANCERS).is_some() {
        return json!({});
    }
    json!({"labels": {NO_LOAD_BALANCERS: SET_BY_OSTLER}, "annotations": {EXCLUDED_AT: format_time(now())}})
}

/// Whether the node has both the drain taint and an eviction deadline.
pub(crate) fn is_draining(object: &Object) -> bool {
    has_drain_taint(object) && annotation(object, EVICT_UNTIL).is_some()
}

fn is_drain_taint(taint: &Value) -> bool {
    taint.get("key").and_then(Value::as_str) == Some(DRAIN_TAINT)
}

fn has_drain_taint(object: &Object) -> bool {
    taints(object).iter().any(is_drain_taint)
}

fn annotation<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.value.get("metadata")?.get("annotations")?.get(name)?.as_str()
}

fn label<'a>(object: &'a Object, name: &str) -> Option<&'a str> {
    object.value.get("metadata")?.get("labels")?.get(name)?.as_str()
}

/// Formats a time as RFC 3339.
pub(crate) fn format_time(time: Timestamp) -> String {
    let time = i64::try_from(time.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    time.unwrap_or(jiff::Timestamp::MAX).to_string()
}
