//! The [`History`] of a workload (a Ray, Kubernetes or Polars cluster): everything that a recording shows of it. A
//! recording is a sequence of [`Frame`]s, each with the changes since the previous observation. A *planning pass* is a
//! [`Snapshot`] of the planner's input, which a running Ostler can record too.
//!
//! Gaps in the recording are cut out. Every `Millis` in a history is the recorded time since the first frame.

use super::events::{self, QueryTracker};
use super::nodes::{NodeTracker, RecordedNode};
use super::pods::{PodHistory, PodTracker};
use super::tasks::{TaskHistory, TaskTracker};
use super::timing::NodeTiming;
use ostler_config::scenario::Event;
use ostler_engine::WorkloadSetup;
use ostler_model::kube::{KubeNode, PodSpec};
use ostler_model::{Millis, Offering, OfferingId, Policy, Timestamp, WorkloadId};
use ostler_planner::Snapshot;
use ostler_wire::changes::{Conversion, Differ, Frame, Kind};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// Frames beyond this much recorded time are ignored.
const LENGTH_MAX: Millis = Millis::secs(366 * 24 * 3600);
/// A recording of a single planning pass has no length, so its state is assumed to last this long.
const SINGLE_PASS_LENGTH: Millis = Millis::secs(600);
/// The most nodes, pods and batches of tasks that a history holds. Each takes a few hundred bytes.
const ENTRIES_MAX: usize = 5_000_000;

/// The nodes and the demand of one workload over time.
#[derive(Debug)]
pub struct History {
    pub workload: WorkloadId,
    pub kind: Kind,
    /// The time of the first frame.
    pub start: Timestamp,
    /// The time of the last frame that is used.
    pub end: Timestamp,
    /// The time from `start` to `end`, without the gaps.
    pub length: Millis,
    pub gaps: Vec<Gap>,
    /// Whether later frames were ignored, because the recording is too long or too large.
    pub is_shortened: bool,
    /// Whether the history was built from recorded planning passes, and so lacks whatever changed no plan.
    pub(super) is_sparse: bool,
    /// The last configuration of the Ostler that made the recording. `None` if `ostler record` made it.
    pub setup: Option<WorkloadSetup>,
    /// The last configuration of the autoscaler that ran, converted into Ostler's, if it was recorded.
    pub conversion: Option<Conversion>,
    pub(super) nodes: Vec<RecordedNode>,
    /// The number of nodes whose machine was ever stopped.
    pub(super) stopped_nodes: usize,
    pub(super) timing: NodeTiming,
    pub(super) pods: PodHistory,
    pub(super) tasks: TaskHistory,
    /// The queries of a Polars cluster and the recorded faults, as scenario events in order of time.
    pub(super) events: Vec<(Millis, Event)>,
}

/// A period in which nothing was recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Gap {
    pub from: Timestamp,
    pub to: Timestamp,
    /// The recorded time before the gap.
    pub after: Millis,
}

impl History {
    /// Builds a history from the recorded planning passes of one workload, which must be in order of time. `None` if
    /// none of them observed the workload.
    pub fn from_passes(passes: &[&Snapshot]) -> Option<Self> {
        let first = passes.first()?;
        let mut builder = HistoryBuilder::new(first.workload.clone(), Kind::from_policy(&first.policy));
        let mut differ = Differ::default();
        for frame in passes.iter().filter_map(|pass| differ.diff_snapshot(pass)) {
            builder.add(frame);
        }
        if builder.length == Millis(0) {
            builder.add(Frame::unchanged(builder.last_at()? + SINGLE_PASS_LENGTH));
        }

        let mut history = Self { is_sparse: true, ..builder.finish()? };
        history.learn_from(passes);
        Some(history)
    }

    /// Adds what only Ostler's own planning passes show: how long its launches took, and which faults occurred.
    pub fn learn_from(&mut self, passes: &[&Snapshot]) {
        self.timing.learn_from(passes);
        let passes: Vec<&Snapshot> =
            passes.iter().copied().filter(|pass| (self.start..=self.end).contains(&pass.now)).collect();
        for (at, event) in events::recorded_faults(&passes) {
            self.events.push((self.recorded_time(at), event));
        }
        self.events.sort_by_key(|(at, _)| *at);
    }

    /// Each Kubernetes node that ever existed.
    pub fn kube_nodes(&self) -> impl Iterator<Item = &KubeNode> {
        self.nodes.iter().filter_map(RecordedNode::kube)
    }

    /// The spec of each pod that ever existed.
    pub fn pod_specs(&self) -> impl Iterator<Item = &PodSpec> + Clone {
        self.pods.entries.iter().map(|pod| &*pod.spec)
    }

    /// Converts a wall-clock time to recorded time. The inverse of [`wall_clock_time`].
    fn recorded_time(&self, at: Timestamp) -> Millis {
        match self.gaps.iter().rfind(|gap| gap.from <= at) {
            Some(gap) => Millis(gap.after.0 + at.since(gap.to).0),
            None => at.since(self.start),
        }
    }
}

/// The wall-clock time at which `recorded` time had been recorded since `start`.
pub fn wall_clock_time(start: Timestamp, gaps: &[Gap], recorded: Millis) -> Timestamp {
    match gaps.iter().rfind(|gap| gap.after < recorded) {
        Some(gap) => gap.to + Millis(recorded.0 - gap.after.0),
        None => start + recorded,
    }
}

/// Builds a [`History`] frame by frame. It keeps no frames, so a long recording needs little memory.
#[derive(Debug)]
pub struct HistoryBuilder {
    workload: WorkloadId,
    kind: Kind,
    /// The times of the first frame and of the latest. `None` before the first.
    span: Option<(Timestamp, Timestamp)>,
    length: Millis,
    gaps: Vec<Gap>,
    is_shortened: bool,
    settings: RecordedSettings,
    conversion: Option<Conversion>,
    nodes: NodeTracker,
    pods: PodTracker,
    tasks: TaskTracker,
    queries: QueryTracker,
}

/// The time of a frame in its history.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameTime {
    pub(super) at: Millis,
    /// Whether this is the first frame. Whatever that shows existed before the recording began.
    pub(super) is_first: bool,
}

impl HistoryBuilder {
    pub fn new(workload: WorkloadId, kind: Kind) -> Self {
        Self {
            workload,
            kind,
            span: None,
            length: Millis(0),
            gaps: Vec::new(),
            is_shortened: false,
            settings: RecordedSettings::default(),
            conversion: None,
            nodes: NodeTracker::default(),
            pods: PodTracker::default(),
            tasks: TaskTracker::default(),
            queries: QueryTracker::default(),
        }
    }

    /// The time of the latest frame. `None` before the first.
    pub fn last_at(&self) -> Option<Timestamp> {
        self.span.map(|(_, last)| last)
    }

    pub const fn kind(&self) -> Kind {
        self.kind
    }

    /// Adds the next frame. Frames must come in order of time.
    pub fn add(&mut self, mut frame: Frame) {
        let Some(now) = self.advance(&frame) else { return };
        self.settings.read(&frame);
        if let Some(conversion) = frame.conversion.take() {
            self.conversion = Some(conversion);
        }
        self.nodes.read(now, &frame);
        match self.kind {
            Kind::Kubernetes => self.pods.read(now, frame, &mut self.nodes),
            Kind::Ray => self.tasks.read(now, frame, &self.nodes),
            Kind::Polars => self.queries.read(now.at, &frame),
        }
    }

    /// Moves the recorded time on to the frame. `None` if the history is full, and the frame must be ignored.
    fn advance(&mut self, frame: &Frame) -> Option<FrameTime> {
        let Some((first, last)) = self.span else {
            self.span = Some((frame.at, frame.at));
            return Some(FrameTime { at: Millis(0), is_first: true });
        };

        let passed = if frame.after_gap { Millis(0) } else { frame.at.since(last) };
        let entries = self.nodes.entries.len() + self.pods.len() + self.tasks.len() + self.gaps.len();
        let is_too_long = self.length.0.saturating_add(passed.0) > LENGTH_MAX.0;
        self.is_shortened |= is_too_long || entries > ENTRIES_MAX;
        if self.is_shortened {
            return None;
        }

        if frame.after_gap {
            self.gaps.push(Gap { from: last, to: frame.at, after: self.length });
        }
        self.length.0 += passed.0;
        self.span = Some((first, frame.at));
        Some(FrameTime { at: self.length, is_first: false })
    }

    /// The finished history. `None` if there was no frame.
    pub fn finish(self) -> Option<History> {
        let (start, end) = self.span?;
        let pods = self.pods.finish();
        let tasks = self.tasks.finish(self.length);
        let lead_times = if self.kind == Kind::Ray {
            tasks.lead_times.clone()
        } else {
            pods.lead_times(&self.nodes.entries)
        };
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
            timing: NodeTiming::from_nodes(self.kind, &self.nodes.entries, lead_times),
            stopped_nodes: self.nodes.stopped.len(),
            nodes: self.nodes.finish(self.length),
            pods,
            tasks,
            events: self.queries.finish(self.length),
        })
    }
}

/// Collects the configuration of the Ostler that made the recording.
#[derive(Debug, Default)]
struct RecordedSettings {
    policy: Option<Policy>,
    /// Every offering (kind of machine of a pool) that a frame has named, in the order of first appearance. The planner
    /// breaks ties by that order.
    offerings: Vec<Offering>,
    /// The index of each offering in `offerings`.
    indices: BTreeMap<OfferingId, usize>,
    /// The offerings of the latest frame. This is a map only because `removed_keys` takes one.
    current: BTreeMap<OfferingId, ()>,
    /// The offerings whose minimum a schedule has set in every frame so far. Their configured minimum is not known.
    always_scheduled: BTreeSet<OfferingId>,
}

impl RecordedSettings {
    /// Applies the frame's changes to the policy and the offerings. A full frame (`is_whole`) has the complete state.
    fn read(&mut self, frame: &Frame) {
        // `ostler record`, which has no configuration, may continue the files of a running Ostler. Its full frames must
        // not erase the configuration that is known.
        if frame.is_whole && frame.policy.is_none() {
            return;
        }
        if let Some(policy) = &frame.policy {
            self.policy = Some(policy.clone());
        }

        for id in frame.pools.removed_keys(&self.current, frame.is_whole) {
            self.current.remove(&id);
        }
        for (id, offering) in &frame.pools.set {
            self.current.insert(id.clone(), ());
            let index = *self.indices.entry(id.clone()).or_insert(self.offerings.len());
            let mut offering = offering.clone();

            // During a schedule, a frame shows only the raised minimum. Keep the configured one if it is known.
            let is_raised =
                self.policy.as_ref().is_some_and(|policy| has_scheduled_min(policy, &offering, frame.at));
            match self.offerings.get_mut(index) {
                Some(known) => {
                    if is_raised {
                        offering.min = known.min;
                        offering.pool_mut().min = known.pool.min;
                    }
                    *known = offering;
                }
                None => {
                    if is_raised {
                        self.always_scheduled.insert(id.clone());
                    }
                    self.offerings.push(offering);
                }
            }
        }

        if let Some(policy) = &self.policy {
            self.always_scheduled
                .retain(|id| policy.scheduled_min(&self.offerings[self.indices[id]], frame.at).is_some());
        }
    }

    /// The last configuration. `None` if no frame had one.
    fn finish(mut self, workload: &WorkloadId) -> Option<WorkloadSetup> {
        // Where the configured minimum was never visible, assume the default.
        for id in &self.always_scheduled {
            let offering = &mut self.offerings[self.indices[id]];
            offering.min = 0;
            offering.pool_mut().min = 0;
        }

        // A pool with `requirements` has an offering for each matching instance type of the catalogue, but a planning
        // pass shows only those that it needs. So the offerings of earlier passes still belong to their pool, unless
        // the whole pool is gone.
        let current = self.offerings.iter().filter(|offering| self.current.contains_key(&offering.id));
        let current_pools: BTreeSet<&str> = current.map(|offering| offering.pool.name.as_str()).collect();
        let is_configured = |offering: &&Offering| {
            self.current.contains_key(&offering.id)
                || (offering.is_from_catalogue() && current_pools.contains(offering.pool.name.as_str()))
        };
        let offerings = self.offerings.iter().filter(is_configured).cloned().collect();
        Some(WorkloadSetup {
            workload: workload.clone(),
            policy: self.policy?,
            offerings,
            sources: Default::default(),
        })
    }
}

/// Whether the offering's minimum is the one that a schedule sets at this time.
fn has_scheduled_min(policy: &Policy, offering: &Offering, at: Timestamp) -> bool {
    let min = offering.min.max(offering.pool.min);
    let max = offering.pool.max.unwrap_or(offering.max);
    // A scheduled minimum is capped at the maximum: a schedule of 10 in a pool of at most 8 shows as 8.
    policy.scheduled_min(offering, at).is_some_and(|scheduled| min == scheduled.min.min(max))
}
