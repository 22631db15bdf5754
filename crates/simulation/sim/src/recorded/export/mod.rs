//! Writes recordings of real clusters as a scenario file for the simulator, for `ostler sim --from`. Each [`History`]
//! is the recorded nodes and demand of one cluster. All names are replaced, so that the file can be attached to a bug
//! report.
//!
//! The scenario has the same demand as a replay of the recordings. What a scenario cannot express is listed at the top
//! of the file.

mod manifests;
mod names;
mod pods;
mod pools;

use super::case::{PriceList, ReplayCase};
use super::events::whole_seconds;
use super::history::History;
use super::tasks::RecordedWork;
use crate::ray::WorkKind;
use names::Aliases;
use ostler_config::scenario::{Event, format_duration, resources_to_json, to_flow_yaml};
use ostler_model::{Millis, OfferingId, Operator, Shape};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// The scenario goes on for this long after the recording, so that unneeded nodes are removed.
const EXTRA_MINUTES: u64 = 10;
/// The run time of work that never started in the recording.
const ASSUMED_RUN_TIME: Millis = Millis::secs(60);

/// The parts of a scenario that are collected while its workloads are written.
#[derive(Debug, Default)]
struct ScenarioWriter {
    names: Aliases,
    providers: BTreeSet<String>,
    /// The events of the current workload: the time of each, and the rest of its line.
    events: Vec<(Millis, String)>,
    /// The parts of the recording that a scenario cannot express.
    left_out: BTreeSet<&'static str>,
}

/// The text of a scenario with the pools, the demand and the faults of these histories.
pub fn export_scenario(histories: &[History]) -> String {
    let start = histories.iter().map(|history| history.start).min().unwrap_or_default();
    let mut writer = ScenarioWriter::default();
    let mut sections = String::new();
    let mut timeline = Vec::new();
    for history in histories {
        let case = ReplayCase::as_recorded(history, PriceList::NONE);
        let name = writer.names.alias(history.kind.name(), history.workload.as_str());
        let section = pools::write_section(&name, &case, start, &mut writer);
        sections += &section.text;
        pods::write(&case, &mut writer);
        write_requests(history, &mut writer);
        write_events(history, &section.pool_names, &mut writer);

        // The workloads share one timeline, which begins with the earliest history.
        let offset = history.start.since(start).0;
        let workload = if histories.len() > 1 { format!(", workload: {name}") } else { String::new() };
        for (at, event) in writer.events.drain(..) {
            timeline.push(((offset + at.0) / 1000, format!("{event}{workload}")));
        }
    }
    timeline.sort_by_key(|(second, _)| *second);

    let mut text = String::from("# What recordings show, written by `ostler sim --from`.\n");
    for what in writer.left_out {
        let _ = writeln!(text, "# Left out: {what}.");
    }
    let length =
        histories.iter().map(|history| history.start.since(start).0 + history.length.0).max().unwrap_or(0);
    let minutes = length.div_ceil(60_000) + EXTRA_MINUTES;
    let _ = writeln!(text, "end: {}", format_duration(Millis::secs(minutes * 60)));
    let _ = writeln!(text, "providers:{}", if writer.providers.is_empty() { " {}" } else { "" });
    for provider in writer.providers {
        let _ = writeln!(text, "  {provider}: {{}}");
    }
    let _ = write!(text, "workloads:\n{sections}timeline:{}\n", if timeline.is_empty() { " []" } else { "" });
    for (second, event) in timeline {
        let _ = writeln!(text, "  - {{at: {}, event: {event}}}", format_duration(Millis::secs(second)));
    }
    text
}

/// Adds an event for each piece of Ray work.
fn write_requests(history: &History, writer: &mut ScenarioWriter) {
    if history.tasks.has_mixed_gangs {
        writer.left_out.insert("placement groups with different bundles are several groups here");
    }
    let mut heads = history.nodes.iter().filter(|node| node.is_head()).filter_map(|node| node.worker());
    if heads.any(|head| !head.total.cpus().is_zero()) {
        writer.left_out.insert("the CPUs of the head, so its tasks need workers here");
    }

    for RecordedWork { kind, count, arrived_at, run_time, .. } in &history.tasks.requests {
        let (event, count, shape) = match kind {
            WorkKind::Task(shape) => ("tasks".to_owned(), count, shape),
            WorkKind::PlacementGroup { strategy, shape, count } => {
                (format!("placement_group, strategy: {strategy}"), count, shape)
            }
            WorkKind::RequestResources { shape, count } => ("request_resources".to_owned(), count, shape),
        };
        let lasts = format_duration(whole_seconds(run_time.unwrap_or(ASSUMED_RUN_TIME)));
        let line = format!("{event}, count: {count}, {}, lasts: {lasts}", write_shape(shape, writer));
        writer.events.push((*arrived_at, line));
    }
}

/// The `shape` and `labels` of an event. A scenario has only one selector, whose terms each require one value.
fn write_shape(shape: &Shape, writer: &mut ScenarioWriter) -> String {
    let text =
        format!("shape: {}", to_flow_yaml(&resources_to_json(&writer.names.resources(&shape.resources))));
    let terms: Vec<_> = shape.selectors.first().into_iter().flat_map(|selector| &selector.0).collect();
    let mut labels = BTreeMap::new();
    for term in terms.iter().filter(|term| term.operator == Operator::In && term.values.len() == 1) {
        labels.insert(writer.names.key(&term.key), writer.names.value(&term.values[0]));
    }

    if shape.selectors.len() > 1 || labels.len() < terms.len() {
        writer.left_out.insert("label selectors other than `label: value`");
    }
    if labels.is_empty() { text } else { format!("{text}, labels: {}", to_flow_yaml(&json!(labels))) }
}

/// Adds the recorded queries and faults. Each offering (kind of machine) becomes a pool in the scenario, and `pools`
/// has the names of those pools.
fn write_events(history: &History, pools: &BTreeMap<OfferingId, String>, writer: &mut ScenarioWriter) {
    for (at, event) in &history.events {
        match write_event(event, pools) {
            Some(line) => writer.events.push((*at, line)),
            None => _ = writer.left_out.insert("what happened to pools that are not pools here"),
        }
    }
}

/// The line of one event. `None` if it concerns an offering that is no pool in the scenario.
fn write_event(event: &Event, pools: &BTreeMap<OfferingId, String>) -> Option<String> {
    let pool = |id: &String| pools.get(id.as_str());
    Some(match event {
        Event::Query(query) => {
            format!("query, workers: {}, lasts: {}", query.workers, format_duration(query.lasts))
        }
        Event::Refuse(fault) => {
            format!(
                "refuse, pool: {}, error: {}, lasts: {}",
                pool(&fault.pool)?,
                fault.error,
                format_duration(fault.lasts)
            )
        }
        Event::Operate(fault) => {
            let lasts = format_duration(fault.lasts);
            format!("operator, action: cap, pool: {}, max: {}, lasts: {lasts}", pool(&fault.pool)?, fault.max)
        }
        Event::Reclaim(fault) => {
            format!("reclaim, pool: {}, notice: {}", pool(&fault.pool)?, format_duration(fault.notice))
        }
        Event::Kill(fault) => format!("kill, pool: {}", pool(&fault.pool)?),
        Event::ReplaceHead(_) => "replace_head".to_owned(),
        _ => return None,
    })
}
