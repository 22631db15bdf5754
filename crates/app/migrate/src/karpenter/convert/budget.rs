//! Converts Karpenter's disruption budgets to Ostler's `scale_down.budgets`, and their cron schedules to weekly
//! windows.

use super::Source;
use crate::common::convert::{InvalidObject, format_duration};
use ostler_kube_client::fields::text;
use ostler_kube_client::label_value;
use ostler_model::kube::CONVERTED_FROM;
use ostler_provider_nodeclaims::node_pool;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
/// Each of Karpenter's disruption reasons, with Ostler's name for it.
const REASONS: [(&str, &str); 4] =
    [("Empty", "empty"), ("Underutilized", "underused"), ("Drifted", "outdated"), ("Unhealthy", "unready")];
/// The maximum number of cron start times per day, each of which becomes one budget. Above it, the schedule is dropped
/// and the budget always applies.
const STARTS_MAX: usize = 24;
const BUDGETS_POINTER: &str = "/spec/disruption/budgets";

/// Converts the budgets of one NodePool. Budgets with `nodes: 0` and no schedule are left out, because `pool.rs`
/// converts them to settings of the pool, such as `scale_down.enabled: false`.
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

    // Ostler's pools have no switch for node repair alone, so forbid it with a budget of 0 for `unready` nodes. That is
    // unnecessary if the NodePool forbids all scale-down, even of empty nodes.
    let is_scale_down_disabled = node_pool::keeps_nodes(source.object);
    if node_pool::forbids_repair(source.object) && !is_scale_down_disabled {
        converted.push(json!({ "nodes": "0", "reasons": ["unready"] }));
    }
    Ok(converted)
}

/// Converts one of Karpenter's budgets. A scheduled budget becomes one budget for each start time.
fn convert_budget(
    source: &mut Source<'_>,
    index: usize,
    budget: &Value,
) -> Result<Vec<Value>, InvalidObject> {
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

    if budget["schedule"].is_null() {
        // `nodes: 0` becomes settings of the pool, and `nodes: 100%` restricts nothing.
        let is_needed = !node_pool::is_zero(budget) && nodes != "100%";
        return Ok(if is_needed { vec![converted] } else { Vec::new() });
    }

    let seconds = source.seconds(&pointer("duration"), &budget["duration"])?;
    let seconds = seconds.ok_or_else(|| source.invalid(&pointer("schedule"), "needs a `duration`"))?;
    let schedule = text(&budget["schedule"]);
    let Some(Schedule { starts, days, is_exact }) = Schedule::parse(&schedule) else {
        source.note(&format!(
            "Ostler has no schedule like `{schedule}`, so the budget with `nodes: {nodes}` always applies"
        ));
        return Ok(vec![converted]);
    };
    if !is_exact {
        source.note(&format!("Ostler's schedules have no dates, so the budget with `nodes: {nodes}` at `{schedule}` applies on more days"));
    }
    if !days.is_empty() {
        converted["days"] = json!(days);
    }
    converted["lasts"] = format_duration(seconds);

    let mut windows = Vec::new();
    for start in starts {
        converted["from"] = start.into();
        windows.push(converted.clone());
    }
    Ok(windows)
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

/// A cron expression, such as `0 9 * * mon-fri`, as a weekly schedule.
#[derive(Debug, PartialEq, Eq)]
struct Schedule {
    /// The start times, as `HH:MM`.
    starts: Vec<String>,
    /// The days of the week. An empty list means every day.
    days: Vec<&'static str>,
    /// False if the expression names months or days of the month. The weekly schedule then starts on more days.
    is_exact: bool,
}

impl Schedule {
    /// `None` if the expression is invalid, or starts more than [`STARTS_MAX`] times a day.
    fn parse(text: &str) -> Option<Self> {
        let text = match text {
            "@hourly" => "0 * * * *",
            "@daily" | "@midnight" => "0 0 * * *",
            "@weekly" => "0 0 * * 0",
            "@monthly" | "@yearly" | "@annually" => "0 0 1 * *",
            text => text,
        };
        let [minutes, hours, dates, months, days] = text.split_whitespace().collect::<Vec<_>>()[..] else {
            return None;
        };
        let minutes = parse_cron_field(minutes, 59, &[])?;
        let hours = parse_cron_field(hours, 23, &[])?;
        let weekdays = parse_cron_field(days, 7, &DAYS)?;

        let starts: Vec<String> = hours
            .iter()
            .flat_map(|hour| minutes.iter().map(move |minute| format!("{hour:02}:{minute:02}")))
            .collect();
        if starts.len() > STARTS_MAX {
            return None;
        }

        // Cron starts on a day that matches either the date or the day of the week, so with a date any weekday can
        // match. Both 0 and 7 are Sunday.
        let is_wildcard = |field: &str| matches!(field, "*" | "?");
        let weekdays: BTreeSet<usize> = weekdays.into_iter().map(|day| day % 7).collect();
        let days = if is_wildcard(dates) && weekdays.len() < 7 {
            weekdays.iter().map(|day| DAYS[*day]).collect()
        } else {
            Vec::new()
        };
        Some(Self { starts, days, is_exact: is_wildcard(dates) && is_wildcard(months) })
    }
}

/// Expands a cron field such as `*/15` or `mon-wed,6`. `last` is the largest value, and `names` are the names of the
/// values from 0 on. `None` if the field is invalid or matches nothing.
///
/// A range of days that wraps around yields values above `last`, which the caller takes modulo 7: `fri-mon` is 5 to 8.
fn parse_cron_field(text: &str, last: usize, names: &[&str]) -> Option<BTreeSet<usize>> {
    let number = |text: &str| {
        let named = names.iter().position(|name| name.eq_ignore_ascii_case(text));
        named.or_else(|| text.parse().ok().filter(|number| *number <= last))
    };
    let mut values = BTreeSet::new();
    for part in text.split(',') {
        let (range, step) = part.split_once('/').map_or((part, None), |(range, step)| (range, Some(step)));
        let (from, to) = if matches!(range, "*" | "?") {
            (0, last)
        } else if let Some((from, to)) = range.split_once('-') {
            (number(from)?, number(to)?)
        } else if step.is_some() {
            // With a step, a single value is the start of a range: `5/15` means `5-59/15` for minutes.
            (number(range)?, last)
        } else {
            (number(range)?, number(range)?)
        };
        let step: usize = step.unwrap_or("1").parse().ok().filter(|step| *step > 0)?;
        // Only days wrap around. Minutes and hours have no names, so a reversed range such as `9-5` stays empty.
        let to = if to < from { to + names.len() } else { to };
        values.extend((from..=to).step_by(step));
    }
    (!values.is_empty()).then_some(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_become_windows() {
        let read = |text| {
            Schedule::parse(text)
                .map(|parsed| (parsed.starts.join(" "), parsed.days.join(" "), parsed.is_exact))
        };
        for (text, starts, days, is_exact) in [
            ("30 9 * * mon-wed,6", "09:30", "mon tue wed sat", true),
            ("0 22 * * FRI-MON", "22:00", "sun mon fri sat", true),
            ("0 */8 ? * *", "00:00 08:00 16:00", "", true),
            ("@weekly", "00:00", "sun", true),
            ("0 0 1 * mon", "00:00", "", false),
            ("0 0 * dec mon", "00:00", "mon", false),
        ] {
            assert_eq!(read(text), Some((starts.to_owned(), days.to_owned(), is_exact)), "{text}");
        }
        assert_eq!(
            ["*/5 * * * *", "0 24 * * *", "0 9-5 * * *", "*/0 1 * * *", ""].map(read),
            [None, None, None, None, None]
        );
    }
}
