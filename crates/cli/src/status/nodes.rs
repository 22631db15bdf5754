//! The totals and the table of nodes in `ostler status`: one row for each node, grouped by pool.

use super::layout::{Layout, cut, dash_if_empty, omitted_note};
use crate::output::Output;
use crate::table::table;
use ostler_console::{NodeRow, Totals, WorkloadView};
use ostler_model::{Price, pluralize};
use std::io;
use unicode_width::UnicodeWidthStr;

/// A table with up to this many nodes is shown whole. A longer one is cut like any other list.
const SHOWN_WHOLE_MAX: usize = 20;
/// The least room for the last column. Optional columns are dropped until it has that.
const OUTLOOK_COLUMNS_MIN: usize = 30;

/// A column between the name and the outlook.
struct Column {
    header: &'static str,
    /// The node's value. `None` if it is unknown.
    value: fn(&NodeRow) -> Option<String>,
    /// What is printed for an unknown value.
    unknown: &'static str,
}

const TYPE: Column = Column { header: "TYPE", value: |row| known(&row.kind.instance_type), unknown: "-" };
const ZONE: Column = Column { header: "ZONE", value: |row| known(&row.kind.zone), unknown: "-" };
const CAPACITY: Column =
    Column { header: "CAPACITY", value: |row| known(&row.kind.capacity_type), unknown: "-" };
const USED: Column =
    Column { header: "USED", value: |row| Some(format!("{}%", row.utilization?)), unknown: "-" };
const PRICE: Column =
    Column { header: "PRICE", value: |row| row.price.map(format_price), unknown: "unknown" };

/// The line with a workload's nodes, utilization, cost and pending demand.
pub(super) fn summary_line(totals: &Totals, workload: &WorkloadView) -> String {
    let mut parts = vec![pluralize(totals.machines, workload.node_term)];
    for utilization in &totals.utilization {
        parts.push(format!("{} {}%", utilization.resource, utilization.percent));
    }

    let price = format_price(totals.price);
    if totals.unpriced == 0 && totals.machines > 0 {
        parts.push(format!("{price} per hour"));
    } else if totals.unpriced < totals.machines {
        let unpriced = pluralize(totals.unpriced, workload.node_term);
        parts.push(format!("{price} per hour plus {unpriced} of unknown price"));
    } else if totals.machines > 0 {
        parts.push("cost unknown".to_owned());
    }

    // A `request_resources` call stays in the demand after it is satisfied, but is no longer pending.
    let demand = workload.demand.iter().filter(|demand| demand.kind != "floor" || demand.unplaced > 0);
    let pending: u64 = demand.map(|demand| demand.count).sum();
    match workload.kind.as_str() {
        "kubernetes" => parts.push(pluralize(pending, "pending pod")),
        "ray" => parts.push(pluralize(pending, "pending request")),
        _ => {}
    }
    parts.join(", ")
}

/// Prints the table after an empty line. Of many nodes, only those that matter most are shown.
pub(super) fn print_table(
    nodes: &[NodeRow],
    workload: &WorkloadView,
    layout: Layout,
    out: &mut Output,
) -> io::Result<()> {
    if nodes.is_empty() {
        return Ok(());
    }
    let mut shown: Vec<&NodeRow> = nodes.iter().collect();
    if shown.len() > SHOWN_WHOLE_MAX.max(layout.rows) {
        shown.sort_by_key(|node| node.attention);
        shown.truncate(layout.rows);
    }
    // Pools come in the order of the configuration, and nodes of no pool last.
    let position = |pool: &str| workload.pools.iter().position(|row| row.name == pool).unwrap_or(usize::MAX);
    shown.sort_by_cached_key(|node| (position(&node.pool), node.pool.is_empty(), node.pool.clone()));

    // Names are never cut, so long ones leave less room. Drop the least important columns then.
    let mut columns = vec![TYPE, ZONE, CAPACITY, USED, PRICE];
    columns.retain(|column| shown.iter().any(|node| (column.value)(node).is_some()));
    let name_header = workload.node_term.to_uppercase();
    let mut lines = align(&shown, &name_header, &columns);
    for optional in [ZONE, CAPACITY, TYPE] {
        let outlook_start = lines[0].width() - "STATUS".len();
        if outlook_start + OUTLOOK_COLUMNS_MIN > layout.columns {
            columns.retain(|column| column.header != optional.header);
            lines = align(&shown, &name_header, &columns);
        }
    }

    out.line("")?;
    out.line(&lines[0])?;
    let has_several_pools = nodes.iter().any(|node| node.pool != nodes[0].pool);
    for (index, node) in shown.iter().enumerate() {
        if has_several_pools && (index == 0 || shown[index - 1].pool != node.pool) {
            out.heading(&pool_heading(&node.pool, workload))?;
        }
        let name_end = 2 + node.name.width();
        out.line(&cut(&lines[1 + index], layout.columns.max(name_end + 3)))?;
    }
    out.lines(omitted_note(nodes.len(), shown.len()))
}

/// The header line, followed by one line for each node.
fn align(nodes: &[&NodeRow], name_header: &str, columns: &[Column]) -> Vec<String> {
    let mut headers = vec![name_header];
    headers.extend(columns.iter().map(|column| column.header));
    headers.push("STATUS");

    let mut rows = Vec::new();
    for node in nodes {
        let mut row = vec![node.name.clone()];
        for column in columns {
            row.push((column.value)(node).unwrap_or_else(|| column.unknown.to_owned()));
        }
        row.push(dash_if_empty(&node.outlook));
        rows.push(row);
    }
    table(2, &headers, &rows)
}

fn pool_heading(pool: &str, workload: &WorkloadView) -> String {
    let term = workload.pool_term;
    if pool.is_empty() { format!("  in no {term}:") } else { format!("  {term} {pool}:") }
}

fn known(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Formats a price with four decimals, so that a column of them is aligned. A tiny price keeps all of its digits.
fn format_price(price: Price) -> String {
    // Prices are in millionths.
    let ten_thousandths = price.0.saturating_add(50) / 100;
    if ten_thousandths == 0 {
        return price.to_string();
    }
    format!("{}.{:04}", ten_thousandths / 10_000, ten_thousandths % 10_000)
}
