//! The background task that sets [`pod-deletion-cost`](ostler_model::kube::deletion_costs) on pods, so that a
//! Deployment that scales down deletes the pods of the nodes that Ostler wants to remove.
//!
//! The annotation is written with server-side apply and without force. So the API server itself refuses to change or
//! remove a value that another manager has set, even if Ostler's cache does not show that value yet.

use crate::cache::Cache;
use crate::error::request_error;
use crate::map::{DELETION_COST, Facts, Key, OWN_DELETION_COST, PodFacts};
use crate::now;
use kube::Client;
use kube::api::{Patch, PatchParams};
use ostler_kube_client::{annotate_pod, status_code, would_change_spec};
use ostler_model::kube::deletion_costs::{NodeOrder, Replica, WriteBudget};
use ostler_model::{Backoff, Millis};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The number of concurrent writes in a batch.
const BATCH_SIZE: usize = 20;
/// The pause after each batch, except during shutdown.
const PAUSE_BETWEEN_BATCHES: Duration = Duration::from_secs(1);
/// Each pass scans all pods, so the pause after it grows with the cluster: 3 s more for 10,000 pods.
const PAUSE_PER_POD: Duration = Duration::from_micros(300);
const FORBIDDEN_WARNING: &str = "deletion costs are not set, because Ostler may not patch pods. Allow that for fewer evictions, or set `scale_down.deletion_costs: false`";
/// The backoff after a pass with a failure. All pods share it, because there can be thousands and no cost is urgent.
const BACKOFF: Backoff = Backoff { initial: Millis::secs(10), max: Millis::secs(120) };
/// An apply removes the other fields of its field manager, so no other write may use this name.
const FIELD_MANAGER: &str = "ostler-deletion-cost";

/// A pod and its new deletion cost. A cost of 0 removes the annotation.
type CostUpdate = (Arc<PodFacts>, i32);

/// Keeps the deletion costs of ReplicaSet pods in line with the last plan, in which the daemon's main loop has ranked
/// the nodes that it wants to empty.
pub(crate) struct DeletionCostWriter {
    client: Client,
    cache: Arc<Cache>,
    /// The setting `scale_down.unneeded` (how long a node must be unneeded before its removal), which paces the writes.
    /// `None` disables deletion costs, and removes those of an earlier run.
    unneeded_time: Option<Millis>,
    /// The order in which the plan wants nodes to be emptied. `None` before the first plan and after shutdown.
    order: Mutex<Option<Arc<NodeOrder>>>,
    /// The error of the last pass.
    warning: Mutex<Option<String>>,
    /// The pods that are not annotated, because an admission policy would change their spec with any write.
    skipped_pods: Mutex<BTreeSet<Key>>,
}

impl DeletionCostWriter {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, unneeded_time: Option<Millis>) -> Self {
        Self {
            client,
            cache,
            unneeded_time,
            order: Mutex::default(),
            warning: Mutex::default(),
            skipped_pods: Mutex::default(),
        }
    }

    /// Stores the node order of a new plan, and wakes the task if it has changed.
    pub(crate) fn set_node_order(&self, order: &NodeOrder) {
        let mut stored = self.order.lock();
        if stored.as_deref() != Some(order) {
            *stored = Some(Arc::new(order.clone()));
            self.cache.wake_deletion_costs.notify_one();
        }
    }

    /// A warning for `ostler status` if some costs could not be written.
    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.lock().clone().or_else(|| {
            let (namespace, name) = self.skipped_pods.lock().first()?.clone();
            Some(format!(
                "pods such as {namespace}/{name} get no deletion cost, because an admission policy would change their \
                 spec with any write. Limit that policy to the creation of pods"
            ))
        })
    }

    /// Whether the last pass has failed because Ostler may not patch pods.
    pub(crate) fn are_forbidden(&self) -> bool {
        self.warning.lock().as_deref() == Some(FORBIDDEN_WARNING)
    }

    /// Runs until the future is dropped. If deletion costs are disabled, returns once all old ones are removed.
    pub(crate) async fn run(self: Arc<Self>) {
        // The write budget is a rate limiter: it postpones writes, so that costs are not rewritten too often.
        let mut budget = WriteBudget::default();
        let mut failures = 0_u32;

        // The budget needs a monotonic clock, so add the elapsed time to the wall-clock time of the start.
        let started_at = now();
        let started = tokio::time::Instant::now();
        let now = || started_at + Millis::secs(started.elapsed().as_secs());

        loop {
            self.cache.wake_deletion_costs.notified().await;
            let Some(order) = self.order.lock().clone() else { continue };
            let Ok(snapshot) = self.cache.snapshot().await else { continue };

            // Compute the writes of this pass, and release the snapshot before the slow part.
            self.skipped_pods.lock().retain(|pod| snapshot.facts.pods.parsed.contains_key(pod));
            let skipped_pods = self.skipped_pods.lock().clone();
            let writes = match self.unneeded_time {
                Some(unneeded_time) => budget.take_writes(
                    &replica_sets(&snapshot.facts, &skipped_pods),
                    &order,
                    unneeded_time,
                    now(),
                ),
                None => removals(&snapshot.facts, &skipped_pods),
            };
            let pause = PAUSE_PER_POD * snapshot.facts.pods.parsed.len() as u32 + PAUSE_BETWEEN_BATCHES;
            drop(snapshot);

            let failure = self.write_rate_limited(&writes).await.err();
            failures = if failure.is_some() { failures.saturating_add(1) } else { 0 };
            *self.warning.lock() = failure;
            // With deletion costs disabled, the task is done once no cost is left to remove.
            if writes.is_empty() && self.unneeded_time.is_none() {
                return;
            }

            // Postponed and failed writes need another pass, even if the cluster does not change.
            let until_allowed = Duration::from_millis(budget.wait(now()).0);
            if failures > 0 || !until_allowed.is_zero() {
                self.cache.wake_deletion_costs.notify_one();
            }
            tokio::time::sleep(BACKOFF.duration_after(failures).max(until_allowed).max(pause)).await;
        }
    }

    /// Stops the writes and removes Ostler's costs, because costs that are no longer updated would unbalance the zones
    /// over time. Does nothing before the first plan, and gives up at the first error.
    pub(crate) async fn shut_down(self: &Arc<Self>) {
        if self.order.lock().take().is_none() {
            return;
        }

        let skipped_pods = self.skipped_pods.lock().clone();
        let writes = self.cache.read(|facts| removals(facts, &skipped_pods)).unwrap_or_default();
        for batch in writes.chunks(BATCH_SIZE) {
            if let Err(error) = self.write_batch(batch).await {
                tracing::warn!("{error}");
                return;
            }
        }
    }

    /// Writes in batches, with pauses, until done or shut down. Returns the first error.
    async fn write_rate_limited(self: &Arc<Self>, writes: &[CostUpdate]) -> Result<(), String> {
        let mut result = Ok(());
        for batch in writes.chunks(BATCH_SIZE) {
            if self.order.lock().is_none() {
                break;
            }
            // Continue after an error, because an admission policy may reject only the pods of one namespace.
            result = result.and(self.write_batch(batch).await);
            tokio::time::sleep(PAUSE_BETWEEN_BATCHES).await;
        }
        result
    }

    /// Sends all writes concurrently, and returns the first error.
    async fn write_batch(self: &Arc<Self>, writes: &[CostUpdate]) -> Result<(), String> {
        let mut calls = tokio::task::JoinSet::new();
        for (pod, cost) in writes.iter().cloned() {
            let writer = self.clone();
            calls.spawn(async move { writer.apply(&pod, cost).await });
        }
        calls.join_all().await.into_iter().collect()
    }

    /// Sets a pod's deletion cost, or removes it if `cost` is 0. If an admission policy would change the pod's spec
    /// with the write, the pod is added to `skipped_pods` instead.
    async fn apply(&self, pod: &PodFacts, cost: i32) -> Result<(), String> {
        let namespace = &pod.spec.namespace;
        let name = &pod.name;
        let text = cost.to_string();
        let mut patch =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": &**name, "uid": &*pod.uid}});
        // An apply without the annotations removes them. `OWN_DELETION_COST` is a copy that marks the cost as Ostler's.
        if cost != 0 {
            patch["metadata"]["annotations"] = json!({ DELETION_COST: text, OWN_DELETION_COST: text });
        }

        let params = PatchParams::apply(FIELD_MANAGER);
        match annotate_pod::<IgnoredAny>(&self.client, namespace, name, &params, &Patch::Apply(patch)).await {
            Err(error) if would_change_spec(&error) => {
                self.skipped_pods.lock().insert((namespace.clone(), name.clone()));
                Ok(())
            }
            // Admission policies also respond with 403, but their messages contain "denied".
            Err(error) if status_code(&error) == Some(403) && !error.to_string().contains("denied") => {
                Err(FORBIDDEN_WARNING.to_owned())
            }
            Err(error) if !matches!(status_code(&error), Some(404 | 409)) => {
                let error = request_error(&format!("annotate pod {namespace}/{name}"), &error);
                Err(format!("deletion costs are not up to date: {error}"))
            }
            // The write has succeeded, the pod is gone (404), or it has changed or another manager owns its cost (409).
            _ => Ok(()),
        }
    }
}

/// Groups the scheduled pods by ReplicaSet. Pods on draining nodes are left out, because the drain removes them anyway.
fn replica_sets<'f>(facts: &'f Facts, skipped_pods: &BTreeSet<Key>) -> Vec<Vec<Replica<'f, Arc<PodFacts>>>> {
    let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, pod) in facts.pods.parsed.iter().filter(|(_, pod)| pod.deletion_timestamp.is_none()) {
        if let Some(owner) = pod.owner.as_ref().filter(|owner| &*owner.kind == "ReplicaSet")
            && let Some(node) = &pod.node
            && let Some(host) = facts.nodes.get("", node.as_str()).filter(|host| host.drain.is_none())
        {
            let replica = Replica {
                pod: pod.clone(),
                spec: &pod.spec,
                node,
                node_labels: &host.node.labels,
                // `None` marks a cost that Ostler must not write.
                cost: if skipped_pods.contains(key) { None } else { pod.deletion_cost },
            };
            sets.entry(&owner.uid).or_default().push(replica);
        }
    }

    // Among equal replicas, the first is chosen for deletion. Put the newest first, because the scheduler has spread
    // the oldest ones evenly.
    for set in sets.values_mut() {
        set.sort_by_key(|replica| Reverse(replica.pod.created_at));
    }
    sets.into_values().collect()
}

/// The updates that remove all costs that Ostler has set.
fn removals(facts: &Facts, skipped_pods: &BTreeSet<Key>) -> Vec<CostUpdate> {
    let mut updates = Vec::new();
    for (key, pod) in facts.pods.parsed.iter() {
        let has_ostler_cost = pod.deletion_cost.is_some_and(|cost| cost != 0);
        if has_ostler_cost && pod.deletion_timestamp.is_none() && !skipped_pods.contains(key) {
            updates.push((pod.clone(), 0));
        }
    }
    updates
}
