//! Converts a NodePool's disruption budgets, and its other settings that forbid removals, to Ostler's
//! `scale_down.budgets`.

use super::Source;
use crate::common::convert::{InvalidObject, format_duration};
use ostler_kube_client::fields::text;
use ostler_kube_client::label_value;
use ostler_model::cron::{self, Cron};
use ostler_model::kube::CONVERTED_FROM;
use ostler_provider_nodeclaims::node_pool;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// Each of Karpenter's disruption reasons, with Ostler's name for it.
const REASONS: [(&str, &str); 4] =
    [("Empty", "empty"), ("Underutilized", "underused"), ("Drifted", "outdated"), ("Unhealthy", "unready")];
const BUDGETS_POINTER: &str = "/spec/disruption/budgets";

/// Converts the budgets of one NodePool. If they are not known, `pool.rs` turns off scale-down.
pub(super) fn convert(source: &mut Source<'_>) -> Result<Vec<Value>, InvalidObject> {
    // Called only to check that the field is a list.
    source.list(BUDGETS_POINTER)?;
    let budgets = match node_pool::budgets(source.object) {
        Ok(budgets) => budgets,
        // `ostler handover` has overwritten the user's budgets with `nodes: 0` to stop Karpenter, and the originals
        // cannot be recovered. The error ends in an instruction ("Write its own budgets there …"), which the message
        // continues.
        Err(cause_and_remedy) => {
            source.note(&format!(
                "its nodes are never removed, because {cause_and_remedy}, and convert it again"
            ));
            return Ok(Vec::new());
        }
    };

    let mut converted = Vec::new();
    for (index, budget) in budgets.as_array().into_iter().flatten().enumerate() {
        converted.extend(convert_budget(source, index, budget)?);
    }

    // Budgets of 0 stand for all settings that always forbid a removal. They never cover `outdated`, because nodes
    // still expire. `pool.rs` turns off only the renewal of drifted nodes.
    let pool = source.object;
    if node_pool::keeps_empty_nodes(pool) {
        let mut reasons = vec!["empty"];
        if node_pool::keeps_nodes_with_pods(pool) {
            reasons.push("underused");
        }
        // Karpenter removes no node for a limit. It does shrink a static NodePool, whatever its budgets say.
        if !node_pool::is_static(pool) {
            reasons.push("over_max");
        }
        converted.push(json!({ "nodes": "0", "reasons": reasons }));
    }
    if node_pool::forbids_repair(pool, source.installation.node_repair) {
        converted.push(json!({ "nodes": "0", "reasons": ["unready"] }));
    }
    Ok(converted)
}

/// Converts one of Karpenter's budgets. Returns `None` if Ostler needs no budget for it.
fn convert_budget(
    source: &mut Source<'_>,
    index: usize,
    budget: &Value,
) -> Result<Option<Value>, InvalidObject> {
    let pointer = |field: &str| format!("{BUDGETS_POINTER}/{index}/{field}");

    // Karpenter's default is 10%. A budget that is no object has no `nodes` either, and gets the same error.
    let nodes = if budget["nodes"].is_null() { "10%".to_owned() } else { text(&budget["nodes"]) };
    if !is_count_or_percentage(&nodes) || !budget.is_object() {
        return Err(source
            .invalid(&pointer("nodes"), "must be a number of nodes or a percentage, such as `5` or `10%`"));
    }
    for key in super::unknown_keys(budget, &["nodes", "reasons", "schedule", "duration"]) {
        if !is_field_of_crd(source.object, key) {
            return Err(source.invalid(&pointer(key), "is not a field of a budget"));
        }
        source.note(&format!("`{key}` of a budget is left out, because Ostler does not know it"));
    }

    let mut converted = json!({ "nodes": nodes });
    let reasons = convert_reasons(&budget["reasons"]).ok_or_else(|| {
        source.invalid(&pointer("reasons"), "must be a list of Empty, Underutilized, Drifted and Unhealthy")
    })?;
    if !node_pool::is_for_all_reasons(budget) {
        converted["reasons"] = json!(reasons);
    }

    if node_pool::is_always_active(budget) {
        // The caller converts `nodes: 0`, and `nodes: 100%` restricts nothing.
        let is_needed = !node_pool::is_zero(budget) && nodes != "100%";
        return Ok(is_needed.then_some(converted));
    }

    let seconds = source.seconds(&pointer("duration"), &budget["duration"])?;
    let seconds = seconds.ok_or_else(|| source.invalid(&pointer("schedule"), "needs a `duration`"))?;
    let schedule = text(&budget["schedule"]);
    if Cron::parse(&schedule).is_none() {
        // Karpenter disrupts no node of a NodePool with such a schedule, whatever the budget's reasons are.
        source.note(&format!("its schedule `{schedule}` cannot be read, so none of its nodes is removed"));
        return Ok(Some(json!({ "nodes": "0" })));
    }

    // Only a schedule for 29 February can have gaps with a longer duration. It is taken to have none.
    if seconds <= cron::DURATION_MAX.0 / 1000 {
        converted["schedule"] = schedule.into();
        converted["lasts"] = format_duration(seconds);
    }
    Ok(Some(converted))
}

/// The first schedule in the NodePool's budgets that is no valid cron expression.
pub(crate) fn unreadable_schedule(pool: &Value) -> Option<String> {
    let budgets = node_pool::budgets(pool).ok()?;
    let schedules = budgets.as_array()?.iter().filter(|budget| !budget["schedule"].is_null());
    schedules.map(|budget| text(&budget["schedule"])).find(|schedule| Cron::parse(schedule).is_none())
}

fn is_count_or_percentage(nodes: &str) -> bool {
    match nodes.strip_suffix('%') {
        Some(percent) => percent.parse::<u8>().is_ok_and(|percent| percent <= 100),
        None => nodes.parse::<u32>().is_ok(),
    }
}

/// Ostler's names for the `reasons` of a budget. `None` if the field is not a list of known reasons.
fn convert_reasons(reasons: &Value) -> Option<BTreeSet<&'static str>> {
    let mut converted = BTreeSet::new();
    if reasons.is_null() {
        return Some(converted);
    }
    for reason in reasons.as_array()? {
        let (_, ostler_name) = REASONS.iter().find(|(karpenter_name, _)| reason == karpenter_name)?;
        converted.insert(*ostler_name);
    }
    Some(converted)
}

/// Whether the cluster's CRD defines this budget field, which is then no typo but may be a default of a newer
/// Karpenter. The API server drops undefined fields, so it is enough that the NodePool was read from one (it has a UID)
/// and that one of its budgets has the field.
fn is_field_of_crd(node_pool: &Value, field: &str) -> bool {
    let mut budgets = node_pool["spec"]["disruption"]["budgets"].as_array().into_iter().flatten();
    !node_pool["metadata"]["uid"].is_null() && budgets.any(|budget| !budget[field].is_null())
}

/// Merges the budgets of all pools into the workload's `scale_down.budgets`. Each budget is named `POOL-N`, and gets a
/// label selector for the nodes of its pool.
pub(super) fn workload_section(pools: &[(String, Vec<Value>)]) -> Map<String, Value> {
    let mut named = Map::new();
    for (name, budgets) in pools {
        for (n, mut budget) in (1..).zip(budgets.iter().cloned()) {
            budget["labels"][CONVERTED_FROM] = label_value(name).into();
            named.insert(format!("{name}-{n}"), budget);
        }
    }
    named
}
