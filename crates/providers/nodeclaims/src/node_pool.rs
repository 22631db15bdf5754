//! Reads the settings of a Karpenter NodePool, and builds the patch that stops one.
//!
//! `ostler handover` transfers a NodePool from Karpenter to Ostler. It "stops" the NodePool by setting a limit and its
//! disruption budget to zero, so that Karpenter neither launches nor removes its nodes. The user's original limits and
//! budgets are saved as JSON in annotations. In this module, `pool` is always a NodePool as JSON.

pub mod budgets;

pub use budgets::{budgets, budgets_may_be_overwritten, is_always_active, is_for_all_reasons, is_zero};

use crate::claim::DO_NOT_DISRUPT;
use budgets::{BUDGETS, BUDGETS_AT_HANDOVER};
use kube::api::{Api, ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::fields::text;
use ostler_model::kube::quantity::parse_amount;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

/// The annotation with the original limits of a stopped NodePool.
pub const LIMITS: &str = "ostler.dev/limits";
/// The annotation with the limits that the handover left in the spec. Those limits are also in [`LIMITS`], and this
/// copy shows which of the two places was edited later.
pub const LIMITS_AT_HANDOVER: &str = "ostler.dev/limits-at-handover";
/// The annotation that keeps Karpenter from replacing an unhealthy node.
pub const DO_NOT_REPAIR: &str = "karpenter.sh/do-not-repair";
/// The annotation with the hash of a NodePool's template. Karpenter reports a claim with another hash as drifted.
pub const HASH: &str = "karpenter.sh/nodepool-hash";
/// The annotation with the version of the algorithm behind [`HASH`]. Only hashes of one version are comparable.
pub const HASH_VERSION: &str = "karpenter.sh/nodepool-hash-version";
pub const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

pub(crate) fn api_resource() -> ApiResource {
    ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodePool"))
}

/// The API for NodePools.
pub fn api(client: kube::Client) -> Api<DynamicObject> {
    Api::all_with(client, &api_resource())
}

/// Adds the type by which the converter recognizes a NodePool. The items of a list may lack it.
pub fn with_type(mut pool: Value) -> Value {
    if pool.is_object() {
        pool["apiVersion"] = "karpenter.sh/v1".into();
        pool["kind"] = "NodePool".into();
    }
    pool
}

/// Parses the JSON in an annotation. `None` if the annotation is missing.
fn parse_annotation<T: DeserializeOwned>(pool: &Value, annotation: &str) -> Result<Option<T>, String> {
    let text = pool["metadata"]["annotations"][annotation].as_str();
    let parsed = text.map(serde_json::from_str).transpose();
    parsed.map_err(|error| format!("its annotation {annotation} is invalid ({error}). Correct its JSON"))
}

/// The manifest of the last `kubectl apply`. `None` if there is none, or if its limit was already zero.
fn last_applied(pool: &Value) -> Option<Value> {
    parse_annotation(pool, LAST_APPLIED).ok().flatten().filter(|manifest| !launches_nothing(manifest))
}

/// The resource whose limit is set to zero to stop the NodePool. A static NodePool accepts only a limit on nodes.
fn stopping_limit(pool: &Value) -> &'static str {
    if is_static(pool) { "nodes" } else { "cpu" }
}

/// Whether the NodePool has a fixed number of `replicas`, instead of scaling with pending pods.
pub fn is_static(pool: &Value) -> bool {
    !pool["spec"]["replicas"].is_null()
}

/// Whether Karpenter neither launches nor disrupts the NodePool's nodes. A user may also have stopped it by hand.
pub fn is_stopped(pool: &Value) -> bool {
    launches_nothing(pool) && budgets::forbid_all_reasons(&budgets::in_spec(pool))
}

/// Whether the limit that stops the NodePool is zero: `nodes` for a static NodePool, and `cpu` for any other.
pub fn launches_nothing(pool: &Value) -> bool {
    let key = stopping_limit(pool);
    parse_amount(key, &text(&pool["spec"]["limits"][key])) == Ok(0.0)
}

/// Whether Ostler is responsible for scaling the NodePool: a handover has saved its limits, or it is stopped. The saved
/// limits keep this true if GitOps resets the spec, until a handover to Karpenter removes the annotations.
pub fn is_handed_over(pool: &Value) -> bool {
    has_annotation(pool, LIMITS) || is_stopped(pool)
}

pub fn has_annotation(pool: &Value, annotation: &str) -> bool {
    !pool["metadata"]["annotations"][annotation].is_null()
}

/// Why a claim with this node class cannot belong to the NodePool, as a phrase that follows the NodePool's name.
/// `None` if it can.
///
/// A static NodePool deletes claims beyond its replicas, and Karpenter judges drift by the NodePool's node class.
pub fn membership_blocker(pool: Option<&Value>, class: &Value) -> Option<&'static str> {
    match pool {
        None => Some("does not exist"),
        Some(pool) if !pool["metadata"]["deletionTimestamp"].is_null() => Some("is being deleted"),
        Some(pool) if is_static(pool) => Some("is static"),
        Some(pool) => {
            let pool_class = &pool["spec"]["template"]["spec"]["nodeClassRef"];
            let differs = ["group", "kind", "name"].into_iter().any(|key| pool_class[key] != class[key]);
            differs.then_some("has another node class")
        }
    }
}

/// The `ownerReferences` that Karpenter gives to the claims of this NodePool.
pub fn owner_references(pool: &Value) -> Value {
    let name = &pool["metadata"]["name"];
    let uid = &pool["metadata"]["uid"];
    json!([{"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "name": name, "uid": uid, "blockOwnerDeletion": true}])
}

/// The limits that the user has set, without the zero that stops the NodePool. Edits since the handover are included,
/// whether they were made in the spec or in the annotation [`LIMITS`].
///
/// For example, a handover has saved `memory: 8Gi`. If the user edits only the spec to `16Gi`, the result has `16Gi`.
/// If they edit the annotation to `4Gi`, the result has `4Gi`, whatever the spec says.
///
/// # Errors
/// The original limits are not known. The message says why, and what to do.
pub fn limits(pool: &Value) -> Result<Map<String, Value>, String> {
    let mut limits = limits_in_spec(pool);
    let stopping_key = stopping_limit(pool);

    // A NodePool that was stopped by hand has no annotation. Its last `kubectl apply` may still have the limits.
    let saved_limits = match parse_annotation::<Map<String, Value>>(pool, LIMITS)? {
        Some(saved_limits) => saved_limits,
        None if !is_stopped(pool) => return Ok(limits),
        None => limits_in_spec(&last_applied(pool).ok_or_else(|| not_saved_error("limits", LIMITS))?),
    };

    // Earlier releases wrote no `LIMITS_AT_HANDOVER`. Then a limit that is in both places is taken from the spec.
    let at_handover: Map<String, Value> = match parse_annotation(pool, LIMITS_AT_HANDOVER) {
        Ok(Some(at_handover)) => at_handover,
        _ => saved_limits.clone().into_iter().filter(|(key, _)| limits.contains_key(key)).collect(),
    };

    // The annotation overrides the spec for the limits that were edited there, and for the limit that is zero. A limit
    // that the annotation lacks is then removed.
    let was_edited_in_annotation = |key: &str| saved_limits.get(key) != at_handover.get(key);
    let mut overridden: Vec<&str> = saved_limits
        .keys()
        .chain(at_handover.keys())
        .map(String::as_str)
        .filter(|&key| key != stopping_key && was_edited_in_annotation(key))
        .collect();
    if launches_nothing(pool) {
        overridden.push(stopping_key);
    }

    for key in overridden {
        let Some(limit) = saved_limits.get(key) else {
            limits.remove(key);
            continue;
        };
        parse_amount(key, &text(limit)).map_err(|why| format!("{key} in its annotation {LIMITS} {why}"))?;
        limits.insert(key.to_owned(), limit.clone());
    }
    Ok(limits)
}

/// Like [`limits`], but falls back to the limits in the spec, without the zero that stops the NodePool.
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

/// The error message for original limits or budgets that were not saved.
fn not_saved_error(what: &str, annotation: &str) -> String {
    format!("it was stopped without saving its {what}. Write them as JSON into its annotation {annotation}")
}

/// Why the NodePool's original limits or budgets are not known. `None` if both are known.
pub fn unknown_settings(pool: &Value) -> Option<String> {
    limits(pool).err().or_else(|| budgets(pool).err())
}

/// Whether a handover has annotated the NodePool, but its original budgets cannot be recovered.
pub fn has_lost_budgets(pool: &Value) -> bool {
    (has_annotation(pool, LIMITS) || has_annotation(pool, BUDGETS)) && budgets(pool).is_err()
}

/// Whether the user's budgets always forbid disruptions for a reason such as `Drifted`. Unknown budgets forbid all.
pub fn forbids(pool: &Value, reason: &str) -> bool {
    budgets(pool).ok().is_none_or(|original| budgets::forbid_reason(&original, reason))
}

/// Whether the user's settings keep Karpenter from removing the NodePool's empty nodes.
pub fn keeps_empty_nodes(pool: &Value) -> bool {
    never_consolidates(pool) || forbids(pool, "Empty")
}

/// Whether the user's settings keep Karpenter from moving the NodePool's pods to save money.
pub fn keeps_nodes_with_pods(pool: &Value) -> bool {
    let removes_only_empty_nodes = pool["spec"]["disruption"]["consolidationPolicy"] == "WhenEmpty";
    never_consolidates(pool) || removes_only_empty_nodes || forbids(pool, "Underutilized")
}

fn never_consolidates(pool: &Value) -> bool {
    // `consolidateAfter` does not apply to a static NodePool.
    let waits_forever = pool["spec"]["disruption"]["consolidateAfter"] == "Never" && !is_static(pool);
    waits_forever || annotates_nodes(pool, DO_NOT_DISRUPT)
}

/// Whether the user's settings keep Karpenter from replacing the NodePool's drifted nodes.
pub fn keeps_drifted_nodes(pool: &Value) -> bool {
    annotates_nodes(pool, DO_NOT_DISRUPT) || forbids(pool, "Drifted")
}

/// Whether the NodePool's unhealthy nodes must stay. `node_repair` is Karpenter's feature gate, if that is known.
///
/// Without that gate, Karpenter repairs no node, and a user has no reason to forbid it. So a NodePool that keeps even
/// its empty nodes is then taken to keep its unhealthy ones too.
pub fn forbids_repair(pool: &Value, node_repair: Option<bool>) -> bool {
    let is_named =
        budgets(pool).ok().is_none_or(|original| budgets::forbid_named_reason(&original, "Unhealthy"));
    annotates_nodes(pool, DO_NOT_REPAIR) || is_named || (node_repair != Some(true) && keeps_empty_nodes(pool))
}

/// Whether the NodePool's template sets this annotation to `true` on all of its nodes.
pub fn annotates_nodes(pool: &Value, annotation: &str) -> bool {
    text(&pool["spec"]["template"]["metadata"]["annotations"][annotation]) == "true"
}

/// The merge patch that stops the NodePool and saves its original settings. GitOps users add it to their manifest.
///
/// The patch is idempotent. Unknown settings are not saved, so a damaged annotation stays for its author to correct.
pub fn stop_patch(pool: &Value) -> Value {
    let mut patch = json!({"spec": spec(json!({(stopping_limit(pool)): "0"}), budgets::stopping())});
    if let Ok(limits) = limits(pool) {
        patch["metadata"]["annotations"][LIMITS] = Value::from(limits).to_string().into();
    }
    if let Ok(budgets) = budgets(pool) {
        patch["metadata"]["annotations"][BUDGETS] = budgets.to_string().into();
        if budgets::look_like_defaulted_zero(&budgets) {
            patch["metadata"]["annotations"][BUDGETS_AT_HANDOVER] = budgets.to_string().into();
        }
    }
    if let Some(others) = other_limits(pool).filter(|others| !others.is_empty()) {
        patch["metadata"]["annotations"][LIMITS_AT_HANDOVER] = Value::from(others).to_string().into();
    }
    patch
}

/// The limits that stay unchanged in the spec when the NodePool is stopped. `None` if [`limits`] fails.
pub fn other_limits(pool: &Value) -> Option<Map<String, Value>> {
    let mut others = limits_in_spec(pool);
    others.remove(stopping_limit(pool));
    limits(pool).is_ok().then_some(others)
}

/// The part of a NodePool's `spec` that a handover changes.
pub fn spec(limits: Value, budgets: Value) -> Value {
    json!({"limits": limits, "disruption": {"budgets": budgets}})
}
