//! The operator actions: `ostler pause`, `resume`, `drain`, `protect`, `unprotect`, `cap` and `uncap`.
//!
//! Each command fetches the status of the running Ostler, resolves the names on the command line in it, and submits
//! one [`Action`] for each target through the admin API.
//!
//! A *workload* is a cluster that Ostler scales. Actions on nodes address the machine's *instance record*, Ostler's
//! stored state of that machine.

use crate::api::Api;
use crate::args::{Format, FormatArgs, TargetArgs};
use crate::exit::{CliError, Exit, print_stderr};
use crate::output::Output;
use crate::{local_config, progress};
use clap::Args;
use ostler_console::explain::kind_and_name;
use ostler_console::short_node_name;
use ostler_lifecycle::StateName;
use ostler_model::{InstanceId, OfferingId, Timestamp, WorkloadId};
use ostler_planner::{Action, InstanceReport, Vocabulary};
use ostler_wire::{Status, WorkloadStatus};
use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

/// How often `ostler drain --wait` fetches the status.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many of the matches are listed in the error about an ambiguous name.
const MATCHES_LISTED_MAX: usize = 5;

/// The options of all actions: how to reach Ostler, and the output format.
#[derive(Debug, Args)]
#[command(mut_arg("token_file", |arg| arg.help("File with the admin token (`api.admin_token_file`)")))]
struct CommonArgs {
    /// The configuration that Ostler runs with, for the address of the API and the admin token
    #[arg(short, long, value_name = "OSTLER.YAML", conflicts_with_all = ["context", "namespace", "release", "kubeconfig"])]
    file: Option<PathBuf>,
    #[command(flatten)]
    target: TargetArgs,
    #[command(flatten)]
    format: FormatArgs,
}

/// Arguments of `ostler pause`.
#[derive(Debug, Args)]
pub(crate) struct PauseArgs {
    /// Go on launching nodes and handling spot interruptions
    #[arg(long)]
    only_disruption: bool,
    #[command(flatten)]
    workloads: WorkloadArgs,
}

/// Arguments of `ostler resume`.
#[derive(Debug, Args)]
pub(crate) struct WorkloadArgs {
    /// The workloads [default: the only one]
    #[arg(value_name = "WORKLOAD")]
    workloads: Vec<String>,
    /// All workloads
    #[arg(long, conflicts_with = "workloads")]
    all: bool,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `ostler protect` and `unprotect`.
#[derive(Debug, Args)]
pub(crate) struct NodeArgs {
    /// Names, addresses or ids, as `ostler status` shows them, or `node/NAME`
    #[arg(value_name = "NODE", required = true)]
    nodes: Vec<String>,
    /// Search this workload only
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `ostler drain`.
#[derive(Debug, Args)]
pub(crate) struct DrainArgs {
    /// Wait until the nodes are gone, and exit with 1 if a drain is cancelled
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    nodes: NodeArgs,
}

/// Arguments of `ostler uncap`.
#[derive(Debug, Args)]
pub(crate) struct PoolArgs {
    /// The pool or node type
    pool: String,
    /// Search this workload only
    #[arg(long, value_name = "NAME")]
    workload: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

/// Arguments of `ostler cap`.
#[derive(Debug, Args)]
pub(crate) struct CapArgs {
    #[command(flatten)]
    pool: PoolArgs,
    /// The most nodes that it may have, at least its minimum. Above its maximum, a cap has no effect
    max: u32,
}

pub(crate) fn pause(args: &PauseArgs, out: &mut Output) -> Result<Exit, CliError> {
    let action = if args.only_disruption { Action::PauseDisruption } else { Action::Pause };
    apply_to_workloads(&args.workloads, &action, out)
}

/// Submits a pause or resume action for each selected workload.
pub(crate) fn apply_to_workloads(
    args: &WorkloadArgs,
    action: &Action,
    out: &mut Output,
) -> Result<Exit, CliError> {
    let api = args.common.connect()?;
    let status = leader_status(&api)?;
    let chosen: Vec<&WorkloadStatus> = match (args.workloads.as_slice(), status.workloads.as_slice()) {
        ([], all) if args.all || all.len() == 1 => all.iter().collect(),
        ([], all) => {
            let names = all.iter().map(|workload| workload.workload.as_str()).collect::<Vec<_>>().join(", ");
            return Err(CliError::Usage(format!("name a workload ({names}), or add --all")));
        }
        (names, _) => names.iter().map(|name| find_workload(&status, name)).collect::<Result<_, _>>()?,
    };
    for workload in chosen {
        args.common.submit(&api, workload, action, workload.workload.as_str(), out)?;
    }
    Ok(Exit::Success)
}

/// Submits a protect or unprotect action for each named node.
pub(crate) fn apply_to_nodes(
    args: &NodeArgs,
    action: fn(InstanceId) -> Action,
    out: &mut Output,
) -> Result<Exit, CliError> {
    args.submit(&args.common.connect()?, action, out)?;
    Ok(Exit::Success)
}

pub(crate) fn drain(args: &DrainArgs, out: &mut Output) -> Result<Exit, CliError> {
    let api = args.nodes.common.connect()?;
    let nodes = args.nodes.submit(&api, Action::Drain, out)?;
    if args.wait {
        progress::with_spinner("Draining", || wait_for_drains(&api, nodes))
    } else {
        Ok(Exit::Success)
    }
}

pub(crate) fn cap(args: &CapArgs, out: &mut Output) -> Result<Exit, CliError> {
    args.pool.submit(&Action::Cap { pool: args.pool.pool.as_str().into(), max: args.max }, out)
}

pub(crate) fn uncap(args: &PoolArgs, out: &mut Output) -> Result<Exit, CliError> {
    args.submit(&Action::Uncap(args.pool.as_str().into()), out)
}

impl CommonArgs {
    fn connect(&self) -> Result<Api, CliError> {
        match &self.file {
            Some(path) => local_config::api_for_actions(path, &self.target.api),
            None => Api::for_actions(&self.target),
        }
    }

    /// Submits an action and prints a confirmation. `name` is the action's target, as the user wrote it.
    fn submit(
        &self,
        api: &Api,
        workload: &WorkloadStatus,
        action: &Action,
        name: &str,
        out: &mut Output,
    ) -> Result<(), CliError> {
        api.submit_action(&workload.workload, action)?;

        let vocabulary = Vocabulary::from_kind(&workload.kind);
        let node = vocabulary.node();
        let pool = vocabulary.pool();
        let mut text = match action {
            Action::Pause => format!("workload {name} paused"),
            Action::PauseDisruption => format!("disruption of workload {name} paused"),
            Action::Resume => format!("workload {name} resumed"),
            Action::Drain(_) => format!("{node} {name} will be drained and terminated"),
            Action::Protect(_) => format!("{node} {name} protected"),
            Action::Unprotect(_) => format!("{node} {name} no longer protected"),
            Action::Cap { max, .. } => format!("{pool} {name} capped at {max}"),
            Action::Uncap(_) => format!("{pool} {name} no longer capped"),
            Action::Adopt(_) => format!("machine {name} adopted"),
        };
        let mut json = serde_json::json!({"workload": workload.workload, "action": action});
        if let Some(cluster) = api.cluster() {
            text = format!("{text} (Ostler {cluster})");
            json["cluster"] = cluster.into();
        }
        match self.format.format {
            Format::Json => out.json_line(&json)?,
            Format::Text => out.line(&text)?,
        }
        Ok(out.flush()?)
    }
}

/// A node for which an action was submitted.
struct TargetNode<'a> {
    /// The name as the user typed it, without a `node/` prefix.
    name: &'a str,
    workload: WorkloadId,
    id: InstanceId,
}

impl NodeArgs {
    /// Submits an action for each named node, and returns the nodes.
    fn submit(
        &self,
        api: &Api,
        action: fn(InstanceId) -> Action,
        out: &mut Output,
    ) -> Result<Vec<TargetNode<'_>>, CliError> {
        let status = leader_status(api)?;
        let workloads = workloads_to_search(&status, self.workload.as_deref())?;

        // Resolve all names first, so that one mistyped name changes nothing.
        let mut resolved = Vec::new();
        for argument in &self.nodes {
            let name = match kind_and_name(argument) {
                Some(("node", name)) => name,
                _ => argument.as_str(),
            };
            let mut matches = Vec::new();
            for &workload in &workloads {
                matches.extend(find_instances(workload, name).map(|record| (workload, record)));
            }
            let only_match = expect_one_match("node", name, matches, |(workload, record)| {
                format!("{} of {}", record.instance, workload.workload)
            })?;
            resolved.push((name, only_match));
        }

        let mut nodes = Vec::new();
        for (name, (workload, record)) in resolved {
            self.common.submit(api, workload, &action(record.instance.clone()), name, out)?;
            nodes.push(TargetNode { name, workload: workload.workload.clone(), id: record.instance.clone() });
        }
        Ok(nodes)
    }
}

impl PoolArgs {
    /// Finds the workload that has the named pool, and submits the action for it.
    fn submit(&self, action: &Action, out: &mut Output) -> Result<Exit, CliError> {
        let api = self.common.connect()?;
        let status = leader_status(&api)?;
        let mut workloads = workloads_to_search(&status, self.workload.as_deref())?;
        workloads.retain(|workload| {
            // The name may be that of an offering, which is one kind of machine of a pool. An unused offering has no
            // row in the plan's report, but its pool has one.
            let name = OfferingId::from(self.pool.as_str());
            let Some(report) = &workload.report else { return false };
            report
                .pools
                .iter()
                .any(|row| row.pool_name() == name.as_str() || report.row_covers_offering(&name, row))
        });
        let workload = expect_one_match("pool", &self.pool, workloads, |workload| {
            format!("{} of {}", self.pool, workload.workload)
        })?;
        self.common.submit(&api, workload, action, &self.pool, out)?;
        Ok(Exit::Success)
    }
}

/// The instance records whose id, provider id, node name or node address is `name`. A Ray node id also matches in the
/// shortened form that `ostler status` shows. Unlike in `ostler explain`, other prefixes do not match: `node-1` must
/// never drain `node-10`.
fn find_instances<'s>(workload: &'s WorkloadStatus, name: &str) -> impl Iterator<Item = &'s InstanceReport> {
    let nodes = workload.nodes.iter().map(|line| &line.node);
    let at_address: HashSet<_> =
        nodes.filter(|node| !name.is_empty() && node.address == name).map(|node| &node.id).collect();
    workload.report.iter().flat_map(|report| &report.instances).filter(move |record| {
        record.instance.as_str() == name
            || record.cloud.as_ref().is_some_and(|id| id.as_str() == name)
            || record.node.as_ref().is_some_and(|id| {
                id.as_str() == name
                    || short_node_name(id.as_str()) == name
                    || id_prefix(id.as_str()) == name
                    || at_address.contains(id)
            })
    })
}

/// The first twelve characters of an id that is longer than 40 bytes. A shorter id is returned whole.
fn id_prefix(id: &str) -> &str {
    match id.char_indices().nth(12) {
        Some((end, _)) if id.len() > 40 => &id[..end],
        _ => id,
    }
}

/// Returns the only element of `matches`, or an error that `name` is unknown or ambiguous. `describe` formats a match
/// for that error.
fn expect_one_match<T>(
    kind: &'static str,
    name: &str,
    mut matches: Vec<T>,
    describe: impl Fn(&T) -> String,
) -> Result<T, CliError> {
    let count = matches.len();
    if count > 1 {
        let examples = matches.iter().take(MATCHES_LISTED_MAX).map(describe).collect::<Vec<_>>().join(", ");
        return Err(CliError::Usage(format!(
            "`{name}` matches {count} {kind}s ({examples}). Use an id, or add --workload"
        )));
    }
    matches.pop().ok_or_else(|| CliError::NotFound { kind, name: name.to_owned() })
}

fn find_workload<'s>(status: &'s Status, name: &str) -> Result<&'s WorkloadStatus, CliError> {
    let found = status.workloads.iter().find(|workload| workload.workload.as_str() == name);
    found.ok_or_else(|| CliError::NotFound { kind: "workload", name: name.to_owned() })
}

/// Fetches the status, and fails if it has no workloads. That is the case on a standby, whose notice names the leader.
fn leader_status(api: &Api) -> Result<Status, CliError> {
    let status = api.status()?;
    if status.workloads.is_empty() {
        let reason = status.notices.first().map_or("it has not observed any workload yet", String::as_str);
        return Err(CliError::ActionRefused { reason: reason.to_owned() });
    }
    Ok(status)
}

/// The workload that `--workload` names, or all workloads without that option.
fn workloads_to_search<'s>(
    status: &'s Status,
    name: Option<&str>,
) -> Result<Vec<&'s WorkloadStatus>, CliError> {
    match name {
        Some(name) => Ok(vec![find_workload(status, name)?]),
        None => Ok(status.workloads.iter().collect()),
    }
}

enum DrainProgress {
    InProgress,
    Terminated,
    /// The node is back in service.
    Cancelled,
}

/// Polls the status until each node is terminated or back in service. The result is negative if a drain was cancelled.
fn wait_for_drains(api: &Api, mut nodes: Vec<TargetNode<'_>>) -> Result<Exit, CliError> {
    let submitted_at = api.status()?.at;
    let mut exit = Exit::Success;
    while !nodes.is_empty() {
        progress::set_text(&format!("Draining, {} left", nodes.len()));
        std::thread::sleep(POLL_INTERVAL);
        let status = match api.status() {
            // Drains continue after a restart of Ostler, so keep waiting.
            Err(error) if error.is_transient() => continue,
            status => status?,
        };

        for node in std::mem::take(&mut nodes) {
            match drain_progress(&status, &node, submitted_at) {
                DrainProgress::InProgress => nodes.push(node),
                DrainProgress::Terminated => print_stderr(&format!("node {} is gone", node.name)),
                DrainProgress::Cancelled => {
                    print_stderr(&format!(
                        "the drain of {} was cancelled; `ostler explain {}` says why",
                        node.name, node.id
                    ));
                    exit = Exit::Negative;
                }
            }
        }
    }
    Ok(exit)
}

fn drain_progress(status: &Status, node: &TargetNode<'_>, submitted_at: Timestamp) -> DrainProgress {
    // Only a plan that began after the actions were submitted is sure to include them.
    let workload = find_workload(status, node.workload.as_str()).ok();
    let report = workload.and_then(|workload| workload.report.as_ref());
    let Some(report) = report.filter(|report| report.at > submitted_at) else {
        return DrainProgress::InProgress;
    };

    let state = report.instances.iter().find(|record| record.instance == node.id).map(|record| record.state);
    match state {
        None | Some(StateName::Terminated) => DrainProgress::Terminated,
        Some(StateName::Running) if !report.overrides.to_drain.contains(&node.id) => DrainProgress::Cancelled,
        Some(_) => DrainProgress::InProgress,
    }
}
