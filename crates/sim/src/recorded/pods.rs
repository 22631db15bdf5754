//! What was asked of a Kubernetes cluster, apart from what its autoscaler did.
//!
//! A pod that was evicted and the pod that took its place are one *seat*, so evictions add no demand. A pod that runs to
//! completion keeps its run time, but not its wait.

use super::boots::{between, median};
use super::history::Moment;
use super::nodes::{NodeLife, Nodes};
use ostler_model::kube::{Budget, Eviction, Owner, Pod, PodSpec};
use ostler_model::{Labels, Millis};
use ostler_wire::changes::Frame;
use std::collections::BTreeMap;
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
    spec: Arc<PodSpec>,
    owner: Option<Arc<Owner>>,
    eviction: Eviction,
    runs_to_completion: bool,
    /// It had a node when the recording began.
    pub(super) was_running: bool,
    is_initial: bool,
    pub(super) created_at: Millis,
    pub(super) placed_at: Option<Millis>,
    /// By place among the nodes.
    pub(super) node: Option<usize>,
    /// When it was deleted, or completed.
    pub(super) ended_at: Option<Millis>,
    gone_at: Option<Millis>,
    /// Its node was being removed when it ended.
    was_displaced: bool,
    /// The pod that took its place after an eviction.
    pub(super) successor: Option<usize>,
    is_successor: bool,
}

/// Equal pods of one controller.
#[derive(Debug)]
pub(super) struct RecordedApp {
    pub(super) spec: Arc<PodSpec>,
    pub(super) owner: Option<Arc<Owner>>,
    pub(super) eviction: Eviction,
    /// Its pods end when they have run for their time, and not at a certain moment.
    pub(super) completes: bool,
    /// How long its pods took to stop.
    pub(super) grace_period: Millis,
}

/// A change of what is asked for. Apps are known by their place in [`PodHistory::apps`].
#[derive(Debug, Clone)]
pub(super) enum Change {
    /// One more pod. `node` is where it was when the recording began.
    Arrive {
        app: usize,
        runs: Millis,
        node: Option<usize>,
    },
    /// One fewer.
    Leave {
        app: usize,
    },
    Daemons(Vec<(Arc<str>, PodSpec)>),
    Headroom(Vec<(PodSpec, u32)>),
    /// `allowed` is how many of its pods may be unavailable. `None`: it was deleted.
    Budget(String, Option<Budget>),
}

#[derive(Debug)]
struct Seat {
    app: usize,
    /// Its first pod and its last.
    first: usize,
    last: usize,
}

#[derive(Debug)]
pub(super) struct PodHistory {
    pub(super) lives: Vec<PodLife>,
    pub(super) apps: Vec<RecordedApp>,
    pub(super) namespaces: BTreeMap<Arc<str>, Labels>,
    pub(super) has_static_pods: bool,
    seats: Vec<Seat>,
    others: Vec<(Millis, Change)>,
}

impl PodLife {
    /// Pods that ran on a node that does not count are left out with it.
    pub(super) fn counts(&self, counted: &[bool]) -> bool {
        self.placed_at.is_none() || self.node.is_some_and(|node| counted[node])
    }
}

impl PodHistory {
    /// All changes in order of time. `counted` says for each node whether it counts.
    pub(super) fn script(&self, counted: &[bool]) -> Vec<(Millis, Change)> {
        let mut script = self.others.clone();
        for &Seat { app, first, last } in &self.seats {
            let first = &self.lives[first];
            let last = &self.lives[last];
            if !last.counts(counted) {
                continue;
            }

            let runs =
                last.placed_at.zip(last.ended_at).map_or(Millis::NEVER, |(from, to)| between(from, to));
            let node = first.node.filter(|&node| first.was_running && counted[node]);
            script.push((first.created_at, Change::Arrive { app, runs, node }));
            if let Some(at) = last.ended_at {
                script.push((at, Change::Leave { app }));
            }
        }
        script.sort_by_key(|(at, _)| *at);
        script
    }

    /// For each new node that pods were waiting for, how long the first of them had waited when it appeared.
    pub(super) fn leads(&self, nodes: &[NodeLife]) -> Vec<Millis> {
        let mut leads: BTreeMap<usize, Millis> = BTreeMap::new();
        for pod in self.lives.iter().filter(|pod| !pod.is_initial) {
            let Some(node) = pod.node.filter(|&node| !nodes[node].is_initial) else { continue };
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
    has_static_pods: bool,
    daemons: Vec<(Arc<str>, PodSpec)>,
    headroom: Vec<(PodSpec, u32)>,
    /// Every version of each budget.
    budgets: BTreeMap<String, Vec<(Millis, Option<Budget>)>>,
    others: Vec<(Millis, Change)>,
}

impl PodReading {
    pub(super) const fn len(&self) -> usize {
        self.lives.len()
    }

    pub(super) fn read(&mut self, now: Moment, mut frame: Frame, nodes: &mut Nodes) {
        if frame.is_whole {
            self.specs.clear();
        }
        self.specs.extend(std::mem::take(&mut frame.specs).into_iter().map(Arc::new));

        for uid in frame.pods.gone_from(&self.present, frame.is_whole) {
            let Some(place) = self.present.remove(&uid) else { continue };
            self.lives[place].leave(now.at, nodes);
        }
        for (uid, pod) in std::mem::take(&mut frame.pods.set) {
            self.see(now, uid, pod, nodes);
        }
        self.read_others(now.at, frame);
    }

    fn see(&mut self, now: Moment, uid: Arc<str>, pod: Pod, nodes: &Nodes) {
        let Some(spec) = self.specs.get(pod.spec as usize) else { return };
        if pod.is_of_node() {
            self.has_static_pods |= pod.owner.as_ref().is_some_and(|owner| &*owner.kind == "Node");
            return;
        }

        if let Some(&place) = self.present.get(&uid) {
            self.lives[place].update(now.at, pod, spec, nodes);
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
        let spec = |number: u32| self.specs.get(number as usize).map(|spec| PodSpec::clone(spec));
        if let Some(daemons) = frame.daemons {
            let daemons: Vec<_> =
                daemons.into_iter().filter_map(|one| Some((one.name, spec(one.spec)?))).collect();
            if daemons != self.daemons {
                self.daemons.clone_from(&daemons);
                self.others.push((at, Change::Daemons(daemons)));
            }
        }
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
        let (apps, seats) = seats(&self.lives);
        for (name, versions) in &self.budgets {
            self.others
                .extend(settled(versions).map(|(at, one)| (*at, Change::Budget(name.clone(), one.clone()))));
        }
        let Self { lives, namespaces, has_static_pods, others, .. } = self;
        PodHistory { lives, apps, namespaces, has_static_pods, seats, others }
    }
}

impl PodLife {
    fn new(now: Moment, pod: &Pod, spec: &Arc<PodSpec>) -> Self {
        Self {
            spec: spec.clone(),
            owner: pod.owner.clone(),
            eviction: Eviction::default(),
            runs_to_completion: pod.runs_to_completion(),
            was_running: now.is_first && pod.node.is_some(),
            is_initial: now.is_first,
            created_at: now.at,
            placed_at: None,
            node: None,
            ended_at: None,
            gone_at: None,
            was_displaced: false,
            successor: None,
            is_successor: false,
        }
    }

    fn update(&mut self, at: Millis, pod: Pod, spec: &Arc<PodSpec>, nodes: &Nodes) {
        if let Some(node) = pod.node.as_ref().filter(|_| self.placed_at.is_none()) {
            self.placed_at = Some(at);
            self.node = nodes.present.get(node).copied();
        }
        if pod.terminating {
            self.end(at, nodes);
            return;
        }

        // Simulated Ray workers do not leave when they are asked, so they are ordinary pods of their RayCluster.
        self.eviction = Eviction { worker: None, is_exempt_from_budget: false, ..pod.eviction };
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
        let node = self.node.map(|node| &nodes.lives[node]);
        self.was_displaced = node.is_some_and(|node| node.leaving_since.is_some() || node.to.is_some());
    }

    fn leave(&mut self, at: Millis, nodes: &mut Nodes) {
        self.end(at, nodes);
        self.gone_at = Some(at);
        if let Some(node) = self.node {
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
            siblings.iter().copied().filter(|&pod| lives[pod].was_displaced).collect();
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

fn seats(lives: &[PodLife]) -> (Vec<RecordedApp>, Vec<Seat>) {
    let mut apps: Vec<RecordedApp> = Vec::new();
    let mut stop_times: Vec<Vec<Millis>> = Vec::new();
    // An eviction has no order, so the apps of one key are searched for it.
    let mut known: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    let mut seats = Vec::new();

    for first in (0..lives.len()).filter(|&pod| !lives[pod].is_successor) {
        let chain = || std::iter::successors(Some(first), |&pod| lives[pod].successor);
        let last = chain().last().unwrap_or(first);
        let pod = &lives[last];
        let completes = pod.runs_to_completion && pod.placed_at.is_some();

        let owner = pod.owner.as_ref().map(|owner| &owner.uid).ok_or(last);
        let alike = known.entry((owner, completes, &pod.spec)).or_default();
        let app = alike.iter().copied().find(|&app| apps[app].eviction == pod.eviction).unwrap_or(apps.len());
        if app == apps.len() {
            alike.push(app);
            stop_times.push(Vec::new());
            apps.push(RecordedApp {
                spec: pod.spec.clone(),
                owner: pod.owner.clone(),
                eviction: pod.eviction.clone(),
                completes,
                grace_period: Millis(0),
            });
        }

        stop_times[app]
            .extend(chain().filter_map(|pod| Some(between(lives[pod].ended_at?, lives[pod].gone_at?))));
        seats.push(Seat { app, first, last });
    }

    for (app, times) in apps.iter_mut().zip(stop_times) {
        app.grace_period = median(times).unwrap_or_default();
    }
    (apps, seats)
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
