//! Writes the [deletion costs](ostler_model::kube::deletion_costs) with which a shrinking Deployment empties nodes.
//!
//! The annotation is written with server-side apply and without force. So the API server itself refuses to change or to remove a
//! value that somebody else has set, however late Ostler hears of it.

use crate::cache::Cache;
use crate::error::explain;
use crate::map::{DELETION_COST, Facts, Key, OWN_DELETION_COST, PodFacts};
use crate::now;
use kube::Client;
use kube::api::{Patch, PatchParams};
use ostler_kube_client::{annotate_pod, status, would_change_spec};
use ostler_model::kube::deletion_costs::{NodeOrder, Replica, WriteBudget};
use ostler_model::{Backoff, Millis};
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

const WRITES_AT_ONCE: usize = 20;
/// This pause follows each such batch, except when Ostler stops.
const BETWEEN_BATCHES: Duration = Duration::from_secs(1);
/// A round reads all pods, so a large cluster waits so long for each of them before the next one.
const PAUSE_PER_POD: Duration = Duration::from_micros(300);
const FORBIDDEN: &str = "deletion costs are not set, because Ostler may not patch pods. Allow that for fewer evictions, or set `scale_down.deletion_costs: false`";
/// After a round with a failure. All pods wait together, because there can be thousands and no cost is urgent.
const BACKOFF: Backoff = Backoff { first: Millis::secs(10), most: Millis::secs(120) };
/// An apply removes what the same manager has applied before, so no other write uses this one.
const MANAGER: &str = "ostler-deletion-cost";

type Write = (Arc<PodFacts>, i32);

pub(crate) struct DeletionCosts {
    client: Client,
    cache: Arc<Cache>,
    /// `scale_down.unneeded`. Without it, costs are turned off, and those of an earlier run are removed.
    unneeded: Option<Millis>,
    /// `None` before the first plan, and once Ostler stops.
    order: Mutex<Option<Arc<NodeOrder>>>,
    warning: Mutex<Option<String>>,
    /// The pods whose spec an admission policy would change with any write.
    left_alone: Mutex<BTreeSet<Key>>,
}

impl DeletionCosts {
    pub(crate) fn new(client: Client, cache: Arc<Cache>, unneeded: Option<Millis>) -> Self {
        Self {
            client,
            cache,
            unneeded,
            order: Mutex::default(),
            warning: Mutex::default(),
            left_alone: Mutex::default(),
        }
    }

    pub(crate) fn want(&self, order: &NodeOrder) {
        let mut known = self.order.lock();
        if known.as_deref() != Some(order) {
            *known = Some(Arc::new(order.clone()));
            self.cache.for_deletion_costs.notify_one();
        }
    }

    pub(crate) fn warning(&self) -> Option<String> {
        self.warning.lock().clone().or_else(|| {
            let (namespace, name) = self.left_alone.lock().first()?.clone();
            Some(format!(
                "pods such as {namespace}/{name} get no deletion cost, because an admission policy would change their \
                 spec with any write. Limit that policy to the creation of pods"
            ))
        })
    }

    pub(crate) fn are_forbidden(&self) -> bool {
        self.warning.lock().as_deref() == Some(FORBIDDEN)
    }

    /// Runs until it is dropped, or until it is off and has removed all costs.
    pub(crate) async fn run(self: Arc<Self>) {
        let mut budget = WriteBudget::default();
        let mut failures = 0_u32;
        // The budget must not notice if the clock is set.
        let (started_at, started) = (now(), tokio::time::Instant::now());
        let now = || started_at + Millis::secs(started.elapsed().as_secs());
        loop {
            self.cache.for_deletion_costs.notified().await;
            let Some(order) = self.order.lock().clone() else { continue };
            let Ok(known) = self.cache.known().await else { continue };

            self.left_alone.lock().retain(|pod| known.facts.pods.good.contains_key(pod));
            let left_alone = self.left_alone.lock().clone();
            let writes = match self.unneeded {
                Some(unneeded) => {
                    budget.take_writes(&replica_sets(&known.facts, &left_alone), &order, unneeded, now())
                }
                None => removals(&known.facts, &left_alone),
            };
            let pause = PAUSE_PER_POD * known.facts.pods.good.len() as u32 + BETWEEN_BATCHES;
            drop(known);

            let failure = self.write_slowly(&writes).await.err();
            failures = if failure.is_some() { failures.saturating_add(1) } else { 0 };
            *self.warning.lock() = failure;
            if writes.is_empty() && self.unneeded.is_none() {
                return;
            }

            let until_allowed = Duration::from_millis(budget.wait(now()).0);
            if failures > 0 || !until_allowed.is_zero() {
                self.cache.for_deletion_costs.notify_one();
            }
            tokio::time::sleep(BACKOFF.pause(failures).max(until_allowed).max(pause)).await;
        }
    }

    /// Removes Ostler's costs. Without updates, they would in time unbalance the zones.
    pub(crate) async fn leave(self: &Arc<Self>) {
        if self.order.lock().take().is_none() {
            return;
        }

        let left_alone = self.left_alone.lock().clone();
        let writes = self.cache.read(|facts| removals(facts, &left_alone)).unwrap_or_default();
        for batch in writes.chunks(WRITES_AT_ONCE) {
            if let Err(why) = self.write_together(batch).await {
                return tracing::warn!("{why}");
            }
        }
    }

    async fn write_slowly(self: &Arc<Self>, writes: &[Write]) -> Result<(), String> {
        let mut result = Ok(());
        for batch in writes.chunks(WRITES_AT_ONCE) {
            if self.order.lock().is_none() {
                break;
            }
            // An admission policy may refuse the pods of one namespace, which must not hold up the others.
            result = result.and(self.write_together(batch).await);
            tokio::time::sleep(BETWEEN_BATCHES).await;
        }
        result
    }

    async fn write_together(self: &Arc<Self>, writes: &[Write]) -> Result<(), String> {
        let mut calls = tokio::task::JoinSet::new();
        for (pod, cost) in writes.iter().cloned() {
            let this = self.clone();
            calls.spawn(async move { this.apply(&pod, cost).await });
        }
        calls.join_all().await.into_iter().collect()
    }

    async fn apply(&self, pod: &PodFacts, cost: i32) -> Result<(), String> {
        let (namespace, name, text) = (&pod.spec.namespace, &pod.name, cost.to_string());
        let mut patch =
            json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": &**name, "uid": &*pod.uid}});
        if cost != 0 {
            patch["metadata"]["annotations"] = json!({ DELETION_COST: text, OWN_DELETION_COST: text });
        }
        let params = PatchParams::apply(MANAGER);
        match annotate_pod::<IgnoredAny>(&self.client, namespace, name, &params, &Patch::Apply(patch)).await {
            Err(error) if would_change_spec(&error) => {
                self.left_alone.lock().insert((namespace.clone(), name.clone()));
                Ok(())
            }
            Err(error) if status(&error) == Some(403) && !error.to_string().contains("denied") => {
                Err(FORBIDDEN.to_owned())
            }
            Err(error) if !matches!(status(&error), Some(404 | 409)) => {
                let why = explain(&format!("annotate pod {namespace}/{name}"), &error);
                Err(format!("deletion costs are not up to date: {why}"))
            }
            _ => Ok(()),
        }
    }
}

/// A drain removes the pods of its node anyway, so those are left out.
fn replica_sets<'f>(facts: &'f Facts, left_alone: &BTreeSet<Key>) -> Vec<Vec<Replica<'f, Arc<PodFacts>>>> {
    let mut sets: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, pod) in facts.pods.good.iter().filter(|(_, pod)| pod.gone_by.is_none()) {
        if let Some(owner) = pod.owner.as_ref().filter(|owner| &*owner.kind == "ReplicaSet")
            && let Some(node) = &pod.node
            && let Some(host) = facts.nodes.get("", node.as_str()).filter(|host| host.drain.is_none())
        {
            let replica = Replica {
                pod: pod.clone(),
                spec: &pod.spec,
                node,
                node_labels: &host.node.labels,
                cost: pod.deletion_cost.filter(|_| !left_alone.contains(key)),
            };
            sets.entry(&owner.uid).or_default().push(replica);
        }
    }

    // Of equal replicas the first is chosen. The oldest should stay, because the scheduler has spread them evenly.
    for set in sets.values_mut() {
        set.sort_by_key(|replica| Reverse(replica.pod.created_at));
    }
    sets.into_values().collect()
}

fn removals(facts: &Facts, left_alone: &BTreeSet<Key>) -> Vec<Write> {
    let has_our_cost =
        |pod: &&Arc<PodFacts>| pod.deletion_cost.is_some_and(|cost| cost != 0) && pod.gone_by.is_none();
    let pods = facts.pods.good.iter().filter(|(key, _)| !left_alone.contains(*key)).map(|(_, pod)| pod);
    pods.filter(has_our_cost).map(|pod| (pod.clone(), 0)).collect()
}
