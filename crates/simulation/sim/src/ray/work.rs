//! What runs on the virtual cluster: tasks, gangs, and standing requests.

use ostler_config::scenario::{Event, PlacementGroup, RequestResources, Tasks};
use ostler_model::demand::ACCELERATORS;
use ostler_model::{
    Bundle, Demand, Floor, Gang, GangId, Labels, Millis, NodeId, Operator, Quantity, Resources, RunningTasks,
    Selector, Shape, Strategy, Task, Term, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// One piece of work. A task that fails, because its node goes, is tried again from the start.
#[derive(Debug, Clone)]
pub struct Work {
    /// When somebody asks for it.
    pub arrives: Timestamp,
    /// How long it runs, or stands.
    pub lasts: Millis,
    /// What it is.
    pub kind: Kind,
    /// How far it is.
    pub stage: Stage,
    /// When it first began to run.
    pub started: Option<Timestamp>,
}

/// What a piece of work is.
#[derive(Debug, Clone)]
pub enum Kind {
    /// A task or an actor: one request.
    Task(Shape),
    /// A placement group of equal bundles.
    Gang {
        /// How they lie to each other.
        strategy: Strategy,
        /// What each asks for.
        shape: Shape,
        /// How many they are.
        count: u64,
    },
    /// Capacity that should exist, used or not (`request_resources`).
    Floor {
        /// What each part asks for.
        shape: Shape,
        /// How many they are.
        count: u64,
    },
}

/// How far a piece of work is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stage {
    /// Not begun, or to be begun again.
    Waiting,
    /// On these nodes, one for each request, until this time.
    Running {
        /// The nodes.
        on: Vec<NodeId>,
        /// The end.
        until: Timestamp,
    },
    /// Over.
    Done { at: Timestamp },
}

impl Work {
    /// Work that is asked for at `arrives`.
    pub const fn new(arrives: Timestamp, lasts: Millis, kind: Kind) -> Self {
        Self { arrives, lasts, kind, stage: Stage::Waiting, started: None }
    }

    /// What an event asks for.
    pub(super) fn of(now: Timestamp, event: &Event) -> Vec<Self> {
        let plain = |resources: &Resources| Shape { resources: resources.clone(), selectors: Vec::new() };
        match event {
            Event::Tasks(Tasks { count, shape, labels, lasts, .. }) => {
                let shape = Shape { resources: shape.clone(), selectors: selectors(labels) };
                vec![Self::new(now, *lasts, Kind::Task(shape)); *count as usize]
            }
            Event::PlacementGroup(PlacementGroup { strategy, count, shape, lasts, .. }) => {
                let kind = Kind::Gang { strategy: *strategy, shape: plain(shape), count: (*count).into() };
                vec![Self::new(now, *lasts, kind)]
            }
            Event::RequestResources(RequestResources { count, shape, lasts, .. }) => {
                vec![Self::new(now, *lasts, Kind::Floor { shape: plain(shape), count: (*count).into() })]
            }
            _ => Vec::new(),
        }
    }

    /// The largest part that must lie on one machine, and how many machines all parts may need.
    pub(super) fn hosts(&self) -> (Shape, u64) {
        match &self.kind {
            Kind::Gang { strategy: Strategy::StrictPack, shape, count } => {
                let all = shape
                    .resources
                    .iter()
                    .map(|(name, amount)| (name.clone(), together(name, amount, *count)));
                (Shape { resources: all.collect(), selectors: shape.selectors.clone() }, 1)
            }
            Kind::Gang { shape, count, .. } | Kind::Floor { shape, count } => (shape.clone(), *count),
            Kind::Task(shape) => (shape.clone(), 1),
        }
    }

    /// What each of its requests asks for.
    pub const fn shape(&self) -> &Shape {
        match &self.kind {
            Kind::Task(shape) | Kind::Gang { shape, .. } | Kind::Floor { shape, .. } => shape,
        }
    }

    /// Is it over?
    pub const fn is_done(&self) -> bool {
        matches!(self.stage, Stage::Done { .. })
    }

    /// Has it been asked for, and does it not run yet?
    pub fn waits(&self, now: Timestamp) -> bool {
        self.arrives <= now && self.stage == Stage::Waiting
    }

    /// How many of its requests run on this node.
    pub fn on(&self, node: &NodeId) -> u64 {
        match &self.stage {
            Stage::Running { on, .. } => on.iter().filter(|id| *id == node).count() as u64,
            _ => 0,
        }
    }
}

fn selectors(labels: &Labels) -> Vec<Selector> {
    let term = |(key, value): (&std::sync::Arc<str>, &std::sync::Arc<str>)| Term {
        key: key.clone(),
        operator: Operator::In,
        values: vec![value.clone()],
    };
    let terms: Vec<Term> = labels.iter().map(term).collect();
    if terms.is_empty() { Vec::new() } else { vec![Selector(terms)] }
}

/// What the cluster says that it lacks: work that waits, equal requests as one entry. All work before `open` is over.
pub(super) fn demand(work: &[Work], open: usize, asked_before: Timestamp) -> Demand {
    let mut tasks: BTreeMap<&Shape, u64> = BTreeMap::new();
    let (mut gangs, mut floors) = (Vec::new(), Vec::new());
    for (n, work) in work.iter().enumerate().skip(open).filter(|(_, work)| work.waits(asked_before)) {
        match &work.kind {
            Kind::Task(shape) => *tasks.entry(shape).or_insert(0) += 1,
            Kind::Gang { strategy, shape, count } => gangs.push(Gang {
                id: GangId::new(format!("gang-{n}")),
                strategy: *strategy,
                bundles: vec![Bundle { shape: shape.clone(), count: *count }],
                fallbacks: Vec::new(),
                topology: None,
                details: String::new(),
            }),
            Kind::Floor { shape, count } => {
                floors.push(Floor { tasks: vec![Task { shape: shape.clone(), count: *count }] });
            }
        }
    }
    let tasks = tasks.into_iter().map(|(shape, count)| Task { shape: shape.clone(), count }).collect();
    Demand { tasks, gangs, floors }
}

/// What so many bundles need on one node. A fraction of an accelerator is not split between two.
fn together(name: &str, amount: Quantity, count: u64) -> Quantity {
    if !ACCELERATORS.contains(&name) || amount.is_zero() || amount >= Quantity::ONE {
        return amount.times(count);
    }
    let on_each = Quantity::ONE.as_ten_thousandths() / amount.as_ten_thousandths();
    Quantity::ONE.times(count.div_ceil(u64::try_from(on_each).unwrap_or(1)))
}

/// The nodes that have a bundle of a placement group.
pub(super) fn hosts_of_gangs(work: &[Work]) -> BTreeSet<&NodeId> {
    let mut hosts = BTreeSet::new();
    for one in work {
        if let (Kind::Gang { .. }, Stage::Running { on, .. }) = (&one.kind, &one.stage) {
            hosts.extend(on);
        }
    }
    hosts
}

/// How many tasks run on each node, and what they are like.
pub(super) fn tasks_by_node(work: &[Work], now: Timestamp) -> BTreeMap<&NodeId, (u64, RunningTasks)> {
    let mut found: BTreeMap<&NodeId, (u64, RunningTasks)> = BTreeMap::new();
    for one in work {
        if let (Kind::Task(shape), Stage::Running { on, until }) = (&one.kind, &one.stage) {
            let (count, tasks) = found.entry(&on[0]).or_default();
            *count += 1;
            tasks.add(now.since(*until - one.lasts), &shape.resources);
        }
    }
    found
}
