//! Writes the patches that stop a single NodePool and restore it.
//!
//! `ostler handover` stops a NodePool to transfer it from Karpenter to Ostler. A stopped NodePool has a limit and a
//! disruption budget of zero, and keeps its original settings in annotations.

use crate::common::handover::{Disown, failed, write_and_disown};
use kube::api::{Patch, PatchParams};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::name;
use ostler_provider_nodeclaims::node_pool::budgets::{self, BUDGETS, BUDGETS_AT_HANDOVER, budgets};
use ostler_provider_nodeclaims::node_pool::{
    LIMITS, LIMITS_AT_HANDOVER, api, has_annotation, is_handed_over, limits, limits_in_spec, other_limits,
    spec, stop_patch,
};
use serde_json::{Value, json};

/// The merge patch that undoes [`stop_patch`]. `None` if there is nothing to undo.
///
/// If the original budgets are not known, the patch restores only the limits. Karpenter then launches nodes and removes
/// none, and the budgets annotation stays until a later handover can restore them.
///
/// # Errors
/// The original limits are not known. The budgets must then stay at zero too, or Karpenter would remove nodes and
/// launch none.
pub(super) fn restore_patch(pool: &Value) -> Result<Option<Value>, String> {
    if !is_handed_over(pool) && !has_annotation(pool, BUDGETS) {
        return Ok(None);
    }

    // In a merge patch, `null` removes the limits that the original NodePool did not have.
    let mut original_limits = limits(pool)?;
    for key in limits_in_spec(pool).keys() {
        original_limits.entry(key).or_insert(Value::Null);
    }
    let mut annotations = json!({(LIMITS): null, (LIMITS_AT_HANDOVER): null});
    let Ok(original_budgets) = budgets(pool) else {
        if !has_annotation(pool, BUDGETS) {
            annotations[BUDGETS] = budgets::LOST.into();
        }
        return Ok(Some(
            json!({"metadata": {"annotations": annotations}, "spec": {"limits": original_limits}}),
        ));
    };

    annotations[BUDGETS] = Value::Null;
    if has_annotation(pool, BUDGETS_AT_HANDOVER) {
        annotations[BUDGETS_AT_HANDOVER] = Value::Null;
    }
    Ok(Some(
        json!({"metadata": {"annotations": annotations}, "spec": spec(original_limits.into(), original_budgets)}),
    ))
}

/// Stops a NodePool, so that Karpenter neither launches nor disrupts its nodes.
pub(super) async fn stop(client: &kube::Client, pool: &Value) -> Result<(), KubeError> {
    let mut patch = stop_patch(pool);
    // `stop_patch` omits this annotation if it is empty. Always write it here, to overwrite any earlier value.
    if let Some(others) = other_limits(pool) {
        patch["metadata"]["annotations"][LIMITS_AT_HANDOVER] = Value::from(others).to_string().into();
    }
    write(client, pool, &patch, Disown::Metadata).await
}

/// Submits the patch that stops a NodePool as a dry run, which admission policies and webhooks can refuse.
pub(super) async fn dry_run(client: &kube::Client, pool: &Value) -> Result<(), KubeError> {
    let (params, patch) = (PatchParams::default().dry_run(), Patch::Merge(stop_patch(pool)));
    let accepted = api(client.clone()).patch(name(pool), &params, &patch).await;
    accepted.map(drop).map_err(failed(&format!("change NodePool {}", name(pool))))
}

/// Applies the NodePool's [`restore_patch`].
pub(super) async fn restore(client: &kube::Client, pool: &Value, patch: Value) -> Result<(), KubeError> {
    write(client, pool, &patch, Disown::Everything).await
}

async fn write(client: &kube::Client, pool: &Value, patch: &Value, disown: Disown) -> Result<(), KubeError> {
    let written = write_and_disown(&api(client.clone()), name(pool), patch, disown).await;
    written.map_err(failed(&format!("change NodePool {}", name(pool))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_provider_nodeclaims::node_pool::budgets::{DEFAULT_REASONS, stopping};
    use ostler_provider_nodeclaims::node_pool::{
        LAST_APPLIED, has_lost_budgets, is_stopped, known_limits, unknown_settings,
    };

    fn stopped(annotations: Value) -> Value {
        let spec = spec(json!({"cpu": "0", "memory": "8Gi"}), budgets::stopping());
        json!({"metadata": {"annotations": annotations}, "spec": spec})
    }

    fn original_limits(annotations: Value) -> Result<Value, String> {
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
            match restore_patch(&pool) {
                Ok(patch) => {
                    assert_eq!(patch.unwrap()["spec"], json!({"limits": {"cpu": null, "memory": "8Gi"}}))
                }
                Err(why) => assert_eq!(limits(&pool), Err(why)),
            }
        }
        assert_eq!(stop_patch(&stopped(json!({})))["metadata"], Value::Null);
    }

    #[test]
    fn a_node_pool_that_was_stopped_by_hand_has_its_last_applied_settings() {
        let applied = json!({"spec": {"limits": {"cpu": 40}}}).to_string();
        let patch = restore_patch(&stopped(json!({LAST_APPLIED: applied}))).unwrap().unwrap();
        assert_eq!(patch["spec"], spec(json!({"cpu": 40, "memory": "8Gi"}), json!([{"nodes": "10%"}])));
    }

    #[test]
    fn a_limit_counts_where_it_was_edited() {
        let after = |limits: Value, unedited: &str| {
            let unedited = json!({"memory": unedited}).to_string();
            original_limits(json!({LIMITS: limits.to_string(), LIMITS_AT_HANDOVER: unedited})).unwrap()
        };
        let with = |memory: &str| json!({"cpu": "4", "memory": memory});

        assert_eq!(after(with("1Gi"), "8Gi"), with("1Gi"), "in the annotation");
        assert_eq!(after(with("1Gi"), "1Gi"), with("8Gi"), "in the spec");
        assert_eq!(after(json!({}), "8Gi"), json!({}), "removed from the annotation");
        assert_eq!(
            original_limits(json!({LIMITS: with("1Gi").to_string()})),
            Ok(with("8Gi")),
            "an earlier release"
        );
    }

    #[test]
    fn every_limit_of_a_node_pool_that_git_creates_as_stopped_can_be_edited() {
        let edited = json!({"cpu": "4", "memory": "1Gi", "nvidia.com/gpu": "2"});
        let running = json!({"spec": {"limits": {"cpu": "4", "memory": "8Gi"}}});
        let mut annotations = stop_patch(&running)["metadata"]["annotations"].take();
        annotations[LIMITS] = edited.to_string().into();
        assert_eq!(original_limits(annotations), Ok(edited.clone()), "from the printed patch");

        let mut by_hand = stopped(json!({LIMITS: edited.to_string()}));
        by_hand["spec"]["limits"] = json!({"cpu": "0"});
        assert_eq!(limits(&by_hand).map(Value::from), Ok(edited), "as the manual shows it");
    }

    fn running(budgets: Value) -> Value {
        json!({"metadata": {"annotations": {}}, "spec": {"limits": {"cpu": 40}, "disruption": {"budgets": budgets}}})
    }

    fn merge(object: &mut Value, patch: &Value) {
        let Some(fields) = patch.as_object() else { return object.clone_from(patch) };
        for (key, value) in fields {
            match object.as_object_mut() {
                Some(object) if value.is_null() => _ = object.remove(key),
                _ => merge(&mut object[key], value),
            }
        }
    }

    fn patched(pool: &Value, patch: &Value) -> Value {
        let mut pool = pool.clone();
        merge(&mut pool, patch);
        pool
    }

    /// The NodePool as an API server with the CRD of Karpenter 1.16 returns it.
    fn defaulted(mut pool: Value) -> Value {
        for budget in pool["spec"]["disruption"]["budgets"].as_array_mut().unwrap() {
            if budget["reasons"].is_null() {
                budget["reasons"] = json!(DEFAULT_REASONS);
            }
        }
        pool
    }

    fn stop(pool: &Value) -> Value {
        patched(pool, &stop_patch(pool))
    }

    fn restore(pool: &Value) -> Value {
        patched(pool, &restore_patch(pool).unwrap().unwrap())
    }

    fn annotated(pool: &Value, annotation: &str, value: Value) -> Value {
        patched(pool, &json!({"metadata": {"annotations": {annotation: value}}}))
    }

    fn defaulted_zero() -> Value {
        json!([{"nodes": "0", "reasons": DEFAULT_REASONS}])
    }

    fn weekend_freeze() -> Value {
        json!([{"nodes": "20%"}, {"nodes": "0", "schedule": "0 0 * * sat", "duration": "48h"}])
    }

    #[test]
    fn a_stopped_node_pool_is_recognized_by_its_meaning() {
        let zero = |reasons: &[&str]| json!({"nodes": "0", "reasons": reasons});
        let saved = stop(&running(weekend_freeze()));
        for budgets in [
            defaulted_zero(),
            json!([zero(&["Underutilized", "Empty", "Drifted"])]),
            json!([zero(&["Unhealthy", "Drifted", "Underutilized", "Empty"])]),
            json!([zero(&["Empty"]), {"nodes": "0%", "reasons": ["Drifted", "Underutilized"]}]),
            json!([{"nodes": "5"}, {"nodes": 0, "schedule": null, "scope": "NodePool"}]),
        ] {
            for limit in [json!("0"), json!(0), json!("0m"), json!("0.0")] {
                let spec = json!({"limits": {"cpu": limit}, "disruption": {"budgets": budgets}});
                let pool = patched(&saved, &json!({"spec": spec}));
                assert!(is_stopped(&pool), "{pool}");
                assert_eq!(stop_patch(&pool), stop_patch(&saved), "{pool}");
                assert_eq!(restore(&pool), running(weekend_freeze()), "{pool}");
            }
        }

        for edit in [
            json!([zero(&["Empty", "Drifted", "Unhealthy"])]),
            json!([zero(&["Empty", "Drifted"]), {"nodes": "1", "reasons": ["Underutilized"]}]),
            json!([{"nodes": "0", "reasons": DEFAULT_REASONS, "schedule": "@daily", "duration": "8h"}]),
            json!([]),
        ] {
            let pool = patched(&saved, &json!({"spec": {"disruption": {"budgets": edit}}}));
            assert!(!is_stopped(&pool), "{pool}");
            assert_eq!(budgets(&pool), Ok(edit));
        }
    }

    #[test]
    fn every_own_budget_comes_back_whenever_the_crd_is_upgraded() {
        for own in [weekend_freeze(), stopping(), defaulted_zero(), json!([{"nodes": "0%"}])] {
            let old = running(own);
            let new = defaulted(old.clone());
            assert_eq!(restore(&stop(&stop(&old))), old, "without an upgrade");

            let upgraded_later = defaulted(stop(&defaulted(stop(&old))));
            assert_eq!(restore(&upgraded_later), old);
            let upgraded_before = defaulted(stop(&defaulted(stop(&new))));
            assert_eq!(restore(&upgraded_before), new);
        }
    }

    #[test]
    fn a_zero_that_an_earlier_release_saved_is_the_users_if_anything_shows_that() {
        let stopped = stop(&running(weekend_freeze()));
        let with_saved = |budgets: &Value| annotated(&stopped, BUDGETS, budgets.to_string().into());

        let reordered = json!([{"nodes": "0", "reasons": ["Drifted", "Empty", "Underutilized"]}]);
        for own in [stopping(), reordered] {
            assert_eq!(budgets(&defaulted(with_saved(&own))), Ok(own), "it is no copy of the spec");
        }
        let copy = with_saved(&defaulted_zero());
        assert_eq!(budgets(&copy), Ok(defaulted_zero()), "the CRD adds no defaults");

        let applied = |manifest: Value| {
            budgets(&annotated(&defaulted(copy.clone()), LAST_APPLIED, manifest.to_string().into()))
        };
        assert_eq!(applied(running(stopping())), Ok(defaulted_zero()));
        assert!(applied(running(weekend_freeze())).unwrap_err().contains("0 0 * * sat"));
        assert!(applied(copy.clone()).is_err());
        assert!(applied(annotated(&running(stopping()), LIMITS, "{}".into())).is_err());
    }

    #[test]
    fn lost_budgets_stay_lost_until_the_user_gives_them() {
        let stopped = defaulted(stop(&running(weekend_freeze())));
        for damage in [Value::Null, "nodes: 1".into(), defaulted_zero().to_string().into()] {
            let lost = annotated(&stopped, BUDGETS, damage);
            assert!(has_lost_budgets(&lost) && budgets(&lost).unwrap_err().contains(BUDGETS), "{lost}");
            assert_eq!(defaulted(stop(&lost)), lost, "a repeated switch saves nothing");

            // The way back lets Karpenter launch nodes again, and remembers what is missing.
            let back = restore(&lost);
            assert_eq!(back["spec"], running(defaulted_zero())["spec"]);
            assert!(!is_handed_over(&back), "{back}");
            for later in [restore(&back), defaulted(stop(&back)), back.clone()] {
                assert!(has_lost_budgets(&later), "{later}");
            }

            let in_annotation = annotated(&back, BUDGETS, weekend_freeze().to_string().into());
            let in_spec = patched(&back, &running(weekend_freeze()));
            for corrected in [in_annotation, in_spec] {
                assert_eq!(restore(&corrected), running(weekend_freeze()));
            }
        }
    }
}
