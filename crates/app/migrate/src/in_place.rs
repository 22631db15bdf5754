//! A handover that keeps the nodes, for any autoscaler and in either direction.

use crate::cluster_autoscaler::handover as cluster_autoscaler;
use crate::common::handover::{Halt, Ostler, Outcome, failed};
use crate::karpenter::handover::Names;
use crate::karpenter::handover::in_place::{GiveBack, Released, TakeOver};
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
    /// The NodePools that change hands. If there are none, all that can.
    pub node_pools: Names,
    pub is_dry_run: bool,
    pub timeout: Duration,
}

/// A handover that keeps the nodes, before its first change.
#[expect(missing_debug_implementations, reason = "a client has none")]
pub enum Prepared {
    FromKarpenter(TakeOver),
    ToKarpenter(GiveBack),
    FromClusterAutoscaler(cluster_autoscaler::Handover),
    ToClusterAutoscaler(cluster_autoscaler::Handover),
}

impl Prepared {
    /// Reads the cluster, and waits until Ostler answers or, on the way back, has stopped. `say` reports progress.
    ///
    /// # Errors
    /// The new autoscaler would not take over, or the API server failed.
    pub async fn new(request: &Request, ostler: Ostler, say: &dyn Fn(&str)) -> Result<Self, Halt> {
        if matches!(request.direction, Direction::FromKarpenter | Direction::FromClusterAutoscaler) {
            say("waiting for Ostler to answer");
            return Self::read(request, ostler).await;
        }

        // Ostler may still change something while it stops, so the cluster is read again afterwards.
        let way_back = Self::read(request, ostler.clone()).await?;
        let keeps_running = matches!(&way_back, Self::ToKarpenter(handover) if !handover.ends_ostler());
        if request.is_dry_run || keeps_running {
            return Ok(way_back);
        }
        say("waiting for Ostler to stop");
        ostler.until_stopped().await?;
        Self::read(request, ostler).await
    }

    async fn read(request: &Request, ostler: Ostler) -> Result<Self, Halt> {
        Ok(match request.direction {
            Direction::FromKarpenter => {
                Self::FromKarpenter(TakeOver::prepare(ostler, &request.node_pools, request.timeout).await?)
            }
            Direction::ToKarpenter => {
                Self::ToKarpenter(GiveBack::prepare(ostler, &request.node_pools).await?)
            }
            Direction::FromClusterAutoscaler => {
                Self::FromClusterAutoscaler(cluster_autoscaler::Handover::prepare_takeover(ostler).await?)
            }
            Direction::ToClusterAutoscaler => {
                Self::ToClusterAutoscaler(cluster_autoscaler::Handover::prepare_way_back(ostler).await?)
            }
        })
    }

    /// What would happen, for people.
    pub async fn preview(&self) -> Vec<String> {
        match self {
            Self::FromKarpenter(handover) => handover.preview().await,
            Self::ToKarpenter(handover) => handover.preview(),
            Self::FromClusterAutoscaler(handover) | Self::ToClusterAutoscaler(handover) => {
                handover.preview.clone()
            }
        }
    }

    /// On the way back, it also returns the nodes to pass to [`remove_leftovers`].
    ///
    /// # Errors
    /// The handover has stopped halfway. It can be repeated or reversed.
    pub async fn carry_out(self, timeout: Duration) -> Result<(Outcome, Option<Released>), Halt> {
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

/// Removes Ostler's taints and deletion costs after a way back. The old autoscaler works without this, so a failure is
/// only a warning, which `say` reports.
pub async fn remove_leftovers(connection: &Connection, released: &Released, say: &dyn Fn(&str)) {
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
