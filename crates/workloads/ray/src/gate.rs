//! Rechecks a node for actors and placement group bundles just before a voluntary drain. Ray would accept the drain
//! even if they have arrived since Ostler decided to remove the node, and a Ray drain cannot be cancelled.

use ostler_model::{DrainMotive, Node, NodeId, NodeStatus};
use ostler_workload::WorkloadError;
use std::collections::BTreeMap;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Finds out in what state a node is just before its drain. Concurrent drains share one listing of the nodes, so that
/// replacing many nodes at once does not flood the GCS.
#[derive(Debug, Default)]
pub(crate) struct DrainGate {
    latest: Mutex<Option<Listing>>,
}

/// What decides whether a node may be drained voluntarily.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeState {
    /// The node has actors or bundles.
    Stateful,
    Stateless,
    /// The node is already draining, or is gone. Ostler repeats a drain after a restart, and a rejection would make it
    /// count such a node as usable.
    Leaving,
}

/// The nodes of one listing, apart from those that are leaving.
#[derive(Debug)]
struct Listing {
    began_at: Instant,
    nodes: BTreeMap<NodeId, NodeState>,
}

impl DrainGate {
    /// The current state of `node`. `list_nodes` is awaited only if no listing can be shared.
    pub(crate) async fn check(
        &self,
        node: &NodeId,
        list_nodes: impl Future<Output = Result<Vec<Node>, WorkloadError>>,
    ) -> Result<NodeState, WorkloadError> {
        let called_at = Instant::now();
        let mut latest = self.latest.lock().await;

        // A listing is fresh enough only if it began while this call was waiting for the lock.
        let listing = match latest.take() {
            Some(listing) if listing.began_at > called_at => listing,
            _ => Listing { began_at: Instant::now(), nodes: states_of(list_nodes.await?) },
        };
        Ok(latest.insert(listing).nodes.get(node).copied().unwrap_or(NodeState::Leaving))
    }
}

fn states_of(nodes: Vec<Node>) -> BTreeMap<NodeId, NodeState> {
    let mut states = BTreeMap::new();
    for node in nodes {
        if matches!(node.status, NodeStatus::Draining | NodeStatus::Drained | NodeStatus::Dead) {
            continue;
        }
        // `Renewal` is the motive for replacing an outdated node. It may interrupt tasks, but no stateful node.
        let state =
            if DrainMotive::Renewal.may_drain(&node) { NodeState::Stateless } else { NodeState::Stateful };
        states.insert(node.id, state);
    }
    states
}
