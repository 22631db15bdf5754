//! Asks again which nodes have actors or bundles, just before a drain by choice. Ray would accept the drain whatever has
//! arrived since the plan, and cannot take it back.

use ostler_model::{Motive, Node, NodeId, NodeStatus};
use ostler_workload::WorkloadError;
use std::collections::BTreeSet;
use tokio::sync::Mutex;
use tokio::time::Instant;

#[derive(Debug, Default)]
pub(crate) struct Gate(Mutex<Option<Answer>>);

#[derive(Debug)]
struct Answer {
    asked_at: Instant,
    stateful: BTreeSet<NodeId>,
}

impl Gate {
    /// Drains that wait together share one listing, so that a renewal of many nodes does not flood the GCS.
    pub(crate) async fn rejects(
        &self,
        node: &NodeId,
        listing: impl Future<Output = Result<Vec<Node>, WorkloadError>>,
    ) -> Result<bool, WorkloadError> {
        let arrived_at = Instant::now();
        let mut last = self.0.lock().await;

        let answer = match last.take() {
            Some(answer) if answer.asked_at > arrived_at => answer,
            _ => Answer { asked_at: Instant::now(), stateful: stateful(listing.await?) },
        };
        Ok(last.insert(answer).stateful.contains(node))
    }
}

/// A drain is repeated after a restart. To reject it then would count a draining node as usable.
fn stateful(nodes: Vec<Node>) -> BTreeSet<NodeId> {
    let staying = nodes
        .into_iter()
        .filter(|node| !Motive::Renewal.may_drain(node) && node.status != NodeStatus::Draining);
    staying.map(|node| node.id).collect()
}
