//! `ostler handover`: moves a cluster from Karpenter or Cluster Autoscaler to Ostler, or back.
//!
//! The running nodes are either handed over in place, or drained and replaced. This file has the options and the
//! output, and `ostler-migrate` does the work.
//!
//! A *shadow* is an Ostler that runs beside the current autoscaler, and only reports what it would do. To keep
//! Karpenter from scaling a NodePool, the handover edits the NodePool, which the messages call *stopping* it.

use crate::api::Api;
use crate::args::{ApiArgs, ClusterArgs, TargetArgs};
use crate::exit::{CliError, Exit, print_stderr};
use crate::init::ConnectionArgs;
use crate::output::Output;
use crate::runtime::{build_runtime, shutdown_signal};
use clap::{ArgGroup, Args};
use ostler_kube_client::Connection;
use ostler_migrate::common::handover::{HandoverError, OstlerClient, ShadowFetcher, section};
use ostler_migrate::in_place::{Direction, PreparedHandover, Request, remove_leftovers};
use ostler_migrate::karpenter::handover::in_place::ReleasedNodes;
use ostler_migrate::karpenter::handover::{Handover, NodePoolNames, RESTORE_ADVICE};
use ostler_model::Access;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal};
use std::sync::Arc;
use std::time::Duration;

const DRY_RUN_DONE: &str = "This was a dry run. Nothing was changed.";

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
    /// Only show which nodes would change hands or be drained, and what would differ. A shadow can answer this
    #[arg(long)]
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
    #[arg(long, value_name = "DURATION", default_value = "15min", value_parser = crate::savings::parse_duration)]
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

    fn node_pool_names(&self) -> NodePoolNames {
        self.node_pools.iter().cloned().collect()
    }

    fn direction(&self) -> Direction {
        if self.from_karpenter {
            Direction::FromKarpenter
        } else if self.to_karpenter {
            Direction::ToKarpenter
        } else if self.from_cluster_autoscaler {
            Direction::FromClusterAutoscaler
        } else {
            Direction::ToClusterAutoscaler
        }
    }

    /// A callback that fetches a shadow's response to a dry run from its API.
    fn shadow_client(&self) -> ShadowFetcher {
        let api = ApiArgs { api: self.api.api.clone(), token_file: self.api.token_file.clone() };
        let Connection { kubeconfig, context, .. } = self.connection();
        let cluster = ClusterArgs { context, kubeconfig, namespace: None, release: None };

        let args = TargetArgs { api, cluster };
        Arc::new(move || {
            let response = Api::for_shadow(&args).and_then(|api| api.handover_response());
            response.map(|json| serde_json::from_value(json).ok()).map_err(|error| error.to_string())
        })
    }
}

/// Runs `ostler handover`. The result is negative if any NodePool, group or node is left without exactly one
/// autoscaler.
pub(crate) fn handover(args: HandoverArgs, out: &mut Output) -> Result<Exit, CliError> {
    if args.in_place || args.from_cluster_autoscaler || args.to_cluster_autoscaler {
        hand_over_in_place(&args, out)
    } else {
        replace_nodes(&args, out)
    }
}

/// Hands the running nodes over without evicting any pod. Prints a preview first, and stops there with `--dry-run`.
fn hand_over_in_place(args: &HandoverArgs, out: &mut Output) -> Result<Exit, CliError> {
    build_runtime()?.block_on(async {
        let prepared = match prepare(args).await {
            Ok(prepared) => prepared,
            Err(error) => return report_failure(error, "Nothing was changed", out),
        };
        out.lines(prepared.preview().await)?;
        if args.dry_run {
            out.line(DRY_RUN_DONE)?;
            return Ok(Exit::Success);
        }

        out.line("")?;
        out.flush()?;
        let (outcome, released) = match prepared.execute(args.timeout, &print_stderr).await {
            Ok(result) => result,
            Err(error) => return report_failure(error, "Repeat the command to continue, or reverse it", out),
        };

        out.line(&outcome.summary)?;
        out.lines(problem_lines("These do not have exactly one autoscaler", &outcome.problems))?;
        if !outcome.problems.is_empty() {
            out.line("Correct the cause, and repeat the command.")?;
        }
        out.lines(outcome.advice)?;
        out.flush()?;

        if let Some(released) = released {
            // Remove Ostler's taints and pod deletion costs from the nodes that it has given back.
            remove_leftovers(&args.connection(), &released, &print_stderr).await;
        }
        Ok(if outcome.problems.is_empty() { Exit::Success } else { Exit::Negative })
    })
}

/// Reads the cluster and checks that the handover can be made. Changes nothing.
async fn prepare(args: &HandoverArgs) -> Result<PreparedHandover, HandoverError> {
    let mut ostler = OstlerClient::new(&args.connection().client()?, args.timeout);
    if args.dry_run && (args.from_karpenter || args.from_cluster_autoscaler) {
        ostler = ostler.with_shadow(Some(args.shadow_client()));
    }

    let request = Request {
        direction: args.direction(),
        node_pools: args.node_pool_names(),
        is_dry_run: args.dry_run,
        timeout: args.timeout,
    };
    PreparedHandover::new(&request, ostler, &print_stderr).await
}

fn problem_lines(title: &str, problems: &BTreeMap<String, String>) -> Vec<String> {
    section(title, problems.iter().map(|(object, reason)| format!("{object}: {reason}")))
}

/// Reports why the handover stopped, followed by `advice`. If a precondition is not met, the exit code is 1. Any other
/// failure is an error.
fn report_failure(error: HandoverError, advice: &str, out: &mut Output) -> Result<Exit, CliError> {
    match error {
        HandoverError::Refused(reason) => {
            out.line(&format!("Stopped: {reason}. {advice}."))?;
            Ok(Exit::Negative)
        }
        HandoverError::Failed(reason) => Err(CliError::daemon(format!("{reason}. {advice} [OSTLER-P622]"))),
    }
}

/// Hands NodePools over by draining the previous autoscaler's nodes, so that the new autoscaler replaces them.
fn replace_nodes(args: &HandoverArgs, out: &mut Output) -> Result<Exit, CliError> {
    let &HandoverArgs { to_karpenter, keep_nodes, all, parallel, timeout, .. } = args;
    let handover =
        Handover { is_to_karpenter: to_karpenter, keep_nodes, all, parallel: parallel.into(), timeout };
    let runtime = build_runtime()?;

    // Scripts rely on this command to go ahead, so only a person is asked.
    let asks = !keep_nodes && io::stdin().is_terminal() && io::stderr().is_terminal();
    if args.dry_run || asks {
        match runtime.block_on(handover.preview(&args.connection(), &args.node_pool_names())) {
            Ok(lines) => out.lines(lines)?,
            Err(error) => return report_failure(error, "Nothing was changed", out),
        }
        if args.dry_run {
            out.line(DRY_RUN_DONE)?;
            return Ok(Exit::Success);
        }
        out.flush()?;
        if !crate::terminal::confirm("Drain these nodes?")? {
            out.line("Nothing was changed.")?;
            return Ok(Exit::Negative);
        }
    }

    let outcome = runtime.block_on(async {
        let connection = args.connection();
        let outcome =
            handover.run(&connection, &args.node_pool_names(), &print_stderr, shutdown_signal()?).await;
        let outcome = outcome.map_err(|error| CliError::daemon(format!("{error} [OSTLER-P622]")))?;

        // Ostler's taints and pod deletion costs can be removed only once all NodePools are back with Karpenter.
        if to_karpenter && !keep_nodes && !outcome.is_partial && outcome.abort_reason.is_none() {
            remove_leftovers(&connection, &ReleasedNodes::All, &print_stderr).await;
        }
        Ok::<_, CliError>(outcome)
    })?;

    let previous_owner = if to_karpenter { "Ostler's" } else { "Karpenter's" };
    out.line(&format!(
        "{previous_owner} nodes: {} retired, {} left",
        outcome.removed_count,
        outcome.remaining.len()
    ))?;
    out.lines(outcome.remaining.iter().map(|(claim, reason)| format!("  nodeclaim/{claim}: {reason}")))?;
    let title = if keep_nodes { "Warning: these" } else { "These" };
    out.lines(problem_lines(&format!("{title} do not have exactly one autoscaler"), &outcome.problems))?;
    out.lines(outcome.advice)?;

    if let Some(reason) = &outcome.abort_reason {
        out.line(&format!("Stopped: {reason}"))?;
    }

    // With `--keep-nodes`, remaining nodes are expected, and problems are only warnings.
    let is_done = outcome.abort_reason.is_none()
        && !outcome.has_lost_budgets
        && (keep_nodes || outcome.remaining.is_empty() && outcome.problems.is_empty());
    if !is_done {
        out.line("Repeat the command to continue.")?;
    }
    if outcome.has_stopped_pools && (!is_done || keep_nodes) {
        out.line(&format!("{RESTORE_ADVICE}."))?;
    }
    Ok(if is_done { Exit::Success } else { Exit::Negative })
}
