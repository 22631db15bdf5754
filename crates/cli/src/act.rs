//! `ostler pause`, `resume`, `drain`, `protect`, `cap` and their opposites: actions on a running Ostler.

use crate::api::Api;
use crate::args::{Format, FormatArgs, TargetArgs};
use crate::exit::{Exit, Trouble, say};
use crate::out::Out;
use crate::status::beginning;
use crate::{nearby, progress};
use clap::Args;
use ostler_console::explain::kind_and_name;
use ostler_lifecycle::StateName;
use ostler_model::{InstanceId, OfferingId, WorkloadId};
use ostler_planner::{Action, InstanceReport, Vocabulary};
use ostler_wire::{Status, WorkloadStatus};
use std::collections::HashSet;
use std::path::PathBuf;
use std::time::Duration;

const POLL: Duration = Duration::from_millis(500);

/// How the running Ostler is reached, and how the result is written.
#[derive(Debug, Args)]
#[command(mut_arg("token_file", |arg| arg.help("File with the admin token (`api.admin_token_file`)")))]
struct Shared {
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
    shared: Shared,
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
    shared: Shared,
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
    shared: Shared,
}

/// Arguments of `ostler cap`.
#[derive(Debug, Args)]
pub(crate) struct CapArgs {
    #[command(flatten)]
    pool: PoolArgs,
    /// The most nodes that it may have, at least its minimum. Above its maximum, a cap has no effect
    max: u32,
}

pub(crate) fn pause(args: &PauseArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let action = if args.only_disruption { Action::PauseDisruption } else { Action::Pause };
    on_workloads(&args.workloads, &action, out)
}

/// Pauses or resumes.
pub(crate) fn on_workloads(args: &WorkloadArgs, action: &Action, out: &mut Out) -> Result<Exit, Trouble> {
    let api = args.shared.connect()?;
    let status = leader_status(&api)?;
    let chosen: Vec<&WorkloadStatus> = match (args.workloads.as_slice(), status.workloads.as_slice()) {
        ([], all) if args.all || all.len() == 1 => all.iter().collect(),
        ([], all) => {
            let names = all.iter().map(|one| one.workload.as_str()).collect::<Vec<_>>().join(", ");
            return Err(Trouble::Usage(format!("name a workload ({names}), or add --all")));
        }
        (named, _) => named.iter().map(|name| workload(&status, name)).collect::<Result<_, _>>()?,
    };
    for one in chosen {
        args.shared.act(&api, one, action, one.workload.as_str(), out)?;
    }
    Ok(Exit::Done)
}

/// Protects or unprotects.
pub(crate) fn on_nodes(
    args: &NodeArgs,
    action: fn(InstanceId) -> Action,
    out: &mut Out,
) -> Result<Exit, Trouble> {
    args.act(&args.shared.connect()?, action, out).map(|_| Exit::Done)
}

pub(crate) fn drain(args: &DrainArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let api = args.nodes.shared.connect()?;
    let nodes = args.nodes.act(&api, Action::Drain, out)?;
    if args.wait { progress::during("Draining", || wait(&api, nodes)) } else { Ok(Exit::Done) }
}

pub(crate) fn cap(args: &CapArgs, out: &mut Out) -> Result<Exit, Trouble> {
    args.pool.act(&Action::Cap { pool: args.pool.pool.as_str().into(), max: args.max }, out)
}

pub(crate) fn uncap(args: &PoolArgs, out: &mut Out) -> Result<Exit, Trouble> {
    args.act(&Action::Uncap(args.pool.as_str().into()), out)
}

impl Shared {
    fn connect(&self) -> Result<Api, Trouble> {
        match &self.file {
            Some(path) => nearby::api_to_act(path, &self.target.api),
            None => Api::to_act(&self.target),
        }
    }

    fn act(
        &self,
        api: &Api,
        of: &WorkloadStatus,
        action: &Action,
        name: &str,
        out: &mut Out,
    ) -> Result<(), Trouble> {
        api.act(&of.workload, action)?;
        let words = Vocabulary::of_kind(&of.kind);
        let (node, pool) = (words.node(), words.pool());
        let done = match action {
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
        let mut json = serde_json::json!({"workload": of.workload, "action": action});
        let mut text = done;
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

struct Node<'a> {
    /// As the user typed it.
    name: &'a str,
    workload: WorkloadId,
    id: InstanceId,
}

impl NodeArgs {
    /// Finds all nodes first, so that a mistyped name changes nothing.
    fn act(
        &self,
        api: &Api,
        action: fn(InstanceId) -> Action,
        out: &mut Out,
    ) -> Result<Vec<Node<'_>>, Trouble> {
        let status = leader_status(api)?;
        let workloads = searched(&status, self.workload.as_deref())?;
        let mut found = Vec::new();
        for given in &self.nodes {
            let name =
                kind_and_name(given).filter(|(kind, _)| *kind == "node").map_or(&**given, |(_, name)| name);
            let matches = workloads.iter().flat_map(|&of| records(of, name).map(move |one| (of, one)));
            let unique = |(of, one): &(&WorkloadStatus, &InstanceReport)| {
                format!("{} of {}", one.instance, of.workload)
            };
            found.push((name, only("node", name, matches.collect(), unique)?));
        }
        let mut nodes = Vec::new();
        for (name, (of, record)) in found {
            self.shared.act(api, of, &action(record.instance.clone()), name, out)?;
            nodes.push(Node { name, workload: of.workload.clone(), id: record.instance.clone() });
        }
        Ok(nodes)
    }
}

impl PoolArgs {
    fn act(&self, action: &Action, out: &mut Out) -> Result<Exit, Trouble> {
        let api = self.shared.connect()?;
        let status = leader_status(&api)?;
        let mut workloads = searched(&status, self.workload.as_deref())?;
        workloads.retain(|of| {
            // An offering that is not in use has no row, but its pool has.
            let name = OfferingId::from(self.pool.as_str());
            let Some(report) = &of.report else { return false };
            report.pools.iter().any(|row| row.pool_name() == name.as_str() || report.counts_in(&name, row))
        });
        let of = only("pool", &self.pool, workloads, |of| format!("{} of {}", self.pool, of.workload))?;
        self.shared.act(&api, of, action, &self.pool, out).map(|()| Exit::Done)
    }
}

/// The records that have this name. Unlike `explain`, it takes no beginnings: `node-1` must never drain `node-10`.
fn records<'s>(of: &'s WorkloadStatus, name: &str) -> impl Iterator<Item = &'s InstanceReport> {
    let nodes = of.nodes.iter().map(|line| &line.node);
    let at_address: HashSet<_> =
        nodes.filter(|node| !name.is_empty() && node.address == name).map(|node| &node.id).collect();
    of.report.iter().flat_map(|report| &report.instances).filter(move |one| {
        one.instance.as_str() == name
            || one.cloud.as_ref().is_some_and(|id| id.as_str() == name)
            || one.node.as_ref().is_some_and(|id| {
                id.as_str() == name || beginning(id.as_str()) == name || at_address.contains(id)
            })
    })
}

fn only<T>(
    kind: &'static str,
    name: &str,
    mut found: Vec<T>,
    unique: impl Fn(&T) -> String,
) -> Result<T, Trouble> {
    if found.len() > 1 {
        let some: Vec<String> = found.iter().take(5).map(unique).collect();
        let (count, some) = (found.len(), some.join(", "));
        return Err(Trouble::Usage(format!(
            "`{name}` matches {count} {kind}s ({some}). Use an id, or add --workload"
        )));
    }
    found.pop().ok_or_else(|| Trouble::NotFound { kind, name: name.to_owned() })
}

fn workload<'s>(status: &'s Status, name: &str) -> Result<&'s WorkloadStatus, Trouble> {
    let found = status.workloads.iter().find(|one| one.workload.as_str() == name);
    found.ok_or_else(|| Trouble::NotFound { kind: "workload", name: name.to_owned() })
}

/// A replica that stands by knows no workloads, and names the leader in its notices.
fn leader_status(api: &Api) -> Result<Status, Trouble> {
    let status = api.status()?;
    if status.workloads.is_empty() {
        let reason = status.notices.first().map_or("it has not observed any workload yet", String::as_str);
        return Err(Trouble::ActionRefused { reason: reason.to_owned() });
    }
    Ok(status)
}

fn searched<'s>(status: &'s Status, name: Option<&str>) -> Result<Vec<&'s WorkloadStatus>, Trouble> {
    name.map_or_else(|| Ok(status.workloads.iter().collect()), |name| Ok(vec![workload(status, name)?]))
}

/// Follows drains until each node is gone or runs as before.
fn wait(api: &Api, mut nodes: Vec<Node<'_>>) -> Result<Exit, Trouble> {
    // Only a plan that begins after this moment is sure to know of the actions.
    let asked_at = api.status()?.at;
    let mut exit = Exit::Done;
    while !nodes.is_empty() {
        progress::set(&format!("Draining, {} left", nodes.len()));
        std::thread::sleep(POLL);
        let status = match api.status() {
            // Drains go on after a restart of Ostler.
            Err(trouble) if trouble.may_pass() => continue,
            status => status?,
        };
        nodes.retain(|node| {
            let report = workload(&status, node.workload.as_str()).ok().and_then(|of| of.report.as_ref());
            let Some(report) = report.filter(|report| report.at > asked_at) else { return true };
            match report.instances.iter().find(|one| one.instance == node.id).map(|one| one.state) {
                None | Some(StateName::Terminated) => say(&format!("node {} is gone", node.name)),
                Some(StateName::Running) if !report.overrides.to_drain.contains(&node.id) => {
                    say(&format!(
                        "the drain of {} was cancelled; `ostler explain {}` says why",
                        node.name, node.id
                    ));
                    exit = Exit::No;
                }
                Some(_) => return true,
            }
            false
        });
    }
    Ok(exit)
}
