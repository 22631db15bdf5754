//! Tracks the pods in a recording of a real cluster: where each ran, what it requested at each time, and which pod
//! replaced it after an eviction. A recording is a sequence of [`Frame`]s, each with the changes since the previous
//! observation.

use super::daemon_sets::DaemonSetTracker;
use super::demand_script::DemandChange;
use super::history::FrameTime;
use super::nodes::{NodeHold, NodeTracker, RecordedNode};
use super::timing::{saturating_sub, time_between};
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{DisruptionBudget, Eviction, Owner, Pod, PodSpec};
use ostler_model::{Labels, Millis, NodeId, SpecIx};
use ostler_wire::changes::Frame;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// A ReplicaSet replaces a pod at once, so the watch may show the replacement this long before the eviction.
const SUCCESSOR_EARLY: Millis = Millis::secs(2);
/// A StatefulSet replaces a pod only when it is gone, and at most this long afterwards.
const SUCCESSOR_LATE: Millis = Millis::secs(10);
/// A PodDisruptionBudget allows fewer disruptions while pods are moving. A lower value counts as a change of the budget
/// itself only if it lasts this long.
const BUDGET_DIP_MAX: Millis = Millis::secs(300);

/// A recorded pod, from its creation to its deletion. DaemonSet pods and static pods are tracked elsewhere.
#[derive(Debug)]
pub(super) struct RecordedPod {
    /// The pod's latest spec, which knows where its volumes are. Its requests over time are in the intervals.
    pub(super) spec: Arc<PodSpec>,
    pub(super) owner: Option<Arc<Owner>>,
    pub(super) runs_to_completion: bool,
    /// Never empty. The first interval begins when the pod gets its node, if it does.
    intervals: Vec<PodInterval>,
    /// Whether the pod had a node when the recording began.
    pub(super) was_running: bool,
    /// Whether the pod existed when the recording began.
    is_initial: bool,
    pub(super) created_at: Millis,
    /// When the pod was bound. `None` if it never was.
    pub(super) placed_at: Option<Millis>,
    /// The name of the pod's node.
    pub(super) host: Option<NodeId>,
    /// When the pod began to terminate, or completed.
    pub(super) ended_at: Option<Millis>,
    /// When the pod disappeared from the recording.
    pub(super) gone_at: Option<Millis>,
    /// Who was removing the pod's node when the pod ended.
    displaced_by: Option<Remover>,
    /// The index of the pod that replaced this one after an eviction.
    pub(super) successor: Option<usize>,
    /// Whether this pod replaced an evicted one.
    pub(super) is_successor: bool,
}

/// A period in which a pod's requests and eviction rules do not change, and neither does its node's [`NodeHold`]:
/// whether the node is cordoned, not ready or protected.
#[derive(Debug)]
pub(super) struct PodInterval {
    from: Millis,
    /// The index of the pod's node in the history. `None` while the pod is pending, or its node is stopped.
    pub(super) node: Option<usize>,
    pub(super) spec: Arc<PodSpec>,
    pub(super) eviction: Eviction,
}

/// Who removed a pod's node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Remover {
    Autoscaler,
    /// An upgrade, a person, or the cloud.
    Other,
}

/// The demand of a recorded Kubernetes cluster.
#[derive(Debug)]
pub(super) struct PodHistory {
    /// The pods, in the order of their creation.
    pub(super) entries: Vec<RecordedPod>,
    /// The labels of each namespace.
    pub(super) namespaces: BTreeMap<Arc<str>, Labels>,
    /// The changes of DaemonSets, CapacityBuffers and PodDisruptionBudgets.
    pub(super) other_changes: Vec<(Millis, DemandChange)>,
}

impl RecordedPod {
    /// Each interval with its period. If the pod outlives the recording, the last period lasts until `end`.
    pub(super) fn intervals(&self, end: Millis) -> impl Iterator<Item = (Range<Millis>, &PodInterval)> {
        let ends =
            self.intervals.iter().skip(1).map(|interval| interval.from).chain([self.ended_at.unwrap_or(end)]);
        self.intervals.iter().zip(ends).map(|(interval, to)| (interval.from..to, interval))
    }

    /// The index in the history's nodes of the node on which the pod started.
    pub(super) fn first_node(&self) -> Option<usize> {
        self.intervals.first()?.node
    }

    fn last_node(&self) -> Option<usize> {
        self.intervals.last()?.node
    }

    /// How long the pod was pending, at most until `end`.
    pub(super) fn wait(&self, end: Millis) -> Millis {
        time_between(self.created_at, self.placed_at.or(self.ended_at).unwrap_or(end))
    }

    /// Who evicted the pod. A pod counts as evicted if it left a node that was being removed, and was replaced.
    pub(super) fn evicted_by(&self) -> Option<Remover> {
        self.successor.and(self.displaced_by)
    }
}

impl PodHistory {
    /// For each launched node that pods were waiting for, how long the first of them had waited when the node appeared.
    pub(super) fn lead_times(&self, nodes: &[RecordedNode]) -> Vec<Millis> {
        let mut lead_times: BTreeMap<usize, Millis> = BTreeMap::new();
        for pod in self.entries.iter().filter(|pod| !pod.is_initial) {
            let Some(node) = pod.first_node().filter(|&node| nodes[node].is_launched) else { continue };
            if pod.created_at <= nodes[node].from {
                lead_times.entry(node).or_insert(time_between(pod.created_at, nodes[node].from));
            }
        }
        lead_times.into_values().collect()
    }
}

/// Builds a [`PodHistory`] frame by frame.
#[derive(Debug, Default)]
pub(super) struct PodTracker {
    /// The specs that the frames since the last full frame have defined. Pods refer to them by index.
    specs: Vec<Arc<PodSpec>>,
    /// The pods, in the order of their creation.
    entries: Vec<RecordedPod>,
    /// The index of each pod that exists now, by its UID.
    present: BTreeMap<Arc<str>, usize>,
    namespaces: BTreeMap<Arc<str>, Labels>,
    /// The number of intervals beyond the first of each pod.
    extra_intervals: usize,
    daemons: DaemonSetTracker,
    /// The latest CapacityBuffers: a spec and a number of pods for each.
    headroom: Vec<(PodSpec, u32)>,
    /// Every version of each PodDisruptionBudget. `None` stands for its deletion.
    budgets: BTreeMap<String, Vec<(Millis, Option<DisruptionBudget>)>>,
    other_changes: Vec<(Millis, DemandChange)>,
}

impl PodTracker {
    /// The number of entries so far, which measures the memory in use.
    pub(super) const fn len(&self) -> usize {
        self.entries.len() + self.extra_intervals
    }

    /// Applies the changes of a frame. `nodes` must have read the same frame before.
    pub(super) fn read(&mut self, now: FrameTime, mut frame: Frame, nodes: &mut NodeTracker) {
        if frame.is_whole {
            self.specs.clear();
        }
        self.specs.extend(std::mem::take(&mut frame.specs).into_iter().map(Arc::new));

        if let Some(daemon_sets) = self.daemons.read(&frame, &self.specs) {
            self.other_changes.push((now.at, DemandChange::DaemonSets(daemon_sets)));
        }
        if !nodes.changed.is_empty() {
            for &index in self.present.values() {
                self.entries[index].follow_node(now.at, nodes);
            }
        }

        for uid in frame.pods.removed_keys(&self.present, frame.is_whole) {
            let Some(index) = self.present.remove(&uid) else { continue };
            self.entries[index].mark_gone(now.at, nodes);
        }
        for (uid, pod) in std::mem::take(&mut frame.pods.set) {
            self.read_pod(now, uid, pod, nodes);
        }
        self.read_other_objects(now.at, frame);
    }

    /// Adds or updates a pod that the frame shows.
    fn read_pod(&mut self, now: FrameTime, uid: Arc<str>, pod: Pod, nodes: &mut NodeTracker) {
        let Some(spec) = self.specs.get(pod.spec.index()) else { return };

        // A pod that belongs to its node is no demand. A static pod only makes its node smaller.
        if pod.is_daemon_or_mirror() {
            let is_static = pod.owner.is_some_and(|owner| &*owner.kind == "Node");
            if is_static && let Some(&node) = pod.node.and_then(|node| nodes.present.get(&node)) {
                nodes.entries[node].static_pods.insert(pod.name, spec.requests.clone());
            }
            return;
        }

        if let Some(&index) = self.present.get(&uid) {
            let recorded = &mut self.entries[index];
            let intervals_before = recorded.intervals.len();
            recorded.update(now.at, pod, spec, nodes);
            self.extra_intervals += recorded.intervals.len() - intervals_before;
            return;
        }

        // A pod that is held back, for example by a scheduling gate, becomes demand only when it is released.
        if pod.terminating || pod.ignore_reason.is_some() {
            return;
        }
        let mut recorded = RecordedPod::new(now, &pod, spec);
        recorded.update(now.at, pod, spec, nodes);
        self.present.insert(uid, self.entries.len());
        self.entries.push(recorded);
    }

    /// Reads the frame's CapacityBuffers, PodDisruptionBudgets and namespaces.
    fn read_other_objects(&mut self, at: Millis, frame: Frame) {
        let spec = |index: SpecIx| self.specs.get(index.index()).map(|spec| PodSpec::clone(spec));
        if let Some(headroom) = frame.headroom {
            let headroom: Vec<_> =
                headroom.iter().filter_map(|buffer| Some((spec(buffer.spec)?, buffer.count))).collect();
            if headroom != self.headroom {
                self.headroom.clone_from(&headroom);
                self.other_changes.push((at, DemandChange::Headroom(headroom)));
            }
        }

        let deleted =
            frame.budgets.removed_keys(&self.budgets, frame.is_whole).into_iter().map(|name| (name, None));
        let updated = frame.budgets.set.into_iter().map(|(name, budget)| (name, Some(budget)));
        for (name, budget) in deleted.chain(updated) {
            let versions = self.budgets.entry(name).or_default();
            if versions.last().is_none_or(|(_, last)| *last != budget) {
                versions.push((at, budget));
            }
        }

        self.namespaces.extend(frame.namespaces.set);
    }

    pub(super) fn finish(mut self) -> PodHistory {
        link_successors(&mut self.entries);
        for (name, versions) in &self.budgets {
            for (at, budget) in without_dips(versions) {
                self.other_changes.push((*at, DemandChange::Budget(name.clone(), budget.clone())));
            }
        }
        PodHistory { entries: self.entries, namespaces: self.namespaces, other_changes: self.other_changes }
    }
}

impl RecordedPod {
    fn new(now: FrameTime, pod: &Pod, spec: &Arc<PodSpec>) -> Self {
        Self {
            spec: spec.clone(),
            owner: pod.owner.clone(),
            intervals: Vec::with_capacity(1),
            runs_to_completion: pod.runs_to_completion(),
            was_running: now.is_first && pod.node.is_some(),
            is_initial: now.is_first,
            created_at: now.at,
            placed_at: None,
            host: None,
            ended_at: None,
            gone_at: None,
            displaced_by: None,
            successor: None,
            is_successor: false,
        }
    }

    /// Applies a new version of the pod.
    fn update(&mut self, at: Millis, pod: Pod, spec: &Arc<PodSpec>, nodes: &NodeTracker) {
        if self.ended_at.is_some() {
            return;
        }

        // Until the pod is bound, only its latest version matters.
        if self.placed_at.is_none() {
            if pod.node.is_some() {
                self.placed_at = Some(at);
            }
            self.host = pod.node;
            self.intervals.clear();
        }

        // Begin a new interval if the requests or the eviction rules have changed, unless the pod is terminating.
        let eviction = simulated_eviction(pod.eviction);
        let is_unchanged =
            |last: &PodInterval| last.spec.requests == spec.requests && last.eviction == eviction;
        let continues_interval =
            self.intervals.last().is_some_and(|last| pod.terminating || is_unchanged(last));
        if !continues_interval {
            let node = self.host.as_ref().and_then(|host| nodes.present.get(host)).copied();
            self.intervals.push(PodInterval { from: at, node, spec: spec.clone(), eviction });
        }

        if pod.terminating { self.mark_ended(at, nodes) } else { self.merge_spec(spec) }
    }

    /// Begins a new interval if the latest frame has stopped the pod's node, or has given it a new entry in `nodes`, as
    /// when it is cordoned.
    fn follow_node(&mut self, at: Millis, nodes: &NodeTracker) {
        if self.ended_at.is_none()
            && let Some(host) = &self.host
            && nodes.changed.contains(host)
            && let Some(last) = self.intervals.last()
        {
            let node = nodes.present.get(host).copied();
            self.intervals.push(PodInterval {
                from: at,
                node,
                spec: last.spec.clone(),
                eviction: last.eviction.clone(),
            });
        }
    }

    /// Takes the new spec, but keeps earlier labels. A recorded spec has only the labels that some selector used at the
    /// time.
    fn merge_spec(&mut self, spec: &Arc<PodSpec>) {
        if self.spec == *spec {
            return;
        }
        let mut merged = PodSpec::clone(spec);
        for (key, value) in self.spec.labels.iter().filter(|(key, _)| !spec.labels.contains_key(key)) {
            merged.labels.insert(key.clone(), value.clone());
        }
        self.spec = if merged == **spec { spec.clone() } else { Arc::new(merged) };
    }

    /// Notes the end of the pod's work, and whether its node was being removed at that time.
    fn mark_ended(&mut self, at: Millis, nodes: &NodeTracker) {
        if self.ended_at.is_some() {
            return;
        }
        self.ended_at = Some(at);

        let Some(node) = self.last_node().map(|node| &nodes.entries[node]) else { return };
        self.displaced_by = match node.hold {
            Some(NodeHold::Cordoned | NodeHold::NotReady) => Some(Remover::Other),
            _ if node.draining_since.is_some() => Some(Remover::Autoscaler),
            // The node has disappeared without any autoscaler marking it.
            _ if node.to.is_some() => Some(Remover::Other),
            _ => None,
        };
    }

    /// Notes that the pod has disappeared from the recording.
    fn mark_gone(&mut self, at: Millis, nodes: &mut NodeTracker) {
        self.mark_ended(at, nodes);
        self.gone_at = Some(at);
        if let Some(node) = self.last_node() {
            nodes.entries[node].emptied_at = at;
        }
    }

    /// Whether this pod resembles `other`, and replaces no pod yet.
    fn could_replace(&self, other: &Self) -> bool {
        !self.is_successor
            && self.spec.requests == other.spec.requests
            && self.spec.volumes == other.spec.volumes
    }
}

/// Links each pod that left a node during its removal to the pod that its controller created in its place.
fn link_successors(pods: &mut [RecordedPod]) {
    let mut by_owner: BTreeMap<Arc<str>, Vec<usize>> = BTreeMap::new();
    for (index, pod) in pods.iter().enumerate() {
        if let Some(owner) = &pod.owner {
            by_owner.entry(owner.uid.clone()).or_default().push(index);
        }
    }

    for siblings in by_owner.values() {
        let mut displaced: Vec<usize> =
            siblings.iter().copied().filter(|&pod| pods[pod].displaced_by.is_some()).collect();
        displaced.sort_by_key(|&pod| pods[pod].ended_at);
        for pod in displaced {
            let Some(successor) = find_successor(pods, siblings, pod) else { continue };
            pods[pod].successor = Some(successor);
            pods[successor].is_successor = true;
        }
    }
}

/// The first of `siblings` that was created around the end of the pod at `index`, and could replace it.
fn find_successor(pods: &[RecordedPod], siblings: &[usize], index: usize) -> Option<usize> {
    let pod = &pods[index];
    let earliest = saturating_sub(pod.ended_at?, SUCCESSOR_EARLY);
    let latest = Millis(pod.gone_at.unwrap_or(Millis::NEVER).0 + SUCCESSOR_LATE.0);

    // The siblings are in order of creation. Skip those up to the pod itself, and those that were created too early.
    let first = siblings.partition_point(|&other| other <= index || pods[other].created_at < earliest);
    let mut in_time = siblings[first..].iter().copied().take_while(|&other| pods[other].created_at <= latest);
    in_time.find(|&other| !pods[other].is_initial && pods[other].could_replace(pod))
}

/// A pod's eviction rules without the state of the drains that were in progress. A real Ostler can ask the Ray worker
/// in a pod to move its work. A simulated worker cannot be asked, so a busy one is marked as not safe to evict instead.
fn simulated_eviction(eviction: Eviction) -> Eviction {
    let is_busy_worker = eviction.ray_worker.is_some_and(|worker| worker.is_busy);
    Eviction {
        ray_worker: None,
        safe_to_evict: if is_busy_worker {
            eviction.safe_to_evict.or(Some(false))
        } else {
            eviction.safe_to_evict
        },
        is_exempt_from_budget: false,
        surge: eviction.surge.map(|_| Surge::Possible),
        ..eviction
    }
}

/// The versions of a PodDisruptionBudget, without the brief dips that the recorded evictions and rollouts caused.
fn without_dips(versions: &[(Millis, Option<DisruptionBudget>)]) -> Vec<&(Millis, Option<DisruptionBudget>)> {
    let ends = versions.iter().skip(1).map(|(at, _)| *at).chain([Millis::NEVER]);
    let mut kept: Vec<&(Millis, Option<DisruptionBudget>)> = Vec::new();
    for (version, until) in versions.iter().zip(ends) {
        if let (at, Some(new)) = version
            && let Some((_, Some(old))) = kept.last()
        {
            let is_dip = time_between(*at, until) < BUDGET_DIP_MAX && new.allowed < old.allowed;
            if is_dip || new == old {
                continue;
            }
        }
        kept.push(version);
    }
    kept
}
