//! The work on the simulated Ray cluster (tasks, placement groups and `request_resources` calls), and the demand that
//! Ray reports for it.
//!
//! In Ostler's model of that [`Demand`], a placement group is a [`Gang`], and a [`Shape`] is the resources and label
//! selectors of one task or bundle.

use ostler_config::scenario::{Event, PlacementGroup, RequestResources, Tasks};
use ostler_model::demand::ACCELERATORS;
use ostler_model::{
    Bundle, Demand, ExplicitRequest, Gang, GangId, Labels, Millis, NodeId, Operator, Quantity, Resources,
    RunningTasks, Selector, Shape, Strategy, Task, Term, Timestamp,
};
use std::collections::BTreeMap;

/// One task, placement group or `request_resources` call. Work that loses its node is retried from the start.
#[derive(Debug, Clone)]
pub struct Work {
    pub submitted_at: Timestamp,
    /// How long the work runs, or how long a `request_resources` call stays in force.
    pub duration: Millis,
    pub kind: WorkKind,
    pub state: WorkState,
    /// When the first attempt started, or `None` if the work has never run.
    pub started_at: Option<Timestamp>,
    /// Whether this is a placement group that only closed nodes could hold. Ray tries it again only when a node joins.
    pub(super) is_parked: bool,
}

/// The type of a [`Work`], with the resources that it requests.
#[derive(Debug, Clone)]
pub enum WorkKind {
    /// A task or an actor.
    Task(Shape),
    /// A placement group of `count` bundles, each of which requests `shape`.
    PlacementGroup { strategy: Strategy, shape: Shape, count: u64 },
    /// A `request_resources` call: capacity for `count` times `shape` should exist, whether or not it is used.
    RequestResources { shape: Shape, count: u64 },
}

/// The scheduling state of a [`Work`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WorkState {
    /// Not started yet, or to be retried.
    Waiting,
    Running {
        /// The node of the task, or the node of each bundle.
        hosts: Vec<NodeId>,
        until: Timestamp,
    },
    Done {
        at: Timestamp,
    },
}

impl Work {
    pub const fn new(submitted_at: Timestamp, duration: Millis, kind: WorkKind) -> Self {
        Self { submitted_at, duration, kind, state: WorkState::Waiting, started_at: None, is_parked: false }
    }

    /// The work that an event of the scenario submits. Empty for events that submit none.
    pub(super) fn from_event(now: Timestamp, event: &Event) -> Vec<Self> {
        let without_selectors =
            |resources: &Resources| Shape { resources: resources.clone(), selectors: Vec::new() };
        match event {
            Event::Tasks(Tasks { count, shape, labels, lasts, .. }) => {
                let shape = Shape { resources: shape.clone(), selectors: selectors(labels) };
                vec![Self::new(now, *lasts, WorkKind::Task(shape)); *count as usize]
            }
            Event::PlacementGroup(PlacementGroup { strategy, count, shape, lasts, .. }) => {
                let kind = WorkKind::PlacementGroup {
                    strategy: *strategy,
                    shape: without_selectors(shape),
                    count: (*count).into(),
                };
                vec![Self::new(now, *lasts, kind)]
            }
            Event::RequestResources(RequestResources { count, shape, lasts, .. }) => {
                vec![Self::new(
                    now,
                    *lasts,
                    WorkKind::RequestResources { shape: without_selectors(shape), count: (*count).into() },
                )]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the largest shape that must fit on a single node, and the most nodes that the work may need.
    pub(super) fn node_requirements(&self) -> (Shape, u64) {
        match &self.kind {
            WorkKind::PlacementGroup { strategy: Strategy::StrictPack, shape, count } => {
                let all = shape
                    .resources
                    .iter()
                    .map(|(name, amount)| (name.clone(), packed_amount(name, amount, *count)));
                (Shape { resources: all.collect(), selectors: shape.selectors.clone() }, 1)
            }
            WorkKind::PlacementGroup { shape, count, .. } | WorkKind::RequestResources { shape, count } => {
                (shape.clone(), *count)
            }
            WorkKind::Task(shape) => (shape.clone(), 1),
        }
    }

    /// The resources and selectors of the task, or of each bundle.
    pub const fn shape(&self) -> &Shape {
        match &self.kind {
            WorkKind::Task(shape)
            | WorkKind::PlacementGroup { shape, .. }
            | WorkKind::RequestResources { shape, .. } => shape,
        }
    }

    pub const fn is_done(&self) -> bool {
        matches!(self.state, WorkState::Done { .. })
    }

    /// Whether the work has been submitted by `now`, and is neither running nor done.
    pub fn is_pending(&self, now: Timestamp) -> bool {
        self.submitted_at <= now && self.state == WorkState::Waiting
    }

    /// How many tasks or bundles of this work run on the node.
    pub fn count_on_node(&self, node: &NodeId) -> u64 {
        match &self.state {
            WorkState::Running { hosts, .. } => hosts.iter().filter(|id| *id == node).count() as u64,
            _ => 0,
        }
    }
}

/// Converts labels into one selector that requires all of them, or into no selector if there are no labels.
fn selectors(labels: &Labels) -> Vec<Selector> {
    let term = |(key, value): (&std::sync::Arc<str>, &std::sync::Arc<str>)| Term {
        key: key.clone(),
        operator: Operator::In,
        values: vec![value.clone()],
    };
    let terms: Vec<Term> = labels.iter().map(term).collect();
    if terms.is_empty() { Vec::new() } else { vec![Selector(terms)] }
}

/// The demand that Ray reports: the pending work that was submitted by `submitted_by`, with equal tasks merged into one
/// entry. The entries of `work` before `first_unfinished` are skipped.
pub(super) fn demand(work: &[Work], first_unfinished: usize, submitted_by: Timestamp) -> Demand {
    let mut tasks: BTreeMap<&Shape, u64> = BTreeMap::new();
    let mut gangs = Vec::new();
    let mut explicit_requests = Vec::new();
    for (index, work) in
        work.iter().enumerate().skip(first_unfinished).filter(|(_, work)| work.is_pending(submitted_by))
    {
        match &work.kind {
            WorkKind::Task(shape) => *tasks.entry(shape).or_insert(0) += 1,
            WorkKind::PlacementGroup { strategy, shape, count } => gangs.push(Gang {
                id: gang_id(index),
                strategy: *strategy,
                bundles: vec![Bundle { shape: shape.clone(), count: *count }],
                fallbacks: Vec::new(),
                topology: None,
                details: String::new(),
            }),
            WorkKind::RequestResources { shape, count } => {
                explicit_requests
                    .push(ExplicitRequest { tasks: vec![Task { shape: shape.clone(), count: *count }] });
            }
        }
    }
    let tasks = tasks.into_iter().map(|(shape, count)| Task { shape: shape.clone(), count }).collect();
    Demand { tasks, gangs, explicit_requests }
}

/// How much of a resource `count` bundles need on one node. A fractional request cannot span two accelerators, so three
/// bundles of 0.6 GPU need 3 GPUs.
fn packed_amount(name: &str, amount: Quantity, count: u64) -> Quantity {
    if !ACCELERATORS.contains(&name) || amount.is_zero() || amount >= Quantity::ONE {
        return amount.times(count);
    }
    let bundles_per_accelerator = Quantity::ONE.as_ten_thousandths() / amount.as_ten_thousandths();
    Quantity::ONE.times(count.div_ceil(u64::try_from(bundles_per_accelerator).unwrap_or(1)))
}

/// The id of the placement group that is entry `index` of the cluster's work.
fn gang_id(index: usize) -> GangId {
    GangId::new(format!("gang-{index}"))
}

/// For each node with bundles, those of each placement group.
pub(super) fn bundles_by_node(all_work: &[Work]) -> BTreeMap<&NodeId, BTreeMap<GangId, Vec<Bundle>>> {
    let mut by_node: BTreeMap<&NodeId, BTreeMap<GangId, Vec<Bundle>>> = BTreeMap::new();
    for (index, work) in all_work.iter().enumerate() {
        let WorkKind::PlacementGroup { shape, .. } = &work.kind else { continue };
        let WorkState::Running { hosts, .. } = &work.state else { continue };
        for on_host in hosts.chunk_by(|a, b| a == b) {
            let shape = Shape { resources: shape.resources.clone(), selectors: Vec::new() };
            let bundles = by_node.entry(&on_host[0]).or_default().entry(gang_id(index)).or_default();
            bundles.push(Bundle { shape, count: on_host.len() as u64 });
        }
    }
    by_node
}

/// The tasks and bundles that run on one node.
#[derive(Default)]
pub(super) struct NodeWork {
    pub(super) count: u64,
    /// Their run times and resources.
    pub(super) summary: RunningTasks,
}

pub(super) fn work_by_node(all_work: &[Work], now: Timestamp) -> BTreeMap<&NodeId, NodeWork> {
    let mut by_node: BTreeMap<&NodeId, NodeWork> = BTreeMap::new();
    for work in all_work {
        let WorkState::Running { hosts, until } = &work.state else { continue };
        for host in hosts {
            let on_node = by_node.entry(host).or_default();
            on_node.count += 1;
            on_node.summary.add(now.since(*until - work.duration), &work.shape().resources);
        }
    }
    by_node
}
