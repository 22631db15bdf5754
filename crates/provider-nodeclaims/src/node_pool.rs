//! NodePools, and how they are stopped and restored. A stopped NodePool keeps its own limits and budgets in annotations.

use crate::claim::DO_NOT_DISRUPT;
use kube::api::{Api, ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::convert::text;
use serde_json::{Map, Value, json};

const LIMITS: &str = "ostler.dev/limits";
const BUDGETS: &str = "ostler.dev/budgets";
const DO_NOT_REPAIR: &str = "karpenter.sh/do-not-repair";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

pub(crate) fn api(client: kube::Client) -> Api<DynamicObject> {
    Api::all_with(client, &ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodePool")))
}

fn saved(pool: &Value, annotation: &str) -> Option<Value> {
    serde_json::from_str(pool["metadata"]["annotations"][annotation].as_str()?).ok()
}

/// The limit that stops it. A static NodePool accepts only a limit on nodes.
fn stopping_limit(pool: &Value) -> &'static str {
    if pool["spec"]["replicas"].is_null() { "cpu" } else { "nodes" }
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
    let is_static = !pool["spec"]["replicas"].is_null();
    pool["spec"]["disruption"]["consolidateAfter"] == "Never" && !is_static
        || marks_nodes(pool, DO_NOT_DISRUPT)
        || forbids(pool, "Empty")
}

/// Whether Karpenter never replaces its unhealthy nodes.
pub(crate) fn forbids_repair(pool: &Value) -> bool {
    marks_nodes(pool, DO_NOT_REPAIR) || forbids(pool, "Unhealthy")
}

fn marks_nodes(pool: &Value, annotation: &str) -> bool {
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
