//! What is known of the cluster, kept up by the watches (`watch`), read by everybody.

use crate::counts::Counts;
use crate::freshness::Freshness;
use crate::map::{
    Facts, Key, NodeFacts, PodFacts, Release, RequestFacts, ScalableFacts, ScalableRef, Shared,
};
use crate::object::{GROUPS, NODES, PODS};
use ostler_drain::{CACHE_AGE_MAX, Permits};
use ostler_model::FailureClass;
use ostler_workload::{ChangeSignal, WorkloadError};
use parking_lot::{Mutex, MutexGuard};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// What must be known beside all kinds before a look answers.
const RELEASE: &str = "the API server's version";

/// Shared by the watches and the workload.
#[derive(Debug)]
pub(crate) struct Cache {
    state: Mutex<State>,
    shared: Mutex<Shared>,
    counts: Mutex<Counts>,
    permits: Mutex<Permits>,
    /// The Ray workers and single replicas that a drain wants to leave without an eviction.
    asked_to_leave: Mutex<BTreeSet<Key>>,
    /// By whose rules objects are read.
    release: tokio::sync::watch::Sender<Release>,
    /// The API server's silence, and the age of any kind, up to which a look still answers.
    outage: Duration,
    /// Something that matters has changed.
    pub(crate) changed: Notify,
    /// The same, for the evictor.
    pub(crate) for_evictor: Notify,
    /// The same, for the taints of closed nodes.
    pub(crate) for_closer: Notify,
    /// The same, for the annotations of Ray workers.
    pub(crate) for_workers: Notify,
    /// The same, for surges.
    pub(crate) for_surges: Notify,
    /// The same, for deletion costs.
    pub(crate) for_deletion_costs: Notify,
    /// CapacityBuffers have changed.
    pub(crate) for_scalables: Notify,
    synced: Notify,
    /// For the main loop, once a burst of changes is over.
    pub(crate) changes: Arc<ChangeSignal>,
}

#[derive(Debug)]
struct State {
    /// A look has them for as long as it takes; what changes meanwhile, changes in a copy.
    facts: Arc<Facts>,
    /// Rises with every change that matters.
    version: i64,
    /// Kinds whose first list is not complete.
    waiting: BTreeSet<&'static str>,
    freshness: Freshness,
    /// Why PodGroups may not be read. Ostler can do without them, and earlier releases were not granted the permission.
    groups_denied: Option<String>,
    heard: Instant,
    session: String,
}

impl State {
    /// A first list may take as long as it needs, and nothing waits for PodGroups that may not be read.
    fn can_age(&self, kind: &str) -> bool {
        let is_left_out = kind == GROUPS[0].name && self.groups_denied.is_some();
        !self.waiting.contains(kind) && !is_left_out
    }

    fn set_current(&mut self, kind: &'static str) {
        self.freshness.set_current(kind);
        self.groups_denied.take_if(|_| kind == GROUPS[0].name);
    }
}

impl Cache {
    pub(crate) fn new(kinds: impl IntoIterator<Item = &'static str>, outage: Duration) -> Self {
        let state = State {
            facts: Arc::default(),
            version: 0,
            waiting: kinds.into_iter().chain([RELEASE]).collect(),
            freshness: Freshness::default(),
            groups_denied: None,
            heard: Instant::now(),
            session: String::new(),
        };
        Self {
            state: Mutex::new(state),
            shared: Mutex::default(),
            counts: Mutex::default(),
            permits: Mutex::default(),
            asked_to_leave: Mutex::default(),
            release: tokio::sync::watch::Sender::new(Release::NEWEST),
            outage,
            changed: Notify::new(),
            for_evictor: Notify::new(),
            for_closer: Notify::new(),
            for_workers: Notify::new(),
            for_surges: Notify::new(),
            for_deletion_costs: Notify::new(),
            for_scalables: Notify::new(),
            synced: Notify::new(),
            changes: Arc::default(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// The pod, made of things that are known already as far as they are.
    pub(crate) fn shared(&self, pod: PodFacts) -> PodFacts {
        self.shared.lock().pod(pod)
    }

    pub(crate) fn counts(&self) -> MutexGuard<'_, Counts> {
        self.counts.lock()
    }

    pub(crate) fn requests(&self) -> BTreeMap<Key, Arc<RequestFacts>> {
        BTreeMap::clone(&self.lock().facts.requests.good)
    }

    pub(crate) fn nodes(&self) -> Vec<Arc<NodeFacts>> {
        self.lock().facts.nodes.good.values().cloned().collect()
    }

    /// Reads the facts, once every kind has been listed. All watches wait meanwhile.
    pub(crate) fn read<T>(&self, read: impl FnOnce(&Facts) -> T) -> Option<T> {
        let state = self.lock();
        state.waiting.is_empty().then(|| read(&state.facts))
    }

    /// Changes the facts; says whether anything that matters is other than before.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Facts) -> bool) {
        let mut state = self.lock();
        let changed = change(Arc::make_mut(&mut state.facts));
        state.version += i64::from(changed);
        drop(state);
        if changed {
            self.changed.notify_one();
            self.for_evictor.notify_one();
            self.for_closer.notify_one();
            self.for_workers.notify_one();
            self.for_surges.notify_one();
            self.for_deletion_costs.notify_one();
        }
    }

    /// By whose rules objects are read.
    pub(crate) fn release(&self) -> Release {
        *self.release.borrow()
    }

    /// Tells when that changes.
    pub(crate) fn releases(&self) -> tokio::sync::watch::Receiver<Release> {
        self.release.subscribe()
    }

    /// The API server has said what it is. If objects were read by the rules of another release, no look answers
    /// until those kinds that are read by them have been listed again.
    pub(crate) fn release_is(&self, release: Release, kinds: impl IntoIterator<Item = &'static str>) {
        let mut state = self.lock();
        if release != self.release() {
            tracing::info!(%release, "following the rules of kube-scheduler of this release");
            state.waiting.extend(kinds);
            self.release.send_replace(release);
        }
        drop(state);
        self.complete(RELEASE, None);
    }

    /// The first list of a kind is complete (or there is none). One that was read by the rules of a release does not
    /// count once these are others.
    pub(crate) fn complete(&self, kind: &'static str, release: Option<Release>) {
        let mut state = self.lock();
        state.set_current(kind);
        let current = release.is_none_or(|release| release == self.release());
        if current && state.waiting.remove(kind) && state.waiting.is_empty() {
            self.synced.notify_waiters();
            self.for_evictor.notify_one();
        }
    }

    /// A list that `began` then is complete.
    pub(crate) fn listed(&self, kind: &'static str, release: Option<Release>, began: Instant) {
        let mut state = self.lock();
        if state.can_age(kind) {
            return state.freshness.set_listed(kind, began);
        }

        drop(state);
        self.complete(kind, release);
    }

    /// A page has arrived, so earlier failures no longer count against a first list.
    pub(crate) fn list_advanced(&self, kind: &'static str) {
        let mut state = self.lock();
        if state.waiting.contains(kind) {
            state.freshness.set_current(kind);
        }
    }

    /// The kind's watch is open, and has sent what was missed.
    pub(crate) fn caught_up(&self, kind: &'static str) {
        self.lock().set_current(kind);
    }

    /// The kind has no open watch.
    pub(crate) fn fell_behind(&self, kind: &'static str) {
        let mut state = self.lock();
        if state.can_age(kind) {
            state.freshness.set_behind(kind, None);
        }
    }

    /// Returns how long ago the kind was last known to be current.
    pub(crate) fn age(&self, kind: &str) -> Duration {
        self.lock().freshness.age(kind)
    }

    pub(crate) fn is_current_enough_to_evict(&self) -> bool {
        let state = self.lock();
        let age = state.freshness.age(PODS.name).max(state.freshness.age(NODES.name));
        age < Duration::from_millis(CACHE_AGE_MAX.0) && self.trouble(&state).is_ok()
    }

    /// A watch has failed.
    pub(crate) fn failed(&self, kind: &'static str, error: WorkloadError) {
        let mut state = self.lock();
        if kind == GROUPS[0].name && error.class == FailureClass::Denied {
            state.groups_denied = Some(error.message);
            state.freshness.set_current(kind);
            state.waiting.remove(kind);
            self.for_evictor.notify_one();
            return self.synced.notify_waiters();
        }
        state.freshness.set_behind(kind, Some(error));
        drop(state);
        self.synced.notify_waiters();
    }

    /// What Ostler must do without.
    pub(crate) fn warnings(&self) -> Option<String> {
        let why = self.lock().groups_denied.clone()?;
        Some(format!("every PodGroup is treated as a gang that needs all of its pods: {why}"))
    }

    /// The API server has answered.
    pub(crate) fn heard(&self) {
        self.lock().heard = Instant::now();
    }

    pub(crate) fn session_is(&self, session: &str) {
        let mut state = self.lock();
        if state.session != session {
            session.clone_into(&mut state.session);
        }
    }

    /// All facts, once every kind has been listed; an error if any of them may be too old.
    pub(crate) async fn known(&self) -> Result<Known, WorkloadError> {
        loop {
            let news = self.synced.notified();
            tokio::pin!(news);
            news.as_mut().enable();
            {
                let state = self.lock();
                self.trouble(&state)?;
                if state.waiting.is_empty() {
                    return Ok(Known {
                        facts: state.facts.clone(),
                        version: state.version,
                        session: state.session.clone(),
                    });
                }
            }
            // Silence is no news: it is looked for again.
            let _ = tokio::time::timeout(Duration::from_secs(1), news).await;
        }
    }

    fn trouble(&self, state: &State) -> Result<(), WorkloadError> {
        // What is forbidden will not be allowed by waiting, as long as there is nothing to answer from.
        if let Some(denial) = state.waiting.iter().find_map(|kind| state.freshness.denial(kind)) {
            return Err(denial.clone());
        }
        state.freshness.check(self.outage)?;

        let silence = state.heard.elapsed();
        if silence >= self.outage {
            // A failed request names the address and the cause.
            if let Some(error) = state.freshness.any_error() {
                return Err(error.clone());
            }
            return Err(WorkloadError::new(
                FailureClass::Transient,
                "kubernetes.away",
                format!("the API server has not answered for {} s", silence.as_secs()),
            ));
        }
        Ok(())
    }

    /// Rises with every change that matters.
    pub(crate) fn version(&self) -> i64 {
        self.lock().version
    }

    /// What CapacityBuffers are to be like.
    pub(crate) fn wanted_scalables(&self) -> BTreeSet<ScalableRef> {
        let state = self.lock();
        state.facts.buffers.good.values().filter_map(|buffer| buffer.scalable.clone()).collect()
    }

    /// Returns one of those, as it was last read.
    pub(crate) fn scalable(&self, to: &ScalableRef) -> Option<Arc<ScalableFacts>> {
        self.lock().facts.scalables.get(to).cloned()
    }

    pub(crate) fn permits(&self) -> Permits {
        self.permits.lock().clone()
    }

    pub(crate) fn permit(&self, nodes: Permits) {
        let mut permits = self.permits.lock();
        if *permits != nodes {
            *permits = nodes;
            self.for_evictor.notify_one();
        }
    }

    pub(crate) fn asked_to_leave(&self) -> BTreeSet<Key> {
        self.asked_to_leave.lock().clone()
    }

    pub(crate) fn ask_to_leave(&self, pods: BTreeSet<Key>) {
        let mut asked = self.asked_to_leave.lock();
        if *asked != pods {
            *asked = pods;
            self.for_workers.notify_one();
        }
    }
}

/// All that is known at one moment.
#[derive(Debug, Clone)]
pub(crate) struct Known {
    pub(crate) facts: Arc<Facts>,
    pub(crate) version: i64,
    pub(crate) session: String,
}
