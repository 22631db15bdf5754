//! NodePools, and how they are stopped and restored. A stopped NodePool keeps its own limits and budgets in annotations.

use crate::claim::DO_NOT_DISRUPT;
use kube::api::{Api, ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::convert::text;
use serde_json::{Map, Value, json};

const LIMITS: &str = "ostler.dev/limits";
const BUDGETS: &str = "ostler.dev/budgets";
pub(crate) const DO_NOT_REPAIR: &str = "karpenter.sh/do-not-repair";
/// Karpenter calls a claim drifted if it has other values of these annotations than its NodePool.
pub(crate) const HASH: &str = "karpenter.sh/nodepool-hash";
pub(crate) const HASH_VERSION: &str = "karpenter.sh/nodepool-hash-version";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

pub(crate) fn api(client: kube::Client) -> Api<DynamicObject> {
    Api::all_with(client, &ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodePool")))
}

fn saved(pool: &Value, annotation: &str) -> Option<Value> {
    serde_json::from_str(pool["metadata"]["annotations"][annotation].as_str()?).ok()
}

/// The limit that stops it. A static NodePool accepts only a limit on nodes.
fn stopping_limit(pool: &Value) -> &'static str {
    if is_static(pool) { "nodes" } else { "cpu" }
}

pub(crate) fn is_static(pool: &Value) -> bool {
    !pool["spec"]["replicas"].is_null()
}

/// Whether Karpenter neither launches nor disrupts its nodes. The NodePool may also have been stopped by hand.
pub(crate) fn is_stopped(pool: &Value) -> bool {
    let is_total =
        |budget: &Value| is_zero(budget) && budget["reasons"][0].is_null() && budget["schedule"].is_null();
    let budgets = pool["spec"]["disruption"]["budgets"].as_array();
    text(&pool["spec"]["limits"][stopping_limit(pool)]) == "0"
        && budgets.is_some_and(|budgets| budgets.iter().any(is_total))
}

/// Why a claim with this node class must not have the NodePool's name. A static NodePool deletes claims beyond its
/// replicas, and drift is judged by the NodePool's class.
pub(crate) fn objection(pool: Option<&Value>, class: &Value) -> Option<&'static str> {
    match pool {
        None => Some("does not exist"),
        Some(pool) if !pool["metadata"]["deletionTimestamp"].is_null() => Some("is being deleted"),
        Some(pool) if is_static(pool) => Some("is static"),
        Some(pool) => {
            (pool["spec"]["template"]["spec"]["nodeClassRef"] != *class).then_some("has another node class")
        }
    }
}

/// What the NodePool's manifest needs so that a GitOps controller leaves it stopped.
pub(crate) fn patch_for_git(pool: &Value) -> String {
    json!({"spec": stop(pool)["spec"]}).to_string()
}

pub(crate) fn owner_references(pool: &Value) -> Value {
    let (name, uid) = (&pool["metadata"]["name"], &pool["metadata"]["uid"]);
    json!([{"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "name": name, "uid": uid, "blockOwnerDeletion": true}])
}

fn stopping_budgets() -> Value {
    json!([{"nodes": "0"}])
}

/// Its own limits. What someone has changed since it was stopped counts as its own.
pub(crate) fn limits(pool: &Value) -> Map<String, Value> {
    let (mut limits, key) =
        (pool["spec"]["limits"].as_object().cloned().unwrap_or_default(), stopping_limit(pool));
    if let Some(saved) =
        saved(pool, LIMITS).filter(|_| limits.get(key).is_some_and(|limit| text(limit) == "0"))
    {
        limits.remove(key);
        limits.extend(saved.get(key).map(|limit| (key.to_owned(), limit.clone())));
    }
    limits
}

/// Its own budgets. `None` if it was stopped without saving them.
pub(crate) fn budgets(pool: &Value) -> Option<Value> {
    let own = |pool: &Value| match &pool["spec"]["disruption"]["budgets"] {
        Value::Null => json!([{"nodes": "10%"}]),
        budgets => budgets.clone(),
    };
    if saved(pool, LIMITS).is_none() || own(pool) != stopping_budgets() {
        return Some(own(pool));
    }
    saved(pool, BUDGETS).or_else(|| saved(pool, LAST_APPLIED).as_ref().map(own))
}

/// Whether it has a budget of no nodes for this reason at all times.
pub(crate) fn forbids(pool: &Value, reason: &str) -> bool {
    let forbids = |budget: &Value| {
        let covers =
            budget["reasons"].as_array().is_none_or(|all| all.is_empty() || all.contains(&reason.into()));
        covers && is_zero(budget) && budget["schedule"].is_null()
    };
    budgets(pool).is_none_or(|budgets| budgets.as_array().into_iter().flatten().any(forbids))
}

pub(crate) fn is_zero(budget: &Value) -> bool {
    text(&budget["nodes"]).trim_end_matches('%').parse() == Ok(0)
}

/// Whether Karpenter never removes its nodes, even empty ones.
pub(crate) fn keeps_nodes(pool: &Value) -> bool {
    pool["spec"]["disruption"]["consolidateAfter"] == "Never" && !is_static(pool)
        || marks_nodes(pool, DO_NOT_DISRUPT)
        || forbids(pool, "Empty")
}

/// Whether Karpenter never replaces its unhealthy nodes.
pub(crate) fn forbids_repair(pool: &Value) -> bool {
    marks_nodes(pool, DO_NOT_REPAIR) || forbids(pool, "Unhealthy")
}

pub(crate) fn marks_nodes(pool: &Value, annotation: &str) -> bool {
    text(&pool["spec"]["template"]["metadata"]["annotations"][annotation]) == "true"
}

/// The merge patch after which it launches and disrupts nothing. Applying it twice saves the same.
pub(crate) fn stop(pool: &Value) -> Value {
    let annotations = json!({
        (LIMITS): Value::from(limits(pool)).to_string(),
        (BUDGETS): budgets(pool).map(|budgets| budgets.to_string()),
    });
    patch(pool, annotations, json!("0"), stopping_budgets())
}

/// The merge patch that undoes [`stop`]; `None` if it is not stopped.
pub(crate) fn restore(pool: &Value) -> Option<Value> {
    saved(pool, LIMITS)?;
    let limit = limits(pool).remove(stopping_limit(pool)).unwrap_or_default();
    Some(patch(
        pool,
        json!({(LIMITS): null, (BUDGETS): null}),
        limit,
        budgets(pool).unwrap_or_else(stopping_budgets),
    ))
}

fn patch(pool: &Value, annotations: Value, limit: Value, budgets: Value) -> Value {
    json!({
        "metadata": {"annotations": annotations},
        "spec": {"limits": {(stopping_limit(pool)): limit}, "disruption": {"budgets": budgets}},
    })
}
