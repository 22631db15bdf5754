//! Reads NodePools, also stopped ones. A stopped NodePool keeps its own limits and budgets in annotations.

pub mod budgets;

pub use budgets::{budgets, budgets_may_be_overwritten, is_for_all_reasons, is_zero};

use crate::claim::DO_NOT_DISRUPT;
use budgets::{BUDGETS, BUDGETS_AT_HANDOVER};
use kube::api::{Api, ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::fields::text;
use ostler_model::kube::quantity::quantity;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

pub const LIMITS: &str = "ostler.dev/limits";
/// Most limits stand in the spec as well as in [`LIMITS`]. This copy of the spec shows which of the two was edited.
pub const LIMITS_AT_HANDOVER: &str = "ostler.dev/limits-at-handover";
pub const DO_NOT_REPAIR: &str = "karpenter.sh/do-not-repair";
/// Karpenter calls a claim drifted if it has other values of these annotations than its NodePool.
pub const HASH: &str = "karpenter.sh/nodepool-hash";
pub const HASH_VERSION: &str = "karpenter.sh/nodepool-hash-version";
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

pub fn api(client: kube::Client) -> Api<DynamicObject> {
    Api::all_with(client, &ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodePool")))
}

/// The JSON in an annotation; `None` if the annotation is missing.
fn saved<T: DeserializeOwned>(pool: &Value, annotation: &str) -> Result<Option<T>, String> {
    let text = pool["metadata"]["annotations"][annotation].as_str();
    let parsed = text.map(serde_json::from_str).transpose();
    parsed.map_err(|error| format!("its annotation {annotation} is invalid ({error}). Correct it"))
}

/// The manifest of the last `kubectl apply`, unless that had the zeros too.
fn last_applied(pool: &Value) -> Option<Value> {
    saved(pool, LAST_APPLIED).ok().flatten().filter(|manifest| !launches_nothing(manifest))
}

/// The limit that stops it. A static NodePool accepts only a limit on nodes.
fn stopping_limit(pool: &Value) -> &'static str {
    if is_static(pool) { "nodes" } else { "cpu" }
}

pub fn is_static(pool: &Value) -> bool {
    !pool["spec"]["replicas"].is_null()
}

/// Whether Karpenter neither launches nor disrupts its nodes. The NodePool may also have been stopped by hand.
pub fn is_stopped(pool: &Value) -> bool {
    launches_nothing(pool) && budgets::block_all(&budgets::in_spec(pool))
}

/// Whether Karpenter's limit allows no node.
pub fn launches_nothing(pool: &Value) -> bool {
    let key = stopping_limit(pool);
    quantity(key, &text(&pool["spec"]["limits"][key])) == Ok(0.0)
}

/// Whether it is Ostler's to scale. It stays so if GitOps resets its spec, until the way back removes the annotations.
pub fn is_handed_over(pool: &Value) -> bool {
    has_annotation(pool, LIMITS) || is_stopped(pool)
}

pub fn has_annotation(pool: &Value, annotation: &str) -> bool {
    !pool["metadata"]["annotations"][annotation].is_null()
}

/// Why a claim with this node class must not have the NodePool's name. A static NodePool deletes claims beyond its
/// replicas, and drift is judged by the NodePool's class.
pub fn objection(pool: Option<&Value>, class: &Value) -> Option<&'static str> {
    match pool {
        None => Some("does not exist"),
        Some(pool) if !pool["metadata"]["deletionTimestamp"].is_null() => Some("is being deleted"),
        Some(pool) if is_static(pool) => Some("is static"),
        Some(pool) => {
            let own = &pool["spec"]["template"]["spec"]["nodeClassRef"];
            let differs = ["group", "kind", "name"].into_iter().any(|key| own[key] != class[key]);
            differs.then_some("has another node class")
        }
    }
}

pub fn owner_references(pool: &Value) -> Value {
    let (name, uid) = (&pool["metadata"]["name"], &pool["metadata"]["uid"]);
    json!([{"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "name": name, "uid": uid, "blockOwnerDeletion": true}])
}

/// Its own limits, never the zero that stops it. What someone has changed since it was stopped counts as its own.
///
/// # Errors
/// They are not known. The text says why, and what to do.
pub fn limits(pool: &Value) -> Result<Map<String, Value>, String> {
    let (mut limits, stopping) = (limits_in_spec(pool), stopping_limit(pool));
    let saved_limits = match saved::<Map<String, Value>>(pool, LIMITS)? {
        Some(saved) => saved,
        None if !is_stopped(pool) => return Ok(limits),
        None => limits_in_spec(&last_applied(pool).ok_or_else(|| unsaved("limits", LIMITS))?),
    };

    // Without the copy, a limit that stands in both places is taken from the spec, as earlier releases did.
    let in_both = || saved_limits.clone().into_iter().filter(|(key, _)| limits.contains_key(key)).collect();
    let unedited: Map<String, Value> = saved(pool, LIMITS_AT_HANDOVER).ok().flatten().unwrap_or_else(in_both);
    let is_edited = |key: &&String| *key != stopping && saved_limits.get(*key) != unedited.get(*key);
    let edited = saved_limits.keys().chain(unedited.keys()).filter(is_edited).map(String::as_str);

    for key in edited.chain(launches_nothing(pool).then_some(stopping)) {
        let Some(limit) = saved_limits.get(key) else {
            limits.remove(key);
            continue;
        };
        quantity(key, &text(limit)).map_err(|why| format!("{key} in its annotation {LIMITS} {why}"))?;
        limits.insert(key.to_owned(), limit.clone());
    }
    Ok(limits)
}

/// Its limits as far as they are known: without the one that stops it, if that was not saved.
pub fn known_limits(pool: &Value) -> Map<String, Value> {
    limits(pool).unwrap_or_else(|_| {
        let mut limits = limits_in_spec(pool);
        limits.retain(|key, _| key != stopping_limit(pool) || !launches_nothing(pool));
        limits
    })
}

pub fn limits_in_spec(pool: &Value) -> Map<String, Value> {
    pool["spec"]["limits"].as_object().cloned().unwrap_or_default()
}

fn unsaved(what: &str, annotation: &str) -> String {
    format!("it was stopped without saving its {what}. Write them as JSON into its annotation {annotation}")
}

/// Why its own limits or budgets are not known.
pub fn unknown_settings(pool: &Value) -> Option<String> {
    limits(pool).err().or_else(|| budgets(pool).err())
}

/// Whether a handover has saved its settings, and its budgets can no longer be read from them.
pub fn has_lost_budgets(pool: &Value) -> bool {
    (has_annotation(pool, LIMITS) || has_annotation(pool, BUDGETS)) && budgets(pool).is_err()
}

/// Whether it has a budget of no nodes for this reason at all times. Budgets that are not known forbid everything.
pub fn forbids(pool: &Value, reason: &str) -> bool {
    budgets(pool).ok().is_none_or(|own| budgets::block(&own, reason))
}

/// Whether Karpenter never removes its nodes, even empty ones.
pub fn keeps_nodes(pool: &Value) -> bool {
    pool["spec"]["disruption"]["consolidateAfter"] == "Never" && !is_static(pool)
        || marks_nodes(pool, DO_NOT_DISRUPT)
        || forbids(pool, "Empty")
}

/// Whether Karpenter never replaces its unhealthy nodes.
pub fn forbids_repair(pool: &Value) -> bool {
    marks_nodes(pool, DO_NOT_REPAIR) || forbids(pool, "Unhealthy")
}

pub fn marks_nodes(pool: &Value, annotation: &str) -> bool {
    text(&pool["spec"]["template"]["metadata"]["annotations"][annotation]) == "true"
}

/// What the NodePool's manifest needs so that a GitOps controller leaves it stopped. It is a merge patch, and applying it
/// twice saves the same. Settings that are not known are not saved, so a damaged annotation stays for its author to correct.
pub fn patch_for_git(pool: &Value) -> Value {
    let mut patch = json!({"spec": spec(json!({(stopping_limit(pool)): "0"}), budgets::stopping())});
    for (annotation, own) in [(LIMITS, limits(pool).map(Value::from)), (BUDGETS, budgets(pool))] {
        if let Ok(own) = own {
            patch["metadata"]["annotations"][annotation] = own.to_string().into();
        }
    }

    if let Some(own) = budgets(pool).ok().filter(budgets::look_like_defaulted_zero) {
        patch["metadata"]["annotations"][BUDGETS_AT_HANDOVER] = own.to_string().into();
    }
    if let Some(others) = other_limits(pool).filter(|others| !others.is_empty()) {
        patch["metadata"]["annotations"][LIMITS_AT_HANDOVER] = Value::from(others).to_string().into();
    }
    patch
}

/// The limits that stay in the spec of a stopped NodePool. `None` if its own limits are not known.
pub fn other_limits(pool: &Value) -> Option<Map<String, Value>> {
    let mut others = limits_in_spec(pool);
    others.remove(stopping_limit(pool));
    limits(pool).is_ok().then_some(others)
}

pub fn spec(limits: Value, budgets: Value) -> Value {
    json!({"limits": limits, "disruption": {"budgets": budgets}})
}
