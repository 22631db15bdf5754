//! A comparison as a picture: a column of bars for each measure.

use super::compare::{Comparison, Row};
use crate::exit::Trouble;
use std::fmt::Write as _;
use std::path::Path;

const NAMES: usize = 200;
const COLUMN: usize = 190;
const BAR: usize = 120;
const LINE: usize = 26;

/// A measure: its name, its number, and how that is written.
type Measure = (&'static str, fn(&Row) -> f64, fn(&Row) -> String);

const MEASURES: [Measure; 4] = [
    ("Cost", |row| row.score.cost.0 as f64, |row| row.score.rounded_cost()),
    ("Wait (95 %)", |row| row.score.wait_p95.0 as f64, |row| row.score.wait_p95.to_string()),
    (
        "Launched + removed",
        |row| (row.score.machines + row.removed) as f64,
        |row| format!("{} + {}", row.score.machines, row.removed),
    ),
    ("Utilization", |row| row.score.utilization as f64, |row| format!("{} %", row.score.utilization)),
];

const STYLE: &str = "text{font:13px system-ui,sans-serif;fill:#1c1e21}.title{font-weight:600}.bar{fill:#2f6fb2}\
     .back{fill:#fff}@media(prefers-color-scheme:dark){text{fill:#e8eaed}.bar{fill:#79b0ea}.back{fill:#16181c}}";

pub(super) fn write(path: &Path, comparisons: &[Comparison]) -> Result<(), Trouble> {
    std::fs::write(path, svg(comparisons))
        .map_err(|error| Trouble::Unwritable { path: path.to_owned(), error })
}

fn svg(comparisons: &[Comparison]) -> String {
    let lines: usize = comparisons.iter().map(|comparison| comparison.rows.len() + 3).sum();
    let (width, height) = (NAMES + MEASURES.len() * (COLUMN + 20), lines * LINE);
    let mut svg = format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {width} {height}\" width=\"{width}\" height=\"{height}\" \
         role=\"img\">\n<title>Comparison of settings</title>\n<style>{STYLE}</style>\n\
         <rect class=\"back\" width=\"100%\" height=\"100%\"/>\n"
    );
    let mut y = LINE;
    for comparison in comparisons {
        text(&mut svg, (10, y), "title", &comparison.scenario);
        for (n, measure) in MEASURES.iter().enumerate() {
            column(&mut svg, (NAMES + n * (COLUMN + 20), y + LINE), &comparison.rows, measure);
        }
        for (n, row) in comparison.rows.iter().enumerate() {
            text(&mut svg, (10, y + (n + 2) * LINE), "", &short(&row.settings));
        }
        y += (comparison.rows.len() + 3) * LINE;
    }
    svg + "</svg>\n"
}

fn column(svg: &mut String, (x, y): (usize, usize), rows: &[Row], (name, number, written): &Measure) {
    text(svg, (x, y), "title", name);
    let most = rows.iter().map(number).fold(0.0, f64::max);
    for (n, row) in rows.iter().enumerate() {
        let length = if most > 0.0 { (number(row) / most * BAR as f64).round() as usize } else { 0 };
        let y = y + (n + 1) * LINE;
        let _ = writeln!(
            svg,
            "<rect class=\"bar\" x=\"{x}\" y=\"{}\" width=\"{}\" height=\"16\" rx=\"2\"/>",
            y - 13,
            length.max(1)
        );
        text(svg, (x + length + 6, y), "", &written(row));
    }
}

fn text(svg: &mut String, (x, y): (usize, usize), class: &str, words: &str) {
    let words = words.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
    let words: String = words.chars().filter(|c| !c.is_control()).collect();
    let _ = writeln!(svg, "<text class=\"{class}\" x=\"{x}\" y=\"{y}\">{words}</text>");
}

/// As much as fits beside the bars.
fn short(name: &str) -> String {
    const MOST: usize = 26;
    if name.chars().count() <= MOST {
        name.to_owned()
    } else {
        name.chars().take(MOST - 1).chain(['…']).collect()
    }
}
