//! `ostler status`: the pools, nodes and demand of a running Ostler.

mod days;

use crate::api::Api;
use crate::args::{Format, FormatArgs, TargetArgs};
use crate::exit::{Exit, Trouble};
use crate::out::Out;
use crate::table::table;
use crate::terminal::BAD;
use clap::Args;
use ostler_console::{
    DemandView, MachineView, NodeView, PoolView, ProviderView, View, Why, WorkloadView, view,
};
use ostler_lifecycle::StateName;
use ostler_model::counted;
use std::io;
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

/// Between two pictures with `--watch`.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);
/// Rows of each list without `--verbose`, so that a cluster of any size fits a screen.
const ROWS_MAX: usize = 10;
/// The code of the one hold that is a setting, and no problem.
const SHADOW: &str = "shadow";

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

/// Shows it once, or again and again.
pub(crate) fn status(args: &StatusArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let api = Api::to_read(&args.target, args.file.as_deref())?;
    if !args.watch {
        show(&api, args, out)?;
        return Ok(Exit::Done);
    }
    while !out.is_closed() {
        if args.format.format == Format::Text {
            out.redraw()?;
        }
        let shown = show(&api, args, out);
        out.flush()?;
        match shown {
            // Ostler may be restarting: keep watching.
            Err(trouble) if trouble.may_pass() => crate::exit::say(&format!("error: {trouble}")),
            shown => shown?,
        }
        sleep(WATCH_INTERVAL);
    }
    Ok(Exit::Done)
}

fn show(api: &Api, args: &StatusArgs, out: &mut Out) -> Result<(), Trouble> {
    let (status, leader) =
        if api.cluster().is_some() { (api.status()?, None) } else { api.status_and_leader()? };
    crate::nearby::warn_of_other_ostler(api, &status, &args.target.api, args.file.as_deref());
    if let Some(leader) = leader.filter(|_| args.format.format == Format::Text) {
        out.line(&format!("Standing by: {leader} leads, and this is its answer"))?;
    }
    match args.format.format {
        Format::Json if args.watch => out.json_line(&status)?,
        Format::Json => out.json(&status)?,
        Format::Text => {
            text(&view(&status), status.configuration.as_deref(), args.verbose, out)?;
            days::text(&status, args.verbose, out)?;
        }
    }
    Ok(())
}

fn text(view: &View, configuration: Option<&str>, verbose: bool, out: &mut Out) -> io::Result<()> {
    let limit = if verbose { usize::MAX } else { ROWS_MAX };
    out.line(&format!("Ostler {}, running for {}", view.ostler, view.up))?;
    out.lines(configuration.map(|path| format!("Configuration: {path}")))?;
    let problems = problems(view);
    if !problems.is_empty() {
        out.line("")?;
        // A replica that stands by has no workloads, and its notice is no problem unless it has an error code.
        if !view.workloads.is_empty() || problems.iter().any(|problem| problem.contains("[OSTLER-D")) {
            out.styled(BAD, "Problems")?;
        }
        // A refused configuration has several lines for each of its errors.
        let lines_max = limit.saturating_mul(2);
        for problem in problems.iter().take(limit) {
            out.lines(problem.lines().take(lines_max).map(indented))?;
            out.lines(left_off(problem.lines().count(), lines_max))?;
        }
        out.lines(left_off(problems.len(), limit))?;
    }
    for workload in &view.workloads {
        out.line("")?;
        workload_text(workload, verbose, limit, out)?;
    }
    let provider = |one: &ProviderView| vec![one.name.clone(), one.machines.to_string(), one.listed.clone()];
    let rows: Vec<_> = view.providers.iter().map(provider).collect();
    if !rows.is_empty() {
        out.line("")?;
    }
    out.lines(table(0, &["PROVIDER", "MACHINES", "LISTED"], &rows))
}

/// What needs attention, beginning with what affects most.
fn problems(view: &View) -> Vec<String> {
    let coded = |why: &Why| format!("{} [{}]", why.text, why.code);
    let mut all = view.notices.clone();
    for WorkloadView { name, hold, failure, .. } in &view.workloads {
        match (hold.as_ref().filter(|hold| hold.code != SHADOW), failure) {
            (Some(hold), _) => all.push(format!("{name}: nothing is launched or removed: {}", coded(hold))),
            (None, Some(failure)) => all.push(format!("{name}: cannot be observed: {failure}")),
            (None, None) => {}
        }
    }
    for ProviderView { name, failure, .. } in &view.providers {
        all.extend(failure.iter().map(|failure| format!("provider {name}: cannot list machines: {failure}")));
    }
    for WorkloadView { name, pool_term, pools, demand, warnings, faults, .. } in &view.workloads {
        let unplaced: u64 = demand.iter().filter(|one| one.kind != "pod").map(|one| one.unplaced).sum();
        let requests = counted(unplaced, "pending request");
        let unplaced = (unplaced > 0).then(|| format!("no {pool_term} can take {requests} now"));
        let pools = pools
            .iter()
            .filter_map(|one| Some(format!("{pool_term} {}: {}", one.name, one.trouble.as_ref()?)));
        let own =
            unplaced.into_iter().chain(pools).chain(warnings.iter().map(coded)).chain(faults.iter().cloned());
        all.extend(own.map(|text| format!("{name}: {text}")));
    }
    all
}

fn workload_text(workload: &WorkloadView, verbose: bool, limit: usize, out: &mut Out) -> io::Result<()> {
    let WorkloadView { name, kind, seen, planned, .. } = workload;
    out.heading(&format!("Workload {name} ({kind}), observed {seen}, planned {planned}"))?;
    if verbose && !workload.session.is_empty() {
        out.line(&format!("  Session {}", workload.session))?;
    }
    if let Some(hold) = workload.hold.as_ref().filter(|hold| hold.code == SHADOW) {
        out.line(&format!("  Nothing is launched or removed: {} [{}]", hold.text, hold.code))?;
    }
    out.lines(workload.would.iter().take(limit).map(indented))?;
    out.lines(left_off(workload.would.len(), limit))?;
    out.lines(workload.target.iter().chain(&workload.last_launch).chain(&workload.headroom).map(indented))?;
    out.lines(workload.pinned.iter().map(indented))?;
    let (offering, nodes) =
        (workload.pool_term.to_uppercase(), format!("{}S", workload.node_term.to_uppercase()));
    let offerings = workload.pools.iter().map(|one| match pool_of(one, &workload.pools) {
        Some(offering) => (offering.states.is_empty(), offering_row(one)),
        None => (one.states.is_empty(), pool_row(one)),
    });
    part(out, &[&offering, "MIN", "MAX", &nodes], offerings, limit)?;
    let heads: &[&str] = if verbose {
        &["ID", &offering, "STATE", "FOR", "LAUNCHED FOR", "MACHINE", "NODE", "REASON"]
    } else {
        &["ID", &offering, "STATE", "FOR", "NODE", "REASON"]
    };
    part(out, heads, workload.machines.iter().map(|one| (rank(one), machine(one, verbose))), limit)?;
    if verbose {
        let heads = ["NODE", &offering, "STATUS", "IDLE", "ADDRESS", "MACHINE TYPE", "USED", "ACTIVITY"];
        part(out, &heads, workload.nodes.iter().map(|one| ((), node(one))), limit)?;
    }
    let demand = workload.demand.iter().map(|one| (one.unplaced == 0, demand(one)));
    part(out, &["DEMAND", "COUNT", "STATE"], demand, limit)
}

/// A table with an empty line before it. Of more than `limit` rows, it shows those with the lowest rank.
fn part<Rank: Ord + Copy>(
    out: &mut Out,
    heads: &[&str],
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
    out.lines(table(2, heads, &shown))?;
    out.lines(left_off(count, limit))
}

/// Machines that failed come first, then those that come or go.
fn rank(machine: &MachineView) -> u8 {
    use StateName as S;
    match machine.state {
        S::AllocationFailed | S::AllocationTimedOut | S::InstallFailed | S::TerminationFailed => 0,
        S::Running => 2,
        _ => 1,
    }
}

fn left_off(count: usize, limit: usize) -> Option<String> {
    (count > limit).then(|| format!("  … and {} more; `ostler status -v` lists all", count - limit))
}

fn indented(line: impl AsRef<str>) -> String {
    format!("  {}", line.as_ref()).trim_end().to_owned()
}

/// The row under which this one stands, if it is an offering of a pool with `requirements`.
fn pool_of<'p>(offering: &PoolView, pools: &'p [PoolView]) -> Option<&'p PoolView> {
    pools.iter().find(|pool| pool.name == offering.pool_name && pool.name != offering.name)
}

/// The bounds are those of its pool, unless an operator has capped it.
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

fn machine(one: &MachineView, verbose: bool) -> Vec<String> {
    let mut row = vec![one.instance.clone(), one.pool.clone(), one.state.to_string(), one.since.clone()];
    let why = one.why.as_ref().map(|why| why.text.clone());
    if verbose {
        let cause = one.launched_for.map(|cause| cause.to_string());
        row.extend([or_dash(cause.as_ref()), or_dash(one.cloud.as_ref()), or_dash(one.node.as_ref())]);
    } else {
        row.push(one.node.as_deref().map_or_else(|| "-".to_owned(), short));
    }
    row.push(or_dash(why.as_ref()));
    row
}

fn node(node: &NodeView) -> Vec<String> {
    let name = if node.head { format!("{} (head)", node.node) } else { node.node.clone() };
    vec![
        name,
        dash(&node.pool),
        node.status.clone(),
        or_dash(node.idle.as_ref()),
        dash(&node.address),
        dash(&node.instance_type),
        dash(&node.used.join(", ")),
        dash(&node.activity.join("; ")),
    ]
}

fn demand(one: &DemandView) -> Vec<String> {
    let state = [std::slice::from_ref(&one.state), &one.why].concat().join("; ");
    vec![one.what.clone(), one.count.to_string(), state]
}

/// Ids of Ray's nodes have 56 characters, of which twelve tell them apart well enough to ask on with. Names stay
/// whole, because those of one pool differ only at their ends.
fn short(id: &str) -> String {
    if id.bytes().all(|byte| byte.is_ascii_hexdigit()) { beginning(id) } else { id.to_owned() }
}

/// The first twelve characters of a long id.
pub(crate) fn beginning(id: &str) -> String {
    id.char_indices().nth(12).filter(|_| id.len() > 40).map_or(id, |(end, _)| &id[..end]).to_owned()
}

fn or_dash(text: Option<&String>) -> String {
    text.map_or_else(|| "-".to_owned(), |text| dash(text))
}

fn dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_the_ids_of_ray_are_shortened() {
        let name = "ip-10-0-123-45.eu-west-1.compute.internal";
        assert_eq!(super::short(name), name);
        assert_eq!(super::short(&"0a".repeat(28)), "0a".repeat(6));
    }
}
