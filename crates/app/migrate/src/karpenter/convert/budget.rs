//! Karpenter's disruption budgets as Ostler's.

use super::Source;
use crate::common::convert::{Invalid, duration};
use ostler_kube_client::fields::text;
use ostler_kube_client::label_value;
use ostler_model::kube::CONVERTED_FROM;
use ostler_provider_nodeclaims::node_pool;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const REASONS: [(&str, &str); 4] =
    [("Empty", "empty"), ("Underutilized", "underused"), ("Drifted", "outdated"), ("Unhealthy", "unready")];
/// Each start of a schedule becomes a budget. With more starts a day, the budget always applies.
const STARTS_MAX: usize = 24;

/// The budgets of one NodePool, apart from those that forbid consolidation for good: these become settings of its pool.
pub(super) fn of_pool(source: &mut Source<'_>) -> Result<Vec<Value>, Invalid> {
    const AT: &str = "/spec/disruption/budgets";
    source.list(AT)?;
    let budgets = match node_pool::budgets(source.object) {
        Ok(budgets) => budgets,
        Err(why) => {
            source.note(&format!("its nodes are never removed, because {why}, and convert it again"));
            return Ok(Vec::new());
        }
    };
    let mut converted = Vec::new();
    for (n, budget) in budgets.as_array().into_iter().flatten().enumerate() {
        let at = |field: &str| format!("{AT}/{n}/{field}");
        let nodes = if budget["nodes"].is_null() { "10%".to_owned() } else { text(&budget["nodes"]) };
        let is_valid = nodes.strip_suffix('%').map_or(nodes.parse::<u32>().is_ok(), |share| {
            share.parse::<u8>().is_ok_and(|share| share <= 100)
        });
        if !is_valid || !budget.is_object() {
            return Err(source
                .invalid(&at("nodes"), "must be a number of nodes or a percentage, such as `5` or `10%`"));
        }
        for key in super::unknown(budget, &["nodes", "reasons", "schedule", "duration"]) {
            if !is_field_of_crd(source.object, key) {
                return Err(source.invalid(&at(key), "is not a field of a budget"));
            }
            source.note(&format!("`{key}` of a budget is left out, because Ostler does not know it"));
        }
        let mut ours = json!({ "nodes": nodes });
        let reason =
            |reason: &Value| REASONS.iter().find(|(theirs, _)| reason == theirs).map(|(_, ours)| *ours);
        let reasons: Option<BTreeSet<&str>> = match &budget["reasons"] {
            Value::Null => Some(BTreeSet::new()),
            reasons => reasons.as_array().and_then(|reasons| reasons.iter().map(reason).collect()),
        };
        let reasons = reasons.ok_or_else(|| {
            source.invalid(&at("reasons"), "must be a list of Empty, Underutilized, Drifted and Unhealthy")
        })?;
        if !node_pool::is_for_all_reasons(budget) {
            ours["reasons"] = json!(reasons);
        }
        if budget["schedule"].is_null() {
            converted.extend((!node_pool::is_zero(budget) && nodes != "100%").then_some(ours));
            continue;
        }
        let lasts = source.seconds(&at("duration"), &budget["duration"])?;
        let lasts = lasts.ok_or_else(|| source.invalid(&at("schedule"), "needs a `duration`"))?;
        let schedule = text(&budget["schedule"]);
        let Some(Schedule { starts, days, is_exact }) = Schedule::read(&schedule) else {
            source.note(&format!(
                "Ostler has no schedule like `{schedule}`, so the budget with `nodes: {nodes}` always applies"
            ));
            converted.push(ours);
            continue;
        };
        if !is_exact {
            source.note(&format!("Ostler's schedules have no dates, so the budget with `nodes: {nodes}` at `{schedule}` applies on more days"));
        }
        if !days.is_empty() {
            ours["days"] = json!(days);
        }
        ours["lasts"] = duration(lasts);
        for start in starts {
            ours["from"] = start.into();
            converted.push(ours.clone());
        }
    }
    // No setting of a pool forbids only repairs, so this takes a budget.
    if node_pool::forbids_repair(source.object) && !node_pool::keeps_nodes(source.object) {
        converted.push(json!({ "nodes": "0", "reasons": ["unready"] }));
    }
    Ok(converted)
}

/// Whether an API server has returned a budget with this field. It drops the fields that its CRD lacks, so this one is no
/// typo, and may be a default of a newer Karpenter.
fn is_field_of_crd(node_pool: &Value, field: &str) -> bool {
    let mut budgets = node_pool["spec"]["disruption"]["budgets"].as_array().into_iter().flatten();
    !node_pool["metadata"]["uid"].is_null() && budgets.any(|budget| !budget[field].is_null())
}

/// The budgets of a workload. Each applies only to the nodes of its own pool.
pub(super) fn of_workload(pools: &[(String, Vec<Value>)]) -> Map<String, Value> {
    let mut named = Map::new();
    for (name, budgets) in pools {
        for (n, mut budget) in (1..).zip(budgets.iter().cloned()) {
            budget["labels"][CONVERTED_FROM] = label_value(name).into();
            named.insert(format!("{name}-{n}"), budget);
        }
    }
    named
}

/// A cron expression, such as `0 9 * * mon-fri`.
#[derive(Debug, PartialEq, Eq)]
struct Schedule {
    starts: Vec<String>,
    /// None is every day.
    days: Vec<&'static str>,
    /// If not, it names months or days of the month, and `days` has more days than it does.
    is_exact: bool,
}

impl Schedule {
    fn read(text: &str) -> Option<Self> {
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
        let (minutes, hours, days) =
            (field(minutes, 59, &[])?, field(hours, 23, &[])?, field(days, 7, &DAYS)?);
        let starts =
            hours.iter().flat_map(|hour| minutes.iter().map(move |minute| format!("{hour:02}:{minute:02}")));
        let starts: Vec<String> = starts.collect();
        let is_any = |field: &str| matches!(field, "*" | "?");
        // Cron starts on a day that matches either the date or the day of the week.
        let days: BTreeSet<usize> = days.into_iter().filter(|_| is_any(dates)).map(|day| day % 7).collect();
        let days = days.iter().filter(|_| days.len() < 7).map(|day| DAYS[*day]).collect();
        (starts.len() <= STARTS_MAX).then_some(Self {
            starts,
            days,
            is_exact: is_any(dates) && is_any(months),
        })
    }
}

/// The numbers of a field such as `*/15` or `mon-wed,6`.
fn field(text: &str, last: usize, names: &[&str]) -> Option<BTreeSet<usize>> {
    let number = |text: &str| {
        let named = names.iter().position(|name| name.eq_ignore_ascii_case(text));
        named.or_else(|| text.parse().ok().filter(|number| *number <= last))
    };
    let mut found = BTreeSet::new();
    for part in text.split(',') {
        let (range, step) = part.split_once('/').map_or((part, None), |(range, step)| (range, Some(step)));
        let (from, to) = match range.split_once('-') {
            _ if matches!(range, "*" | "?") => (0, last),
            Some((from, to)) => (number(from)?, number(to)?),
            None => (number(range)?, if step.is_some() { last } else { number(range)? }),
        };
        let step: usize = step.unwrap_or("1").parse().ok().filter(|step| *step > 0)?;
        // Only days wrap around, as in `fri-mon`.
        let to = if to < from { to + names.len() } else { to };
        found.extend((from..=to).step_by(step));
    }
    (!found.is_empty()).then_some(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedules_become_windows() {
        let read =
            |text| Schedule::read(text).map(|one| (one.starts.join(" "), one.days.join(" "), one.is_exact));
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
