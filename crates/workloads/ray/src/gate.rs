//! Rechecks a node for actors and placement group bundles just before a voluntary drain. Ray would accept the drain
//! even if they have arrived since Ostler decided to remove the node, and a Ray drain cannot be cancelled.

use ostler_model::{DrainMotive, Node, NodeId, NodeStatus};
use ostler_workload::WorkloadError;
use std::collections::BTreeSet;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Rejects the drains of stateful nodes: those with actors or bundles. Concurrent drains share one listing of the
/// nodes, so that replacing many nodes at once does not flood the GCS.
#[derive(Debug, Default)]
pub(crate) struct DrainGate {
    latest: Mutex<Option<StatefulNodes>>,
}

/// The nodes that had actors or bundles in one listing.
#[derive(Debug)]
struct StatefulNodes {
    /// When the listing began.
    listed_at: Instant,
    ids: BTreeSet<NodeId>,
}

impl DrainGate {
    /// Whether the drain of `node` must be rejected. `list_nodes` is awaited only if no listing can be shared.
    pub(crate) async fn rejects(
        &self,
        node: &NodeId,
        list_nodes: impl Future<Output = Result<Vec<Node>, WorkloadError>>,
    ) -> Result<bool, WorkloadError> {
        let called_at = Instant::now();
        let mut latest = self.latest.lock().await;

        // A listing is fresh enough only if it began while this call was waiting for the lock.
        let stateful = match latest.take() {
            Some(stateful) if stateful.listed_at > called_at => stateful,
            _ => StatefulNodes { listed_at: Instant::now(), ids: stateful_node_ids(list_nodes.await?) },
        };
        Ok(latest.insert(stateful).ids.contains(node))
    }
}

/// Selects the nodes that must not be drained voluntarily. Nodes that are already draining are left out: Ostler repeats
/// a drain after a restart, and a rejection would make it count the draining node as usable.
fn stateful_node_ids(nodes: Vec<Node>) -> BTreeSet<NodeId> {
    // `Renewal` is the motive for replacing an expired or outdated node. It may interrupt tasks, but no stateful node.
    nodes
        .into_iter()
        .filter(|node| !DrainMotive::Renewal.may_drain(node) && node.status != NodeStatus::Draining)
        .map(|node| node.id)
        .collect()
}
