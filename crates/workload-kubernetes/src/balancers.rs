//! Takes nodes out of external load balancers, once the evictor has found that no app depends on their traffic.

use crate::drain::Marks;
use crate::map::NodeFacts;
use crate::retries::Retries;
use ostler_model::NodeId;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;

/// Writes under way at one time.
const CALLS_AT_ONCE: usize = 20;

pub(crate) struct Balancers {
    marks: Marks,
    under_way: BTreeSet<NodeId>,
    retries: Retries<NodeId>,
    calls: JoinSet<(NodeId, Result<(), kube::Error>)>,
}

impl Balancers {
    pub(crate) fn new(marks: Marks) -> Self {
        Self { marks, under_way: BTreeSet::new(), retries: Retries::default(), calls: JoinSet::new() }
    }

    /// Begins the writes that are due, without waiting for them. Returns whether any of the nodes still gets traffic.
    pub(crate) fn exclude(&mut self, nodes: &[Arc<NodeFacts>]) -> bool {
        while let Some(Ok((node, result))) = self.calls.try_join_next() {
            if let Err(error) = &result {
                tracing::warn!(%node, %error, "cannot take the node out of load balancers, trying again later");
            }
            self.under_way.remove(&node);
            self.retries.note(node, result.is_ok());
        }

        let included = nodes.iter().filter(|node| node.excluded_at.is_none() && node.drain_began.is_some());
        let included: BTreeSet<&NodeId> = included.map(|node| &node.node.id).collect();
        self.retries.retain(|node| included.contains(node));

        for &node in included.iter().filter(|node| self.retries.is_due(node)) {
            if self.under_way.len() < CALLS_AT_ONCE && self.under_way.insert(node.clone()) {
                let marks = self.marks.clone();
                let node = node.clone();
                self.calls.spawn(async move {
                    let result = marks.exclude(&node).await;
                    (node, result)
                });
            }
        }
        !included.is_empty()
    }
}
