//! Renders the result of `ostler savings --from` as one HTML file, for `--report`. The file has no scripts and loads
//! nothing, so it can be sent by email.
//!
//! The report compares *outcomes*: what a recorded cluster really cost, and what it cost in each simulation under
//! Ostler. *Gaps* are periods in which nothing was recorded.

use super::comparison::Comparison;
use super::messages::{Table, format_amount, format_date};
use ostler_model::Millis;
use ostler_sim::recorded::{Outcome, wall_clock_time};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const STYLE: &str = include_str!("html_report.css");
/// The number of line colours that the style sheet defines.
const COLOURS: usize = 6;
/// The dash patterns of the lines, so that readers who cannot tell colours apart can still distinguish them.
const DASHES: [&str; 4] = ["6 3", "none", "2 3", "10 3 2 3"];
/// The position and size of the plot area in SVG units. The axis labels lie to the left of it and below it.
const LEFT: f64 = 70.0;
const TOP: f64 = 12.0;
const WIDTH: f64 = 880.0;
const HEIGHT: f64 = 280.0;
/// How many gaps of the recording are marked in the chart. More marks would hide the lines.
const GAPS_MAX: usize = 200;

/// Renders the whole document.
pub(super) fn render(comparison: &Comparison) -> String {
    let cluster = escape_html(&comparison.cluster);
    let mut body = format!(
        "<p class=\"muted\">{cluster} · a simulation by Ostler</p>\n<h1>{}</h1>\n",
        escape_html(&comparison.headline())
    );
    body += &render_list("qualifications", &comparison.qualifications());

    if !comparison.rows.is_empty() {
        let has_prices = comparison.actual.cost.is_some();
        let Table { headers, rows } = comparison.table();
        body += &render_table("comparison", "Side by side", &headers, &rows);
        let findings = comparison.findings();
        if !findings.is_empty() {
            body += "<h2>Where the money goes</h2>\n";
            body += &render_list("findings", &findings);
        }
        body += &render_chart(comparison, if has_prices { "Cost per hour" } else { "Cores" });
        body += &render_pool_table(comparison, has_prices);
    }
    body += "<h2>About these figures</h2>\n";
    body += &render_list("footnotes", &comparison.footnotes());

    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>What Ostler would have cost: {cluster}</title>\n<style>\n{STYLE}</style>\n</head>\n\
         <body>\n<main>\n{body}</main>\n</body>\n</html>\n"
    )
}

/// Renders a bulleted list, or nothing if there are no lines.
fn render_list(id: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let items: Vec<String> = lines.iter().map(|line| format!("<li>{}</li>\n", escape_html(line))).collect();
    format!("<ul id=\"{id}\">\n{}</ul>\n", items.concat())
}

/// Renders a titled table. The first cell of each row is its header.
fn render_table(id: &str, title: &str, headers: &[&str], rows: &[Vec<String>]) -> String {
    let mut html = open_section(id, title);
    html += "<table>\n<thead><tr>";
    for header in headers {
        let _ = write!(html, "<th scope=\"col\">{}</th>", escape_html(header));
    }
    html += "</tr></thead>\n<tbody>\n";
    for row in rows {
        let _ = write!(html, "<tr><th scope=\"row\">{}</th>", escape_html(&row[0]));
        for cell in &row[1..] {
            let _ = write!(html, "<td>{}</td>", escape_html(cell));
        }
        html += "</tr>\n";
    }
    html + "</tbody>\n</table>\n</section>\n"
}

/// Renders a heading and opens a section. On a narrow screen the section scrolls sideways, also with the keyboard.
fn open_section(id: &str, title: &str) -> String {
    format!("<h2>{title}</h2>\n<section id=\"{id}\" class=\"wide\" tabindex=\"0\" aria-label=\"{title}\">\n")
}

/// Renders the cost of each pool, or its node-hours without prices, with one column for each outcome.
fn render_pool_table(comparison: &Comparison, has_prices: bool) -> String {
    let outcomes = comparison.labelled_outcomes();
    let pool_names: BTreeSet<&String> =
        outcomes.iter().flat_map(|(_, outcome)| &outcome.pools).map(|pool| &pool.pool).collect();

    let mut rows = Vec::new();
    for name in pool_names {
        let mut row = vec![name.clone()];
        for (_, outcome) in &outcomes {
            row.push(pool_figure(outcome, name, has_prices).map_or_else(|| "-".to_owned(), format_amount));
        }
        rows.push(row);
    }

    let mut headers = vec!["Pool"];
    headers.extend(outcomes.iter().map(|(label, _)| label.as_str()));
    let quantity = if has_prices { "Cost" } else { "Node-hours" };
    render_table("pools", &format!("{quantity} by pool{}", currency_suffix(comparison)), &headers, &rows)
}

/// The cost or the node-hours of one pool. `None` if the outcome has no such pool, or no cost for it.
fn pool_figure(outcome: &Outcome, name: &str, has_prices: bool) -> Option<f64> {
    let pool = outcome.pools.iter().find(|pool| pool.pool == name)?;
    if has_prices { pool.cost } else { Some(pool.node_hours) }
}

/// The end of a title, such as ", in USD". Empty if the currency is unknown.
fn currency_suffix(comparison: &Comparison) -> String {
    comparison.currency.as_ref().map(|currency| format!(", in {currency}")).unwrap_or_default()
}

/// Renders a line chart over time and its legend, with one line for each outcome.
fn render_chart(comparison: &Comparison, quantity: &str) -> String {
    // An outcome is measured in cost if it has prices and in cores otherwise, and one axis cannot show both.
    let mut outcomes = comparison.labelled_outcomes();
    outcomes.retain(|(_, outcome)| outcome.cost.is_some() == comparison.actual.cost.is_some());
    let highest = outcomes.iter().flat_map(|(_, outcome)| &outcome.over_time).copied().fold(0.0, f64::max);
    let tick = round_up(highest / 4.0);

    let title = format!("{quantity} over time{}", currency_suffix(comparison));
    let mut html = open_section("chart", &title);
    let size = format!("0 0 {} {}", LEFT + WIDTH + 10.0, TOP + HEIGHT + 30.0);
    let _ = writeln!(
        html,
        "<svg class=\"chart\" viewBox=\"{size}\" role=\"img\" aria-label=\"{title}, one line for each row of the table\">"
    );
    html += &render_axes(comparison, tick);
    for (index, (_, outcome)) in outcomes.iter().enumerate() {
        let _ = writeln!(
            html,
            "<polyline class=\"side\" {} points=\"{}\"/>",
            stroke_attributes(index),
            polyline_points(&outcome.over_time, 4.0 * tick)
        );
    }
    html += "</svg>\n</section>\n<ul class=\"legend\">\n";

    for (index, (name, _)) in outcomes.iter().enumerate() {
        let sample = format!("<path class=\"side\" {} d=\"M0 5H32\"/>", stroke_attributes(index));
        let _ = writeln!(
            html,
            "<li><svg width=\"32\" height=\"10\" aria-hidden=\"true\">{sample}</svg>{}</li>",
            escape_html(name)
        );
    }
    if !comparison.gaps.is_empty() {
        html += "<li class=\"muted\">Upright dotted lines mark gaps, which are cut out.</li>\n";
    }
    html + "</ul>\n"
}

/// Renders the grid, the labels of both axes, and the marks for gaps. `tick` is the value between two grid lines.
fn render_axes(comparison: &Comparison, tick: f64) -> String {
    let mut svg = String::new();
    let decimals = (-tick.log10().floor()).max(0.0) as usize;
    for index in 0..=4 {
        let y = TOP + HEIGHT * (1.0 - f64::from(index) / 4.0);
        let _ = writeln!(svg, "<line x1=\"{LEFT}\" x2=\"{}\" y1=\"{y}\" y2=\"{y}\"/>", LEFT + WIDTH);
        let value = tick * f64::from(index);
        let _ = writeln!(
            svg,
            "<text x=\"{}\" y=\"{}\" text-anchor=\"end\">{value:.decimals$}</text>",
            LEFT - 8.0,
            y + 4.0
        );
    }

    // Gaps are cut out of the time axis, so a position on it is the recorded time since the start.
    let x = |after: Millis| LEFT + WIDTH * after.0 as f64 / comparison.recorded.0.max(1) as f64;
    for (quarters, anchor) in (0..).zip(["start", "middle", "middle", "middle", "end"]) {
        let after = Millis(comparison.recorded.0 * quarters / 4);
        let time = format_date(wall_clock_time(comparison.from, &comparison.gaps, after), "%a %-d %b, %H:%M");
        let _ = writeln!(
            svg,
            "<text x=\"{:.1}\" y=\"{}\" text-anchor=\"{anchor}\">{time}</text>",
            x(after),
            TOP + HEIGHT + 22.0
        );
    }
    for gap in comparison.gaps.iter().take(GAPS_MAX) {
        let _ = writeln!(
            svg,
            "<line class=\"gap\" x1=\"{0:.1}\" x2=\"{0:.1}\" y1=\"{TOP}\" y2=\"{1}\"/>",
            x(gap.after),
            TOP + HEIGHT
        );
    }
    svg
}

/// The `points` attribute of a line. Each value is the mean of an equal part of the period, so it is drawn as a
/// horizontal step. `axis_max` is the value at the top of the plot.
fn polyline_points(values: &[f64], axis_max: f64) -> String {
    let x = |index: usize| LEFT + WIDTH * index as f64 / values.len() as f64;
    let mut points = Vec::new();
    for (index, value) in values.iter().enumerate() {
        let y = TOP + HEIGHT * (1.0 - value / axis_max);
        points.push(format!("{:.1},{y:.1} {:.1},{y:.1}", x(index), x(index + 1)));
    }
    points.join(" ")
}

/// The SVG attributes for the colour and the dashes of the line with this index.
fn stroke_attributes(index: usize) -> String {
    format!(
        "style=\"stroke: var(--side-{})\" stroke-dasharray=\"{}\"",
        index % COLOURS,
        DASHES[index % DASHES.len()]
    )
}

/// Rounds up to one significant digit: 0.23 becomes 0.3, and 410 becomes 500.
fn round_up(value: f64) -> f64 {
    if value <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(value.log10().floor());
    (value / unit).ceil() * unit
}

/// Escapes text for HTML. Names come from the cluster, and must not be interpreted as markup.
fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
