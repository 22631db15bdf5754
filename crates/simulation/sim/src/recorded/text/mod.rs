//! Histories as a scenario file without their names, so that what happened can be shown to anybody.
//!
//! It has the demand that the player plays. What a scenario cannot say is named at the top of the file.

mod manifests;
mod names;
mod pods;
mod pools;

use super::events::whole_seconds;
use super::history::History;
use super::tasks::Request;
use super::trial::{PriceList, Trial};
use crate::ray::Kind;
use names::Names;
use ostler_config::scenario::{Event, flow, write_resources, write_span};
use ostler_model::{Millis, OfferingId, Operator, Shape};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

/// Minutes after the end of the recording, so that what is no longer needed has time to go.
const AFTERWARDS: u64 = 10;
/// How long something runs that was never seen to run.
const UNKNOWN: Millis = Millis::secs(60);

/// A scenario while it is written.
#[derive(Debug, Default)]
struct Draft {
    names: Names,
    providers: BTreeSet<String>,
    /// The events of the present workload: the time of each, and the rest of its line.
    events: Vec<(Millis, String)>,
    /// What a scenario cannot say.
    left_out: BTreeSet<&'static str>,
}

/// A scenario file in which happens what these histories show.
pub fn scenario(histories: &[History]) -> String {
    let start = histories.iter().map(|history| history.start).min().unwrap_or_default();
    let mut draft = Draft::default();
    let mut sections = String::new();
    let mut timeline = Vec::new();
    for history in histories {
        let trial = Trial::as_recorded(history, PriceList::NONE);
        let name = draft.names.of(history.kind.name(), history.workload.as_str());
        let (section, pools) = pools::section(&name, &trial, start, &mut draft);
        sections += &section;
        pods::write(&trial, &mut draft);
        write_requests(history, &mut draft);
        write_events(history, &pools, &mut draft);

        let offset = history.start.since(start).0;
        let workload = if histories.len() > 1 { format!(", workload: {name}") } else { String::new() };
        for (at, event) in draft.events.drain(..) {
            timeline.push(((offset + at.0) / 1000, format!("{event}{workload}")));
        }
    }
    timeline.sort_by_key(|(second, _)| *second);

    let mut text = String::from("# What recordings show, written by `ostler sim --from`.\n");
    for what in draft.left_out {
        let _ = writeln!(text, "# Left out: {what}.");
    }
    let length = histories.iter().map(|one| one.start.since(start).0 + one.length.0).max().unwrap_or(0);
    let minutes = length.div_ceil(60_000) + AFTERWARDS;
    let _ = writeln!(text, "end: {}", write_span(Millis::secs(minutes * 60)));
    let _ = writeln!(text, "providers:{}", if draft.providers.is_empty() { " {}" } else { "" });
    for provider in draft.providers {
        let _ = writeln!(text, "  {provider}: {{}}");
    }
    let _ = write!(text, "workloads:\n{sections}timeline:{}\n", if timeline.is_empty() { " []" } else { "" });
    for (second, event) in timeline {
        let _ = writeln!(text, "  - {{at: {}, event: {event}}}", write_span(Millis::secs(second)));
    }
    text
}

fn write_requests(history: &History, draft: &mut Draft) {
    if history.tasks.has_mixed_gangs {
        draft.left_out.insert("placement groups with different bundles are several groups here");
    }
    let mut heads = history.nodes.iter().filter(|node| node.is_head()).filter_map(|node| node.worker());
    if heads.any(|head| !head.total.cpus().is_zero()) {
        draft.left_out.insert("the CPUs of the head, so its tasks need workers here");
    }

    for Request { kind, count, arrived_at, ran, .. } in &history.tasks.requests {
        let (event, count, shape) = match kind {
            Kind::Task(shape) => ("tasks".to_owned(), count, shape),
            Kind::Gang { strategy, shape, count } => {
                (format!("placement_group, strategy: {strategy}"), count, shape)
            }
            Kind::Floor { shape, count } => ("request_resources".to_owned(), count, shape),
        };
        let lasts = write_span(whole_seconds(ran.unwrap_or(UNKNOWN)));
        let line = format!("{event}, count: {count}, {}, lasts: {lasts}", write_shape(shape, draft));
        draft.events.push((*arrived_at, line));
    }
}

fn write_shape(shape: &Shape, draft: &mut Draft) -> String {
    let text = format!("shape: {}", flow(&write_resources(&draft.names.resources(&shape.resources))));
    let terms: Vec<_> = shape.selectors.first().into_iter().flat_map(|selector| &selector.0).collect();
    let plain = terms.iter().filter(|term| term.operator == Operator::In && term.values.len() == 1);
    let labels: BTreeMap<String, String> =
        plain.map(|term| (draft.names.key(&term.key), draft.names.value(&term.values[0]))).collect();

    if shape.selectors.len() > 1 || labels.len() < terms.len() {
        draft.left_out.insert("label selectors other than `label: value`");
    }
    if labels.is_empty() { text } else { format!("{text}, labels: {}", flow(&json!(labels))) }
}

/// `pools` has the names of the pools in the scenario.
fn write_events(history: &History, pools: &BTreeMap<OfferingId, String>, draft: &mut Draft) {
    for (at, event) in &history.events {
        match write_event(event, pools) {
            Some(line) => draft.events.push((*at, line)),
            None => _ = draft.left_out.insert("what happened to pools that are not pools here"),
        }
    }
}

fn write_event(event: &Event, pools: &BTreeMap<OfferingId, String>) -> Option<String> {
    let pool = |id: &String| pools.get(id.as_str());
    Some(match event {
        Event::Query(query) => {
            format!("query, workers: {}, lasts: {}", query.workers, write_span(query.lasts))
        }
        Event::Refuse(order) => {
            format!(
                "refuse, pool: {}, error: {}, lasts: {}",
                pool(&order.pool)?,
                order.error,
                write_span(order.lasts)
            )
        }
        Event::Operate(order) => {
            let lasts = write_span(order.lasts);
            format!("operator, action: cap, pool: {}, max: {}, lasts: {lasts}", pool(&order.pool)?, order.max)
        }
        Event::Reclaim(order) => {
            format!("reclaim, pool: {}, notice: {}", pool(&order.pool)?, write_span(order.notice))
        }
        Event::Kill(order) => format!("kill, pool: {}", pool(&order.pool)?),
        Event::ReplaceHead(_) => "replace_head".to_owned(),
        _ => return None,
    })
}
