//! `ostler handover`: from Karpenter's NodePools to Ostler, or back.

use crate::exit::{Exit, Trouble, say};
use crate::init::ConnectionArgs;
use crate::out::Out;
use crate::run::{runtime, signalled, trouble};
use clap::{ArgGroup, Args};
use ostler_kube_client::Connection;
use ostler_model::Access;
use ostler_provider_nodeclaims::handover::{Handover, WAY_BACK};
use std::time::Duration;

/// Arguments of `ostler handover`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("direction").required(true).args(["from_karpenter", "to_karpenter"])))]
pub(crate) struct HandoverArgs {
    /// Stop the NodePools, then drain and delete their nodes. Ostler must be running
    #[arg(long)]
    from_karpenter: bool,
    /// Restore the NodePools, then drain and delete Ostler's nodes. Ostler must be stopped
    #[arg(long)]
    to_karpenter: bool,
    /// Change only the NodePools, and list the nodes that are left
    #[arg(long)]
    keep_nodes: bool,
    /// Also move pods off the nodes of NodePools that forbid consolidation
    #[arg(long, conflicts_with = "keep_nodes")]
    all: bool,
    /// How many nodes to drain at the same time
    #[arg(long, value_name = "NODES", default_value = "1", value_parser = clap::value_parser!(u16).range(1..))]
    parallel: u16,
    /// How long the pods of a node may take to run elsewhere, before it is put back into service
    #[arg(long, value_name = "DURATION", default_value = "15min", value_parser = crate::savings::duration)]
    timeout: Duration,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// The answer is no if nodes are left that were to go.
pub(crate) fn handover(args: HandoverArgs, out: &mut Out) -> Result<Exit, Trouble> {
    let HandoverArgs { to_karpenter, keep_nodes, all, parallel, timeout, connection, .. } = args;
    let handover = Handover { is_back: to_karpenter, keep_nodes, all, parallel: parallel.into(), timeout };
    let outcome = runtime()?.block_on(async {
        let connection = Connection::from(connection).with(Access::ReadWrite);
        let outcome = handover.run(&connection, &say, signalled()?).await;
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
