//! The pods of a recording: where each ran, what it asked for at each time, and which pod took its place.

use super::boots::between;
use super::daemons::DaemonReading;
use super::history::Moment;
use super::nodes::{Hold, NodeLife, Nodes};
use super::script::Change;
use ostler_model::kube::moves::Surge;
use ostler_model::kube::{Budget, Eviction, Owner, Pod, PodSpec};
use ostler_model::{Labels, Millis, NodeId, SpecIx};
use ostler_wire::changes::Frame;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

/// A ReplicaSet replaces a pod at once, so the two watches may show the successor first.
const SUCCESSOR_EARLY: Millis = Millis::secs(2);
/// A StatefulSet replaces a pod when it is gone.
const SUCCESSOR_LATE: Millis = Millis::secs(10);
/// A budget allows less while pods are being moved. A lower value that lasts this long is taken for its own.
const BUDGET_SETTLES: Millis = Millis::secs(300);

/// One pod.
#[derive(Debug)]
pub(super) struct PodLife {
    /// Its last one, which knows where its volumes are. The requests are those of `stays`.
    pub(super) spec: Arc<PodSpec>,
    pub(super) owner: Option<Arc<Owner>>,
    pub(super) runs_to_completion: bool,
    /// There is at least one. The first begins when the pod gets its node, if it does.
    stays: Vec<Stay>,
    /// It had a node when the recording began.
    pub(super) was_running: bool,
    is_initial: bool,
    pub(super) created_at: Millis,
    pub(super) placed_at: Option<Millis>,
    pub(super) host: Option<NodeId>,
    /// When it was deleted, or completed.
    pub(super) ended_at: Option<Millis>,
    pub(super) gone_at: Option<Millis>,
    /// Who was removing its node when it ended.
    displaced_by: Option<Remover>,
    /// The pod that took its place after an eviction.
    pub(super) successor: Option<usize>,
    pub(super) is_successor: bool,
}

/// A time in which neither a pod nor the hold of its node changes.
#[derive(Debug)]
pub(super) struct Stay {
    from: Millis,
    /// By place among the nodes. A pod that waits or whose node is stopped has none.
    pub(super) node: Option<usize>,
    pub(super) spec: Arc<PodSpec>,
    pub(super) eviction: Eviction,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Remover {
    Autoscaler,
    /// An upgrade, a person, or the cloud.
    Other,
}

#[derive(Debug)]
pub(super) struct PodHistory {
    pub(super) lives: Vec<PodLife>,
    pub(super) namespaces: BTreeMap<Arc<str>, Labels>,
    /// The changes of DaemonSets, buffers and budgets.
    pub(super) others: Vec<(Millis, Change)>,
}

impl PodLife {
    /// Each stay with its time. `end` is that of a pod which outlives the recording.
    pub(super) fn stays(&self, end: Millis) -> impl Iterator<Item = (Range<Millis>, &Stay)> {
        let ends = self.stays.iter().skip(1).map(|stay| stay.from).chain([self.ended_at.unwrap_or(end)]);
        self.stays.iter().zip(ends).map(|(stay, to)| (stay.from..to, stay))
    }

    pub(super) fn first_node(&self) -> Option<usize> {
        self.stays.first()?.node
    }

    fn last_node(&self) -> Option<usize> {
        self.stays.last()?.node
    }

    pub(super) fn wait(&self, end: Millis) -> Millis {
        between(self.created_at, self.placed_at.or(self.ended_at).unwrap_or(end))
    }

    pub(super) fn evicted_by(&self) -> Option<Remover> {
        self.successor.and(self.displaced_by)
    }
}

impl PodHistory {
    /// For each new node that pods were waiting for, how long the first of them had waited when it appeared.
    pub(super) fn leads(&self, nodes: &[NodeLife]) -> Vec<Millis> {
        let mut leads: BTreeMap<usize, Millis> = BTreeMap::new();
        for pod in self.lives.iter().filter(|pod| !pod.is_initial) {
            let Some(node) = pod.first_node().filter(|&node| nodes[node].is_launched) else { continue };
            if pod.created_at <= nodes[node].from {
                leads.entry(node).or_insert(between(pod.created_at, nodes[node].from));
            }
        }
        leads.into_values().collect()
    }
}

#[derive(Debug, Default)]
pub(super) struct PodReading {
    /// Those since the last whole frame.
    specs: Vec<Arc<PodSpec>>,
    /// In the order of their creation.
    lives: Vec<PodLife>,
    /// The pods that exist, by their unique id.
    present: BTreeMap<Arc<str>, usize>,
    namespaces: BTreeMap<Arc<str>, Labels>,
    /// The number of stays beyond the first of each pod.
    changes: usize,
    daemons: DaemonReading,
    headroom: Vec<(PodSpec, u32)>,
    /// Every version of each budget.
    budgets: BTreeMap<String, Vec<(Millis, Option<Budget>)>>,
    others: Vec<(Millis, Change)>,
}

impl PodReading {
    pub(super) const fn len(&self) -> usize {
        self.lives.len() + self.changes
    }

    pub(super) fn read(&mut self, now: Moment, mut frame: Frame, nodes: &mut Nodes) {
        if frame.is_whole {
            self.specs.clear();
        }
        self.specs.extend(std::mem::take(&mut frame.specs).into_iter().map(Arc::new));

        self.others.extend(self.daemons.read(&frame, &self.specs).map(|all| (now.at, Change::Daemons(all))));
        if !nodes.changed.is_empty() {
            self.present.values().for_each(|&place| self.lives[place].follow_node(now.at, nodes));
        }

        for uid in frame.pods.gone_from(&self.present, frame.is_whole) {
            let Some(place) = self.present.remove(&uid) else { continue };
            self.lives[place].leave(now.at, nodes);
        }
        for (uid, pod) in std::mem::take(&mut frame.pods.set) {
            self.see(now, uid, pod, nodes);
        }
        self.read_others(now.at, frame);
    }

    fn see(&mut self, now: Moment, uid: Arc<str>, pod: Pod, nodes: &mut Nodes) {
        let Some(spec) = self.specs.get(pod.spec.index()) else { return };
        if pod.is_of_node() {
            let is_static = pod.owner.is_some_and(|owner| &*owner.kind == "Node");
            if let Some(&node) = pod.node.and_then(|node| nodes.present.get(&node)).filter(|_| is_static) {
                nodes.lives[node].static_pods.insert(pod.name, spec.requests.clone());
            }
            return;
        }
        if let Some(&place) = self.present.get(&uid) {
            let life = &mut self.lives[place];
            let stays = life.stays.len();
            life.update(now.at, pod, spec, nodes);
            self.changes += life.stays.len() - stays;
            return;
        }
        // A pod that is held back asks for nothing until it is let go.
        if pod.terminating || pod.ignored.is_some() {
            return;
        }
        let mut life = PodLife::new(now, &pod, spec);
        life.update(now.at, pod, spec, nodes);
        self.present.insert(uid, self.lives.len());
        self.lives.push(life);
    }

    fn read_others(&mut self, at: Millis, frame: Frame) {
        let spec = |number: SpecIx| self.specs.get(number.index()).map(|spec| PodSpec::clone(spec));
        if let Some(headroom) = frame.headroom {
            let headroom: Vec<_> =
                headroom.iter().filter_map(|one| Some((spec(one.spec)?, one.count))).collect();
            if headroom != self.headroom {
                self.headroom.clone_from(&headroom);
                self.others.push((at, Change::Headroom(headroom)));
            }
        }

        let gone =
            frame.budgets.gone_from(&self.budgets, frame.is_whole).into_iter().map(|name| (name, None));
        for (name, budget) in gone.chain(frame.budgets.set.into_iter().map(|(name, one)| (name, Some(one)))) {
            let versions = self.budgets.entry(name).or_default();
            if versions.last().is_none_or(|(_, last)| *last != budget) {
                versions.push((at, budget));
            }
        }
        self.namespaces.extend(frame.namespaces.set);
    }

    pub(super) fn finish(mut self) -> PodHistory {
        link_successors(&mut self.lives);
        for (name, versions) in &self.budgets {
            self.others
                .extend(settled(versions).map(|(at, one)| (*at, Change::Budget(name.clone(), one.clone()))));
        }
        PodHistory { lives: self.lives, namespaces: self.namespaces, others: self.others }
    }
}

impl PodLife {
    fn new(now: Moment, pod: &Pod, spec: &Arc<PodSpec>) -> Self {
        Self {
            spec: spec.clone(),
            owner: pod.owner.clone(),
            stays: Vec::with_capacity(1),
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

    fn update(&mut self, at: Millis, pod: Pod, spec: &Arc<PodSpec>, nodes: &Nodes) {
        if self.ended_at.is_some() {
            return;
        }
        if self.placed_at.is_none() {
            self.placed_at = pod.node.is_some().then_some(at);
            self.host = pod.node;
            self.stays.clear();
        }

        let eviction = as_simulated(pod.eviction);
        let is_as_before = |last: &Stay| last.spec.requests == spec.requests && last.eviction == eviction;
        if !self.stays.last().is_some_and(|last| pod.terminating || is_as_before(last)) {
            let node = self.host.as_ref().and_then(|host| nodes.present.get(host)).copied();
            self.stays.push(Stay { from: at, node, spec: spec.clone(), eviction });
        }

        if pod.terminating { self.end(at, nodes) } else { self.merge(spec) }
    }

    fn follow_node(&mut self, at: Millis, nodes: &Nodes) {
        if let Some(host) = self.host.as_ref().filter(|host| nodes.changed.contains(*host))
            && let Some(last) = self.stays.last().filter(|_| self.ended_at.is_none())
        {
            let node = nodes.present.get(host).copied();
            self.stays.push(Stay {
                from: at,
                node,
                spec: last.spec.clone(),
                eviction: last.eviction.clone(),
            });
        }
    }

    fn merge(&mut self, spec: &Arc<PodSpec>) {
        if self.spec == *spec {
            return;
        }
        // A spec has only the labels that selectors ask for at the moment.
        let mut merged = PodSpec::clone(spec);
        for (key, value) in self.spec.labels.iter().filter(|(key, _)| !spec.labels.contains_key(*key)) {
            merged.labels.insert(key.clone(), value.clone());
        }
        self.spec = if merged == **spec { spec.clone() } else { Arc::new(merged) };
    }

    fn end(&mut self, at: Millis, nodes: &Nodes) {
        if self.ended_at.is_some() {
            return;
        }
        self.ended_at = Some(at);
        let Some(node) = self.last_node().map(|node| &nodes.lives[node]) else { return };
        self.displaced_by = match node.hold {
            Some(Hold::Cordoned | Hold::NotReady) => Some(Remover::Other),
            _ if node.leaving_since.is_some() => Some(Remover::Autoscaler),
            _ => node.to.map(|_| Remover::Other),
        };
    }

    fn leave(&mut self, at: Millis, nodes: &mut Nodes) {
        self.end(at, nodes);
        self.gone_at = Some(at);
        if let Some(node) = self.last_node() {
            nodes.lives[node].emptied_at = at;
        }
    }

    fn could_replace(&self, other: &Self) -> bool {
        !self.is_successor
            && self.spec.requests == other.spec.requests
            && self.spec.volumes == other.spec.volumes
    }
}

/// Finds the pod that its controller made in place of each one that left a node which was being removed.
fn link_successors(lives: &mut [PodLife]) {
    let mut by_owner: BTreeMap<Arc<str>, Vec<usize>> = BTreeMap::new();
    for (place, pod) in lives.iter().enumerate() {
        if let Some(owner) = &pod.owner {
            by_owner.entry(owner.uid.clone()).or_default().push(place);
        }
    }

    for siblings in by_owner.values() {
        let mut displaced: Vec<usize> =
            siblings.iter().copied().filter(|&pod| lives[pod].displaced_by.is_some()).collect();
        displaced.sort_by_key(|&pod| lives[pod].ended_at);
        for pod in displaced {
            let Some(successor) = find_successor(lives, siblings, pod) else { continue };
            lives[pod].successor = Some(successor);
            lives[successor].is_successor = true;
        }
    }
}

fn find_successor(lives: &[PodLife], siblings: &[usize], place: usize) -> Option<usize> {
    let pod = &lives[place];
    let earliest = between(SUCCESSOR_EARLY, pod.ended_at?);
    let latest = Millis(pod.gone_at.unwrap_or(Millis::NEVER).0 + SUCCESSOR_LATE.0);

    let first = siblings.partition_point(|&other| other <= place || lives[other].created_at < earliest);
    let mut in_time =
        siblings[first..].iter().copied().take_while(|&other| lives[other].created_at <= latest);
    in_time.find(|&other| !lives[other].is_initial && lives[other].could_replace(pod))
}

/// Drops the marks of drains in progress. Simulated Ray workers cannot be asked to leave, so busy ones are protected.
fn as_simulated(eviction: Eviction) -> Eviction {
    let is_busy = eviction.worker.is_some_and(|worker| worker.is_busy);
    Eviction {
        worker: None,
        safe: eviction.safe.or(is_busy.then_some(false)),
        is_exempt_from_budget: false,
        surge: eviction.surge.map(|_| Surge::Possible),
        ..eviction
    }
}

/// The versions of a budget, without the dips that evictions and rollouts of the time caused.
fn settled(versions: &[(Millis, Option<Budget>)]) -> impl Iterator<Item = &(Millis, Option<Budget>)> {
    let ends = versions.iter().skip(1).map(|(at, _)| *at).chain([Millis::NEVER]);
    let mut kept: Option<&Budget> = None;
    versions.iter().zip(ends).filter_map(move |(version, until)| {
        let (at, budget) = version;
        let is_brief = between(*at, until) < BUDGET_SETTLES;
        let is_dip = |(new, old): (&Budget, &Budget)| new == old || is_brief && new.allowed < old.allowed;
        if budget.as_ref().zip(kept).is_some_and(is_dip) {
            return None;
        }
        kept = budget.as_ref();
        Some(version)
    })
}
