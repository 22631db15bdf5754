//! `ostler handover`: from Karpenter or Cluster Autoscaler to Ostler, or back.

use crate::exit::{Exit, Trouble, say};
use crate::init::ConnectionArgs;
use crate::out::Out;
use crate::run::{runtime, signalled, trouble};
use clap::{ArgGroup, Args};
use ostler_cluster_autoscaler::handover as cluster_autoscaler;
use ostler_kube_client::Connection;
use ostler_kube_client::handover::{Halt, failed};
use ostler_model::Access;
use ostler_model::counted;
use ostler_provider_nodeclaims::handover::in_place::{GiveBack, TakeOver};
use ostler_provider_nodeclaims::handover::{Handover, WAY_BACK};
use std::time::Duration;

/// Arguments of `ostler handover`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("direction").required(true).args(["from_karpenter", "to_karpenter", "from_cluster_autoscaler", "to_cluster_autoscaler"])))]
#[command(group(ArgGroup::new("without_drains").multiple(true).args(["in_place", "from_cluster_autoscaler", "to_cluster_autoscaler"]).conflicts_with_all(["keep_nodes", "all", "parallel"])))]
pub(crate) struct HandoverArgs {
    /// Stop the NodePools, then replace their nodes. Ostler must be running
    #[arg(long)]
    from_karpenter: bool,
    /// Restore the NodePools, then replace Ostler's nodes. Ostler must be stopped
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
    /// Only show which nodes would change hands, and which the new owner would then remove
    #[arg(long, requires = "without_drains")]
    dry_run: bool,
    /// Change only the NodePools, and list the nodes that are left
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
}

/// The answer is no if nodes are left that were to go.
pub(crate) fn handover(args: HandoverArgs, out: &mut Out) -> Result<Exit, Trouble> {
    if !(args.in_place || args.from_cluster_autoscaler || args.to_cluster_autoscaler) {
        return replace_nodes(args, out);
    }

    runtime()?.block_on(async {
        say(if args.from_karpenter || args.from_cluster_autoscaler {
            "waiting for Ostler to answer"
        } else {
            "making sure that no Ostler runs"
        });
        let ConnectionArgs { kubeconfig, context } = &args.connection;
        let connection = Connection {
            kubeconfig: kubeconfig.clone(),
            context: context.clone(),
            access: Access::ReadWrite,
        };

        let prepared = match Prepared::of(&args, &connection).await {
            Ok(prepared) => prepared,
            Err(halt) => return halted(halt, "Nothing was changed", out),
        };
        out.lines(prepared.preview())?;
        if args.dry_run {
            out.line("This was a dry run. Nothing was changed.")?;
            return Ok(Exit::Done);
        }

        out.line("")?;
        out.flush()?;
        match prepared.carry_out(&connection, args.timeout).await {
            Ok((lines, exit)) => {
                out.lines(lines)?;
                Ok(exit)
            }
            Err(halt) => halted(halt, "Repeat the command to continue, or reverse it", out),
        }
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
    async fn of(args: &HandoverArgs, connection: &Connection) -> Result<Self, Halt> {
        let client = connection.client()?;
        if args.from_karpenter {
            TakeOver::prepare(client, args.timeout).await.map(Self::FromKarpenter)
        } else if args.to_karpenter {
            GiveBack::prepare(client).await.map(Self::ToKarpenter)
        } else if args.from_cluster_autoscaler {
            cluster_autoscaler::Handover::prepare_takeover(client, args.timeout)
                .await
                .map(Self::FromClusterAutoscaler)
        } else {
            cluster_autoscaler::Handover::prepare_way_back(client).await.map(Self::ToClusterAutoscaler)
        }
    }

    fn preview(&self) -> Vec<String> {
        match self {
            Self::FromKarpenter(handover) => handover.preview(),
            Self::ToKarpenter(handover) => handover.preview(),
            Self::FromClusterAutoscaler(handover) | Self::ToClusterAutoscaler(handover) => {
                handover.preview.clone()
            }
        }
    }

    async fn carry_out(
        self,
        connection: &Connection,
        timeout: Duration,
    ) -> Result<(Vec<String>, Exit), Halt> {
        if matches!(self, Self::ToKarpenter(_) | Self::ToClusterAutoscaler(_)) {
            remove_leftovers(connection).await?;
        }

        let (owner, outcome) = match self {
            Self::FromKarpenter(handover) => ("Ostler", handover.carry_out().await?),
            Self::ToKarpenter(handover) => ("Karpenter", handover.carry_out().await?),
            Self::FromClusterAutoscaler(handover) => {
                return Ok((handover.take_over(timeout).await?, Exit::Done));
            }
            Self::ToClusterAutoscaler(handover) => return Ok((handover.give_back().await?, Exit::Done)),
        };

        let mut lines = vec![format!(
            "Handed {} over to {owner}, {} left",
            counted(outcome.changed, "node"),
            outcome.left.len()
        )];
        lines.extend(outcome.left.iter().map(|(claim, why)| format!("  nodeclaim/{claim}: {why}")));
        lines.extend((!outcome.left.is_empty()).then(|| "These keep running, but no autoscaler removes them. Correct the cause, and repeat the command.".to_owned()));
        lines.extend(outcome.advice);
        Ok((lines, if outcome.left.is_empty() { Exit::Done } else { Exit::No }))
    }
}

async fn remove_leftovers(connection: &Connection) -> Result<(), Halt> {
    let removed = ostler_workload_kubernetes::remove_leftovers(&connection.client()?).await;
    Ok(removed.map_err(failed("remove Ostler's taints and deletion costs"))?)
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

fn replace_nodes(args: HandoverArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let HandoverArgs { to_karpenter, keep_nodes, all, parallel, timeout, connection, .. } = args;
    let handover = Handover { is_back: to_karpenter, keep_nodes, all, parallel: parallel.into(), timeout };
    let outcome = runtime()?.block_on(async {
        let connection = Connection::from(connection).with(Access::ReadWrite);
        let outcome = handover.run(&connection, &say, signalled()?).await;
        if to_karpenter
            && !keep_nodes
            && outcome.as_ref().is_ok_and(|outcome| outcome.stopped.is_none())
            && let Err(halt) = remove_leftovers(&connection).await
        {
            say(&format!("warning: {halt}"));
        }
        outcome.map_err(|error| trouble(format!("{error} [OSTLER-P622]")))
    })?;
    let whose = if to_karpenter { "Ostler's" } else { "Karpenter's" };
    out.line(&format!("{whose} nodes: {} retired, {} left", outcome.retired, outcome.left.len()))?;
    out.lines(outcome.left.iter().map(|(claim, why)| format!("  nodeclaim/{claim}: {why}")))?;
    if let Some(why) = &outcome.stopped {
        out.line(&format!("Stopped: {why}"))?;
    }
    let is_done = outcome.stopped.is_none() && (keep_nodes || outcome.left.is_empty());
    if !is_done {
        out.line("Repeat the command to continue.")?;
    }
    // With --keep-nodes, nobody has checked that an Ostler runs.
    if outcome.has_stopped_pools && (!is_done || keep_nodes) {
        out.line(&format!("{WAY_BACK}."))?;
    }
    Ok(if is_done { Exit::Done } else { Exit::No })
}
