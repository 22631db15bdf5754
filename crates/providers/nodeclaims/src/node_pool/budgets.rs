//! What the disruption budgets of a NodePool mean, and where its own budgets are while it is stopped.
//!
//! The API server adds defaults to a budget, and those change with Karpenter's CRD. So a stopped NodePool is recognized
//! by what its budgets allow, and not by the text that Ostler wrote.

use super::{has_annotation, is_handed_over, last_applied, saved, unsaved};
use ostler_kube_client::fields::text;
use serde_json::{Map, Value, json};

pub const BUDGETS: &str = "ostler.dev/budgets";
/// A copy of [`BUDGETS`], written only if the user's own budgets look like the zero with its defaults. It shows that they
/// were not overwritten.
pub const BUDGETS_AT_HANDOVER: &str = "ostler.dev/budgets-at-handover";
/// The value of [`BUDGETS`] after a way back that found no saved budgets. It shows that the zero is still not the user's.
pub const LOST: &str = "lost";
/// Since Karpenter 1.16, the API server gives these reasons to every budget that has none.
pub const DEFAULT_REASONS: [&str; 3] = ["Empty", "Drifted", "Underutilized"];

/// The budgets that Ostler writes to stop a NodePool.
pub fn stopping() -> Value {
    json!([{"nodes": "0"}])
}

pub(super) fn in_spec(pool: &Value) -> Value {
    match &pool["spec"]["disruption"]["budgets"] {
        Value::Null => json!([{"nodes": "10%"}]),
        budgets => budgets.clone(),
    }
}

pub fn is_zero(budget: &Value) -> bool {
    text(&budget["nodes"]).trim_end_matches('%').parse() == Ok(0)
}

/// Whether a budget names no reasons, or only the default ones. Both mean the same to Ostler, so that an upgrade of
/// Karpenter's CRD changes no setting.
pub fn is_for_all_reasons(budget: &Value) -> bool {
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
pub fn budgets(pool: &Value) -> Result<Value, String> {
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
pub fn budgets_may_be_overwritten(pool: &Value) -> bool {
    let Ok(Some(budgets)) = saved::<Value>(pool, BUDGETS) else { return false };
    if !look_like_defaulted_zero(&budgets) || budgets != in_spec(pool) {
        return false;
    }

    let is_confirmed = saved(pool, BUDGETS_AT_HANDOVER) == Ok(Some(budgets));
    let was_applied = applied(pool).is_some_and(|applied| block_all(&applied));
    !is_confirmed && !was_applied
}
