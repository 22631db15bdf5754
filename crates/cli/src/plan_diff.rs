//! Renders a plan as tables of text, and compares two plans by the rows of those tables. Used by `ostler plan` and
//! `ostler replay`.
//!
//! A plan's *steps* are the state changes of its instances (the machines that Ostler manages), and its *notes* are its
//! other findings, such as warnings. A [`Vocabulary`] selects the terms of Ray, Kubernetes or Polars.

use ostler_planner::{Plan, Reason, Severity, Subject, Vocabulary};
use serde::Serialize;
use std::collections::BTreeMap;

/// One table of a rendered plan, such as its steps or its notes.
#[derive(Debug)]
pub(crate) struct Section {
    pub(crate) title: &'static str,
    pub(crate) headers: &'static [&'static str],
    pub(crate) rows: Vec<Vec<String>>,
}

/// The rows in which one section of two plans differs.
#[derive(Debug, Serialize)]
pub(crate) struct Difference {
    /// The title of the section.
    pub(crate) section: &'static str,
    /// Rows that only the first plan has.
    pub(crate) removed: Vec<String>,
    /// Rows that only the second plan has.
    pub(crate) added: Vec<String>,
}

/// Renders a plan. The result always has the same sections in the same order, even if they have no rows.
pub(crate) fn sections(plan: &Plan, vocabulary: Vocabulary) -> Vec<Section> {
    vec![
        Section {
            title: "Steps",
            headers: &["ID", "POOL", "EVENT", "REASON"],
            rows: step_rows(plan, vocabulary),
        },
        Section {
            title: "Notes",
            headers: &["ABOUT", "SEVERITY", "MESSAGE"],
            rows: note_rows(plan, vocabulary),
        },
        Section {
            title: "Demand without capacity",
            headers: &["DEMAND", "COUNT", "REASON"],
            rows: unplaced_demand_rows(plan, vocabulary),
        },
        Section {
            title: "Nodes after this plan",
            headers: &["ID", "POOL", "STATE", "REASON"],
            rows: instance_rows(plan, vocabulary),
        },
    ]
}

/// Returns the sections in which two plans differ. Differences that the rendered text does not show are not found.
pub(crate) fn diff_plans(from: &Plan, to: &Plan, vocabulary: Vocabulary) -> Vec<Difference> {
    let mut differences = Vec::new();
    for (from, to) in sections(from, vocabulary).into_iter().zip(sections(to, vocabulary)) {
        let from_rows = join_cells(&from);
        let to_rows = join_cells(&to);
        let removed = subtract_rows(&from_rows, &to_rows);
        let added = subtract_rows(&to_rows, &from_rows);
        if !removed.is_empty() || !added.is_empty() {
            differences.push(Difference { section: from.title, removed, added });
        }
    }
    differences
}

/// Turns each row of a section into one string.
fn join_cells(section: &Section) -> Vec<String> {
    section.rows.iter().map(|row| row.join("  ").trim_end().to_owned()).collect()
}

/// The multiset difference `rows - others`: a row that occurs twice in `rows` and once in `others` is returned once.
fn subtract_rows(rows: &[String], others: &[String]) -> Vec<String> {
    let mut counts: BTreeMap<&String, usize> = BTreeMap::new();
    for other in others {
        *counts.entry(other).or_default() += 1;
    }
    let mut unmatched = Vec::new();
    for row in rows {
        match counts.get_mut(row) {
            Some(count) if *count > 0 => *count -= 1,
            _ => unmatched.push(row.clone()),
        }
    }
    unmatched
}

fn step_rows(plan: &Plan, vocabulary: Vocabulary) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for step in &plan.steps {
        let event = step.event.as_ref().map_or("created", ostler_lifecycle::Event::code);
        let reason = format_reason(&step.reason, plan, vocabulary);
        rows.push(vec![step.instance.to_string(), step.offering.to_string(), event.to_owned(), reason]);
    }
    rows
}

fn note_rows(plan: &Plan, vocabulary: Vocabulary) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for note in &plan.notes {
        let severity = match note.severity {
            Severity::Info => "info",
            Severity::Warning => "warning",
            Severity::Error => "error",
        };
        let reason = format_reason(&note.reason, plan, vocabulary);
        rows.push(vec![format_subject(&note.subject), severity.to_owned(), reason]);
    }
    rows
}

fn unplaced_demand_rows(plan: &Plan, vocabulary: Vocabulary) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for unplaced in &plan.report.unplaced {
        let reason = Reason::Infeasible { why: unplaced.why.clone() }.text(vocabulary, plan.report.at);
        rows.push(vec![unplaced.demand.clone(), unplaced.count.to_string(), reason]);
    }
    rows
}

fn instance_rows(plan: &Plan, vocabulary: Vocabulary) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for record in &plan.report.instances {
        // A Ray or Polars worker that is not removed has the reason in `kept` instead of `reason`.
        let kept = record.kept.map(|why| Reason::Kept { why });
        let reason = record.reason.as_ref().or(kept.as_ref());
        let reason = reason.map(|reason| format_reason(reason, plan, vocabulary)).unwrap_or_default();
        rows.push(vec![
            record.instance.to_string(),
            record.offering.to_string(),
            record.state.to_string(),
            reason,
        ]);
    }
    rows
}

fn format_subject(subject: &Subject) -> String {
    match subject {
        Subject::Workload => "workload".to_owned(),
        Subject::Provider(id) => format!("provider {id}"),
        Subject::Pool(id) => format!("pool {id}"),
        Subject::Instance(id) => format!("instance {id}"),
        Subject::Node(id) => format!("node {id}"),
        Subject::Demand(text) => format!("demand {text}"),
        Subject::Record(text) => format!("record {text}"),
    }
}

/// The message of a reason, followed by its code in brackets.
fn format_reason(reason: &Reason, plan: &Plan, vocabulary: Vocabulary) -> String {
    format!("{} [{}]", reason.text(vocabulary, plan.report.at), reason.code())
}
