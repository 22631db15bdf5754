//! What the disruption budgets of a NodePool mean, and where its own budgets are while it is stopped.
//!
//! The API server adds defaults to a budget, and those change with Karpenter's CRD. So a stopped NodePool is recognized
//! by what its budgets allow, and not by the text that Ostler wrote.

use super::{has_annotation, is_handed_over, last_applied, saved, unsaved};
use ostler_kube_client::convert::text;
use serde_json::{Map, Value, json};

pub(super) const BUDGETS: &str = "ostler.dev/budgets";
/// A copy of [`BUDGETS`], written only if the user's own budgets look like the zero with its defaults. It shows that they
/// were not overwritten.
pub(super) const BUDGETS_AT_HANDOVER: &str = "ostler.dev/budgets-at-handover";
/// The value of [`BUDGETS`] after a way back that found no saved budgets. It shows that the zero is still not the user's.
pub(super) const LOST: &str = "lost";
/// Since Karpenter 1.16, the API server gives these reasons to every budget that has none.
const DEFAULT_REASONS: [&str; 3] = ["Empty", "Drifted", "Underutilized"];

/// The budgets that Ostler writes to stop a NodePool.
pub(super) fn stopping() -> Value {
    json!([{"nodes": "0"}])
}

pub(super) fn in_spec(pool: &Value) -> Value {
    match &pool["spec"]["disruption"]["budgets"] {
        Value::Null => json!([{"nodes": "10%"}]),
        budgets => budgets.clone(),
    }
}

pub(crate) fn is_zero(budget: &Value) -> bool {
    text(&budget["nodes"]).trim_end_matches('%').parse() == Ok(0)
}

/// Whether a budget names no reasons, or only the default ones. Both mean the same to Ostler, so that an upgrade of
/// Karpenter's CRD changes no setting.
pub(crate) fn is_for_all_reasons(budget: &Value) -> bool {
    let Some(reasons) = budget["reasons"].as_array() else { return true };
    let has_defaults = DEFAULT_REASONS.iter().all(|reason| reasons.contains(&json!(reason)));
    let has_others = reasons.iter().any(|reason| !DEFAULT_REASONS.contains(&text(reason).as_str()));
    reasons.is_empty() || has_defaults && !has_others
}

/// Whether one of the budgets allows no node for this reason at all times.
pub(super) fn block(budgets: &Value, reason: &str) -> bool {
    budgets.as_array().into_iter().flatten().any(|budget| {
        let names_reason = budget["reasons"].as_array().is_some_and(|named| named.contains(&reason.into()));
        (names_reason || is_for_all_reasons(budget)) && is_zero(budget) && budget["schedule"].is_null()
    })
}

/// Whether the budgets together keep Karpenter from removing any healthy node.
pub(super) fn block_all(budgets: &Value) -> bool {
    DEFAULT_REASONS.iter().all(|reason| block(budgets, reason))
}

/// Whether the budgets in the spec are the zero of a handover, and so not the user's.
fn are_replaced(pool: &Value) -> bool {
    block_all(&in_spec(pool)) && (is_handed_over(pool) || has_annotation(pool, BUDGETS))
}

/// The NodePool's own budgets, never the zero that stops it.
///
/// # Errors
/// They are not known. The text says why, and what to do.
pub(crate) fn budgets(pool: &Value) -> Result<Value, String> {
    if !are_replaced(pool) {
        return Ok(in_spec(pool));
    }
    if pool["metadata"]["annotations"][BUDGETS] == LOST {
        return Err(unsaved("budgets", BUDGETS));
    }
    if budgets_may_be_overwritten(pool) {
        let hint = applied(pool).map(|budgets| format!(" Its last `kubectl apply` had {budgets}."));
        return Err(format!(
            "its saved budgets are lost: its annotation {BUDGETS} has only a copy of the zero that stops it.{} Write its own \
             budgets there as JSON ({} if it really allows no disruption)",
            hint.unwrap_or_default(),
            stopping()
        ));
    }

    match saved::<Vec<Map<String, Value>>>(pool, BUDGETS)? {
        Some(budgets) => Ok(json!(budgets)),
        None => applied(pool).ok_or_else(|| unsaved("budgets", BUDGETS)),
    }
}

/// The user's own budgets in the manifest of the last `kubectl apply`.
fn applied(pool: &Value) -> Option<Value> {
    last_applied(pool).filter(|manifest| !are_replaced(manifest)).as_ref().map(in_spec)
}

/// Whether the budgets could be what the API server makes of [`stopping`].
pub(super) fn look_like_defaulted_zero(budgets: &Value) -> bool {
    let is_one_zero = budgets[0]["nodes"] == "0" && budgets[1].is_null();
    is_one_zero && block_all(budgets) && *budgets != stopping()
}

/// Whether the saved budgets are a copy of the zero in the spec, with nothing to show that the user chose them.
///
/// Ostler 0.6.0 took its own zero for an edit once the API server had added defaults to it, and saved it over the user's
/// budgets. It never did that to a zero without defaults, so a saved `[{"nodes":"0"}]` is always the user's.
pub(crate) fn budgets_may_be_overwritten(pool: &Value) -> bool {
    let Ok(Some(budgets)) = saved::<Value>(pool, BUDGETS) else { return false };
    if !look_like_defaulted_zero(&budgets) || budgets != in_spec(pool) {
        return false;
    }

    let is_confirmed = saved(pool, BUDGETS_AT_HANDOVER) == Ok(Some(budgets));
    let was_applied = applied(pool).is_some_and(|applied| block_all(&applied));
    !is_confirmed && !was_applied
}

#[cfg(test)]
mod tests {
    use super::super::{LAST_APPLIED, LIMITS, has_lost_budgets, is_stopped, patch_for_git, reverse_patch};
    use super::*;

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
        patched(pool, &patch_for_git(pool))
    }

    fn restore(pool: &Value) -> Value {
        patched(pool, &reverse_patch(pool).unwrap().unwrap())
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
                assert_eq!(patch_for_git(&pool), patch_for_git(&saved), "{pool}");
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
