//! Keeps the preview of a handover up to date while Karpenter still runs NodePools: in shadow mode, in which Ostler
//! only reports what it would do, and after a handover of only some NodePools.
//!
//! Karpenter's nodes are not Ostler's before the handover, so Ostler's own plans say nothing about them. The status
//! shows the verdicts of `ostler handover --in-place --dry-run` for those nodes instead.

use super::{as_live_ostler, coverage, preview};
use crate::status::status_store::StatusStore;
use ostler_catalogue::LiveSource;
use ostler_config::Configuration;
use ostler_model::kube::Takeover;
use ostler_model::{NodeId, ProviderId};
use ostler_planner::Snapshot;
use ostler_wire::NodePreview;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use tokio::task::JoinSet;

/// The least pause between two rounds of previews.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The pause is also at least this many times as long as the last round took, so previews use about 5% of one core at
/// most.
const PAUSE_FACTOR: u32 = 20;

/// Starts a task that previews the handover for the newest snapshot of each such workload. Dropping the result stops
/// the task.
pub(crate) fn spawn_previewer(status: Arc<StatusStore>) -> JoinSet<()> {
    let mut task = JoinSet::new();
    task.spawn(async move {
        loop {
            let start = Instant::now();
            for snapshot in status.take_shadow_snapshots() {
                preview_workload(&status, snapshot).await;
            }
            tokio::time::sleep(PAUSE_MIN.max(start.elapsed() * PAUSE_FACTOR)).await;
        }
    });
    task
}

/// Computes the preview for one snapshot, and records it in the status.
async fn preview_workload(status: &StatusStore, snapshot: Arc<Snapshot>) {
    let Some(config) = status.connections.config() else { return };
    let prices = status.connections.live_prices();
    let workload = snapshot.workload.clone();

    // Use a plain thread, because the runtime would wait for a blocking task when Ostler stops.
    let (sender, result) = oneshot::channel();
    std::thread::spawn(move || drop(sender.send(preview_all_node_pools(&snapshot, &config, &prices))));
    // A preview that fails leaves no verdicts, instead of outdated ones or a shadow that never becomes ready.
    let previews = result.await.unwrap_or_else(|_| {
        tracing::error!(%workload, "the preview of the handover has failed, so Karpenter's nodes have no verdicts");
        None
    });
    status.record_previews(&workload, previews.unwrap_or_default());
}

/// What would become of the nodes of Karpenter's NodePools for which Ostler has a pool. `None` if the cluster is
/// not observed.
fn preview_all_node_pools(
    snapshot: &Snapshot,
    config: &Configuration,
    prices: &BTreeMap<ProviderId, LiveSource>,
) -> Option<BTreeMap<NodeId, NodePreview>> {
    let coverage = coverage::covered_pools(snapshot, config);
    let node_pools = if snapshot.policy.is_shadow() { coverage.node_pools } else { coverage.suspended };
    if node_pools.is_empty() {
        return Some(BTreeMap::new());
    }

    let takeover = Takeover { node_pools, after: None };
    let mut simulated = as_live_ostler(snapshot);
    coverage::assume_takeover(&mut simulated, &takeover);
    preview::preview_nodes(&simulated, config, prices, &takeover)
}
