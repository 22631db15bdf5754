//! Infers the tasks of a Ray cluster from a recording, which shows only what is pending, which placement groups run,
//! and how much of each node is in use.
//!
//! Work that is no longer pending has started. If the resources in use do not cover all running tasks of a shape, the
//! oldest of them have ended. Resources that no such task explains are split into tasks of known shapes, or else into
//! tasks of one GPU or one CPU each.
//!
//! A [`Frame`] has the changes since the previous observation, and a [`Shape`] is the resources and label selectors of
//! one task. A [`Gang`] is a placement group.

use super::history::FrameTime;
use super::nodes::NodeTracker;
use super::timing::time_between;
use crate::ray::WorkKind;
use ostler_model::{Demand, ExplicitRequest, Gang, GangId, Millis, NodeId, Quantity, Resources, Shape};
use ostler_wire::changes::{Delta, Frame};
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// The most pending tasks of one shape that are tracked.
const TASKS_MAX: u64 = 100_000;
/// Beyond this many shapes, those without tasks are forgotten.
const SHAPES_MAX: usize = 100;
/// The assumed run time of work that started and ended between two observations.
const UNOBSERVED_RUN_TIME: Millis = Millis::secs(1);
/// An amount of a resource up to this is a rounding error.
const ROUNDING_ERROR: Quantity = Quantity::ten_thousandths(50);

/// Equal pieces of Ray work that arrived together: tasks, a placement group, or a call of `request_resources`.
#[derive(Debug, Clone)]
pub(super) struct RecordedWork {
    pub(super) kind: WorkKind,
    pub(super) count: u64,
    pub(super) arrived_at: Millis,
    /// `None` if the work was still pending at the end.
    pub(super) started_at: Option<Millis>,
    /// How long the work ran within the recording. `None` if it never started.
    pub(super) run_time: Option<Millis>,
    /// Whether the work outlived the recording.
    pub(super) outlives_recording: bool,
    /// Whether the shape is a guess, because the work was never observed as pending.
    pub(super) is_guessed: bool,
}

/// The demand of a recorded Ray cluster.
#[derive(Debug, Default)]
pub(super) struct TaskHistory {
    /// All recorded work, in order of arrival.
    pub(super) requests: Vec<RecordedWork>,
    /// For each time that work became pending, how long it took until the first new node appeared.
    pub(super) lead_times: Vec<Millis>,
    /// Whether a placement group had bundles of different shapes, and so had to be split.
    pub(super) has_mixed_gangs: bool,
}

impl TaskHistory {
    /// The share of all run time whose shape is a guess, in percent.
    pub(super) fn guessed_percent(&self) -> u64 {
        let work =
            self.requests.iter().filter(|request| !matches!(request.kind, WorkKind::RequestResources { .. }));
        let time = |request: &RecordedWork| {
            u128::from(request.count) * u128::from(request.run_time.unwrap_or_default().0)
        };
        let all: u128 = work.clone().map(time).sum();
        let guessed: u128 = work.filter(|request| request.is_guessed).map(time).sum();
        (guessed * 100).checked_div(all).unwrap_or(0) as u64
    }
}

/// Tasks of one shape that have arrived together, and have not ended yet.
#[derive(Debug, Clone, Copy)]
struct Batch {
    count: u64,
    arrived_at: Millis,
    started_at: Option<Millis>,
    is_guessed: bool,
}

/// The time up to which a piece of work was tracked.
#[derive(Debug, Clone, Copy)]
enum WorkEnd {
    /// The work ended at this time.
    Finished(Millis),
    /// The recording ended at this time, while the work was still pending or running.
    Unfinished(Millis),
}

/// Batches of one shape, the oldest first.
#[derive(Debug, Default)]
struct BatchQueue(VecDeque<Batch>);

impl BatchQueue {
    /// The number of tasks in all batches.
    fn count(&self) -> u64 {
        self.0.iter().map(|batch| batch.count).sum()
    }

    fn push(&mut self, batch: Batch) {
        if batch.count > 0 {
            self.0.push_back(batch);
        }
    }

    /// Removes the `count` oldest tasks, and splits a batch if need be.
    fn take_oldest(&mut self, mut count: u64) -> Vec<Batch> {
        let mut taken = Vec::new();
        while count > 0
            && let Some(oldest) = self.0.front_mut()
        {
            let part = oldest.count.min(count);
            taken.push(Batch { count: part, ..*oldest });
            oldest.count -= part;
            count -= part;
            if oldest.count == 0 {
                self.0.pop_front();
            }
        }
        taken
    }
}

/// The pending and the running tasks of one shape.
#[derive(Debug, Default)]
struct ShapeTasks {
    waiting: BatchQueue,
    running: BatchQueue,
    /// Whether Ray has ever reported this shape as pending. If not, the shape is a guess.
    has_waited: bool,
}

/// Builds a [`TaskHistory`] frame by frame.
#[derive(Debug, Default)]
pub(super) struct TaskTracker {
    /// The resources in use on each node.
    used: BTreeMap<NodeId, Resources>,
    /// What Ray last reported as pending.
    demand: Demand,
    tasks: BTreeMap<Shape, ShapeTasks>,
    /// The pending and the running placement groups.
    gangs: BTreeMap<GangId, (Gang, Batch)>,
    /// The placement groups that the nodes last reported. Always empty in a recording of release 0.6.0.
    running_gangs: BTreeMap<GangId, Gang>,
    /// The calls of `request_resources` that are in force, each with the time at which it was made.
    explicit_requests: Vec<(ExplicitRequest, Millis)>,
    /// Since when work has been pending without a new node appearing.
    pending_since: Option<Millis>,
    /// The number of nodes that had ever existed at the previous frame.
    known_nodes: usize,
    history: TaskHistory,
}

impl TaskTracker {
    /// The number of entries so far, which measures the memory in use.
    pub(super) const fn len(&self) -> usize {
        self.history.requests.len()
    }

    /// Applies the changes of a frame. `nodes` must have read the same frame before.
    pub(super) fn read(&mut self, now: FrameTime, frame: Frame, nodes: &NodeTracker) {
        let has_new_node = self.known_nodes < nodes.entries.len();
        self.known_nodes = nodes.entries.len();
        if has_new_node && let Some(since) = self.pending_since.take() {
            self.history.lead_times.push(time_between(since, now.at));
        }
        if frame.used.is_empty() && frame.gangs.is_empty() && frame.demand.is_none() {
            return;
        }

        for node in frame.used.removed_keys(&self.used, frame.is_whole) {
            self.used.remove(&node);
        }
        self.used.extend(frame.used.set);
        if let Some(demand) = frame.demand {
            self.set_demand(now, demand);
        }
        self.read_running_gangs(now.at, frame.gangs, frame.is_whole);

        // Each step takes the resources that it can explain, and leaves the rest to the next.
        let mut unexplained =
            UsedResources(self.used.values().filter(|used| !used.0.is_empty()).cloned().collect());
        self.update_gangs(now.at, &mut unexplained);
        self.update_tasks(now.at, &mut unexplained);
        self.guess_tasks(now.at, unexplained);
        self.update_explicit_requests(now.at);
    }

    /// Stores what is pending, and begins to track its shapes and placement groups.
    fn set_demand(&mut self, now: FrameTime, demand: Demand) {
        let has_pending_work = |demand: &Demand| !demand.tasks.is_empty() || !demand.gangs.is_empty();
        if !has_pending_work(&demand) {
            self.pending_since = None;
        } else if !has_pending_work(&self.demand) && !now.is_first {
            self.pending_since = Some(now.at);
        }

        for task in &demand.tasks {
            self.tasks.entry(task.shape.clone()).or_default().has_waited = true;
        }
        for gang in &demand.gangs {
            let batch = Batch { count: 1, arrived_at: now.at, started_at: None, is_guessed: false };
            self.gangs.entry(gang.id.clone()).or_insert_with(|| (gang.clone(), batch));
        }
        self.demand = demand;
    }

    /// Ends the placement groups that the nodes no longer report, and begins to track those that were never pending.
    /// Guessed tasks cannot stand for such a group, because Ray chooses other nodes for tasks than for bundles.
    fn read_running_gangs(&mut self, at: Millis, changes: Delta<GangId, Gang>, is_whole: bool) {
        for id in changes.removed_keys(&self.running_gangs, is_whole) {
            self.running_gangs.remove(&id);
            // A group that has lost its nodes is pending again.
            let is_pending = self.demand.gangs.iter().any(|waiting| waiting.id == id);
            if !is_pending && let Some((gang, batch)) = self.gangs.remove(&id) {
                self.history.add_gang(&gang, batch, WorkEnd::Finished(at));
            }
        }

        for (id, running) in changes.set {
            let batch = Batch { count: 1, arrived_at: at, started_at: Some(at), is_guessed: false };
            let (gang, _) = self.gangs.entry(id.clone()).or_insert_with(|| (running.clone(), batch));
            // The nodes of one group do not report their bundles at the same moment.
            if bundle_count(&running) > bundle_count(gang) {
                gang.clone_from(&running);
            }
            self.running_gangs.insert(id, running);
        }
    }

    /// Starts the placement groups that are no longer pending, and ends those whose bundles are no longer in use.
    fn update_gangs(&mut self, at: Millis, unexplained: &mut UsedResources) {
        for (id, (gang, mut batch)) in std::mem::take(&mut self.gangs) {
            if self.demand.gangs.iter().any(|waiting| waiting.id == id) {
                self.gangs.insert(id, (gang, batch));
                continue;
            }

            batch.started_at.get_or_insert(at);
            if unexplained.take_gang(&gang) || self.running_gangs.contains_key(&id) {
                self.gangs.insert(id, (gang, batch));
            } else {
                self.history.add_gang(&gang, batch, WorkEnd::Finished(at));
            }
        }
    }

    /// Adds, starts and ends the tasks of the known shapes.
    fn update_tasks(&mut self, at: Millis, unexplained: &mut UsedResources) {
        for (shape, tasks) in largest_first(&mut self.tasks) {
            // If more tasks are pending than before, the difference has arrived. If fewer are, the oldest have started.
            let reports = self.demand.tasks.iter().filter(|task| task.shape == *shape);
            let pending = reports.fold(0_u64, |sum, task| sum.saturating_add(task.count)).min(TASKS_MAX);
            let pending_before = tasks.waiting.count();
            let count = pending.saturating_sub(pending_before);
            tasks.waiting.push(Batch { count, arrived_at: at, started_at: None, is_guessed: false });

            let was_running = !tasks.running.0.is_empty();
            for batch in tasks.waiting.take_oldest(pending_before.saturating_sub(pending)) {
                tasks.running.push(Batch { started_at: Some(at), ..batch });
            }

            // The running tasks that the resources in use do not cover have ended.
            let expected = tasks.running.count();
            let found = unexplained.take(&shape.resources, expected);
            for batch in tasks.running.take_oldest(expected - found) {
                // Tasks that left the queue in this frame and are already gone ran between two observations. If other
                // tasks of the shape were observed running, their run times already cover the resources that were in
                // use, so adding these would count that time twice.
                let is_covered = batch.started_at == Some(at) && (was_running || found > 0);
                if !is_covered {
                    self.history.add(WorkKind::Task(shape.clone()), batch, WorkEnd::Finished(at));
                }
            }
        }

        // Shapes that were once pending are kept for later guesses, unless there are too many.
        let keeps_shapes = self.tasks.len() <= SHAPES_MAX;
        self.tasks.retain(|_, tasks| {
            let has_tasks = !tasks.waiting.0.is_empty() || !tasks.running.0.is_empty();
            has_tasks || (tasks.has_waited && keeps_shapes)
        });
    }

    /// Invents running tasks for the resources that nothing else explains. They started without ever being pending.
    fn guess_tasks(&mut self, at: Millis, mut unexplained: UsedResources) {
        let guess = |count| Batch { count, arrived_at: at, started_at: Some(at), is_guessed: true };
        let mut with_unexplained_gpus = Vec::new();
        for (shape, tasks) in largest_first(&mut self.tasks) {
            // The remaining shapes have no GPU. On a node with a GPU that no known shape explains, the CPUs in use are
            // likely to belong to the GPU's task, so set such nodes aside.
            if shape.resources.get("GPU").is_zero() {
                with_unexplained_gpus
                    .extend(unexplained.0.extract_if(.., |node| node.get("GPU") > ROUNDING_ERROR));
            }
            if tasks.has_waited && !requests_nothing(&shape.resources) {
                tasks.running.push(guess(unexplained.take(&shape.resources, TASKS_MAX)));
            }
        }

        for (resources, count) in
            unexplained.0.iter().chain(&with_unexplained_gpus).filter_map(split_into_tasks)
        {
            let shape = Shape { resources, selectors: Vec::new() };
            self.tasks.entry(shape).or_default().running.push(guess(count));
        }
    }

    /// Ends the calls of `request_resources` that Ray no longer reports, and notes new ones.
    fn update_explicit_requests(&mut self, at: Millis) {
        for (request, since) in self
            .explicit_requests
            .extract_if(.., |(request, _)| !self.demand.explicit_requests.contains(request))
        {
            self.history.add_explicit_request(&request, since, WorkEnd::Finished(at));
        }
        for request in &self.demand.explicit_requests {
            if self.explicit_requests.iter().all(|(known, _)| known != request) {
                self.explicit_requests.push((request.clone(), at));
            }
        }
    }

    /// Returns the history, with the work that is still pending or running at `end`.
    pub(super) fn finish(self, end: Millis) -> TaskHistory {
        let mut history = self.history;
        for (shape, tasks) in self.tasks {
            for batch in tasks.running.0.into_iter().chain(tasks.waiting.0) {
                history.add(WorkKind::Task(shape.clone()), batch, WorkEnd::Unfinished(end));
            }
        }
        for (gang, batch) in self.gangs.into_values() {
            history.add_gang(&gang, batch, WorkEnd::Unfinished(end));
        }
        for (request, since) in self.explicit_requests {
            history.add_explicit_request(&request, since, WorkEnd::Unfinished(end));
        }
        history
            .requests
            .sort_by_key(|request| (request.arrived_at, request.started_at.is_none(), request.started_at));
        history
    }
}

impl TaskHistory {
    /// Adds a batch of work that is no longer tracked.
    fn add(&mut self, kind: WorkKind, batch: Batch, end: WorkEnd) {
        let Batch { count, arrived_at, started_at, is_guessed } = batch;
        let (WorkEnd::Finished(end_at) | WorkEnd::Unfinished(end_at)) = end;
        let run_time =
            started_at.map(|at| if at < end_at { time_between(at, end_at) } else { UNOBSERVED_RUN_TIME });
        self.requests.push(RecordedWork {
            kind,
            count,
            arrived_at,
            started_at,
            run_time,
            outlives_recording: matches!(end, WorkEnd::Unfinished(_)),
            is_guessed,
        });
    }

    /// Adds a placement group. A simulated group has equal bundles, so this adds one group for each shape.
    fn add_gang(&mut self, gang: &Gang, batch: Batch, end: WorkEnd) {
        let mut parts: BTreeMap<&Shape, u64> = BTreeMap::new();
        for bundle in &gang.bundles {
            let count = parts.entry(&bundle.shape).or_default();
            *count = count.saturating_add(bundle.count).min(TASKS_MAX);
        }

        self.has_mixed_gangs |= parts.len() > 1;
        for (shape, count) in parts {
            self.add(
                WorkKind::PlacementGroup { strategy: gang.strategy, shape: shape.clone(), count },
                batch,
                end,
            );
        }
    }

    /// Adds a call of `request_resources` that was in force from `since` to `end`.
    fn add_explicit_request(&mut self, request: &ExplicitRequest, since: Millis, end: WorkEnd) {
        let batch = Batch { count: 1, arrived_at: since, started_at: Some(since), is_guessed: false };
        for task in &request.tasks {
            self.add(WorkKind::RequestResources { shape: task.shape.clone(), count: task.count }, batch, end);
        }
    }
}

/// The resources that are in use on each node.
#[derive(Debug, Clone)]
struct UsedResources(Vec<Resources>);

impl UsedResources {
    /// Subtracts up to `max` tasks of this shape, and returns how many there were. Tasks without resources are never
    /// found.
    fn take(&mut self, shape: &Resources, max: u64) -> u64 {
        let requested = || shape.iter().filter(|(_, amount)| *amount > Quantity::ZERO);
        let mut taken = 0;
        for node in &mut self.0 {
            if taken == max {
                break;
            }
            // The scarcest resource decides: 8 CPUs and 1 GPU in use explain one task of 2 CPUs and 1 GPU.
            let count_per_resource = requested()
                .map(|(name, amount)| node.get(name).as_ten_thousandths() / amount.as_ten_thousandths());
            let on_node = u64::try_from(count_per_resource.min().unwrap_or(0)).unwrap_or(0);
            let count = on_node.min(max - taken);
            if count == 0 {
                continue;
            }

            for (name, amount) in requested() {
                let left = node.get(name).saturating_sub(amount.times(count));
                node.0.insert(name.clone(), left);
            }
            taken += count;
        }
        taken
    }

    /// Subtracts all bundles of a placement group, or nothing. Returns whether they were all there.
    fn take_gang(&mut self, gang: &Gang) -> bool {
        let mut rest = self.clone();
        for bundle in &gang.bundles {
            if rest.take(&bundle.shape.resources, bundle.count) != bundle.count {
                return false;
            }
        }
        *self = rest;
        true
    }
}

fn bundle_count(gang: &Gang) -> u64 {
    gang.bundles.iter().fold(0, |sum, bundle| sum.saturating_add(bundle.count))
}

fn requests_nothing(shape: &Resources) -> bool {
    shape.iter().all(|(_, amount)| amount <= Quantity::ZERO)
}

/// Sorts the shapes from large to small: by GPUs, then by the number of different resources, then by CPUs. Small shapes
/// would otherwise explain the resources that large ones use.
fn largest_first(tasks: &mut BTreeMap<Shape, ShapeTasks>) -> Vec<(&Shape, &mut ShapeTasks)> {
    let mut all: Vec<_> = tasks.iter_mut().collect();
    all.sort_by_key(|(shape, _)| {
        let resources = &shape.resources;
        Reverse((resources.get("GPU"), resources.0.len(), resources.get("CPU")))
    });
    all
}

/// Divides the resources in use on a node evenly: one task for each GPU, or else for each CPU. Returns their shape and
/// their number, or `None` if only rounding errors are left. For example, 2 GPUs and 8 CPUs become two tasks of 1 GPU
/// and 4 CPUs. Less than one GPU and one CPU become a single task.
fn split_into_tasks(used: &Resources) -> Option<(Resources, u64)> {
    let whole = |name: &str| used.get(name).as_ten_thousandths() / Quantity::ONE.as_ten_thousandths();
    let count =
        [whole("GPU"), whole("CPU")].into_iter().find(|&count| count > 0).unwrap_or(1).min(TASKS_MAX.into());

    let share = |amount: Quantity| Quantity::ten_thousandths(amount.as_ten_thousandths() / count);
    let shares = used.iter().map(|(name, amount)| (name.clone(), share(amount)));
    let shape: Resources = shares.filter(|(_, amount)| *amount > ROUNDING_ERROR).collect();
    (!shape.0.is_empty()).then_some((shape, count as u64))
}
