//! Draws the result of `ostler sim --compare` as an SVG bar chart, with one column for each metric and one row for each
//! variant of the settings.

use super::compare::{Comparison, Row};
use crate::exit::CliError;
use std::fmt::Write as _;
use std::path::Path;

/// The width in pixels of the column with the variants' names.
const NAME_WIDTH: usize = 200;
/// The width in pixels of a metric's column, which holds the bars and their labels.
const COLUMN_WIDTH: usize = 190;
/// The length in pixels of the longest bar.
const BAR_LENGTH_MAX: usize = 120;
const LINE_HEIGHT: usize = 26;

/// One column of the chart.
struct Metric {
    title: &'static str,
    /// The value that determines the length of a row's bar.
    value: fn(&Row) -> f64,
    /// The text beside a row's bar.
    label: fn(&Row) -> String,
}

const METRICS: [Metric; 4] = [
    Metric { title: "Cost", value: |row| row.score.cost.0 as f64, label: |row| row.score.rounded_cost() },
    Metric {
        title: "Wait (95 %)",
        value: |row| row.score.wait_p95.0 as f64,
        label: |row| row.score.wait_p95.to_string(),
    },
    Metric {
        title: "Launched + removed",
        value: |row| (row.score.machines + row.removed) as f64,
        label: |row| format!("{} + {}", row.score.machines, row.removed),
    },
    Metric {
        title: "Utilization",
        value: |row| row.score.utilization as f64,
        label: |row| format!("{} %", row.score.utilization),
    },
];

const STYLE: &str = "text{font:13px system-ui,sans-serif;fill:#1c1e21}.title{font-weight:600}.bar{fill:#2f6fb2}\
     .back{fill:#fff}@media(prefers-color-scheme:dark){text{fill:#e8eaed}.bar{fill:#79b0ea}.back{fill:#16181c}}";

/// Writes the chart to a file.
pub(super) fn write(path: &Path, comparisons: &[Comparison]) -> Result<(), CliError> {
    std::fs::write(path, render_svg(comparisons))
        .map_err(|error| CliError::Unwritable { path: path.to_owned(), error })
}

fn render_svg(comparisons: &[Comparison]) -> String {
    // Besides its rows, each comparison takes three lines: its title, the metrics' titles and a gap.
    let lines: usize = comparisons.iter().map(|comparison| comparison.rows.len() + 3).sum();
    let width = NAME_WIDTH + METRICS.len() * (COLUMN_WIDTH + 20);
    let height = lines * LINE_HEIGHT;
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" \
         role=\"img\">\n<title>Comparison of settings</title>\n<style>{STYLE}</style>\n\
         <rect class=\"back\" width=\"100%\" height=\"100%\"/>\n"
    );

    let mut y = LINE_HEIGHT;
    for comparison in comparisons {
        draw_text(&mut svg, 10, y, "title", &comparison.scenario);
        for (index, metric) in METRICS.iter().enumerate() {
            draw_column(
                &mut svg,
                NAME_WIDTH + index * (COLUMN_WIDTH + 20),
                y + LINE_HEIGHT,
                &comparison.rows,
                metric,
            );
        }
        for (index, row) in comparison.rows.iter().enumerate() {
            draw_text(&mut svg, 10, y + (index + 2) * LINE_HEIGHT, "", &truncate_name(&row.settings));
        }
        y += (comparison.rows.len() + 3) * LINE_HEIGHT;
    }
    svg + "</svg>\n"
}

/// Draws a metric's title at `x`, `y`, and below it one bar for each row, scaled to the largest value.
fn draw_column(svg: &mut String, x: usize, y: usize, rows: &[Row], metric: &Metric) {
    draw_text(svg, x, y, "title", metric.title);
    let largest = rows.iter().map(metric.value).fold(0.0, f64::max);
    for (index, row) in rows.iter().enumerate() {
        let value = (metric.value)(row);
        let length =
            if largest > 0.0 { (value / largest * BAR_LENGTH_MAX as f64).round() as usize } else { 0 };
        let y = y + (index + 1) * LINE_HEIGHT;
        let _ = writeln!(
            svg,
            "<rect class=\"bar\" x=\"{x}\" y=\"{}\" width=\"{}\" height=\"16\" rx=\"2\"/>",
            y - 13,
            length.max(1)
        );
        draw_text(svg, x + length + 6, y, "", &(metric.label)(row));
    }
}

/// Appends a `<text>` element. The text is escaped, and control characters are dropped.
fn draw_text(svg: &mut String, x: usize, y: usize, class: &str, text: &str) {
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let text: String = text.chars().filter(|c| !c.is_control()).collect();
    let _ = writeln!(svg, "<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{text}</text>");
}

/// Shortens a variant's name with an ellipsis, so that it fits to the left of the bars.
fn truncate_name(name: &str) -> String {
    const CHARS_MAX: usize = 26;
    if name.chars().count() <= CHARS_MAX {
        name.to_owned()
    } else {
        name.chars().take(CHARS_MAX - 1).chain(['…']).collect()
    }
}
