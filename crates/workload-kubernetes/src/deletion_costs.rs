//! Gives the pods of closed nodes a low `pod-deletion-cost`, so that a Deployment that shrinks empties those nodes first.
//!
//! The annotation is written with server-side apply and without force. So the API server itself refuses to change or to remove a
//! value that somebody else has set, however late Ostler hears of it.

use crate::cache::Cache;
use crate::error::explain;
use crate::map::{DELETION_COST, Facts, OWN_DELETION_COST, PodFacts};
use crate::object::{self, Object};
use kube::Client;
use kube::api::{Api, Patch, PatchParams};
use ostler_kube_client::status;
use ostler_model::{Backoff, Millis, NodeId};
use ostler_workload::Closing;
use parking_lot::Mutex;
use serde_json::json;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// So many pods are annotated in a round, and rounds are at least [`BETWEEN_ROUNDS`] apart.
const WRITES_IN_A_ROUND: usize = 20;
const BETWEEN_ROUNDS: Duration = Duration::from_secs(1);
/// After a round with a failure. All pods wait together, because there can be thousands and no cost is urgent.
const BACKOFF: Backoff = Backoff { first: Millis::secs(10), most: Millis::secs(120) };
/// An apply removes what the same manager has applied before, so no other write uses this one.
const MANAGER: &str = "ostler-deletion-cost";

/// The cost of the pods on each node that has one.
type Costs = BTreeMap<NodeId, i32>;

pub(crate) struct DeletionCosts {
    client: Client,
    cache: Arc<Cache>,
    /// If not, only the costs of an earlier run are removed.
    is_on: bool,
    /// `None` before the first plan.
    wanted: Mutex<Option<Costs>>,
    warning: Mutex<Option<String>>,
}

impl DeletionCosts {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, is_on: bool) -> Self {
        Self { client, cache, is_on, wanted: Mutex::default(), warning: Mutex::default() }
    }

    pub(crate) fn want(&self, closing: &[Closing]) {
        let closed = closing.iter().filter(|one| self.is_on && one.deletion_cost != 0);
        let costs = closed.filter_map(|one| Some((one.node.clone()?, one.deletion_cost))).collect();
        *self.wanted.lock() = Some(costs);
        self.cache.for_deletion_costs.notify_one();
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.lock().clone()
    }

    /// Runs until it is dropped, or until it is off and has removed all costs.
    pub(crate) async fn run(self: Arc<Self>) {
        // A write may have no effect, or the watch may not show it yet. Neither must cause another one.
        let mut written: BTreeMap<Arc<str>, i32> = BTreeMap::new();
        let mut failures = 0_u32;
        loop {
            self.cache.for_deletion_costs.notified().await;
            let Some(costs) = self.wanted.lock().clone() else { continue };
            let Some(mut due) = self.cache.read(|facts| differences(facts, &costs)) else { continue };
            if due.is_empty() && !self.is_on {
                *self.warning.lock() = None;
                return;
            }
            written = due.iter().filter_map(|(pod, _)| written.remove_entry(&pod.uid)).collect();
            due.retain(|(pod, cost)| written.get(&pod.uid) != Some(cost));
            due.sort_by_key(|&(_, cost)| cost);
            let mut failure = None;
            for (pod, cost) in due.iter().take(WRITES_IN_A_ROUND) {
                match self.apply(pod, *cost).await {
                    Ok(()) => drop(written.insert(pod.uid.clone(), *cost)),
                    Err(why) => failure = Some(format!("deletion costs are not up to date: {why}")),
                }
            }
            if !due.is_empty() {
                self.cache.for_deletion_costs.notify_one();
            }
            failures = if failure.is_some() { failures.saturating_add(1) } else { 0 };
            *self.warning.lock() = failure;
            tokio::time::sleep(BACKOFF.pause(failures).max(BETWEEN_ROUNDS)).await;
        }
    }

    async fn apply(&self, pod: &PodFacts, cost: i32) -> Result<(), String> {
        let (namespace, name, text) = (&pod.spec.namespace, &pod.name, cost.to_string());
        let mut patch =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": &**name, "uid": &*pod.uid}});
        if cost != 0 {
            patch["metadata"]["annotations"] = json!({ DELETION_COST: text, OWN_DELETION_COST: text });
        }
        let pods: Api<Object> =
            Api::namespaced_with(self.client.clone(), namespace, &object::PODS.resource());
        match pods.patch(name, &PatchParams::apply(MANAGER), &Patch::Apply(patch)).await {
            Err(error) if !matches!(status(&error), Some(404 | 409)) => {
                Err(explain(&format!("annotate pod {namespace}/{name}"), &error).to_string())
            }
            _ => Ok(()),
        }
    }
}

/// The pods that have another cost than they should, each with that one. A drain removes the pods of its node anyway.
fn differences(facts: &Facts, costs: &Costs) -> Vec<(Arc<PodFacts>, i32)> {
    let is_drained =
        |node: &NodeId| facts.nodes.get("", node.as_str()).is_some_and(|node| node.evict_until.is_some());
    let differs = |pod: &Arc<PodFacts>| {
        let (has, node) = (pod.deletion_cost?, pod.node.as_ref()?);
        let is_replica = || pod.owner.as_ref().is_some_and(|owner| &*owner.kind == "ReplicaSet");
        let cost = costs.get(node).copied().filter(|_| is_replica() && !pod.spec.is_spread()).unwrap_or(0);
        (cost != has && pod.gone_by.is_none() && !is_drained(node)).then(|| (pod.clone(), cost))
    };
    facts.pods.good.values().filter_map(differs).collect()
}
