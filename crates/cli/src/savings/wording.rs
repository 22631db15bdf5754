//! The words of a comparison, which the terminal and the page share.

use super::comparison::{Addition, Comparison, Row};
use crate::out::Out;
use crate::table::table;
use ostler_model::{Millis, Timestamp};
use ostler_savings::{GUESSED_SPOT_PRICES, difference};
use ostler_sim::recorded::Outcome;
use ostler_wire::changes::Autoscaler;
use ostler_wire::changes::Kind;
use std::io;

/// So many of the things that tie up money are named.
const TIES_MAX: usize = 3;
/// So many further launches are not worth a mention in the headline.
const FEW_LAUNCHES: usize = 10;

impl Row {
    fn label(&self) -> String {
        if self.like_machines { self.name.clone() } else { format!("{} + spot, Arm, burstable", self.name) }
    }
}

impl Comparison {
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
        let verb = if self.actual.cost.is_some() { "cost" } else { "had" };
        let start = format!("In {length}, the nodes {verb} {}", self.with_unit(actual));
        let mut result = self.result(&row.outcome, row.caveat.as_deref());
        let conditions = self.conditions(&row.outcome);
        if row.caveat.is_none() && !conditions.is_empty() {
            result = format!("{result}, with {}", conditions.join(" and "));
        }

        if row.caveat.is_none() && difference(actual, ostler).ends_with("more") {
            return format!("{start}. Ostler would have cost more: {result}");
        }
        format!("{start}; with Ostler {result}")
    }

    /// What a reader must know before trusting the percentage.
    fn conditions(&self, ostler: &Outcome) -> Vec<String> {
        let mut conditions = Vec::new();
        if ostler.launches > 2 * self.actual.launches + FEW_LAUNCHES {
            conditions.push(format!("{} launches instead of {}", ostler.launches, self.actual.launches));
        }
        if self.guesses_spot_prices {
            conditions.push(GUESSED_SPOT_PRICES.to_owned());
        }
        conditions
    }

    /// A bill for other work gets no percentage.
    fn result(&self, outcome: &Outcome, caveat: Option<&str>) -> String {
        let bill = amount(outcome.amount());
        match caveat {
            Some(caveat) => format!("{bill}, but {caveat}"),
            None => format!("{bill} ({})", difference(self.actual.amount(), outcome.amount())),
        }
    }

    fn with_unit(&self, value: f64) -> String {
        let unit = if self.actual.cost.is_some() { self.currency.as_deref() } else { Some("core-hours") };
        unit.map_or_else(|| amount(value), |unit| format!("{} {unit}", amount(value)))
    }

    /// Where the saving comes from, and what stands in the way of more.
    pub(super) fn findings(&self) -> Vec<String> {
        let Some(ostler) = self.rows.first().map(|row| &row.outcome) else { return Vec::new() };
        let saving = self.actual.amount() - ostler.amount();
        let mut lines = Vec::new();

        if let Some(sources) = self.sources.filter(|_| saving > 0.0 && self.matters(saving)) {
            let [idle, packing, types] =
                [sources.idle_nodes, sources.tighter_packing, sources.other_types].map(amount);
            let saving = self.with_unit(saving);
            lines.push(format!("The saving of {saving} comes from idle nodes ({idle}), tighter packing ({packing}) and other types ({types})."));
        }
        for tie in ostler.tied_up.iter().filter(|tie| self.matters(tie.amount)).take(TIES_MAX) {
            lines.push(format!(
                "Tied up by {}: up to {}. To free it, {}.",
                tie.by,
                self.with_unit(tie.amount),
                tie.remedy
            ));
        }
        lines
    }

    /// What must be read beside the headline, a sentence each.
    pub(super) fn qualifications(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(Row { outcome, .. }) = self.rows.first().filter(|row| row.caveat.is_some()) {
            if outcome.unserved > self.actual.unserved {
                let what = if self.kind == Kind::Kubernetes { "Pods" } else { "Requests" };
                lines.push(format!(
                    "{what} that would never have got a node: {}, against {}",
                    outcome.unserved, self.actual.unserved
                ));
            }
            lines.extend(outcome.waiting.iter().cloned());
        }

        for Addition { machines, caveat, outcome } in &self.additions {
            lines.push(format!("{}: {}", machines.when_lifted(), self.result(outcome, caveat.as_deref())));
        }
        for row in self.rows.iter().skip(1).filter(|row| row.like_machines) {
            lines.extend(row.caveat.iter().map(|caveat| format!("With {}, {caveat}", row.name)));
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
        let row = self.rows.iter().find(|row| std::ptr::eq(outcome, &row.outcome));
        let is_comparable = row.is_some_and(|row| row.caveat.is_none())
            && outcome.cost.is_some() == self.actual.cost.is_some();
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
        let [from, to] = [self.from, self.to].map(|at| date(at, "%-d %B %Y, %H:%M"));
        let mut lines = vec![format!("Recorded from {from} to {to} (UTC).")];
        lines.extend(self.prices.iter().map(|source| format!("Prices: {source}")));
        let billing = match self.kind {
            Kind::Kubernetes => "Machines are billed from their launch.",
            Kind::Ray => {
                "Workers are billed with their boot, and the head not at all. Tasks come when they did, whatever they depend on."
            }
            Kind::Polars => "Workers are billed with their boot.",
        };
        lines.push(format!("{billing} Spot interruptions and refused launches are not simulated."));
        lines.push("Unserved work waited for longer than two boots, and never got a node.".to_owned());

        if self.actual.cost.is_none() {
            lines.push("To compare costs, pass --prices, or give each pool a price.".to_owned());
        }
        if !self.has_settings {
            lines.push("The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. -f uses the pools and settings of a file.".to_owned());
        }
        lines.extend(self.converted_from.map(|from| basis(from).to_owned()));
        if self.kind == Kind::Kubernetes && self.actual.cost.is_some() {
            lines.push(super::COMMITMENTS.to_owned());
            lines.push(
                "In the first line, a pod runs on spot, Arm or burstable machines only if it did.".to_owned(),
            );
        }
        lines.push(format!("Ostler's figures are from a simulation. {}", measured_error(self.kind)));
        lines
    }

    pub(super) fn show(&self, out: &mut Out) -> io::Result<()> {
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
        let findings = self.findings();
        if !findings.is_empty() {
            out.lines(findings)?;
            out.line("")?;
        }
        out.lines(self.footnotes())
    }
}

/// `docs/benchmarks.md` has the measurements.
const fn measured_error(kind: Kind) -> &'static str {
    match kind {
        Kind::Kubernetes => {
            "In live tests, its bill was off by up to 4%, and its evictions by up to a factor of four."
        }
        Kind::Ray => "In a live test, the two bills were off by up to 7%.",
        Kind::Polars => "Its error has not been measured for Polars.",
    }
}

/// In UTC, with the placeholders of `strftime`.
pub(super) fn date(at: Timestamp, format: &str) -> String {
    let time = i64::try_from(at.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    time.unwrap_or(jiff::Timestamp::MAX).strftime(format).to_string()
}

/// With enough digits for a short recording.
pub(super) fn amount(value: f64) -> String {
    match value.abs() {
        ..0.00005 => "0".to_owned(),
        ..1.0 => format!("{value:.4}"),
        _ => format!("{value:.2}"),
    }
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

/// What the first line of an estimate is based on.
pub(crate) const fn basis(from: Autoscaler) -> &'static str {
    match from {
        Autoscaler::Karpenter => {
            "The first line uses the settings that Ostler converts from your NodePools. -f uses those of a file."
        }
        Autoscaler::ClusterAutoscaler => {
            "The first line uses the settings that Ostler converts from Cluster Autoscaler. -f uses those of a file."
        }
    }
}
