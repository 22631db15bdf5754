//! A recorded time as it was and as it would have been: the JSON, and the words that the text and the page share.

use crate::out::Out;
use crate::table::table;
use ostler_console::utc;
use ostler_model::{Millis, Timestamp, WorkloadId};
use ostler_savings::difference;
use ostler_sim::recorded::{Gap, History, Outcome};
use ostler_wire::changes::Kind;
use serde::Serialize;
use std::io;

#[derive(Debug, Serialize)]
pub(super) struct Comparison {
    pub(super) workload: WorkloadId,
    pub(super) kind: Kind,
    pub(super) from: Timestamp,
    pub(super) to: Timestamp,
    /// The time between them that both sides count.
    pub(super) recorded: Millis,
    pub(super) gaps: Vec<Gap>,
    /// The resolution of the simulation.
    pub(super) step: Millis,
    pub(super) actual: Outcome,
    /// The first is the headline.
    pub(super) rows: Vec<Row>,
    /// What the figures leave out or assume, a sentence each.
    pub(super) left_out: Vec<String>,
    /// Where the prices are from.
    pub(super) prices: Vec<String>,
}

#[derive(Debug, Serialize)]
pub(super) struct Row {
    /// `Ostler`, or the file of `--compare`.
    pub(super) name: String,
    /// No pool has more spot, Arm or burstable nodes than it had, unless most of its nodes were such.
    pub(super) like_machines: bool,
    #[serde(flatten)]
    pub(super) outcome: Outcome,
}

impl Row {
    fn label(&self) -> String {
        if self.like_machines { self.name.clone() } else { format!("{} + spot, Arm, burstable", self.name) }
    }
}

impl Comparison {
    pub(super) fn new(history: &History, actual: Outcome) -> Self {
        let shortened = "The recording is too long or has too many pods or tasks, so its end is not used";
        Self {
            workload: history.workload.clone(),
            kind: history.kind,
            from: history.start,
            to: history.end,
            recorded: history.length,
            gaps: history.gaps.clone(),
            step: Millis(0),
            actual,
            rows: Vec::new(),
            left_out: history.is_shortened.then(|| shortened.to_owned()).into_iter().collect(),
            prices: Vec::new(),
        }
    }

    /// The actual side and all rows, each with its name.
    pub(super) fn sides(&self) -> Vec<(String, &Outcome)> {
        let rows = self.rows.iter().map(|row| (row.label(), &row.outcome));
        [("Actual".to_owned(), &self.actual)].into_iter().chain(rows).collect()
    }

    pub(super) fn headline(&self) -> String {
        let Some(row) = self.rows.first() else { return "There are no nodes to compare.".to_owned() };
        let length = span(self.recorded);
        let actual = self.actual.amount();
        let ostler = row.outcome.amount();
        let (verb, unit) = if self.actual.cost.is_some() { ("cost", "") } else { ("had", " core-hours") };

        let start = format!("In {length}, the nodes {verb} {}{unit}", amount(actual));
        let change = difference(actual, ostler);
        if change.ends_with("more") {
            return format!("{start}. Ostler would have cost more: {} ({change})", amount(ostler));
        }

        let caveat = if self.serves_less(row) { ", but not all work would have run" } else { "" };
        format!("{start}; with Ostler {} ({change}){caveat}", amount(ostler))
    }

    fn serves_less(&self, row: &Row) -> bool {
        row.outcome.unserved > self.actual.unserved
    }

    /// What must be read beside the headline, a sentence each.
    pub(super) fn qualifications(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(row) = self.rows.get(1).filter(|row| !row.like_machines) {
            let change = difference(self.actual.amount(), row.outcome.amount());
            lines.push(format!(
                "Also with more spot, Arm or burstable machines: {} ({change})",
                amount(row.outcome.amount())
            ));
        }
        if let Some(row) = self.rows.first().filter(|row| self.serves_less(row)) {
            let what = if self.kind == Kind::Kubernetes { "Pods" } else { "Requests" };
            let Outcome { unserved, .. } = row.outcome;
            lines.push(format!(
                "{what} that would never have got a node: {unserved}, against {}",
                self.actual.unserved
            ));
        }
        if !self.gaps.is_empty() {
            let missing = Millis(self.gaps.iter().map(|gap| gap.to.since(gap.from).0).sum());
            let percent = self.recorded.0 * 100 / (self.recorded.0 + missing.0).max(1);
            let count = self.gaps.len();
            lines.push(format!(
                "Gaps, left out of the comparison: {count}, of {} in all. {percent}% of the time is used",
                span(missing)
            ));
        }
        lines.extend(self.left_out.iter().cloned());
        lines
    }

    /// The heads of the table, and its rows. A column that nothing has a figure for is left out.
    pub(super) fn table(&self) -> (Vec<&'static str>, Vec<Vec<String>>) {
        let all: Vec<_> = self.sides().into_iter().map(|(name, outcome)| self.cells(name, outcome)).collect();
        let is_shown = |&column: &usize| all.iter().any(|row| row[column].1.is_some());
        let columns: Vec<usize> = (0..all[0].len()).filter(is_shown).collect();

        let heads = columns.iter().map(|&column| all[0][column].0).collect();
        let text = |cell: &Option<String>| cell.clone().unwrap_or_else(|| "-".to_owned());
        (heads, all.iter().map(|row| columns.iter().map(|&column| text(&row[column].1)).collect()).collect())
    }

    fn cells(&self, name: String, outcome: &Outcome) -> [(&'static str, Option<String>); 11] {
        let is_comparable =
            !std::ptr::eq(outcome, &self.actual) && outcome.cost.is_some() == self.actual.cost.is_some();
        [
            ("Settings", Some(name)),
            ("Cost", outcome.cost.map(amount)),
            ("Change", is_comparable.then(|| difference(self.actual.amount(), outcome.amount()))),
            ("Node-hours", Some(amount(outcome.node_hours))),
            ("Core-hours", outcome.cost.is_none().then(|| amount(outcome.core_hours))),
            ("Launches", Some(outcome.launches.to_string())),
            ("Evictions", outcome.evictions.map(|count| count.to_string())),
            ("Wait (mean)", Some(span(outcome.wait_mean))),
            ("Wait (95 %)", Some(span(outcome.wait_p95))),
            ("Wait (max)", Some(span(outcome.wait_max))),
            ("Unserved", Some(outcome.unserved.to_string())),
        ]
    }

    pub(super) fn footnotes(&self) -> Vec<String> {
        let mut lines = vec![format!("Recorded from {} to {}.", utc(self.from), utc(self.to))];
        lines.extend(self.prices.iter().map(|source| format!("Prices: {source}")));
        let billing = match self.kind {
            Kind::Kubernetes => "Nodes are billed while they exist in the cluster.",
            Kind::Ray => {
                "Workers are billed with their boot, and the head not at all. Tasks come when they did, whatever they depend on."
            }
            Kind::Polars => "Workers are billed with their boot.",
        };
        lines.push(format!("{billing} Spot interruptions and refused launches are not played."));
        lines
    }

    pub(super) fn show(&self, has_settings: bool, out: &mut Out) -> io::Result<()> {
        out.heading(&self.headline())?;
        out.lines(self.qualifications())?;
        if self.rows.is_empty() {
            return Ok(());
        }

        let (heads, rows) = self.table();
        let heads: Vec<String> = heads.iter().map(|head| head.to_uppercase()).collect();
        out.line("")?;
        out.lines(table(2, &heads.iter().map(String::as_str).collect::<Vec<_>>(), &rows))?;
        out.line("")?;
        out.lines(self.footnotes())?;
        if self.actual.cost.is_none() {
            out.line("To compare costs, pass --prices, or give each pool a price.")?;
        }
        if !has_settings {
            out.line("This uses the types that ran, on AWS also similar ones, and Ostler's defaults. -f uses the pools and settings of a file.")?;
        }
        Ok(())
    }
}

/// With enough digits for a short recording.
pub(super) fn amount(value: f64) -> String {
    if value < 1.0 { format!("{value:.4}") } else { format!("{value:.2}") }
}

/// Rounded down to its two largest units.
pub(super) fn span(span: Millis) -> String {
    let seconds = span.0 / 1000;
    let ((large, unit), (rest, smaller)) = match seconds {
        0..10 => return format!("{:.1} s", span.0 as f64 / 1000.0),
        10..120 => return format!("{seconds} s"),
        120..3600 => ((seconds / 60, "min"), (seconds % 60, "s")),
        3600..172_800 => ((seconds / 3600, "h"), (seconds / 60 % 60, "min")),
        _ => ((seconds / 86_400, "days"), (seconds / 3600 % 24, "h")),
    };
    if rest == 0 { format!("{large} {unit}") } else { format!("{large} {unit} {rest} {smaller}") }
}
