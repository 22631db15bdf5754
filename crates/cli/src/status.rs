//! `ostler status`: prints the problems, pools, nodes and pending demand of a running Ostler.
//!
//! The JSON output is the API's status document. The text is rendered from the same [`View`] as the web console.
//!
//! A *workload* is a cluster that Ostler scales, and its *demand* is the pending work. A *pool* is a configured group
//! of machines, and an *offering* is one kind of machine that the pool can launch.

mod daily_costs;

use crate::api::{Api, StatusResponse};
use crate::args::{Format, FormatArgs, TargetArgs};
use crate::exit::{CliError, Exit};
use crate::output::Output;
use crate::table::table;
use crate::terminal::ERROR;
use clap::Args;
use ostler_console::{
    DemandView, MachineView, NodeView, PoolView, ProviderView, ReasonText, View, WorkloadView, view,
};
use ostler_lifecycle::StateName;
use ostler_model::kube::NodePoolDifference;
use ostler_model::pluralize;
use std::io;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

/// How often `--watch` refreshes the output.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// How many rows of each list are shown without `--verbose`, so that a cluster of any size fits on a screen.
const ROWS_MAX: usize = 10;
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
    /// List everything, and add each node's address, machine type, idle time, usage and activity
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
            print_view(&view(&status), status.configuration.as_deref(), args.verbose, out)?;
            daily_costs::print_table(&status, args.verbose, out)?;
            if !status.differences.is_empty() {
                out.line("")?;
                out.heading(NodePoolDifference::HEADING)?;
                out.lines(status.differences.iter().map(|difference| format!("  {difference}")))?;
            }
        }
    }
    Ok(())
}

/// Prints the problems, then each workload, and then the providers.
fn print_view(view: &View, configuration: Option<&str>, verbose: bool, out: &mut Output) -> io::Result<()> {
    let limit = if verbose { usize::MAX } else { ROWS_MAX };
    out.line(&format!("Ostler {}, running for {}", view.ostler, view.up))?;
    if let Some(path) = configuration {
        out.line(&format!("Configuration: {path}"))?;
    }
    print_problems(view, limit, out)?;

    for workload in &view.workloads {
        out.line("")?;
        print_workload(workload, verbose, limit, out)?;
    }

    let rows: Vec<_> = view.providers.iter().map(provider_row).collect();
    if !rows.is_empty() {
        out.line("")?;
    }
    out.lines(table(0, &["PROVIDER", "MACHINES", "LISTED"], &rows))
}

fn print_problems(view: &View, limit: usize, out: &mut Output) -> io::Result<()> {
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
    let lines_max = limit.saturating_mul(2);
    for problem in problems.iter().take(limit) {
        out.lines(problem.lines().take(lines_max).map(indented))?;
        out.lines(omitted_note(problem.lines().count(), lines_max))?;
    }
    out.lines(omitted_note(problems.len(), limit))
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

    let unplaced: u64 =
        demand.iter().filter(|demand| demand.kind != "pod").map(|demand| demand.unplaced).sum();
    if unplaced > 0 {
        let requests = pluralize(unplaced, "pending request");
        problems.push(format!("no {pool_term} can take {requests} now"));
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

/// Prints a workload's heading and notes, and its tables of pools, machines, nodes and demand.
fn print_workload(workload: &WorkloadView, verbose: bool, limit: usize, out: &mut Output) -> io::Result<()> {
    let WorkloadView { name, kind, observed, planned, .. } = workload;
    out.heading(&format!("Workload {name} ({kind}), observed {observed}, planned {planned}"))?;
    if verbose && !workload.session.is_empty() {
        out.line(&format!("  Session {}", workload.session))?;
    }
    if let Some(hold) = workload.hold.as_ref().filter(|hold| hold.code == SHADOW_CODE) {
        out.line(&format!("  Nothing is launched or removed: {} [{}]", hold.text, hold.code))?;
    }
    out.lines(workload.shadow_actions.iter().take(limit).map(indented))?;
    out.lines(omitted_note(workload.shadow_actions.len(), limit))?;
    // A Polars scheduler's request, the cost of the last scale-up and of spare capacity, and the nodes that are pinned
    // by pods that cannot be evicted.
    out.lines(workload.target.iter().chain(&workload.last_launch).chain(&workload.headroom).map(indented))?;
    out.lines(workload.pinned.iter().map(indented))?;

    // The headers use the workload's own terms, such as "node type" for Ray. If the table is too long, pools without
    // nodes are omitted first. An offering has the rank of its pool, so that the two stay together.
    let pool_header = workload.pool_term.to_uppercase();
    let nodes_header = format!("{}S", workload.node_term.to_uppercase());
    let pools = workload.pools.iter().map(|row| match parent_pool(row, &workload.pools) {
        Some(parent) => (parent.states.is_empty(), offering_row(row)),
        None => (row.states.is_empty(), pool_row(row)),
    });
    print_ranked_table(out, &[&pool_header, "MIN", "MAX", &nodes_header], pools, limit)?;

    let headers: &[&str] = if verbose {
        &["ID", &pool_header, "STATE", "FOR", "LAUNCHED FOR", "MACHINE", "NODE", "REASON"]
    } else {
        &["ID", &pool_header, "STATE", "FOR", "NODE", "REASON"]
    };
    let machines =
        workload.machines.iter().map(|machine| (machine_rank(machine), machine_row(machine, verbose)));
    print_ranked_table(out, headers, machines, limit)?;

    if verbose {
        let headers = ["NODE", &pool_header, "STATUS", "IDLE", "ADDRESS", "MACHINE TYPE", "USED", "ACTIVITY"];
        print_ranked_table(out, &headers, workload.nodes.iter().map(|node| ((), node_row(node))), limit)?;
    }

    // If the table is too long, keep the demand that no pool can take.
    let demand = workload.demand.iter().map(|demand| (demand.unplaced == 0, demand_row(demand)));
    print_ranked_table(out, &["DEMAND", "COUNT", "STATE"], demand, limit)
}

/// Prints a table after an empty line. If it has more than `limit` rows, only those with the lowest rank are shown.
fn print_ranked_table<Rank: Ord + Copy>(
    out: &mut Output,
    headers: &[&str],
    rows: impl Iterator<Item = (Rank, Vec<String>)>,
    limit: usize,
) -> io::Result<()> {
    let mut rows: Vec<_> = rows.collect();
    let count = rows.len();
    if count > limit {
        rows.sort_by_key(|(rank, _)| *rank);
    }
    if count > 0 {
        out.line("")?;
    }
    let shown: Vec<_> = rows.into_iter().take(limit).map(|(_, row)| row).collect();
    out.lines(table(2, headers, &shown))?;
    out.lines(omitted_note(count, limit))
}

/// Ranks failed machines first, then those that are starting or being removed, and running ones last.
fn machine_rank(machine: &MachineView) -> u8 {
    use StateName as S;
    match machine.state {
        S::AllocationFailed | S::AllocationTimedOut | S::InstallFailed | S::TerminationFailed => 0,
        S::Running => 2,
        _ => 1,
    }
}

/// The line that says how many of `count` rows were omitted. `None` if all were shown.
fn omitted_note(count: usize, limit: usize) -> Option<String> {
    (count > limit).then(|| format!("  … and {} more; `ostler status -v` lists all", count - limit))
}

/// The message of a reason, followed by its code in brackets.
fn format_reason(reason: &ReasonText) -> String {
    format!("{} [{}]", reason.text, reason.code)
}

fn indented(line: impl AsRef<str>) -> String {
    format!("  {}", line.as_ref()).trim_end().to_owned()
}

/// If `row` is an offering of a pool with `requirements`, returns the row of that pool.
fn parent_pool<'p>(row: &PoolView, pools: &'p [PoolView]) -> Option<&'p PoolView> {
    pools.iter().find(|pool| pool.name == row.pool_name && pool.name != row.name)
}

/// The indented row of an offering. Its minimum and maximum are those of its pool, so they are left blank, unless an
/// operator has capped the offering.
fn offering_row(offering: &PoolView) -> Vec<String> {
    let mut row = pool_row(offering);
    row[0].insert_str(0, "  ");
    row[1].clear();
    if !offering.capped {
        row[2].clear();
    }
    row
}

fn pool_row(pool: &PoolView) -> Vec<String> {
    let states: Vec<String> = pool.states.iter().map(|(state, count)| format!("{count} {state}")).collect();
    let states = if states.is_empty() { "none".to_owned() } else { states.join(", ") };
    let max = if pool.capped { format!("{} (capped)", pool.max) } else { pool.max.to_string() };
    vec![pool.name.clone(), pool.min.to_string(), max, states]
}

fn machine_row(machine: &MachineView, verbose: bool) -> Vec<String> {
    let mut row = vec![
        machine.instance.clone(),
        machine.pool.clone(),
        machine.state.to_string(),
        machine.since.clone(),
    ];
    let reason = machine.why.as_ref().map(|why| why.text.clone());
    if verbose {
        let cause = machine.launched_for.map(|cause| cause.to_string());
        row.extend([
            or_dash(cause.as_ref()),
            or_dash(machine.cloud.as_ref()),
            or_dash(machine.node.as_ref()),
        ]);
    } else {
        row.push(machine.node.as_deref().map_or_else(|| "-".to_owned(), shorten_node_id));
    }
    row.push(or_dash(reason.as_ref()));
    row
}

fn node_row(node: &NodeView) -> Vec<String> {
    let name = if node.head { format!("{} (head)", node.node) } else { node.node.clone() };
    vec![
        name,
        dash_if_empty(&node.pool),
        node.status.clone(),
        or_dash(node.idle.as_ref()),
        dash_if_empty(&node.address),
        dash_if_empty(&node.instance_type),
        dash_if_empty(&node.used.join(", ")),
        dash_if_empty(&node.activity.join("; ")),
    ]
}

fn demand_row(demand: &DemandView) -> Vec<String> {
    let state = [std::slice::from_ref(&demand.state), &demand.why].concat().join("; ");
    vec![demand.what.clone(), demand.count.to_string(), state]
}

fn provider_row(provider: &ProviderView) -> Vec<String> {
    vec![provider.name.clone(), provider.machines.to_string(), provider.listed.clone()]
}

/// Shortens a Ray node id of 56 hex digits to twelve, which is enough to name it in other commands. Node names are kept
/// whole, because those of one pool differ only at their ends.
fn shorten_node_id(id: &str) -> String {
    if id.bytes().all(|byte| byte.is_ascii_hexdigit()) { id_prefix(id) } else { id.to_owned() }
}

/// The first twelve characters of an id that is longer than 40 bytes. A shorter id is returned whole.
pub(crate) fn id_prefix(id: &str) -> String {
    match id.char_indices().nth(12) {
        Some((end, _)) if id.len() > 40 => id[..end].to_owned(),
        _ => id.to_owned(),
    }
}

fn or_dash(text: Option<&String>) -> String {
    text.map_or_else(|| "-".to_owned(), |text| dash_if_empty(text))
}

fn dash_if_empty(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_ids_of_ray_are_shortened() {
        let name = "ip-10-0-123-45.eu-west-1.compute.internal";
        assert_eq!(super::shorten_node_id(name), name);
        assert_eq!(super::shorten_node_id(&"0a".repeat(28)), "0a".repeat(6));
    }
}
