//! The sentences and the table that describe a [`Comparison`]. The terminal output and the HTML report share them.
//!
//! A comparison has several *outcomes*: what a recorded cluster really cost, and a row for each simulation of it under
//! Ostler. The first row keeps all *restrictions* of the recorded cluster, such as not using spot machines, and each
//! *relaxation* lifts one more. A row has a *caveat* if its cost cannot be compared with the actual one, for example
//! because it left work without a node.

use super::comparison::{Comparison, Relaxation, Row};
use crate::output::Output;
use crate::table::table;
use ostler_model::{Millis, Timestamp};
use ostler_savings::{GUESSED_SPOT_PRICES, describe_difference};
use ostler_sim::recorded::Outcome;
use ostler_wire::changes::Autoscaler;
use ostler_wire::changes::Kind;
use std::io;

/// How many of the causes that keep unused capacity running are named.
const CAUSES_MAX: usize = 3;
/// The headline mentions the number of launches if it is more than twice the actual number plus this margin.
const LAUNCHES_MARGIN: usize = 10;

/// The table of outcomes, as text.
pub(super) struct Table {
    pub(super) headers: Vec<&'static str>,
    pub(super) rows: Vec<Vec<String>>,
}

/// One figure of an outcome.
struct Cell {
    header: &'static str,
    /// `None` if the figure does not apply to the outcome.
    text: Option<String>,
}

impl Row {
    fn label(&self) -> String {
        if self.keeps_machine_classes {
            self.name.clone()
        } else {
            format!("{} + spot, Arm, burstable", self.name)
        }
    }
}

impl Comparison {
    /// The actual outcome and then the simulated ones, each with its label.
    pub(super) fn labelled_outcomes(&self) -> Vec<(String, &Outcome)> {
        let rows = self.rows.iter().map(|row| (row.label(), &row.outcome));
        [("Actual".to_owned(), &self.actual)].into_iter().chain(rows).collect()
    }

    /// The first sentence of the report: the actual cost, and the cost under Ostler.
    pub(super) fn headline(&self) -> String {
        let Some(row) = self.rows.first() else { return "There are no nodes to compare.".to_owned() };
        let length = format_duration(self.recorded);
        let actual = self.actual.amount();
        let ostler = row.outcome.amount();
        let verb = if self.actual.cost.is_some() { "cost" } else { "had" };
        let start = format!("In {length}, the nodes {verb} {}", self.format_with_unit(actual));
        let mut result = self.format_cost_change(&row.outcome, row.caveat.as_deref());
        let conditions = self.conditions(&row.outcome);
        if row.caveat.is_none() && !conditions.is_empty() {
            result = format!("{result}, with {}", conditions.join(" and "));
        }

        if row.caveat.is_none() && describe_difference(actual, ostler).ends_with("more") {
            return format!("{start}. Ostler would have cost more: {result}");
        }
        format!("{start}; with Ostler {result}")
    }

    /// The conditions under which the saving is reached, which a reader must know before trusting the percentage.
    fn conditions(&self, ostler: &Outcome) -> Vec<String> {
        let mut conditions = Vec::new();
        if ostler.launches > 2 * self.actual.launches + LAUNCHES_MARGIN {
            conditions.push(format!("{} launches instead of {}", ostler.launches, self.actual.launches));
        }
        if self.guesses_spot_prices {
            conditions.push(GUESSED_SPOT_PRICES.to_owned());
        }
        conditions
    }

    /// Formats a simulated cost with its change in percent. With a caveat, the costs are not comparable, so the caveat
    /// is shown instead of the percentage.
    fn format_cost_change(&self, outcome: &Outcome, caveat: Option<&str>) -> String {
        let bill = format_amount(outcome.amount());
        match caveat {
            Some(caveat) => format!("{bill}, but {caveat}"),
            None => format!("{bill} ({})", describe_difference(self.actual.amount(), outcome.amount())),
        }
    }

    /// Formats an amount with its currency, if that is known, or as core-hours if there are no prices.
    fn format_with_unit(&self, value: f64) -> String {
        let unit = if self.actual.cost.is_some() { self.currency.as_deref() } else { Some("core-hours") };
        unit.map_or_else(|| format_amount(value), |unit| format!("{} {unit}", format_amount(value)))
    }

    /// Sentences about where the saving comes from, and about what prevents further savings.
    pub(super) fn findings(&self) -> Vec<String> {
        let Some(ostler) = self.rows.first().map(|row| &row.outcome) else { return Vec::new() };
        let saving = self.actual.amount() - ostler.amount();
        let mut lines = Vec::new();

        if let Some(sources) = self.savings_breakdown
            && saving > 0.0
            && self.is_significant(saving)
        {
            lines.push(self.saving_sources(
                saving,
                [
                    ("removing idle nodes", sources.idle_nodes),
                    ("tighter packing", sources.tighter_packing),
                    ("other types", sources.other_types),
                ],
            ));
        }
        for cause in ostler.tied_up.iter().filter(|cause| self.is_significant(cause.amount)).take(CAUSES_MAX)
        {
            lines.push(format!(
                "Tied up by {}: up to {}. To free it, {}.",
                cause.by,
                self.format_with_unit(cause.amount),
                cause.remedy
            ));
        }
        lines
    }

    /// The sentence that splits a saving into its sources. A negative source is named as an extra cost.
    fn saving_sources(&self, saving: f64, sources: [(&str, f64); 3]) -> String {
        let mut gains = Vec::new();
        let mut loss = 0.0;
        for (source, amount) in sources {
            if amount > 0.0 {
                gains.push(format!("{source} ({})", format_amount(amount)));
            } else {
                loss -= amount;
            }
        }

        let mut sentence =
            format!("The saving of {} comes from {}", self.format_with_unit(saving), gains.join(", "));
        if loss > 0.0 {
            sentence += &format!(", less {} that Ostler spends elsewhere", format_amount(loss));
        }
        sentence + "."
    }

    /// The sentences below the headline: work left unserved, the effect of lifting restrictions, and missing data.
    pub(super) fn qualifications(&self) -> Vec<String> {
        let mut lines = Vec::new();
        if let Some(Row { outcome, .. }) = self.rows.first().filter(|row| row.caveat.is_some()) {
            if outcome.unserved > self.actual.unserved {
                let demand = if self.kind == Kind::Kubernetes { "Pods" } else { "Requests" };
                lines.push(format!(
                    "{demand} that would never have got a node: {}, against {}",
                    outcome.unserved, self.actual.unserved
                ));
            }
            lines.extend(outcome.waiting.iter().cloned());
        }

        for Relaxation { lifted, caveat, outcome } in &self.relaxations {
            lines.push(format!(
                "{}: {}",
                lifted.when_lifted(),
                self.format_cost_change(outcome, caveat.as_deref())
            ));
        }
        for row in self.rows.iter().skip(1).filter(|row| row.keeps_machine_classes) {
            if let Some(caveat) = &row.caveat {
                lines.push(format!("With {}, {caveat}", row.name));
            }
        }

        if !self.gaps.is_empty() {
            let missing = Millis(self.gaps.iter().map(|gap| gap.to.since(gap.from).0).sum());
            let percent = self.recorded.0 * 100 / (self.recorded.0 + missing.0).max(1);
            let count = self.gaps.len();
            lines.push(format!(
                "Gaps, left out of the comparison: {count}, of {} in all. {percent}% of the time is used",
                format_duration(missing)
            ));
        }
        lines.extend(self.notes.iter().cloned());
        lines
    }

    /// Builds the table, with one row for each outcome. A column for which no outcome has a figure is omitted.
    pub(super) fn table(&self) -> Table {
        let cells: Vec<_> =
            self.labelled_outcomes().into_iter().map(|(label, outcome)| self.cells(label, outcome)).collect();

        let mut table = Table { headers: Vec::new(), rows: vec![Vec::new(); cells.len()] };
        for (column, first_cell) in cells[0].iter().enumerate() {
            if cells.iter().all(|row| row[column].text.is_none()) {
                continue;
            }
            table.headers.push(first_cell.header);
            for (row, row_cells) in table.rows.iter_mut().zip(&cells) {
                row.push(row_cells[column].text.clone().unwrap_or_else(|| "-".to_owned()));
            }
        }
        table
    }

    /// All figures of one outcome, in the order of the columns.
    fn cells(&self, label: String, outcome: &Outcome) -> [Cell; 11] {
        // The actual outcome has no row, and therefore no change.
        let row = self.rows.iter().find(|row| std::ptr::eq(outcome, &row.outcome));
        let is_comparable = row.is_some_and(|row| row.caveat.is_none())
            && outcome.cost.is_some() == self.actual.cost.is_some();
        let change = if is_comparable {
            Some(describe_difference(self.actual.amount(), outcome.amount()))
        } else {
            None
        };
        let core_hours = if outcome.cost.is_none() { Some(format_amount(outcome.core_hours)) } else { None };
        [
            Cell { header: "Settings", text: Some(label) },
            Cell { header: "Cost", text: outcome.cost.map(format_amount) },
            Cell { header: "Change", text: change },
            Cell { header: "Node-hours", text: Some(format_amount(outcome.node_hours)) },
            Cell { header: "Core-hours", text: core_hours },
            Cell { header: "Launches", text: Some(outcome.launches.to_string()) },
            Cell { header: "Evictions", text: outcome.evictions.map(|count| count.to_string()) },
            Cell { header: "Wait (mean)", text: Some(format_duration(outcome.wait_mean)) },
            Cell { header: "Wait (95 %)", text: Some(format_duration(outcome.wait_p95)) },
            Cell { header: "Wait (max)", text: Some(format_duration(outcome.wait_max)) },
            Cell { header: "Unserved", text: Some(outcome.unserved.to_string()) },
        ]
    }

    /// The closing sentences: the period, the price sources, the assumptions and the accuracy of the simulation.
    pub(super) fn footnotes(&self) -> Vec<String> {
        const DATE_FORMAT: &str = "%-d %B %Y, %H:%M";
        let from = format_date(self.from, DATE_FORMAT);
        let to = format_date(self.to, DATE_FORMAT);
        let mut lines = vec![format!("Recorded from {from} to {to} (UTC).")];
        lines.extend(self.price_sources.iter().map(|source| format!("Prices: {source}")));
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
            lines.push("The first line uses Ostler's defaults, the types that ran, and the smallest recorded size of each node group. Your own configuration (`ostler savings -f ostler.yaml`) may give another result.".to_owned());
        }
        if let Some(autoscaler) = self.converted_from {
            lines.push(converted_settings_note(autoscaler).to_owned());
        }
        if self.kind == Kind::Kubernetes && self.actual.cost.is_some() {
            lines.push(super::COMMITMENTS_NOTE.to_owned());
            lines.push(
                "In the first line, a pod runs on spot, Arm or burstable machines only if it did.".to_owned(),
            );
        }
        lines.push(format!("Ostler's figures are from a simulation. {}", measured_error(self.kind)));
        lines
    }

    /// Prints the report as text.
    pub(super) fn print(&self, out: &mut Output) -> io::Result<()> {
        out.heading(&self.headline())?;
        out.lines(self.qualifications())?;
        if self.rows.is_empty() {
            return Ok(());
        }

        let Table { headers, rows } = self.table();
        let headers: Vec<String> = headers.iter().map(|header| header.to_uppercase()).collect();
        out.line("")?;
        out.lines(table(2, &headers.iter().map(String::as_str).collect::<Vec<_>>(), &rows))?;
        out.line("")?;
        let findings = self.findings();
        if !findings.is_empty() {
            out.lines(findings)?;
            out.line("")?;
        }
        out.lines(self.footnotes())
    }
}

/// A sentence that says where to find how far the simulation was off in live tests.
const fn measured_error(kind: Kind) -> &'static str {
    match kind {
        Kind::Kubernetes | Kind::Ray => "For its error in live tests, see docs/benchmarks.md.",
        Kind::Polars => "Its error has not been measured for Polars.",
    }
}

/// Formats a time in UTC with a `strftime` pattern.
pub(super) fn format_date(at: Timestamp, format: &str) -> String {
    let time = i64::try_from(at.0).ok().and_then(|millis| jiff::Timestamp::from_millisecond(millis).ok());
    time.unwrap_or(jiff::Timestamp::MAX).strftime(format).to_string()
}

/// Formats an amount with two decimals, or with four if it is below 1, as the costs of a short recording are.
pub(super) fn format_amount(value: f64) -> String {
    match value.abs() {
        ..0.00005 => "0".to_owned(),
        ..1.0 => format!("{value:.4}"),
        _ => format!("{value:.2}"),
    }
}

/// Formats a duration, rounded down to its two largest units, such as `3 h 20 min`.
pub(super) fn format_duration(duration: Millis) -> String {
    let seconds = duration.0 / 1000;
    match seconds {
        0..10 => format!("{:.1} s", duration.0 as f64 / 1000.0),
        10..120 => format!("{seconds} s"),
        120..3600 => format_two_units(seconds / 60, "min", seconds % 60, "s"),
        3600..172_800 => format_two_units(seconds / 3600, "h", seconds / 60 % 60, "min"),
        _ => format_two_units(seconds / 86_400, "days", seconds / 3600 % 24, "h"),
    }
}

/// Formats a value such as `3 h 20 min`, or only `3 h` if the remainder is zero.
fn format_two_units(count: u64, unit: &str, remainder: u64, smaller_unit: &str) -> String {
    if remainder == 0 {
        format!("{count} {unit}")
    } else {
        format!("{count} {unit} {remainder} {smaller_unit}")
    }
}

/// The footnote for an estimate whose settings were converted from another autoscaler.
pub(crate) const fn converted_settings_note(from: Autoscaler) -> &'static str {
    match from {
        Autoscaler::Karpenter => {
            "The first line uses the settings that Ostler converts from your NodePools. Your own configuration (`ostler savings -f ostler.yaml`) may give another result."
        }
        Autoscaler::ClusterAutoscaler => {
            "The first line uses the settings that Ostler converts from Cluster Autoscaler. Your own configuration (`ostler savings -f ostler.yaml`) may give another result."
        }
    }
}
