//! Interprets the disruption budgets of a NodePool, and recovers the user's original budgets while it is stopped.
//!
//! `ostler handover` transfers a NodePool from Karpenter to Ostler, and "stops" it with a limit and a budget of zero.
//! The API server adds defaults to that budget, which change with Karpenter's CRD. So a stopped NodePool is recognized
//! by what its budgets allow, and not by their exact JSON. In this module, `pool` is a NodePool as JSON.

use super::{has_annotation, is_handed_over, last_applied, not_saved_error, parse_annotation};
use ostler_kube_client::fields::text;
use ostler_model::cron::Cron;
use ostler_model::kube::duration;
use serde_json::{Map, Value, json};

/// The annotation with the original budgets of a stopped NodePool.
pub const BUDGETS: &str = "ostler.dev/budgets";
/// A copy of [`BUDGETS`] that confirms that the user chose those budgets. It is written only if they look like Ostler's
/// zero budget with the API server's defaults.
pub const BUDGETS_AT_HANDOVER: &str = "ostler.dev/budgets-at-handover";
/// The value of [`BUDGETS`] after a handover to Karpenter that found no saved budgets. It records that the zero budget
/// in the spec is still Ostler's.
pub const LOST: &str = "lost";
/// Since Karpenter 1.16, the API server gives these reasons to every budget that has none.
pub const DEFAULT_REASONS: [&str; 3] = ["Empty", "Drifted", "Underutilized"];

/// The budgets that Ostler writes to stop a NodePool.
pub fn stopping() -> Value {
    json!([{"nodes": "0"}])
}

/// The budgets in the spec, or Karpenter's default if there are none.
pub(super) fn in_spec(pool: &Value) -> Value {
    match &pool["spec"]["disruption"]["budgets"] {
        Value::Null => json!([{"nodes": "10%"}]),
        budgets => budgets.clone(),
    }
}

/// Whether a budget allows `0` or `0%` of the nodes.
pub fn is_zero(budget: &Value) -> bool {
    text(&budget["nodes"]).trim_end_matches('%').parse() == Ok(0)
}

/// Whether a budget names no reasons, or only the default ones. Both mean the same to Ostler, so that an upgrade of
/// Karpenter's CRD changes no setting.
pub fn is_for_all_reasons(budget: &Value) -> bool {
    let Some(reasons) = budget["reasons"].as_array() else { return true };
    let has_defaults = DEFAULT_REASONS.iter().all(|reason| reasons.contains(&json!(reason)));
    let has_others = reasons.iter().any(|reason| !DEFAULT_REASONS.contains(&text(reason).as_str()));
    reasons.is_empty() || (has_defaults && !has_others)
}

/// Whether one of the budgets allows no node for this reason at all times.
pub(super) fn forbid_reason(budgets: &Value, reason: &str) -> bool {
    forbid_named_reason(budgets, reason) || permanent_zeros(budgets).any(is_for_all_reasons)
}

/// Like [`forbid_reason`], but only for the budgets that list the reason.
pub(super) fn forbid_named_reason(budgets: &Value, reason: &str) -> bool {
    permanent_zeros(budgets)
        .any(|budget| budget["reasons"].as_array().is_some_and(|named| named.contains(&reason.into())))
}

fn permanent_zeros(budgets: &Value) -> impl Iterator<Item = &Value> {
    budgets.as_array().into_iter().flatten().filter(|budget| is_zero(budget) && is_always_active(budget))
}

/// Whether Karpenter applies a budget at all times. That includes one such as `0 0 * * *` for `24h`, and one whose
/// schedule never fires.
pub fn is_always_active(budget: &Value) -> bool {
    let Some(schedule) = budget["schedule"].as_str() else { return budget["schedule"].is_null() };
    match (Cron::parse(schedule), duration::parse_millis(&text(&budget["duration"]))) {
        (Some(cron), Some(duration)) => cron.never_fires() || cron.always_fires_within(duration),
        _ => false,
    }
}

/// Whether the budgets without a schedule keep Karpenter from removing any healthy node, as those of a handover do.
pub(super) fn forbid_all_reasons(budgets: &Value) -> bool {
    let unscheduled = budgets.as_array().into_iter().flatten().filter(|budget| budget["schedule"].is_null());
    let unscheduled: Value = unscheduled.cloned().collect();
    DEFAULT_REASONS.iter().all(|reason| forbid_reason(&unscheduled, reason))
}

/// Whether a handover has replaced the user's budgets in the spec with the zero budget.
fn are_replaced(pool: &Value) -> bool {
    forbid_all_reasons(&in_spec(pool)) && (is_handed_over(pool) || has_annotation(pool, BUDGETS))
}

/// The budgets that the user has set. While the spec has the zero budget of a handover, they are read from the
/// annotation [`BUDGETS`], or else from the manifest of the last `kubectl apply`.
///
/// # Errors
/// The original budgets are not known. The message says why, and what to do.
pub fn budgets(pool: &Value) -> Result<Value, String> {
    if !are_replaced(pool) {
        return Ok(in_spec(pool));
    }
    if pool["metadata"]["annotations"][BUDGETS] == LOST {
        return Err(not_saved_error("budgets", BUDGETS));
    }
    if budgets_may_be_overwritten(pool) {
        let hint =
            last_applied_budgets(pool).map(|budgets| format!(" Its last `kubectl apply` had {budgets}."));
        return Err(format!(
            "its saved budgets are lost: its annotation {BUDGETS} has only a copy of the zero that stops it.{} Write its own \
             budgets there as JSON ({} if it really allows no disruption)",
            hint.unwrap_or_default(),
            stopping()
        ));
    }

    match parse_annotation::<Vec<Map<String, Value>>>(pool, BUDGETS)? {
        Some(budgets) => Ok(json!(budgets)),
        None => last_applied_budgets(pool).ok_or_else(|| not_saved_error("budgets", BUDGETS)),
    }
}

/// The user's budgets in the manifest of the last `kubectl apply`. `None` if that manifest was already stopped.
fn last_applied_budgets(pool: &Value) -> Option<Value> {
    last_applied(pool).filter(|manifest| !are_replaced(manifest)).as_ref().map(in_spec)
}

/// Whether the budgets could be [`stopping`] after the API server has added defaults to it, for example
/// `[{"nodes": "0", "reasons": ["Empty", "Drifted", "Underutilized"]}]`. False for [`stopping`] itself.
pub(super) fn look_like_defaulted_zero(budgets: &Value) -> bool {
    let is_one_zero = budgets[0]["nodes"] == "0" && budgets[1].is_null();
    is_one_zero && forbid_all_reasons(budgets) && *budgets != stopping()
}

/// Whether the saved budgets equal the zero budget in the spec, and nothing confirms that the user chose them.
///
/// Once the API server had added defaults to the zero budget, Ostler 0.6.0 mistook it for an edit and saved it over the
/// user's budgets. That never happened without defaults, so a saved `[{"nodes":"0"}]` is always the user's.
pub fn budgets_may_be_overwritten(pool: &Value) -> bool {
    let Ok(Some(budgets)) = parse_annotation::<Value>(pool, BUDGETS) else { return false };
    if !look_like_defaulted_zero(&budgets) || budgets != in_spec(pool) {
        return false;
    }

    let is_confirmed = parse_annotation(pool, BUDGETS_AT_HANDOVER) == Ok(Some(budgets));
    let user_applied_zero = last_applied_budgets(pool).is_some_and(|budgets| forbid_all_reasons(&budgets));
    !is_confirmed && !user_applied_zero
}
