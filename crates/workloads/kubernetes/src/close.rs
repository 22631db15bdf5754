//! Keeps the taints of closed nodes as the last plan wants them. It follows the watch of the nodes, so a new node is closed
//! as soon as it registers, before it is ready for pods.

use crate::cache::Cache;
use crate::nodes::Nodes;
use crate::retries::Retries;
use ostler_model::{CloudId, NodeId};
use ostler_workload::Closing;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// Changes that happen together are seen together.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_millis(100);
/// Each change of a node's taints makes the scheduler try pending pods again, so at most 20 are made in a second.
const BETWEEN_CHANGES: Duration = Duration::from_millis(50);

/// Only nodes of Ostler's own machines are touched, and none before the first plan.
#[derive(Debug)]
pub(crate) struct Closer {
    nodes: Nodes,
    cache: Arc<Cache>,
    wanted: tokio::sync::watch::Sender<Vec<Closing>>,
    /// Held while nodes are changed. Set once Ostler stops.
    has_left: Mutex<bool>,
}

impl Closer {
    pub(crate) fn new(nodes: Nodes, cache: Arc<Cache>) -> Self {
        Self { nodes, cache, wanted: tokio::sync::watch::Sender::default(), has_left: Mutex::new(false) }
    }

    pub(crate) fn want(&self, closing: &[Closing]) {
        if *self.wanted.borrow() != closing {
            self.wanted.send_replace(closing.to_vec());
            self.cache.for_closer.notify_one();
        }
    }

    /// Runs until it is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut retries = Retries::default();
        loop {
            retries.wait(&self.cache.for_closer).await;
            self.reconcile(&mut retries).await;
            tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        }
    }

    /// Opens all nodes, for good.
    pub(crate) async fn leave(&self) {
        *self.has_left.lock().await = true;
        for (node, taints) in self.differences(true) {
            if let Err(error) = self.nodes.close(&node, taints).await {
                return tracing::warn!(%node, %error, "cannot open the node");
            }
        }
    }

    /// A new plan makes the remaining changes void.
    async fn reconcile(&self, retries: &mut Retries<NodeId>) {
        let plan = self.wanted.subscribe();
        let mut differences = self.differences(false);
        let nodes: BTreeSet<&NodeId> = differences.iter().map(|(node, _)| node).collect();
        retries.retain(|node| nodes.contains(node));
        differences.retain(|(node, _)| retries.is_due(node));

        for (node, taints) in differences {
            let has_left = self.has_left.lock().await;
            if *has_left || plan.has_changed().unwrap_or(false) {
                break;
            }
            let written = self.nodes.close(&node, taints).await;
            if let Err(error) = &written {
                tracing::warn!(%node, %error, "cannot close or open the node, trying again later");
            }
            retries.note(node, written.is_ok());
            drop(has_left);
            tokio::time::sleep(BETWEEN_CHANGES).await;
        }
    }

    fn differences(&self, open_all: bool) -> Vec<(NodeId, &'static [&'static str])> {
        let wanted = self.wanted.borrow();
        let by_node: BTreeMap<&NodeId, &Closing> =
            wanted.iter().filter_map(|one| Some((one.node.as_ref()?, one))).collect();
        let by_cloud: BTreeMap<&CloudId, &Closing> = wanted.iter().map(|one| (&one.cloud, one)).collect();
        let differs = |facts: Arc<crate::map::NodeFacts>| {
            let one = by_node.get(&facts.node.id).or_else(|| by_cloud.get(facts.cloud.as_ref()?))?;
            let taints = if open_all { &[] } else { one.taints };
            (facts.closed != taints).then(|| (facts.node.id.clone(), taints))
        };
        // A drain closes its node itself.
        self.cache.nodes().into_iter().filter(|facts| !facts.node.draining).filter_map(differs).collect()
    }
}
