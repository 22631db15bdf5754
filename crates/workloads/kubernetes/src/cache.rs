//! The in-memory copy of the cluster, like an informer cache. The watches in `reflector` fill it, and observations and
//! the background controllers read it. It also tracks how fresh each kind is, and carries the signals between the
//! controllers.
//!
//! [`Facts`] holds the parsed objects. An *observation* converts a snapshot of them to the planner's input. The
//! controllers are background tasks: the evictor evicts the pods of draining nodes, the closer taints nodes that should
//! become empty, and the others move Ray workers, start extra replicas before an eviction (surges), and write
//! `pod-deletion-cost`.
//!
//! Each kind is in one of three states. It is *unsynced* until its initial list is complete, *current* while its watch
//! is open and has caught up, and *stale* otherwise. Its *age* is how long it has been stale.

use crate::freshness::Freshness;
use crate::map::{
    Facts, Interner, Key, NodeFacts, PodFacts, ProvisioningRequestFacts, Release, ScalableFacts, ScalableRef,
};
use crate::object::{NODES, POD_GROUPS, PODS};
use crate::pod_statistics::PodStatistics;
use ostler_drain::{CACHE_AGE_MAX, PermittedDrains};
use ostler_model::FailureClass;
use ostler_workload::{ChangeSignal, WorkloadError};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The entry of [`State::unsynced`] that stands for the Kubernetes release, which is needed to parse pods.
const RELEASE_PSEUDO_KIND: &str = "the API server's version";

/// The state that the watches, the controllers and the workload share.
#[derive(Debug)]
pub(crate) struct Cache {
    state: Mutex<State>,
    interner: Mutex<Interner>,
    pod_statistics: Mutex<PodStatistics>,
    /// The draining nodes from which the daemon's last plan allows evictions.
    permits: Mutex<PermittedDrains>,
    /// The Ray workers and single-replica pods that a drain wants to move without an eviction.
    move_requests: Mutex<BTreeSet<Key>>,
    /// The Kubernetes release by whose scheduling rules objects are parsed.
    release: tokio::sync::watch::Sender<Release>,
    /// Observations fail once the API server has not responded, or any kind has been stale, for this long.
    outage_limit: Duration,
    /// Wakes the task that batches changes into [`Self::changes`].
    pub(crate) wake_batcher: Notify,
    // Each controller has its own `Notify`, because a stored notification reaches only one waiter.
    pub(crate) wake_evictor: Notify,
    pub(crate) wake_closer: Notify,
    pub(crate) wake_workers: Notify,
    pub(crate) wake_surges: Notify,
    pub(crate) wake_deletion_costs: Notify,
    /// Wakes the task that polls the workloads to which CapacityBuffers refer.
    pub(crate) wake_scalables: Notify,
    /// Wakes the callers of [`Self::snapshot`] when all kinds have synced or a watch has failed.
    sync_changed: Notify,
    /// Signals the daemon's main loop after a burst of changes.
    pub(crate) changes: Arc<ChangeSignal>,
}

#[derive(Debug)]
struct State {
    /// Copy-on-write, so that an observation can keep a snapshot without blocking the watches.
    facts: Arc<Facts>,
    /// Incremented by every change of `facts`.
    version: i64,
    /// The kinds whose initial list is not complete.
    unsynced: BTreeSet<&'static str>,
    freshness: Freshness,
    /// The error message if PodGroups may not be read. That is not fatal, because Ostler can work without them, and the
    /// ClusterRole of older Ostler versions does not grant the permission.
    pod_groups_denial: Option<String>,
    /// When the API server last responded.
    last_response_at: Instant,
    /// The UID of the namespace `kube-system`, which identifies the cluster.
    cluster_id: String,
}

impl State {
    /// Whether staleness is tracked for a kind. It is not during the initial list, which may take any time, nor for
    /// PodGroups that Ostler may not read.
    fn is_age_tracked(&self, kind: &str) -> bool {
        let is_ignored = kind == POD_GROUPS[0].name && self.pod_groups_denial.is_some();
        !self.unsynced.contains(kind) && !is_ignored
    }

    fn set_current(&mut self, kind: &'static str) {
        self.freshness.set_current(kind);
        if kind == POD_GROUPS[0].name {
            self.pod_groups_denial = None;
        }
    }
}

impl Cache {
    pub(crate) fn new(kinds: impl IntoIterator<Item = &'static str>, outage_limit: Duration) -> Self {
        let state = State {
            facts: Arc::default(),
            version: 0,
            unsynced: kinds.into_iter().chain([RELEASE_PSEUDO_KIND]).collect(),
            freshness: Freshness::default(),
            pod_groups_denial: None,
            last_response_at: Instant::now(),
            cluster_id: String::new(),
        };
        Self {
            state: Mutex::new(state),
            interner: Mutex::default(),
            pod_statistics: Mutex::default(),
            permits: Mutex::default(),
            move_requests: Mutex::default(),
            release: tokio::sync::watch::Sender::new(Release::NEWEST),
            outage_limit,
            wake_batcher: Notify::new(),
            wake_evictor: Notify::new(),
            wake_closer: Notify::new(),
            wake_workers: Notify::new(),
            wake_surges: Notify::new(),
            wake_deletion_costs: Notify::new(),
            wake_scalables: Notify::new(),
            sync_changed: Notify::new(),
            changes: Arc::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Makes the pod share its spec and owner with equal pods, to save memory.
    pub(crate) fn intern(&self, pod: PodFacts) -> PodFacts {
        self.interner.lock().intern_pod(pod)
    }

    pub(crate) fn pod_statistics(&self) -> MutexGuard<'_, PodStatistics> {
        self.pod_statistics.lock()
    }

    pub(crate) fn provisioning_requests(&self) -> BTreeMap<Key, Arc<ProvisioningRequestFacts>> {
        BTreeMap::clone(&self.lock().facts.provisioning_requests.parsed)
    }

    pub(crate) fn nodes(&self) -> Vec<Arc<NodeFacts>> {
        self.lock().facts.nodes.parsed.values().cloned().collect()
    }

    /// Calls `read` with the cached objects, or returns `None` until all kinds have synced. The cache is locked while
    /// `read` runs, which blocks all watches.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Facts) -> T) -> Option<T> {
        let state = self.lock();
        state.unsynced.is_empty().then(|| read(&state.facts))
    }

    /// Modifies the cached objects. If `modify` returns true to report a change, all controllers are woken.
    pub(crate) fn update(&self, modify: impl FnOnce(&mut Facts) -> bool) {
        let mut state = self.lock();
        let changed = modify(Arc::make_mut(&mut state.facts));
        state.version += i64::from(changed);
        drop(state);
        if changed {
            self.wake_batcher.notify_one();
            self.wake_evictor.notify_one();
            self.wake_closer.notify_one();
            self.wake_workers.notify_one();
            self.wake_surges.notify_one();
            self.wake_deletion_costs.notify_one();
        }
    }

    /// The Kubernetes release by whose scheduling rules objects are parsed.
    pub(crate) fn release(&self) -> Release {
        *self.release.borrow()
    }

    pub(crate) fn subscribe_to_release(&self) -> tokio::sync::watch::Receiver<Release> {
        self.release.subscribe()
    }

    /// Records the API server's Kubernetes release. If it has changed, `kinds` were parsed by the wrong rules, so they
    /// count as unsynced until they have been listed again. The cache is not synced before the first call.
    pub(crate) fn set_release(&self, release: Release, kinds: impl IntoIterator<Item = &'static str>) {
        let mut state = self.lock();
        if release != self.release() {
            tracing::info!(%release, "following the rules of kube-scheduler of this release");
            state.unsynced.extend(kinds);
            self.release.send_replace(release);
        }
        drop(state);
        self.mark_synced(RELEASE_PSEUDO_KIND, None);
    }

    /// Records that a kind's initial list is complete, or that the cluster does not have the kind. `release` is the one
    /// that was used for parsing, if that matters for the kind. A list for an outdated release does not count.
    pub(crate) fn mark_synced(&self, kind: &'static str, release: Option<Release>) {
        let mut state = self.lock();
        state.set_current(kind);
        let is_release_current = release.is_none_or(|release| release == self.release());
        if !is_release_current {
            return;
        }

        let was_unsynced = state.unsynced.remove(kind);
        if was_unsynced && state.unsynced.is_empty() {
            self.sync_changed.notify_waiters();
            self.wake_evictor.notify_one();
        }
    }

    /// Records a complete list of a kind. The initial list marks the kind as synced. After a later one, the kind is as
    /// old as the list (`started_at`) until its next watch has caught up.
    pub(crate) fn record_list(&self, kind: &'static str, release: Option<Release>, started_at: Instant) {
        let mut state = self.lock();
        if state.is_age_tracked(kind) {
            state.freshness.set_listed(kind, started_at);
            return;
        }

        drop(state);
        self.mark_synced(kind, release);
    }

    /// Records that a page of a list has arrived, which clears earlier errors of an initial list.
    pub(crate) fn record_list_progress(&self, kind: &'static str) {
        let mut state = self.lock();
        if state.unsynced.contains(kind) {
            state.freshness.set_current(kind);
        }
    }

    /// Records that the kind's watch is open and has delivered all missed events.
    pub(crate) fn mark_current(&self, kind: &'static str) {
        self.lock().set_current(kind);
    }

    /// Records that the kind has no open watch, so its data ages from now on. Does nothing during the initial list, or
    /// for PodGroups that Ostler may not read.
    pub(crate) fn mark_stale(&self, kind: &'static str) {
        let mut state = self.lock();
        if state.is_age_tracked(kind) {
            state.freshness.set_stale(kind, None);
        }
    }

    /// Returns how long ago the kind was last known to be current.
    pub(crate) fn age(&self, kind: &str) -> Duration {
        self.lock().freshness.age(kind)
    }

    /// Whether the cached pods and nodes are fresh enough to base an eviction on.
    pub(crate) fn is_current_enough_to_evict(&self) -> bool {
        let state = self.lock();
        let age = state.freshness.age(PODS.name).max(state.freshness.age(NODES.name));
        age < Duration::from_millis(CACHE_AGE_MAX.0) && self.check_health(&state).is_ok()
    }

    /// Records that a list or a watch has failed, which makes the kind stale. The exception is a missing permission for
    /// PodGroups: they then count as synced and current, and only cause a warning.
    pub(crate) fn record_failure(&self, kind: &'static str, error: WorkloadError) {
        let mut state = self.lock();

        // Continue without PodGroups if the permission to read them is missing.
        if kind == POD_GROUPS[0].name && error.class == FailureClass::Denied {
            state.pod_groups_denial = Some(error.message);
            state.freshness.set_current(kind);
            state.unsynced.remove(kind);
            self.wake_evictor.notify_one();
            self.sync_changed.notify_waiters();
            return;
        }

        state.freshness.set_stale(kind, Some(error));
        drop(state);
        self.sync_changed.notify_waiters();
    }

    /// A warning for `ostler status` if PodGroups may not be read.
    pub(crate) fn pod_group_warning(&self) -> Option<String> {
        let denial = self.lock().pod_groups_denial.clone()?;
        Some(format!("every PodGroup is treated as a gang that needs all of its pods: {denial}"))
    }

    /// Records that the API server has just responded.
    pub(crate) fn record_response(&self) {
        self.lock().last_response_at = Instant::now();
    }

    /// Stores the UID of the namespace `kube-system`, which identifies the cluster.
    pub(crate) fn set_cluster_id(&self, cluster_id: &str) {
        let mut state = self.lock();
        if state.cluster_id != cluster_id {
            cluster_id.clone_into(&mut state.cluster_id);
        }
    }

    /// Waits until all kinds have synced, and returns the cached objects. Fails if any of them may be too stale.
    pub(crate) async fn snapshot(&self) -> Result<CacheSnapshot, WorkloadError> {
        loop {
            // Register for the notification before the check, so that a change in between is not missed.
            let notified = self.sync_changed.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            {
                let state = self.lock();
                self.check_health(&state)?;
                if state.unsynced.is_empty() {
                    return Ok(CacheSnapshot {
                        facts: state.facts.clone(),
                        version: state.version,
                        cluster_id: state.cluster_id.clone(),
                    });
                }
            }
            // An API server that stops responding causes no notification, so check again every second.
            let _ = tokio::time::timeout(Duration::from_secs(1), notified).await;
        }
    }

    /// Fails if the API server denies access or is unreachable, or if any kind is too stale.
    fn check_health(&self, state: &State) -> Result<(), WorkloadError> {
        // Waiting does not fix a missing permission, so report it at once for a kind that has no data yet.
        if let Some(denial) = state.unsynced.iter().find_map(|kind| state.freshness.denial(kind)) {
            return Err(denial.clone());
        }
        state.freshness.check(self.outage_limit)?;

        let unresponsive_for = state.last_response_at.elapsed();
        if unresponsive_for >= self.outage_limit {
            // Prefer the error of a failed request, because it names the address and the cause.
            if let Some(error) = state.freshness.any_error() {
                return Err(error.clone());
            }
            return Err(WorkloadError::new(
                FailureClass::Transient,
                "kubernetes.away",
                format!("the API server has not answered for {} s", unresponsive_for.as_secs()),
            ));
        }
        Ok(())
    }

    /// A counter that is incremented by every change of the cached objects.
    pub(crate) fn version(&self) -> i64 {
        self.lock().version
    }

    /// The workloads that CapacityBuffers name in their `scalableRef`.
    pub(crate) fn scalable_refs(&self) -> BTreeSet<ScalableRef> {
        let state = self.lock();
        state.facts.buffers.parsed.values().filter_map(|buffer| buffer.scalable.clone()).collect()
    }

    /// The workload that a `scalableRef` names, as it was last read.
    pub(crate) fn scalable(&self, reference: &ScalableRef) -> Option<Arc<ScalableFacts>> {
        self.lock().facts.scalables.get(reference).cloned()
    }

    /// The nodes whose drains may evict pods, each with the cause of its removal.
    pub(crate) fn permits(&self) -> PermittedDrains {
        self.permits.lock().clone()
    }

    pub(crate) fn set_permits(&self, new: PermittedDrains) {
        let mut permits = self.permits.lock();
        if *permits != new {
            *permits = new;
            self.wake_evictor.notify_one();
        }
    }

    /// The Ray workers and single-replica pods that a drain wants to move without an eviction.
    pub(crate) fn move_requests(&self) -> BTreeSet<Key> {
        self.move_requests.lock().clone()
    }

    pub(crate) fn set_move_requests(&self, pods: BTreeSet<Key>) {
        let mut stored = self.move_requests.lock();
        if *stored != pods {
            *stored = pods;
            self.wake_workers.notify_one();
        }
    }
}

/// The content of the cache at one moment.
#[derive(Debug, Clone)]
pub(crate) struct CacheSnapshot {
    pub(crate) facts: Arc<Facts>,
    /// A counter that is incremented by every change of `facts`.
    pub(crate) version: i64,
    /// The UID of the namespace `kube-system`, which identifies the cluster.
    pub(crate) cluster_id: String,
}
