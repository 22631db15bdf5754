//! `ostler handover`: from Karpenter or Cluster Autoscaler to Ostler, or back.

use crate::api::Api;
use crate::args::{ApiArgs, ClusterArgs, TargetArgs};
use crate::exit::{Exit, Trouble, say};
use crate::init::ConnectionArgs;
use crate::out::Out;
use crate::run::{runtime, signalled, trouble};
use clap::{ArgGroup, Args};
use ostler_kube_client::Connection;
use ostler_migrate::cluster_autoscaler::handover as cluster_autoscaler;
use ostler_migrate::common::handover::{Halt, Ostler, Outcome, Shadow, failed, section};
use ostler_migrate::karpenter::handover::in_place::{GiveBack, Released, TakeOver};
use ostler_migrate::karpenter::handover::{Handover, Names, WAY_BACK};
use ostler_model::Access;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// Arguments of `ostler handover`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("direction").required(true).args(["from_karpenter", "to_karpenter", "from_cluster_autoscaler", "to_cluster_autoscaler"])))]
#[command(group(ArgGroup::new("without_drains").multiple(true).args(["in_place", "from_cluster_autoscaler", "to_cluster_autoscaler"]).conflicts_with_all(["keep_nodes", "all", "parallel"])))]
pub(crate) struct HandoverArgs {
    /// The NodePools that change hands. The others stay as they are [default: all for which Ostler has a pool; on the way back, all]
    #[arg(value_name = "NODEPOOL", conflicts_with_all = ["from_cluster_autoscaler", "to_cluster_autoscaler"])]
    node_pools: Vec<String>,
    /// Stop the NodePools, then replace their nodes. Ostler must be running
    #[arg(long)]
    from_karpenter: bool,
    /// Restore the NodePools, then replace Ostler's nodes. Ostler must be stopped, unless it keeps other NodePools
    #[arg(long)]
    to_karpenter: bool,
    /// Scale Cluster Autoscaler on EKS to 0, and keep its nodes. Ostler must be running
    #[arg(long)]
    from_cluster_autoscaler: bool,
    /// Start Cluster Autoscaler again, and undo the scale-in protection. Ostler must be stopped
    #[arg(long)]
    to_cluster_autoscaler: bool,
    /// Hand the running nodes over instead of replacing them, so that no pod is evicted (recommended)
    #[arg(long)]
    in_place: bool,
    /// Only show which nodes would change hands, and which the new owner would then remove. A shadow can answer this
    #[arg(long, requires = "without_drains")]
    dry_run: bool,
    /// Change only the NodePools, list the nodes that are left, and only warn if nobody takes over
    #[arg(long)]
    keep_nodes: bool,
    /// Also move pods off the nodes of NodePools that forbid consolidation
    #[arg(long, conflicts_with = "keep_nodes")]
    all: bool,
    /// How many nodes to drain at the same time
    #[arg(long, value_name = "NODES", default_value = "1", value_parser = clap::value_parser!(u16).range(1..))]
    parallel: u16,
    /// How long the pods of a node may take to run elsewhere, before it is put back into service. With --in-place, how long to wait for starting nodes
    #[arg(long, value_name = "DURATION", default_value = "15min", value_parser = crate::savings::duration)]
    timeout: Duration,
    #[command(flatten)]
    connection: ConnectionArgs,
    #[command(flatten, next_help_heading = "To ask a shadow with --dry-run")]
    api: ApiArgs,
}

impl HandoverArgs {
    fn connection(&self) -> Connection {
        let ConnectionArgs { kubeconfig, context } = &self.connection;
        Connection { kubeconfig: kubeconfig.clone(), context: context.clone(), access: Access::ReadWrite }
    }

    fn names(&self) -> Names {
        self.node_pools.iter().cloned().collect()
    }

    fn shadow(&self) -> Shadow {
        let api = ApiArgs { api: self.api.api.clone(), token_file: self.api.token_file.clone() };
        let Connection { kubeconfig, context, .. } = self.connection();
        let cluster = ClusterArgs { context, kubeconfig, namespace: None, release: None };

        let args = TargetArgs { api, cluster };
        Arc::new(move || {
            let answer = Api::of_shadow(&args).and_then(|api| api.handover_answer());
            answer.map(|json| serde_json::from_value(json).ok()).map_err(|trouble| trouble.to_string())
        })
    }
}

/// The answer is no if anything is left without exactly one autoscaler.
pub(crate) fn handover(args: HandoverArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if !(args.in_place || args.from_cluster_autoscaler || args.to_cluster_autoscaler) {
        return replace_nodes(&args, out);
    }

    runtime()?.block_on(async {
        let prepared = match Prepared::of(&args).await {
            Ok(prepared) => prepared,
            Err(halt) => return halted(halt, "Nothing was changed", out),
        };
        out.lines(prepared.preview().await)?;
        if args.dry_run {
            out.line("This was a dry run. Nothing was changed.")?;
            return Ok(Exit::Done);
        }

        out.line("")?;
        out.flush()?;
        let (outcome, released) = match prepared.carry_out(args.timeout).await {
            Ok(result) => result,
            Err(halt) => return halted(halt, "Repeat the command to continue, or reverse it", out),
        };

        out.line(&outcome.summary)?;
        out.lines(problems("These do not have exactly one autoscaler", &outcome.problems))?;
        if !outcome.problems.is_empty() {
            out.line("Correct the cause, and repeat the command.")?;
        }
        out.lines(outcome.advice)?;
        out.flush()?;

        if let Some(released) = released {
            remove_leftovers(&args.connection(), &released).await;
        }
        Ok(if outcome.problems.is_empty() { Exit::Done } else { Exit::No })
    })
}

/// A handover that keeps the nodes, before its first change.
enum Prepared {
    FromKarpenter(TakeOver),
    ToKarpenter(GiveBack),
    FromClusterAutoscaler(cluster_autoscaler::Handover),
    ToClusterAutoscaler(cluster_autoscaler::Handover),
}

impl Prepared {
    async fn of(args: &HandoverArgs) -> Result<Self, Halt> {
        let ostler = Ostler::of(&args.connection().client()?, args.timeout);
        if args.from_karpenter || args.from_cluster_autoscaler {
            say("waiting for Ostler to answer");
            let ostler = ostler.or_shadow(args.dry_run.then(|| args.shadow()));
            return if args.from_karpenter {
                TakeOver::prepare(ostler, &args.names(), args.timeout).await.map(Self::FromKarpenter)
            } else {
                cluster_autoscaler::Handover::prepare_takeover(ostler).await.map(Self::FromClusterAutoscaler)
            };
        }

        // Ostler may still change something while it stops, so the cluster is read again afterwards.
        let way_back = Self::way_back(args, ostler.clone()).await?;
        let keeps_running = matches!(&way_back, Self::ToKarpenter(handover) if !handover.ends_ostler());
        if args.dry_run || keeps_running {
            return Ok(way_back);
        }
        say("waiting for Ostler to stop");
        ostler.until_stopped().await?;
        Self::way_back(args, ostler).await
    }

    async fn way_back(args: &HandoverArgs, ostler: Ostler) -> Result<Self, Halt> {
        if args.to_karpenter {
            GiveBack::prepare(ostler, &args.names()).await.map(Self::ToKarpenter)
        } else {
            cluster_autoscaler::Handover::prepare_way_back(ostler).await.map(Self::ToClusterAutoscaler)
        }
    }

    async fn preview(&self) -> Vec<String> {
        match self {
            Self::FromKarpenter(handover) => handover.preview().await,
            Self::ToKarpenter(handover) => handover.preview(),
            Self::FromClusterAutoscaler(handover) | Self::ToClusterAutoscaler(handover) => {
                handover.preview.clone()
            }
        }
    }

    async fn carry_out(self, timeout: Duration) -> Result<(Outcome, Option<Released>), Halt> {
        Ok(match self {
            Self::FromKarpenter(handover) => (handover.carry_out().await?, None),
            Self::FromClusterAutoscaler(handover) => (handover.take_over(timeout).await?, None),
            Self::ToClusterAutoscaler(handover) => (handover.give_back().await?, Some(Released::All)),
            Self::ToKarpenter(handover) => {
                let (outcome, released) = handover.carry_out().await?;
                (outcome, Some(released))
            }
        })
    }
}

fn problems(title: &str, problems: &BTreeMap<String, String>) -> Vec<String> {
    section(title, problems.iter().map(|(what, why)| format!("{what}: {why}")))
}

/// The old autoscaler works without this, so a failure is only a warning.
async fn remove_leftovers(connection: &Connection, released: &Released) {
    let is_released = |node: &str| match released {
        Released::All => true,
        Released::Only(nodes) => nodes.contains(node),
    };
    let removed = async {
        let removed = ostler_workload_kubernetes::remove_leftovers(&connection.client()?, is_released).await;
        removed.map_err(failed("remove Ostler's taints and deletion costs"))
    };
    if let Err(error) = removed.await {
        say(&format!("warning: {error}. To try again, repeat the command"));
    }
}

fn halted(halt: Halt, advice: &str, out: &mut Out) -> Result<Exit, Trouble> {
    match halt {
        Halt::Refused(why) => {
            out.line(&format!("Stopped: {why}. {advice}."))?;
            Ok(Exit::No)
        }
        Halt::Failed(why) => Err(trouble(format!("{why}. {advice} [OSTLER-P622]"))),
    }
}

fn replace_nodes(args: &HandoverArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let &HandoverArgs { to_karpenter, keep_nodes, all, parallel, timeout, .. } = args;
    let handover = Handover { is_back: to_karpenter, keep_nodes, all, parallel: parallel.into(), timeout };
    let outcome = runtime()?.block_on(async {
        let connection = args.connection();
        let outcome = handover.run(&connection, &args.names(), &say, signalled()?).await;
        let outcome = outcome.map_err(|error| trouble(format!("{error} [OSTLER-P622]")))?;

        if to_karpenter && !keep_nodes && !outcome.is_partial && outcome.stopped.is_none() {
            remove_leftovers(&connection, &Released::All).await;
        }
        Ok::<_, Trouble>(outcome)
    })?;

    let whose = if to_karpenter { "Ostler's" } else { "Karpenter's" };
    out.line(&format!("{whose} nodes: {} retired, {} left", outcome.retired, outcome.left.len()))?;
    out.lines(outcome.left.iter().map(|(claim, why)| format!("  nodeclaim/{claim}: {why}")))?;
    let title = if keep_nodes { "Warning: these" } else { "These" };
    out.lines(problems(&format!("{title} do not have exactly one autoscaler"), &outcome.problems))?;
    out.lines(outcome.advice)?;

    if let Some(why) = &outcome.stopped {
        out.line(&format!("Stopped: {why}"))?;
    }
    let is_done = outcome.stopped.is_none()
        && !outcome.has_lost_budgets
        && (keep_nodes || outcome.left.is_empty() && outcome.problems.is_empty());
    if !is_done {
        out.line("Repeat the command to continue.")?;
    }
    if outcome.has_stopped_pools && (!is_done || keep_nodes) {
        out.line(&format!("{WAY_BACK}."))?;
    }
    Ok(if is_done { Exit::Done } else { Exit::No })
}
