//! The background task that steers new pods away from nodes that should become empty. It "closes" such a node with
//! `PreferNoSchedule` taints, called closing taints, and "opens" it again by removing them.
//!
//! The daemon's main loop periodically computes a plan, which lists the taints that each of Ostler's machines should
//! have ([`ScaleDownTaints`]). Whenever the plan or the cluster changes, the task compares that list with the cached
//! nodes, and patches the differing nodes one at a time. The list also covers machines that have not joined yet, so a
//! new node can be closed as soon as it registers, before it is ready for pods.

use crate::cache::Cache;
use crate::nodes::NodeWriter;
use crate::retries::Retries;
use ostler_model::{CloudId, NodeId};
use ostler_workload::ScaleDownTaints;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;

/// The pause after each reconciliation, so that a burst of changes is handled at once.
const PAUSE_BETWEEN_PASSES: Duration = Duration::from_millis(100);
/// Limits the patches to 20 a second, because each change of a node's taints makes the scheduler retry pending pods.
const PAUSE_BETWEEN_PATCHES: Duration = Duration::from_millis(50);

/// Reconciles the closing taints of nodes with the last plan. It changes only the nodes of Ostler's own machines, and
/// none before the first plan.
#[derive(Debug)]
pub(crate) struct NodeCloser {
    nodes: NodeWriter,
    cache: Arc<Cache>,
    /// The taints that the last plan wants on each machine's node.
    desired: tokio::sync::watch::Sender<Vec<ScaleDownTaints>>,
    /// Set by [`Self::shut_down`]. The lock is held during each patch, so that no node is closed after the shutdown.
    is_shut_down: Mutex<bool>,
}

/// A node whose closing taints must change.
struct TaintUpdate {
    node: NodeId,
    /// The keys of the closing taints that the node should have. Empty to open the node.
    taints: &'static [&'static str],
}

impl NodeCloser {
    pub(crate) fn new(nodes: NodeWriter, cache: Arc<Cache>) -> Self {
        Self { nodes, cache, desired: tokio::sync::watch::Sender::default(), is_shut_down: Mutex::new(false) }
    }

    /// Stores the taints of a new plan, and wakes the task if they have changed.
    pub(crate) fn set_desired(&self, desired: &[ScaleDownTaints]) {
        if *self.desired.borrow() != desired {
            self.desired.send_replace(desired.to_vec());
            self.cache.wake_closer.notify_one();
        }
    }

    /// Runs the reconciliation loop until the future is dropped.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut retries = Retries::default();
        loop {
            retries.wait(&self.cache.wake_closer).await;
            self.reconcile(&mut retries).await;
            tokio::time::sleep(PAUSE_BETWEEN_PASSES).await;
        }
    }

    /// Stops closing nodes, and opens the closed ones. Gives up at the first error.
    pub(crate) async fn shut_down(&self) {
        *self.is_shut_down.lock().await = true;
        for TaintUpdate { node, taints } in self.needed_updates(|_| &[]) {
            if let Err(error) = self.nodes.set_closing_taints(&node, taints).await {
                tracing::warn!(%node, %error, "cannot open the node");
                return;
            }
        }
    }

    /// Patches each node whose taints differ from the plan, unless the node is backing off after a failed patch. Stops
    /// early after a shutdown, or when a new plan arrives.
    async fn reconcile(&self, retries: &mut Retries<NodeId>) {
        let plan = self.desired.subscribe();
        let mut updates = self.needed_updates(|planned| planned.taints);

        let nodes_to_update: BTreeSet<&NodeId> = updates.iter().map(|update| &update.node).collect();
        retries.retain(|node| nodes_to_update.contains(node));
        updates.retain(|update| retries.is_due(&update.node));

        for TaintUpdate { node, taints } in updates {
            // A new plan makes the remaining updates obsolete. It has also woken the task for another pass.
            let is_shut_down = self.is_shut_down.lock().await;
            if *is_shut_down || plan.has_changed().unwrap_or(false) {
                break;
            }

            let result = self.nodes.set_closing_taints(&node, taints).await;
            if let Err(error) = &result {
                tracing::warn!(%node, %error, "cannot close or open the node, trying again later");
            }
            retries.record(node, result.is_ok());

            drop(is_shut_down);
            tokio::time::sleep(PAUSE_BETWEEN_PATCHES).await;
        }
    }

    /// Returns the nodes in the plan whose cached taints differ from what `target_taints` returns for them. Draining
    /// nodes are left out.
    fn needed_updates(
        &self,
        target_taints: fn(&ScaleDownTaints) -> &'static [&'static str],
    ) -> Vec<TaintUpdate> {
        let desired = self.desired.borrow();
        let by_node: BTreeMap<&NodeId, &ScaleDownTaints> =
            desired.iter().filter_map(|planned| Some((planned.node.as_ref()?, planned))).collect();
        let by_machine: BTreeMap<&CloudId, &ScaleDownTaints> =
            desired.iter().map(|planned| (&planned.cloud, planned)).collect();

        let mut updates = Vec::new();
        for facts in self.cache.nodes() {
            // A drain sets the closing taints of its node itself.
            if facts.node.draining {
                continue;
            }
            // The plan knows a node that has just registered only by the provider's id of its machine (`cloud`).
            let planned = by_node.get(&facts.node.id).or_else(|| by_machine.get(facts.cloud.as_ref()?));
            let Some(planned) = planned else { continue };

            let taints = target_taints(planned);
            if facts.closing_taints != taints {
                updates.push(TaintUpdate { node: facts.node.id.clone(), taints });
            }
        }
        updates
    }
}
