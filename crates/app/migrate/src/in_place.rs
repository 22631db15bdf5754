//! The entry point of `ostler handover` for handovers that keep the running nodes. A handover transfers a cluster's
//! nodes from another autoscaler to Ostler, or back.
//!
//! The command prepares a handover, shows its preview, and then executes it. This module dispatches each of those steps
//! to the code for Karpenter or Cluster Autoscaler, in either direction.

use crate::cluster_autoscaler::handover as cluster_autoscaler;
use crate::common::handover::{HandoverError, OstlerClient, Outcome, failed};
use crate::karpenter::handover::NodePoolNames;
use crate::karpenter::handover::in_place::{GiveBack, ReleasedNodes, TakeOver};
use ostler_kube_client::Connection;
use std::time::Duration;

/// Which autoscaler hands over to which.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    FromKarpenter,
    ToKarpenter,
    FromClusterAutoscaler,
    ToClusterAutoscaler,
}

/// The handover that the user has asked for.
#[derive(Debug)]
pub struct Request {
    pub direction: Direction,
    /// The NodePools to hand over. If empty, all eligible NodePools are handed over.
    pub node_pools: NodePoolNames,
    pub is_dry_run: bool,
    /// The command's `--timeout`.
    pub timeout: Duration,
}

/// A handover that has passed its checks, and has not changed the cluster yet.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub enum PreparedHandover {
    FromKarpenter(TakeOver),
    ToKarpenter(GiveBack),
    FromClusterAutoscaler(cluster_autoscaler::Handover),
    ToClusterAutoscaler(cluster_autoscaler::Handover),
}

impl PreparedHandover {
    /// Reads the cluster, and waits until Ostler responds or, for a handover away from Ostler, has stopped.
    /// Progress messages are passed to `report`.
    ///
    /// # Errors
    /// The new autoscaler would not take over, or the API server failed.
    pub async fn new(
        request: &Request,
        ostler: OstlerClient,
        report: &dyn Fn(&str),
    ) -> Result<Self, HandoverError> {
        if matches!(request.direction, Direction::FromKarpenter | Direction::FromClusterAutoscaler) {
            report("waiting for Ostler to answer");
            return Self::read(request, ostler).await;
        }

        // A dry run does not need Ostler to stop, nor does a handover after which Ostler keeps other NodePools.
        let prepared = Self::read(request, ostler.clone()).await?;
        let keeps_running =
            matches!(&prepared, Self::ToKarpenter(handover) if !handover.requires_stopped_ostler());
        if request.is_dry_run || keeps_running {
            return Ok(prepared);
        }

        // Ostler may still change the cluster while it stops, so read the cluster again afterwards.
        report("waiting for Ostler to stop");
        ostler.wait_until_stopped().await?;
        Self::read(request, ostler).await
    }

    /// Reads the cluster, and runs the checks of the requested direction.
    async fn read(request: &Request, ostler: OstlerClient) -> Result<Self, HandoverError> {
        Ok(match request.direction {
            Direction::FromKarpenter => {
                let takeover = TakeOver::prepare(ostler, &request.node_pools, request.timeout).await?;
                // A preview is useful even while an admission policy forbids the handover.
                if !request.is_dry_run {
                    takeover.check_stoppable().await?;
                }
                Self::FromKarpenter(takeover)
            }
            Direction::ToKarpenter => {
                Self::ToKarpenter(GiveBack::prepare(ostler, &request.node_pools).await?)
            }
            Direction::FromClusterAutoscaler => {
                Self::FromClusterAutoscaler(cluster_autoscaler::Handover::prepare_takeover(ostler).await?)
            }
            Direction::ToClusterAutoscaler => {
                Self::ToClusterAutoscaler(cluster_autoscaler::Handover::prepare_give_back(ostler).await?)
            }
        })
    }

    /// The lines that show the user what the handover would do.
    pub async fn preview(&self) -> Vec<String> {
        match self {
            Self::FromKarpenter(handover) => handover.preview().await,
            Self::ToKarpenter(handover) => handover.preview(),
            Self::FromClusterAutoscaler(handover) | Self::ToClusterAutoscaler(handover) => {
                handover.preview.clone()
            }
        }
    }

    /// Executes the handover. A handover away from Ostler also returns the nodes to pass to [`remove_leftovers`].
    ///
    /// # Errors
    /// The handover has stopped halfway. It can be repeated or reversed.
    pub async fn execute(
        self,
        timeout: Duration,
        report: &dyn Fn(&str),
    ) -> Result<(Outcome, Option<ReleasedNodes>), HandoverError> {
        Ok(match self {
            Self::FromKarpenter(handover) => (handover.execute(report).await?, None),
            Self::FromClusterAutoscaler(handover) => (handover.take_over(timeout).await?, None),
            Self::ToClusterAutoscaler(handover) => (handover.give_back().await?, Some(ReleasedNodes::All)),
            Self::ToKarpenter(handover) => {
                let (outcome, released) = handover.execute().await?;
                (outcome, Some(released))
            }
        })
    }
}

/// Removes Ostler's taints and pod deletion costs after a handover away from Ostler. The other autoscaler works without
/// this cleanup, so a failure is only passed to `report` as a warning.
pub async fn remove_leftovers(connection: &Connection, released: &ReleasedNodes, report: &dyn Fn(&str)) {
    let is_released = |node: &str| match released {
        ReleasedNodes::All => true,
        ReleasedNodes::Only(nodes) => nodes.contains(node),
    };
    let removed = async {
        let removed =
            ostler_workload_kubernetes::remove_taints_and_annotations(&connection.client()?, is_released)
                .await;
        removed.map_err(failed("remove Ostler's taints and deletion costs"))
    };
    if let Err(error) = removed.await {
        report(&format!("warning: {error}. To try again, repeat the command"));
    }
}
