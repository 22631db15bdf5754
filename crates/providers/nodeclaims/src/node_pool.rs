//! NodePools, and how they are stopped and restored. A stopped NodePool keeps its own limits and budgets in annotations.

mod budgets;

pub(crate) use budgets::{budgets, budgets_may_be_overwritten, is_for_all_reasons, is_zero};

use crate::claim::DO_NOT_DISRUPT;
use budgets::{BUDGETS, BUDGETS_AT_HANDOVER};
use kube::api::{Api, ApiResource, DynamicObject};
use kube::core::GroupVersionKind;
use ostler_kube_client::KubeError;
use ostler_kube_client::convert::{name, quantity, text};
use ostler_kube_client::handover::{Disown, failed, write_and_disown};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

const LIMITS: &str = "ostler.dev/limits";
/// Most limits stand in the spec as well as in [`LIMITS`]. This copy of the spec shows which of the two was edited.
const LIMITS_AT_HANDOVER: &str = "ostler.dev/limits-at-handover";
pub(crate) const DO_NOT_REPAIR: &str = "karpenter.sh/do-not-repair";
/// Karpenter calls a claim drifted if it has other values of these annotations than its NodePool.
pub(crate) const HASH: &str = "karpenter.sh/nodepool-hash";
pub(crate) const HASH_VERSION: &str = "karpenter.sh/nodepool-hash-version";
const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";

pub(crate) fn api(client: kube::Client) -> Api<DynamicObject> {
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

pub(crate) fn is_static(pool: &Value) -> bool {
    !pool["spec"]["replicas"].is_null()
}

/// Whether Karpenter neither launches nor disrupts its nodes. The NodePool may also have been stopped by hand.
pub(crate) fn is_stopped(pool: &Value) -> bool {
    launches_nothing(pool) && budgets::block_all(&budgets::in_spec(pool))
}

/// Whether Karpenter's limit allows no node.
pub(crate) fn launches_nothing(pool: &Value) -> bool {
    let key = stopping_limit(pool);
    quantity(key, &text(&pool["spec"]["limits"][key])) == Ok(0.0)
}

/// Whether it is Ostler's to scale. It stays so if GitOps resets its spec, until the way back removes the annotations.
pub(crate) fn is_handed_over(pool: &Value) -> bool {
    has_annotation(pool, LIMITS) || is_stopped(pool)
}

fn has_annotation(pool: &Value, annotation: &str) -> bool {
    !pool["metadata"]["annotations"][annotation].is_null()
}

/// Why a claim with this node class must not have the NodePool's name. A static NodePool deletes claims beyond its
/// replicas, and drift is judged by the NodePool's class.
pub(crate) fn objection(pool: Option<&Value>, class: &Value) -> Option<&'static str> {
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

pub(crate) fn owner_references(pool: &Value) -> Value {
    let (name, uid) = (&pool["metadata"]["name"], &pool["metadata"]["uid"]);
    json!([{"apiVersion": "karpenter.sh/v1", "kind": "NodePool", "name": name, "uid": uid, "blockOwnerDeletion": true}])
}

/// Its own limits, never the zero that stops it. What someone has changed since it was stopped counts as its own.
///
/// # Errors
/// They are not known. The text says why, and what to do.
pub(crate) fn limits(pool: &Value) -> Result<Map<String, Value>, String> {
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
pub(crate) fn known_limits(pool: &Value) -> Map<String, Value> {
    limits(pool).unwrap_or_else(|_| {
        let mut limits = limits_in_spec(pool);
        limits.retain(|key, _| key != stopping_limit(pool) || !launches_nothing(pool));
        limits
    })
}

fn limits_in_spec(pool: &Value) -> Map<String, Value> {
    pool["spec"]["limits"].as_object().cloned().unwrap_or_default()
}

fn unsaved(what: &str, annotation: &str) -> String {
    format!("it was stopped without saving its {what}. Write them as JSON into its annotation {annotation}")
}

/// Why its own limits or budgets are not known.
pub(crate) fn unknown_settings(pool: &Value) -> Option<String> {
    limits(pool).err().or_else(|| budgets(pool).err())
}

/// Whether a handover has saved its settings, and its budgets can no longer be read from them.
pub(crate) fn has_lost_budgets(pool: &Value) -> bool {
    (has_annotation(pool, LIMITS) || has_annotation(pool, BUDGETS)) && budgets(pool).is_err()
}

/// Whether it has a budget of no nodes for this reason at all times. Budgets that are not known forbid everything.
pub(crate) fn forbids(pool: &Value, reason: &str) -> bool {
    budgets(pool).ok().is_none_or(|own| budgets::block(&own, reason))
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

/// What the NodePool's manifest needs so that a GitOps controller leaves it stopped. It is a merge patch, and applying it
/// twice saves the same. Settings that are not known are not saved, so a damaged annotation stays for its author to correct.
pub(crate) fn patch_for_git(pool: &Value) -> Value {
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
fn other_limits(pool: &Value) -> Option<Map<String, Value>> {
    let mut others = limits_in_spec(pool);
    others.remove(stopping_limit(pool));
    limits(pool).is_ok().then_some(others)
}

/// The merge patch that undoes [`patch_for_git`]; `None` if there is nothing to undo.
///
/// If the NodePool's own budgets are not known, it restores only the limits. Karpenter then launches nodes and removes
/// none, and the annotation of the budgets stays until a later way back can restore them.
///
/// # Errors
/// Its own limits are not known. Its budgets must then stay at zero too, or Karpenter would remove nodes and launch none.
pub(crate) fn reverse_patch(pool: &Value) -> Result<Option<Value>, String> {
    if !is_handed_over(pool) && !has_annotation(pool, BUDGETS) {
        return Ok(None);
    }

    let mut own_limits = limits(pool)?;
    for key in limits_in_spec(pool).keys() {
        own_limits.entry(key).or_insert(Value::Null);
    }
    let mut annotations = json!({(LIMITS): null, (LIMITS_AT_HANDOVER): null});
    let Ok(own_budgets) = budgets(pool) else {
        if !has_annotation(pool, BUDGETS) {
            annotations[BUDGETS] = budgets::LOST.into();
        }
        return Ok(Some(json!({"metadata": {"annotations": annotations}, "spec": {"limits": own_limits}})));
    };

    annotations[BUDGETS] = Value::Null;
    if has_annotation(pool, BUDGETS_AT_HANDOVER) {
        annotations[BUDGETS_AT_HANDOVER] = Value::Null;
    }
    Ok(Some(json!({"metadata": {"annotations": annotations}, "spec": spec(own_limits.into(), own_budgets)})))
}

fn spec(limits: Value, budgets: Value) -> Value {
    json!({"limits": limits, "disruption": {"budgets": budgets}})
}

/// After this, Karpenter launches and disrupts nothing in the NodePool.
pub(crate) async fn stop(client: &kube::Client, pool: &Value) -> Result<(), KubeError> {
    let mut patch = patch_for_git(pool);
    if let Some(others) = other_limits(pool) {
        patch["metadata"]["annotations"][LIMITS_AT_HANDOVER] = Value::from(others).to_string().into();
    }
    write(client, pool, &patch, Disown::Metadata).await
}

/// Applies the NodePool's [`reverse_patch`].
pub(crate) async fn restore(client: &kube::Client, pool: &Value, patch: Value) -> Result<(), KubeError> {
    write(client, pool, &patch, Disown::Everything).await
}

async fn write(client: &kube::Client, pool: &Value, patch: &Value, disown: Disown) -> Result<(), KubeError> {
    let written = write_and_disown(&api(client.clone()), name(pool), patch, disown).await;
    written.map_err(failed(&format!("change NodePool {}", name(pool))))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stopped(annotations: Value) -> Value {
        let spec = spec(json!({"cpu": "0", "memory": "8Gi"}), budgets::stopping());
        json!({"metadata": {"annotations": annotations}, "spec": spec})
    }

    fn own_limits(annotations: Value) -> Result<Value, String> {
        limits(&stopped(annotations)).map(Value::from)
    }

    #[test]
    fn the_zeros_are_never_its_settings() {
        let applied = stopped(json!({})).to_string();
        for annotations in [
            json!({}),
            json!({LAST_APPLIED: applied}),
            json!({LIMITS: "cpu: 8", BUDGETS: "[]"}),
            json!({LIMITS: r#"{"cpu":"many"}"#, BUDGETS: "[]"}),
            json!({LIMITS: "{}", BUDGETS: r#"{"nodes":"1"}"#}),
            json!({LIMITS: "{}"}),
        ] {
            let pool = stopped(annotations);
            assert!(is_handed_over(&pool) && unknown_settings(&pool).is_some(), "{pool}");
            assert!(!known_limits(&pool).contains_key("cpu"), "{pool}");
            match reverse_patch(&pool) {
                Ok(patch) => {
                    assert_eq!(patch.unwrap()["spec"], json!({"limits": {"cpu": null, "memory": "8Gi"}}))
                }
                Err(why) => assert_eq!(limits(&pool), Err(why)),
            }
        }
        assert_eq!(patch_for_git(&stopped(json!({})))["metadata"], Value::Null);
    }

    #[test]
    fn a_node_pool_that_was_stopped_by_hand_has_its_last_applied_settings() {
        let applied = json!({"spec": {"limits": {"cpu": 40}}}).to_string();
        let patch = reverse_patch(&stopped(json!({LAST_APPLIED: applied}))).unwrap().unwrap();
        assert_eq!(patch["spec"], spec(json!({"cpu": 40, "memory": "8Gi"}), json!([{"nodes": "10%"}])));
    }

    #[test]
    fn a_limit_counts_where_it_was_edited() {
        let after = |limits: Value, unedited: &str| {
            let unedited = json!({"memory": unedited}).to_string();
            own_limits(json!({LIMITS: limits.to_string(), LIMITS_AT_HANDOVER: unedited})).unwrap()
        };
        let with = |memory: &str| json!({"cpu": "4", "memory": memory});

        assert_eq!(after(with("1Gi"), "8Gi"), with("1Gi"), "in the annotation");
        assert_eq!(after(with("1Gi"), "1Gi"), with("8Gi"), "in the spec");
        assert_eq!(after(json!({}), "8Gi"), json!({}), "removed from the annotation");
        assert_eq!(
            own_limits(json!({LIMITS: with("1Gi").to_string()})),
            Ok(with("8Gi")),
            "an earlier release"
        );
    }

    #[test]
    fn every_limit_of_a_node_pool_that_git_creates_as_stopped_can_be_edited() {
        let edited = json!({"cpu": "4", "memory": "1Gi", "nvidia.com/gpu": "2"});
        let running = json!({"spec": {"limits": {"cpu": "4", "memory": "8Gi"}}});
        let mut annotations = patch_for_git(&running)["metadata"]["annotations"].take();
        annotations[LIMITS] = edited.to_string().into();
        assert_eq!(own_limits(annotations), Ok(edited.clone()), "from the printed patch");

        let mut by_hand = stopped(json!({LIMITS: edited.to_string()}));
        by_hand["spec"]["limits"] = json!({"cpu": "0"});
        assert_eq!(limits(&by_hand).map(Value::from), Ok(edited), "as the manual shows it");
    }
}
