//! The report as one HTML file. It has no script and loads nothing, so it can be sent by mail.

use super::comparison::Comparison;
use super::wording::{amount, date};
use ostler_model::Millis;
use ostler_sim::recorded::{Outcome, time_after};
use std::collections::BTreeSet;
use std::fmt::Write as _;

const STYLE: &str = include_str!("page.css");
/// The style has this many colours. Lines also differ in their dashes, for those who cannot tell colours apart.
const COLOURS: usize = 6;
const DASHES: [&str; 4] = ["6 3", "none", "2 3", "10 3 2 3"];
/// The area of the lines within the chart, whose labels lie to the left of it and below it.
const LEFT: f64 = 70.0;
const TOP: f64 = 12.0;
const WIDTH: f64 = 880.0;
const HEIGHT: f64 = 280.0;
/// More marks than these would hide the lines.
const GAPS_MAX: usize = 200;

pub(super) fn html(comparison: &Comparison) -> String {
    let cluster = escaped(&comparison.cluster);
    let mut body = format!(
        "<p class=\"muted\">{cluster} · a simulation by Ostler</p>\n<h1>{}</h1>\n",
        escaped(&comparison.headline())
    );
    body += &list("qualifications", &comparison.qualifications());

    if !comparison.rows.is_empty() {
        let has_prices = comparison.actual.cost.is_some();
        let (heads, rows) = comparison.table();
        body += &table("comparison", "Side by side", &heads, &rows);
        let findings = comparison.findings();
        if !findings.is_empty() {
            body += "<h2>Where the money goes</h2>\n";
            body += &list("findings", &findings);
        }
        body += &chart(comparison, if has_prices { "Cost per hour" } else { "Cores" });
        body += &pools(comparison, has_prices);
    }
    body += "<h2>About these figures</h2>\n";
    body += &list("footnotes", &comparison.footnotes());

    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <title>What Ostler would have cost: {cluster}</title>\n<style>\n{STYLE}</style>\n</head>\n\
         <body>\n<main>\n{body}</main>\n</body>\n</html>\n"
    )
}

fn list(id: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let items: Vec<String> = lines.iter().map(|line| format!("<li>{}</li>\n", escaped(line))).collect();
    format!("<ul id=\"{id}\">\n{}</ul>\n", items.concat())
}

/// The first cell of each row names it.
fn table(id: &str, title: &str, heads: &[&str], rows: &[Vec<String>]) -> String {
    let mut html = section(id, title);
    html += "<table>\n<thead><tr>";
    for head in heads {
        let _ = write!(html, "<th scope=\"col\">{}</th>", escaped(head));
    }
    html += "</tr></thead>\n<tbody>\n";
    for row in rows {
        let _ = write!(html, "<tr><th scope=\"row\">{}</th>", escaped(&row[0]));
        for cell in &row[1..] {
            let _ = write!(html, "<td>{}</td>", escaped(cell));
        }
        html += "</tr>\n";
    }
    html + "</tbody>\n</table>\n</section>\n"
}

/// On a narrow screen it scrolls sideways, also by the keyboard.
fn section(id: &str, title: &str) -> String {
    format!("<h2>{title}</h2>\n<section id=\"{id}\" class=\"wide\" tabindex=\"0\" aria-label=\"{title}\">\n")
}

fn pools(comparison: &Comparison, has_prices: bool) -> String {
    let sides = comparison.sides();
    let names: BTreeSet<&String> =
        sides.iter().flat_map(|(_, outcome)| &outcome.pools).map(|one| &one.pool).collect();
    let figure = |outcome: &Outcome, name: &str| {
        let pool = outcome.pools.iter().find(|one| one.pool == name)?;
        if has_prices { pool.cost } else { Some(pool.node_hours) }
    };
    let row = |name: &String| {
        let figures =
            sides.iter().map(|(_, outcome)| figure(outcome, name).map_or_else(|| "-".to_owned(), amount));
        [name.clone()].into_iter().chain(figures).collect()
    };

    let heads: Vec<&str> = ["Pool"].into_iter().chain(sides.iter().map(|(name, _)| name.as_str())).collect();
    let rows: Vec<Vec<String>> = names.into_iter().map(row).collect();
    let what = if has_prices { "Cost" } else { "Node-hours" };
    table("pools", &format!("{what} by pool{}", in_currency(comparison)), &heads, &rows)
}

fn in_currency(comparison: &Comparison) -> String {
    comparison.currency.as_ref().map(|currency| format!(", in {currency}")).unwrap_or_default()
}

fn chart(comparison: &Comparison, what: &str) -> String {
    let mut sides = comparison.sides();
    sides.retain(|(_, outcome)| outcome.cost.is_some() == comparison.actual.cost.is_some());
    let highest = sides.iter().flat_map(|(_, outcome)| &outcome.over_time).copied().fold(0.0, f64::max);
    let tick = round_up(highest / 4.0);

    let title = format!("{what} over time{}", in_currency(comparison));
    let mut html = section("chart", &title);
    let size = format!("0 0 {} {}", LEFT + WIDTH + 10.0, TOP + HEIGHT + 30.0);
    let _ = writeln!(
        html,
        "<svg class=\"chart\" viewBox=\"{size}\" role=\"img\" aria-label=\"{title}, one line for each row of the table\">"
    );
    html += &axes(comparison, tick);
    for (n, (_, outcome)) in sides.iter().enumerate() {
        let _ = writeln!(
            html,
            "<polyline class=\"side\" {} points=\"{}\"/>",
            stroke(n),
            points(&outcome.over_time, 4.0 * tick)
        );
    }
    html += "</svg>\n</section>\n<ul class=\"legend\">\n";

    for (n, (name, _)) in sides.iter().enumerate() {
        let sample = format!("<path class=\"side\" {} d=\"M0 5H32\"/>", stroke(n));
        let _ = writeln!(
            html,
            "<li><svg width=\"32\" height=\"10\" aria-hidden=\"true\">{sample}</svg>{}</li>",
            escaped(name)
        );
    }
    if !comparison.gaps.is_empty() {
        html += "<li class=\"muted\">Upright dotted lines mark gaps, which are cut out.</li>\n";
    }
    html + "</ul>\n"
}

fn axes(comparison: &Comparison, tick: f64) -> String {
    let mut svg = String::new();
    let decimals = (-tick.log10().floor()).max(0.0) as usize;
    for n in 0..=4 {
        let y = TOP + HEIGHT * (1.0 - f64::from(n) / 4.0);
        let _ = writeln!(svg, "<line x1=\"{LEFT}\" x2=\"{}\" y1=\"{y}\" y2=\"{y}\"/>", LEFT + WIDTH);
        let value = tick * f64::from(n);
        let _ = writeln!(
            svg,
            "<text x=\"{}\" y=\"{}\" text-anchor=\"end\">{value:.decimals$}</text>",
            LEFT - 8.0,
            y + 4.0
        );
    }

    let x = |after: Millis| LEFT + WIDTH * after.0 as f64 / comparison.recorded.0.max(1) as f64;
    for (quarters, anchor) in (0..).zip(["start", "middle", "middle", "middle", "end"]) {
        let after = Millis(comparison.recorded.0 * quarters / 4);
        let time = date(time_after(comparison.from, &comparison.gaps, after), "%a %-d %b, %H:%M");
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

/// Each value is a mean, so it is drawn level over its part of the time.
fn points(values: &[f64], top: f64) -> String {
    let x = |n: usize| LEFT + WIDTH * n as f64 / values.len() as f64;
    let level = |(n, value): (usize, &f64)| {
        let y = TOP + HEIGHT * (1.0 - value / top);
        format!("{:.1},{y:.1} {:.1},{y:.1}", x(n), x(n + 1))
    };
    values.iter().enumerate().map(level).collect::<Vec<_>>().join(" ")
}

fn stroke(side: usize) -> String {
    format!(
        "style=\"stroke: var(--side-{})\" stroke-dasharray=\"{}\"",
        side % COLOURS,
        DASHES[side % DASHES.len()]
    )
}

/// The next number with one significant digit.
fn round_up(value: f64) -> f64 {
    if value <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(value.log10().floor());
    (value / unit).ceil() * unit
}

/// Names come from the cluster, and must stay text.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}
