//! What a recording shows, from its first frame to its last.
//!
//! Gaps are cut out. Every time in a history is a length of recorded time since the first frame.

use super::boots::Timing;
use super::events::{self, Queries};
use super::nodes::{NodeLife, Nodes};
use super::pods::{PodHistory, PodReading};
use super::tasks::{TaskHistory, TaskReading};
use ostler_config::scenario::Event;
use ostler_engine::Setup;
use ostler_model::kube::{KubeNode, PodSpec};
use ostler_model::{Millis, Offering, OfferingId, Policy, Timestamp, WorkloadId};
use ostler_planner::Snapshot;
use ostler_wire::changes::{Conversion, Differ, Frame, Kind};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A recording is played for at most this long.
const LENGTH_MAX: Millis = Millis::secs(366 * 24 * 3600);
/// One pass has no length, so its state is held for this long.
const LONE_PASS_LASTS: Millis = Millis::secs(600);
/// Nodes, pods and batches of tasks that are followed. Each takes a few hundred bytes.
const FOLLOWED_MAX: usize = 5_000_000;

/// One workload over time.
#[derive(Debug)]
pub struct History {
    pub workload: WorkloadId,
    pub kind: Kind,
    /// The time of the first frame.
    pub start: Timestamp,
    /// The time of the last frame that is used.
    pub end: Timestamp,
    /// The time between them, without the gaps.
    pub length: Millis,
    pub gaps: Vec<Gap>,
    /// Later frames are not used, because there were too many.
    pub is_shortened: bool,
    /// It was read from recorded passes, so it lacks whatever changed no plan.
    pub(super) is_sparse: bool,
    /// The last settings of the Ostler that recorded it, if one did.
    pub setup: Option<Setup>,
    /// The last settings of the autoscaler that ran, if they were recorded.
    pub conversion: Option<Conversion>,
    pub(super) nodes: Vec<NodeLife>,
    /// The number of nodes whose machine was ever stopped.
    pub(super) stopped_nodes: usize,
    pub(super) timing: Timing,
    pub(super) pods: PodHistory,
    pub(super) tasks: TaskHistory,
    /// The queries of a Polars cluster, and what went wrong.
    pub(super) events: Vec<(Millis, Event)>,
}

/// A time of which nothing is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Gap {
    pub from: Timestamp,
    pub to: Timestamp,
    /// How much had been recorded before it.
    pub after: Millis,
}

impl History {
    /// Reads recorded passes of one workload, which must be in order of time. `None` if none of them saw the workload.
    pub fn of_passes(passes: &[&Snapshot]) -> Option<Self> {
        let first = passes.first()?;
        let mut reading = Reading::new(first.workload.clone(), Kind::of(&first.policy));
        let mut differ = Differ::default();
        for frame in passes.iter().filter_map(|pass| differ.planned(pass)) {
            reading.add(frame);
        }
        if reading.length == Millis(0) {
            reading.add(Frame::at(reading.last_at()? + LONE_PASS_LASTS));
        }

        let mut history = Self { is_sparse: true, ..reading.finish()? };
        history.learn_from(passes);
        Some(history)
    }

    /// Adds what only Ostler's own passes show: how long its launches took, and what went wrong.
    pub fn learn_from(&mut self, passes: &[&Snapshot]) {
        self.timing.learn_from(passes);
        let passes: Vec<&Snapshot> =
            passes.iter().copied().filter(|pass| (self.start..=self.end).contains(&pass.now)).collect();
        for (at, event) in events::setbacks(&passes) {
            self.events.push((self.recorded_before(at), event));
        }
        self.events.sort_by_key(|(at, _)| *at);
    }

    /// Each Kubernetes node that ever existed.
    pub fn kube_nodes(&self) -> impl Iterator<Item = &KubeNode> {
        self.nodes.iter().filter_map(NodeLife::kube)
    }

    /// The spec of each pod that ever existed.
    pub fn pod_specs(&self) -> impl Iterator<Item = &PodSpec> + Clone {
        self.pods.lives.iter().map(|pod| &*pod.spec)
    }

    fn recorded_before(&self, at: Timestamp) -> Millis {
        match self.gaps.iter().rfind(|gap| gap.from <= at) {
            Some(gap) => Millis(gap.after.0 + at.since(gap.to).0),
            None => at.since(self.start),
        }
    }
}

/// The time at which so much had been recorded since `start`.
pub fn time_after(start: Timestamp, gaps: &[Gap], recorded: Millis) -> Timestamp {
    match gaps.iter().rfind(|gap| gap.after < recorded) {
        Some(gap) => gap.to + Millis(recorded.0 - gap.after.0),
        None => start + recorded,
    }
}

/// A history in the making. It keeps no frames, so a long recording needs little memory.
#[derive(Debug)]
pub struct Reading {
    workload: WorkloadId,
    kind: Kind,
    /// The times of the first frame and of the last.
    span: Option<(Timestamp, Timestamp)>,
    length: Millis,
    gaps: Vec<Gap>,
    is_shortened: bool,
    settings: Settings,
    conversion: Option<Conversion>,
    nodes: Nodes,
    pods: PodReading,
    tasks: TaskReading,
    queries: Queries,
}

/// The time of a frame in its history.
#[derive(Debug, Clone, Copy)]
pub(super) struct Moment {
    pub(super) at: Millis,
    /// What the first frame shows was there already.
    pub(super) is_first: bool,
}

impl Reading {
    pub fn new(workload: WorkloadId, kind: Kind) -> Self {
        Self {
            workload,
            kind,
            span: None,
            length: Millis(0),
            gaps: Vec::new(),
            is_shortened: false,
            settings: Settings::default(),
            conversion: None,
            nodes: Nodes::default(),
            pods: PodReading::default(),
            tasks: TaskReading::default(),
            queries: Queries::default(),
        }
    }

    /// The time of the last frame.
    pub fn last_at(&self) -> Option<Timestamp> {
        self.span.map(|(_, last)| last)
    }

    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Takes the next frame.
    pub fn add(&mut self, mut frame: Frame) {
        let Some(now) = self.advance(&frame) else { return };
        self.settings.read(&frame);
        self.conversion = frame.conversion.take().or(self.conversion.take());
        self.nodes.read(now, &frame);
        match self.kind {
            Kind::Kubernetes => self.pods.read(now, frame, &mut self.nodes),
            Kind::Ray => self.tasks.read(now, frame, &self.nodes),
            Kind::Polars => self.queries.read(now.at, &frame),
        }
    }

    fn advance(&mut self, frame: &Frame) -> Option<Moment> {
        let Some((first, last)) = self.span else {
            self.span = Some((frame.at, frame.at));
            return Some(Moment { at: Millis(0), is_first: true });
        };

        let passed = if frame.after_gap { Millis(0) } else { frame.at.since(last) };
        let followed = self.nodes.lives.len() + self.pods.len() + self.tasks.len() + self.gaps.len();
        self.is_shortened |= self.length.0.saturating_add(passed.0) > LENGTH_MAX.0 || followed > FOLLOWED_MAX;
        if self.is_shortened {
            return None;
        }

        if frame.after_gap {
            self.gaps.push(Gap { from: last, to: frame.at, after: self.length });
        }
        self.length.0 += passed.0;
        self.span = Some((first, frame.at));
        Some(Moment { at: self.length, is_first: false })
    }

    /// `None` if there was no frame.
    pub fn finish(self) -> Option<History> {
        let (start, end) = self.span?;
        let pods = self.pods.finish();
        let tasks = self.tasks.finish(self.length);
        let leads = if self.kind == Kind::Ray { tasks.leads.clone() } else { pods.leads(&self.nodes.lives) };
        Some(History {
            setup: self.settings.finish(&self.workload),
            conversion: self.conversion,
            workload: self.workload,
            kind: self.kind,
            start,
            end,
            length: self.length,
            gaps: self.gaps,
            is_shortened: self.is_shortened,
            is_sparse: false,
            timing: Timing::observed(self.kind, &self.nodes.lives, leads),
            stopped_nodes: self.nodes.stopped.len(),
            nodes: self.nodes.finish(self.length),
            pods,
            tasks,
            events: self.queries.finish(self.length),
        })
    }
}

/// The settings of the Ostler that recorded.
#[derive(Debug, Default)]
struct Settings {
    policy: Option<Policy>,
    /// Every pool that a frame has named, in the order in which they first were. That order decides ties.
    pools: Vec<Offering>,
    places: BTreeMap<OfferingId, usize>,
    /// The pools of the last frame.
    current: BTreeMap<OfferingId, ()>,
    /// The pools that a schedule has applied to in every frame so far. Their own minimum is not known.
    always_scheduled: BTreeSet<OfferingId>,
}

impl Settings {
    fn read(&mut self, frame: &Frame) {
        // A recorder without settings may continue the files of an Ostler.
        if frame.is_whole && frame.policy.is_none() {
            return;
        }
        if let Some(policy) = &frame.policy {
            self.policy = Some(policy.clone());
        }

        for id in frame.pools.gone_from(&self.current, frame.is_whole) {
            self.current.remove(&id);
        }
        for (id, pool) in &frame.pools.set {
            self.current.insert(id.clone(), ());
            let place = *self.places.entry(id.clone()).or_insert(self.pools.len());
            let mut pool = pool.clone();

            // A recorder that starts during a schedule sees only the raised minimum.
            let is_raised =
                self.policy.as_ref().is_some_and(|policy| has_scheduled_min(policy, &pool, frame.at));
            match self.pools.get_mut(place) {
                Some(known) => {
                    if is_raised {
                        pool.min = known.min;
                        pool.pool_mut().min = known.pool.min;
                    }
                    *known = pool;
                }
                None => {
                    if is_raised {
                        self.always_scheduled.insert(id.clone());
                    }
                    self.pools.push(pool);
                }
            }
        }

        if let Some(policy) = &self.policy {
            self.always_scheduled
                .retain(|id| policy.scheduled(&self.pools[self.places[id]], frame.at).is_some());
        }
    }

    /// A pass has only the offerings that are of use to it, so those of earlier passes still belong to their pool.
    fn finish(mut self, workload: &WorkloadId) -> Option<Setup> {
        for id in &self.always_scheduled {
            let offering = &mut self.pools[self.places[id]];
            offering.min = 0;
            offering.pool_mut().min = 0;
        }

        let current = self.pools.iter().filter(|offering| self.current.contains_key(&offering.id));
        let groups: BTreeSet<&str> = current.map(|offering| offering.pool.name.as_str()).collect();
        let is_configured = |offering: &&Offering| {
            self.current.contains_key(&offering.id)
                || offering.is_from_catalogue() && groups.contains(offering.pool.name.as_str())
        };
        let offerings = self.pools.iter().filter(is_configured).cloned().collect();
        Some(Setup { workload: workload.clone(), policy: self.policy?, offerings })
    }
}

/// Whether the offering's minimum is the one that a schedule sets at this time.
fn has_scheduled_min(policy: &Policy, offering: &Offering, at: Timestamp) -> bool {
    let min = offering.min.max(offering.pool.min);
    policy
        .scheduled(offering, at)
        .is_some_and(|entry| min == entry.min.min(offering.pool.max.unwrap_or(offering.max)))
}
