//! Builds the [`WorkloadState`] that the planner sees from the cache. The result is reused until the cache changes or
//! time makes it outdated.

use crate::cache::{Cache, CacheSnapshot};
use crate::map::StateBuilder;
use crate::now;
use ostler_drain::Settings;
use ostler_model::{FailureClass, Millis, Node, NodeId, NodeStatus, Timestamp, WorkloadState};
use ostler_workload::WorkloadError;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How often an otherwise unchanged state is rebuilt to update its durations, such as the idle time of a node.
const REFRESH_INTERVAL: Millis = Millis::secs(30);

/// Produces observations. They run one at a time, because each reuses the work of the previous one.
#[derive(Debug)]
pub(crate) struct Observer(Arc<Mutex<ObserverState>>);

#[derive(Debug, Default)]
struct ObserverState {
    builder: StateBuilder,
    /// The last observation.
    last: Option<WorkloadState>,
    /// The version of the cache from which `last` was built.
    cache_version: i64,
    built_at: Timestamp,
    /// How many times the state has changed only because a deadline passed. This is added to the cache's version, so
    /// that different states have different versions.
    timed_changes: i64,
    /// Since when each idle node, and each empty draining node, has had no pods to run.
    idle_since: BTreeMap<NodeId, Timestamp>,
}

impl Observer {
    pub(crate) fn new(drain: Settings) -> Self {
        let state = ObserverState { builder: StateBuilder::new(drain), ..ObserverState::default() };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns the current state of the cluster. Waits until the cache has synced, and fails if it is too stale.
    pub(crate) async fn observe(&self, cache: &Cache) -> Result<WorkloadState, WorkloadError> {
        let state = self.0.clone();
        let snapshot = cache.snapshot().await?;

        // With many pods, building the state would block other async tasks for too long.
        let task = tokio::task::spawn_blocking(move || state.lock().observe(&snapshot, now()));
        task.await.map_err(|_| {
            WorkloadError::new(FailureClass::Permanent, "kubernetes.panic", "joining what was seen panicked")
        })
    }
}

impl ObserverState {
    fn observe(&mut self, snapshot: &CacheSnapshot, now: Timestamp) -> WorkloadState {
        // Reuse the last observation if it is still accurate. Without a change of the cache, time can outdate it in
        // two ways: a deadline passes, such as the end of a pod's scale-up delay, or the durations in it grow old.
        let is_cache_unchanged = self.cache_version == snapshot.version;
        let next_deadline = self.builder.next_change_at();
        let has_deadline_passed = is_cache_unchanged && next_deadline.is_some_and(|deadline| deadline <= now);
        let has_durations = next_deadline.is_some() || !self.idle_since.is_empty();
        let needs_refresh = has_durations && now.since(self.built_at) >= REFRESH_INTERVAL;
        if is_cache_unchanged
            && !has_deadline_passed
            && !needs_refresh
            && let Some(last) = &self.last
        {
            return last.clone();
        }
        if has_deadline_passed {
            self.timed_changes += 1;
        }

        // Take the builder out while it runs, so that a panic leaves an empty one instead of a half-updated one.
        let empty_builder = StateBuilder::new(self.builder.settings());
        let mut builder = std::mem::replace(&mut self.builder, empty_builder);
        let state = builder.build(&snapshot.facts, &self.idle_since, now);
        self.builder = builder;
        self.update_idle_since(&state, now);

        let version = snapshot.version + self.timed_changes;
        let state = WorkloadState { version, session: snapshot.cluster_id.clone(), ..state };
        self.cache_version = snapshot.version;
        self.built_at = now;
        self.last = Some(state.clone());
        state
    }

    /// A node's idle time counts from the first observation that shows it without pods.
    fn update_idle_since(&mut self, state: &WorkloadState, now: Timestamp) {
        let mut idle_since = BTreeMap::new();
        for node in state.nodes.iter().filter(|node| is_empty(node)) {
            let since = self.idle_since.get(&node.id).copied().unwrap_or(now);
            idle_since.insert(node.id.clone(), since);
        }
        self.idle_since = idle_since;
    }
}

/// Whether a node is idle, or is draining and has no pods left to evict.
fn is_empty(node: &Node) -> bool {
    match node.status {
        NodeStatus::Draining | NodeStatus::Drained => node.activity.is_empty(),
        status => status == NodeStatus::Idle,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::map::{Facts, Key, Release, parse_node, parse_pod};
    use serde_json::json;

    const NOW: Timestamp = Timestamp(1_767_226_200_000);

    /// An idle node, and a pod whose scale-up delay ends a minute after `NOW`.
    fn snapshot(version: i64) -> CacheSnapshot {
        let mut facts = Facts::default();
        let ready = json!({"kind": "Node", "metadata": {"name": "n"},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        let delayed = json!({"kind": "Pod", "spec": {"containers": [{"name": "c"}]},
            "metadata": {"namespace": "a", "name": "p", "creationTimestamp": "2026-01-01T00:10:00Z",
                "annotations": {"ostler.dev/pod-scale-up-delay": "60s"}}});
        let key = |namespace: &str, name: &str| -> Key { (namespace.into(), name.into()) };
        facts.nodes.set(key("", "n"), Ok(Some(parse_node(ready).expect("a node"))));
        facts.pods.set(key("a", "p"), Ok(parse_pod(delayed, Release::NEWEST).expect("a pod")));
        CacheSnapshot { facts: facts.into(), version, cluster_id: "s".to_owned() }
    }

    fn is_same(a: &WorkloadState, b: &WorkloadState) -> bool {
        let clusters = (a.cluster.as_ref().expect("a cluster"), b.cluster.as_ref().expect("a cluster"));
        Arc::ptr_eq(clusters.0, clusters.1) && Arc::ptr_eq(&a.nodes, &b.nodes)
    }

    #[test]
    fn an_unchanged_state_is_reused() {
        let mut last = ObserverState::default();
        let first = last.observe(&snapshot(7), NOW);
        let again = last.observe(&snapshot(7), NOW + Millis(29_999));
        assert!(is_same(&first, &again), "nothing has changed");
        assert_eq!((first.version, again.version), (7, 7));
        let changed = last.observe(&snapshot(8), NOW + Millis(29_999));
        assert!(!is_same(&first, &changed));
        assert_eq!(changed.version, 8);
    }

    #[test]
    fn idle_time_is_refreshed_without_a_new_version() {
        let mut last = ObserverState::default();
        let first = last.observe(&snapshot(7), NOW);
        let later = last.observe(&snapshot(7), NOW + REFRESH_INTERVAL);
        assert_eq!((first.nodes[0].idle, later.nodes[0].idle), (Millis(0), REFRESH_INTERVAL));
        assert_eq!(first.version, later.version);
    }

    #[test]
    fn a_passed_deadline_creates_a_new_version() {
        let waits = |state: &WorkloadState| {
            state.cluster.as_ref().expect("a cluster").pods[0].ignore_reason.is_some()
        };
        let mut last = ObserverState::default();
        let early = last.observe(&snapshot(7), NOW + Millis(59_999));
        let late = last.observe(&snapshot(7), NOW + Millis(60_000));
        assert_eq!((waits(&early), waits(&late)), (true, false));
        assert!(late.version > early.version);
        let changed = last.observe(&snapshot(8), NOW + Millis(60_000));
        assert!(changed.version > late.version, "no two states have one version");
    }
}
