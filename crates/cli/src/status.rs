//! `ostler status`: prints the problems, totals, pending demand, pools and nodes of a running Ostler.
//!
//! The JSON output is the API's status document. The text is rendered from a [`View`] of that document.
//!
//! A *workload* is a cluster that Ostler scales, and its *demand* is the pending work. A *pool* is a configured group
//! of machines, and an *offering* is one kind of machine that the pool can launch.

mod daily_costs;
mod details;
mod layout;
mod nodes;

use crate::api::{Api, StatusResponse};
use crate::args::{Format, FormatArgs, TargetArgs};
use crate::exit::{CliError, Exit};
use crate::output::Output;
use crate::table::table;
use crate::terminal::ERROR;
use clap::Args;
use layout::{Layout, cut, omitted_note};
use ostler_console::{
    DemandView, NodeRow, NodeTable, PoolView, ProviderView, ReasonText, View, WorkloadView, node_table, view,
};
use ostler_model::kube::NodePoolDifference;
use ostler_model::pluralize;
use ostler_wire::Status;
use std::io;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;
use unicode_width::UnicodeWidthStr;

/// How often `--watch` refreshes the output.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// The most differences from Karpenter that are shown without `--verbose`. Each takes two lines.
const DIFFERENCES_MAX: usize = 3;
/// The most terminal cells of the description of a request without `--verbose`.
const DEMAND_COLUMNS_MAX: usize = 72;
/// The most reasons that are shown for one request without `--verbose`.
const DEMAND_REASONS_MAX: usize = 3;
/// The reason code of shadow mode, in which Ostler only reports what it would do. The status reports that mode as a
/// `hold`, a reason why the workload is not scaled. Unlike the other holds, it is a setting and not a problem.
const SHADOW_CODE: &str = "shadow";

/// Arguments of `ostler status`.
#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// The configuration that Ostler runs with, for the address of the API and its token [default: ./ostler.yaml]
    #[arg(short, long, value_name = "OSTLER.YAML", conflicts_with_all = ["context", "namespace", "release", "kubeconfig"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    target: TargetArgs,
    /// List everything without cutting lines, and add offerings, record ids, and each node's address and activity
    #[arg(short, long)]
    verbose: bool,
    /// Refresh every second until interrupted
    #[arg(short, long)]
    watch: bool,
    #[command(flatten)]
    format: FormatArgs,
}

#[cfg(test)]
impl StatusArgs {
    pub(crate) fn api_address(&self) -> &str {
        &self.target.api.api
    }
}

/// Runs `ostler status`. With `--watch`, it repeats until it is interrupted or stdout is closed.
pub(crate) fn status(args: &StatusArgs, out: &mut Output) -> Result<Exit, CliError> {
    let api = Api::for_reading(&args.target, args.file.as_deref())?;
    if !args.watch {
        fetch_and_print(&api, args, out)?;
        return Ok(Exit::Success);
    }
    while !out.is_closed() {
        if args.format.format == Format::Text {
            out.clear_screen()?;
        }
        let shown = fetch_and_print(&api, args, out);
        out.flush()?;
        match shown {
            // Ostler may be restarting: keep watching.
            Err(error) if error.is_transient() => crate::exit::print_stderr(&format!("error: {error}")),
            shown => shown?,
        }
        sleep(WATCH_INTERVAL);
    }
    Ok(Exit::Success)
}

/// Fetches the status once, and prints it.
fn fetch_and_print(api: &Api, args: &StatusArgs, out: &mut Output) -> Result<(), CliError> {
    // In a cluster, requests always go to the leader. A direct address may be that of a standby.
    let StatusResponse { status, forwarded_to } = if api.cluster().is_some() {
        StatusResponse { status: api.status()?, forwarded_to: None }
    } else {
        api.status_response()?
    };
    crate::local_config::warn_of_other_ostler(api, &status, &args.target.api, args.file.as_deref());

    match args.format.format {
        Format::Json if args.watch => out.json_line(&status)?,
        Format::Json => out.json(&status)?,
        Format::Text => {
            if let Some(leader) = forwarded_to {
                out.line(&format!("Standing by: {leader} leads, and this is its answer"))?;
            }
            print_status(&status, Layout::new(args.verbose), out)?;
        }
    }
    Ok(())
}

/// Prints the problems, each workload, the providers, the daily costs, and the differences from Karpenter.
fn print_status(status: &Status, layout: Layout, out: &mut Output) -> io::Result<()> {
    let view = view(status);
    out.line(&format!("Ostler {}, running for {}", view.ostler, view.up))?;
    if let Some(path) = &status.configuration {
        out.line(&format!("Configuration: {path}"))?;
    }
    print_problems(&view, layout, out)?;

    for (workload, workload_status) in view.workloads.iter().zip(&status.workloads) {
        out.line("")?;
        print_workload(workload, &node_table(workload_status, status.at), layout, out)?;
    }

    let rows: Vec<_> = view.providers.iter().map(provider_row).collect();
    if !rows.is_empty() {
        out.line("")?;
    }
    out.lines(table(0, &["PROVIDER", "MACHINES", "LISTED"], &rows))?;
    daily_costs::print_table(status, layout.is_verbose, out)?;

    if !status.differences.is_empty() {
        out.line("")?;
        out.heading(NodePoolDifference::HEADING)?;
        let differences: Vec<String> = status.differences.iter().map(ToString::to_string).collect();
        let rows = if layout.is_verbose { layout.rows } else { DIFFERENCES_MAX };
        Layout { rows, ..layout }.print_list(&differences, out)?;
    }
    Ok(())
}

fn print_problems(view: &View, layout: Layout, out: &mut Output) -> io::Result<()> {
    let problems = collect_problems(view);
    if problems.is_empty() {
        return Ok(());
    }

    out.line("")?;
    // A standby has no workloads. Its notice gets the heading only if it has an error code.
    if !view.workloads.is_empty() || problems.iter().any(|problem| problem.contains("[OSTLER-D")) {
        out.styled(ERROR, "Problems")?;
    }
    // A rejected configuration is one problem, with several lines for each of its errors.
    let lines_max = layout.rows.saturating_mul(2);
    for problem in problems.iter().take(layout.rows) {
        for line in problem.lines().take(lines_max) {
            out.lines(layout.wrap(2, line))?;
        }
        out.lines(omitted_note(problem.lines().count(), lines_max))?;
    }
    out.lines(omitted_note(problems.len(), layout.rows))
}

/// Lists what needs an operator's attention, with the widest impact first: notices about Ostler itself, workloads that
/// are not scaled, providers that cannot be listed, and then problems within a workload.
fn collect_problems(view: &View) -> Vec<String> {
    let mut problems = view.notices.clone();

    for WorkloadView { name, hold, failure, .. } in &view.workloads {
        if let Some(hold) = hold
            && hold.code != SHADOW_CODE
        {
            problems.push(format!("{name}: nothing is launched or removed: {}", format_reason(hold)));
        } else if let Some(failure) = failure {
            problems.push(format!("{name}: cannot be observed: {failure}"));
        }
    }

    for ProviderView { name, failure, .. } in &view.providers {
        if let Some(failure) = failure {
            problems.push(format!("provider {name}: cannot list machines: {failure}"));
        }
    }

    for workload in &view.workloads {
        for problem in workload_problems(workload) {
            problems.push(format!("{}: {problem}", workload.name));
        }
    }
    problems
}

/// The problems within one workload: requests that fit no pool, failing pools, warnings, and invalid records.
fn workload_problems(workload: &WorkloadView) -> Vec<String> {
    let WorkloadView { pool_term, pools, demand, warnings, faults, .. } = workload;
    let mut problems = Vec::new();

    for (is_impossible, when) in [(true, "at any time"), (false, "now")] {
        let entries =
            demand.iter().filter(|demand| demand.kind != "pod" && demand.is_impossible == is_impossible);
        let unplaced: u64 = entries.map(|demand| demand.unplaced).sum();
        if unplaced > 0 {
            let requests = pluralize(unplaced, "pending request");
            problems.push(format!("no {pool_term} can take {requests} {when}"));
        }
    }
    for pool in pools {
        if let Some(problem) = &pool.problem {
            problems.push(format!("{pool_term} {}: {problem}", pool.name));
        }
    }
    problems.extend(warnings.iter().map(format_reason));
    problems.extend(faults.iter().cloned());
    problems
}

/// Prints a workload's heading, totals and notes, and its tables of demand, pools and nodes.
fn print_workload(
    workload: &WorkloadView,
    nodes: &NodeTable,
    layout: Layout,
    out: &mut Output,
) -> io::Result<()> {
    let WorkloadView { name, kind, observed, planned, .. } = workload;
    out.heading(&format!("Workload {name} ({kind}), observed {observed}, planned {planned}"))?;
    // Before the first plan, every node would seem to be unmanaged.
    if let Some(not_planned) = workload.not_planned {
        return out.lines(layout.wrap(2, not_planned));
    }

    // A cluster that has never answered is not known to be empty.
    if workload.failure.is_none() || !workload.nodes.is_empty() {
        out.lines(layout.wrap(2, &nodes::summary_line(&nodes.totals, workload)))?;
    }
    print_notes(workload, layout, out)?;
    print_demand(&workload.demand, layout, out)?;
    print_pools(workload, &nodes.rows, layout, out)?;
    nodes::print_table(&nodes.rows, workload, layout, out)?;
    if layout.is_verbose {
        details::print_tables(workload, layout, out)?;
    }
    Ok(())
}

/// Prints what a shadow would do, a Polars scheduler's request, the cost of spare capacity, and the nodes that are
/// pinned by pods that cannot be evicted.
fn print_notes(workload: &WorkloadView, layout: Layout, out: &mut Output) -> io::Result<()> {
    if let Some(hold) = workload.hold.as_ref().filter(|hold| hold.code == SHADOW_CODE) {
        out.lines(layout.wrap(2, &format!("Nothing is launched or removed: {}", format_reason(hold))))?;
    }
    layout.print_list(&workload.shadow_actions, out)?;

    let mut notes: Vec<String> =
        workload.target.iter().chain(&workload.headroom).chain(&workload.pinned).cloned().collect();
    if layout.is_verbose {
        notes.extend(workload.last_launch.clone());
        if !workload.session.is_empty() {
            notes.push(format!("Session {}", workload.session));
        }
    }
    layout.print_list(&notes, out)
}

/// Prints the pending demand. Reasons that do not fit beside a request get lines of their own below it.
fn print_demand(demand: &[DemandView], layout: Layout, out: &mut Output) -> io::Result<()> {
    if demand.is_empty() {
        return Ok(());
    }
    // If the table is too long, keep the demand that no pool can take.
    let mut shown: Vec<&DemandView> = demand.iter().collect();
    if shown.len() > layout.rows {
        shown.sort_by_key(|demand| demand.unplaced == 0);
        shown.truncate(layout.rows);
    }

    let what_columns = if layout.is_verbose { usize::MAX } else { DEMAND_COLUMNS_MAX };
    let row = |demand: &&DemandView| {
        vec![cut(&demand.what, what_columns), demand.count.to_string(), demand.state.clone()]
    };
    let lines = table(2, &["DEMAND", "COUNT", "STATE"], &shown.iter().map(row).collect::<Vec<_>>());
    out.line("")?;
    out.line(&lines[0])?;
    for (line, demand) in lines[1..].iter().zip(&shown) {
        let with_reasons = [std::slice::from_ref(line), &demand.why].concat().join("; ");
        if with_reasons.width() <= layout.columns {
            out.line(&with_reasons)?;
            continue;
        }

        out.line(&cut(line, layout.columns))?;
        for reason in demand.why.iter().take(DEMAND_REASONS_MAX) {
            out.lines(layout.wrap(4, reason))?;
        }
        out.lines(omitted_note(demand.why.len(), DEMAND_REASONS_MAX).map(|note| format!("  {note}")))?;
    }
    out.lines(omitted_note(demand.len(), shown.len()))
}

/// Prints the bounds of each pool. Offerings are shown only with `--verbose`, or if an operator has capped them.
fn print_pools(
    workload: &WorkloadView,
    nodes: &[NodeRow],
    layout: Layout,
    out: &mut Output,
) -> io::Result<()> {
    let mut used_pools = Vec::new();
    let mut empty_pools = Vec::new();
    for pool in &workload.pools {
        let parent = parent_pool(pool, &workload.pools);
        let previewed = nodes.iter().filter(|node| node.is_previewed && node.pool == pool.pool_name).count();
        let row = if parent.is_none() {
            pool_row(pool, previewed)
        } else if layout.is_verbose || pool.capped {
            offering_row(pool)
        } else {
            continue;
        };

        // If the table is too long, pools without nodes are left out first. An offering stays with its pool.
        let is_empty = parent.unwrap_or(pool).states.is_empty() && previewed == 0;
        if is_empty { empty_pools.push(row) } else { used_pools.push(row) }
    }

    // The headers use the workload's own terms, such as "node type" for Ray.
    let pool_header = workload.pool_term.to_uppercase();
    let nodes_header = format!("{}S", workload.node_term.to_uppercase());
    layout.print_table(&[&pool_header, "MIN", "MAX", &nodes_header], &[used_pools, empty_pools].concat(), out)
}

/// The message of a reason, followed by its code in brackets.
fn format_reason(reason: &ReasonText) -> String {
    format!("{} [{}]", reason.text, reason.code)
}

/// If `row` is an offering of a pool with `requirements`, returns the row of that pool.
fn parent_pool<'p>(row: &PoolView, pools: &'p [PoolView]) -> Option<&'p PoolView> {
    pools.iter().find(|pool| pool.name == row.pool_name && pool.name != row.name)
}

/// The indented row of an offering. Its minimum and maximum are those of its pool, so they are left blank, unless an
/// operator has capped the offering.
fn offering_row(offering: &PoolView) -> Vec<String> {
    let mut row = pool_row(offering, 0);
    row[0].insert_str(0, "  ");
    row[1].clear();
    if !offering.capped {
        row[2].clear();
    }
    row
}

/// The row of a pool. In shadow mode, `karpenter_nodes` counts the nodes that a handover would bring into the pool.
fn pool_row(pool: &PoolView, karpenter_nodes: usize) -> Vec<String> {
    let mut states: Vec<String> =
        pool.states.iter().map(|(state, count)| format!("{count} {state}")).collect();
    if karpenter_nodes > 0 {
        states.push(format!("{karpenter_nodes} under Karpenter"));
    }
    let states = if states.is_empty() { "none".to_owned() } else { states.join(", ") };
    let max = if pool.capped { format!("{} (capped)", pool.max) } else { pool.max.to_string() };
    vec![pool.name.clone(), pool.min.to_string(), max, states]
}

fn provider_row(provider: &ProviderView) -> Vec<String> {
    vec![provider.name.clone(), provider.machines.to_string(), provider.listed.clone()]
}
