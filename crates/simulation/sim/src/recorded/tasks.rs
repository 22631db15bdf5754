//! What was asked of a Ray cluster. A recording shows what waits, and how much of each node is in use.
//!
//! What no longer waits has started. Where the use does not grow to match, the oldest tasks of that shape have ended. Use
//! that was never seen to wait is split into tasks of known shapes, or else of one GPU or CPU each.

use super::boots::between;
use super::history::Moment;
use super::nodes::Nodes;
use crate::ray::Kind;
use ostler_model::{Demand, Floor, Gang, GangId, Millis, NodeId, Quantity, Resources, Shape};
use ostler_wire::changes::Frame;
use std::cmp::Reverse;
use std::collections::{BTreeMap, VecDeque};

/// Tasks of one shape that are followed at a time.
const TASKS_MAX: u64 = 100_000;
/// Beyond this many, shapes without tasks are forgotten.
const SHAPES_MAX: usize = 100;
/// The run time of work that started and ended between two observations.
const UNSEEN: Millis = Millis::secs(1);
/// Less of a resource than this is left over from rounding.
const DUST: Quantity = Quantity::ten_thousandths(50);

/// Equal pieces of work that came together.
#[derive(Debug, Clone)]
pub(super) struct Request {
    pub(super) kind: Kind,
    pub(super) count: u64,
    pub(super) arrived_at: Millis,
    /// `None` if it still waited at the end.
    pub(super) started_at: Option<Millis>,
    /// How long it ran within the recording. `None` if it never started.
    pub(super) ran: Option<Millis>,
    /// It had not ended when the recording did.
    pub(super) is_open: bool,
    /// It was never seen to wait, so its shape is a guess.
    pub(super) is_guessed: bool,
}

#[derive(Debug, Default)]
pub(super) struct TaskHistory {
    /// In order of arrival.
    pub(super) requests: Vec<Request>,
    /// For each time that work waited, how long it had when the first new node came.
    pub(super) leads: Vec<Millis>,
    pub(super) has_mixed_gangs: bool,
}

impl TaskHistory {
    /// The share of all run time whose shape is a guess, in percent.
    pub(super) fn guessed_percent(&self) -> u64 {
        let work = self.requests.iter().filter(|request| !matches!(request.kind, Kind::Floor { .. }));
        let time =
            |request: &Request| u128::from(request.count) * u128::from(request.ran.unwrap_or_default().0);
        let all: u128 = work.clone().map(time).sum();
        let guessed: u128 = work.filter(|request| request.is_guessed).map(time).sum();
        (guessed * 100).checked_div(all).unwrap_or(0) as u64
    }
}

#[derive(Debug, Clone, Copy)]
struct Batch {
    count: u64,
    arrived_at: Millis,
    started_at: Option<Millis>,
    is_guessed: bool,
}

/// Batches of one shape, the oldest first.
#[derive(Debug, Default)]
struct Line(VecDeque<Batch>);

impl Line {
    fn count(&self) -> u64 {
        self.0.iter().map(|batch| batch.count).sum()
    }

    fn push(&mut self, batch: Batch) {
        if batch.count > 0 {
            self.0.push_back(batch);
        }
    }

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

#[derive(Debug, Default)]
struct Tasks {
    waiting: Line,
    running: Line,
    has_waited: bool,
}

#[derive(Debug, Default)]
pub(super) struct TaskReading {
    used: BTreeMap<NodeId, Resources>,
    demand: Demand,
    tasks: BTreeMap<Shape, Tasks>,
    gangs: BTreeMap<GangId, (Gang, Batch)>,
    floors: Vec<(Floor, Millis)>,
    /// Since when work has waited without a new node.
    wanting_since: Option<Millis>,
    known_nodes: usize,
    history: TaskHistory,
}

impl TaskReading {
    pub(super) const fn len(&self) -> usize {
        self.history.requests.len()
    }

    pub(super) fn read(&mut self, now: Moment, frame: Frame, nodes: &Nodes) {
        let has_new_node = std::mem::replace(&mut self.known_nodes, nodes.lives.len()) < nodes.lives.len();
        if let Some(since) = self.wanting_since.take_if(|_| has_new_node) {
            self.history.leads.push(between(since, now.at));
        }
        if frame.used.is_empty() && frame.demand.is_none() {
            return;
        }

        for node in frame.used.gone_from(&self.used, frame.is_whole) {
            self.used.remove(&node);
        }
        self.used.extend(frame.used.set);
        if let Some(demand) = frame.demand {
            self.note_demand(now, demand);
        }

        let mut unexplained = Use(self.used.values().filter(|used| !used.0.is_empty()).cloned().collect());
        self.follow_gangs(now.at, &mut unexplained);
        self.follow_tasks(now.at, &mut unexplained);
        self.guess_tasks(now.at, unexplained);
        self.follow_floors(now.at);
    }

    fn note_demand(&mut self, now: Moment, demand: Demand) {
        let waits = |demand: &Demand| !demand.tasks.is_empty() || !demand.gangs.is_empty();
        if !waits(&demand) {
            self.wanting_since = None;
        } else if !waits(&self.demand) && !now.is_first {
            self.wanting_since = Some(now.at);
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

    fn follow_gangs(&mut self, at: Millis, unexplained: &mut Use) {
        for (id, (gang, mut batch)) in std::mem::take(&mut self.gangs) {
            if self.demand.gangs.iter().any(|waiting| waiting.id == id) {
                self.gangs.insert(id, (gang, batch));
                continue;
            }

            batch.started_at.get_or_insert(at);
            if unexplained.take_gang(&gang) {
                self.gangs.insert(id, (gang, batch));
            } else {
                self.history.add_gang(&gang, batch, at, false);
            }
        }
    }

    fn follow_tasks(&mut self, at: Millis, unexplained: &mut Use) {
        for (shape, tasks) in largest_first(&mut self.tasks) {
            let reported = self.demand.tasks.iter().filter(|task| task.shape == *shape);
            let reported = reported.fold(0_u64, |sum, task| sum.saturating_add(task.count)).min(TASKS_MAX);
            let waited = tasks.waiting.count();
            let count = reported.saturating_sub(waited);
            tasks.waiting.push(Batch { count, arrived_at: at, started_at: None, is_guessed: false });

            let was_running = !tasks.running.0.is_empty();
            for batch in tasks.waiting.take_oldest(waited.saturating_sub(reported)) {
                tasks.running.push(Batch { started_at: Some(at), ..batch });
            }

            let expected = tasks.running.count();
            let found = unexplained.take(&shape.resources, expected);
            for batch in tasks.running.take_oldest(expected - found) {
                // The time of tasks that came and went between two observations is in that of the tasks that were seen.
                let is_covered = batch.started_at == Some(at) && (was_running || found > 0);
                if !is_covered {
                    self.history.add(Kind::Task(shape.clone()), batch, at, false);
                }
            }
        }

        let keeps_shapes = self.tasks.len() <= SHAPES_MAX;
        self.tasks.retain(|_, tasks| {
            tasks.has_waited && keeps_shapes || !tasks.waiting.0.is_empty() || !tasks.running.0.is_empty()
        });
    }

    fn guess_tasks(&mut self, at: Millis, mut unexplained: Use) {
        let guess = |count| Batch { count, arrived_at: at, started_at: Some(at), is_guessed: true };
        let mut beside_gpus = Vec::new();
        for (shape, tasks) in largest_first(&mut self.tasks) {
            // The CPUs beside a GPU that no known shape explains are likely to belong to its task.
            if shape.resources.get("GPU").is_zero() {
                beside_gpus.extend(unexplained.0.extract_if(.., |node| node.get("GPU") > DUST));
            }
            if tasks.has_waited && !is_free(&shape.resources) {
                tasks.running.push(guess(unexplained.take(&shape.resources, TASKS_MAX)));
            }
        }

        for (resources, count) in unexplained.0.iter().chain(&beside_gpus).filter_map(split) {
            let shape = Shape { resources, selectors: Vec::new() };
            self.tasks.entry(shape).or_default().running.push(guess(count));
        }
    }

    fn follow_floors(&mut self, at: Millis) {
        for (floor, since) in self.floors.extract_if(.., |(floor, _)| !self.demand.floors.contains(floor)) {
            self.history.add_floor(&floor, since, at, false);
        }
        for floor in &self.demand.floors {
            if self.floors.iter().all(|(known, _)| known != floor) {
                self.floors.push((floor.clone(), at));
            }
        }
    }

    pub(super) fn finish(self, end: Millis) -> TaskHistory {
        let mut history = self.history;
        for (shape, tasks) in self.tasks {
            for batch in tasks.running.0.into_iter().chain(tasks.waiting.0) {
                history.add(Kind::Task(shape.clone()), batch, end, true);
            }
        }
        for (gang, batch) in self.gangs.into_values() {
            history.add_gang(&gang, batch, end, true);
        }
        for (floor, since) in self.floors {
            history.add_floor(&floor, since, end, true);
        }
        history
            .requests
            .sort_by_key(|request| (request.arrived_at, request.started_at.is_none(), request.started_at));
        history
    }
}

impl TaskHistory {
    fn add(&mut self, kind: Kind, batch: Batch, end: Millis, is_open: bool) {
        let Batch { count, arrived_at, started_at, is_guessed } = batch;
        let ran = started_at.map(|at| if at < end { between(at, end) } else { UNSEEN });
        self.requests.push(Request { kind, count, arrived_at, started_at, ran, is_open, is_guessed });
    }

    /// A simulated placement group has equal bundles.
    fn add_gang(&mut self, gang: &Gang, batch: Batch, end: Millis, is_open: bool) {
        let mut parts: BTreeMap<&Shape, u64> = BTreeMap::new();
        for bundle in &gang.bundles {
            let count = parts.entry(&bundle.shape).or_default();
            *count = count.saturating_add(bundle.count).min(TASKS_MAX);
        }

        self.has_mixed_gangs |= parts.len() > 1;
        for (shape, count) in parts {
            self.add(
                Kind::Gang { strategy: gang.strategy, shape: shape.clone(), count },
                batch,
                end,
                is_open,
            );
        }
    }

    fn add_floor(&mut self, floor: &Floor, since: Millis, end: Millis, is_open: bool) {
        let batch = Batch { count: 1, arrived_at: since, started_at: Some(since), is_guessed: false };
        for task in &floor.tasks {
            self.add(Kind::Floor { shape: task.shape.clone(), count: task.count }, batch, end, is_open);
        }
    }
}

/// What is in use on each node.
#[derive(Debug, Clone)]
struct Use(Vec<Resources>);

impl Use {
    /// Takes away up to `most` of this shape, and returns how many there were. A shape without resources is never seen.
    fn take(&mut self, shape: &Resources, most: u64) -> u64 {
        let asked = || shape.iter().filter(|(_, amount)| *amount > Quantity::ZERO);
        let mut taken = 0;
        for node in &mut self.0 {
            if taken == most {
                break;
            }
            let fits = asked()
                .map(|(name, amount)| node.get(name).as_ten_thousandths() / amount.as_ten_thousandths());
            let count = u64::try_from(fits.min().unwrap_or(0)).unwrap_or(0).min(most - taken);
            if count == 0 {
                continue;
            }

            for (name, amount) in asked() {
                let left = node.get(name).saturating_sub(amount.times(count));
                node.0.insert(name.clone(), left);
            }
            taken += count;
        }
        taken
    }

    /// Takes away all bundles, or nothing.
    fn take_gang(&mut self, gang: &Gang) -> bool {
        let mut rest = self.clone();
        let is_whole = gang
            .bundles
            .iter()
            .all(|bundle| rest.take(&bundle.shape.resources, bundle.count) == bundle.count);
        if is_whole {
            *self = rest;
        }
        is_whole
    }
}

fn is_free(shape: &Resources) -> bool {
    shape.iter().all(|(_, amount)| amount <= Quantity::ZERO)
}

/// Small shapes would otherwise explain the use of large ones.
fn largest_first(tasks: &mut BTreeMap<Shape, Tasks>) -> Vec<(&Shape, &mut Tasks)> {
    let mut all: Vec<_> = tasks.iter_mut().collect();
    all.sort_by_key(|(shape, _)| {
        let resources = &shape.resources;
        Reverse((resources.get("GPU"), resources.0.len(), resources.get("CPU")))
    });
    all
}

/// Divides the use of a node evenly: one task for each GPU, or else for each CPU.
fn split(used: &Resources) -> Option<(Resources, u64)> {
    let whole = |name: &str| used.get(name).as_ten_thousandths() / Quantity::ONE.as_ten_thousandths();
    let count =
        [whole("GPU"), whole("CPU")].into_iter().find(|&count| count > 0).unwrap_or(1).min(TASKS_MAX.into());

    let part = |amount: Quantity| Quantity::ten_thousandths(amount.as_ten_thousandths() / count);
    let parts = used.iter().map(|(name, amount)| (name.clone(), part(amount)));
    let shape: Resources = parts.filter(|(_, amount)| *amount > DUST).collect();
    (!shape.0.is_empty()).then_some((shape, count as u64))
}
