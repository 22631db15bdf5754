//! A simulated Ray cluster. A node joins a few seconds after its machine runs, the cluster schedules tasks and
//! placement groups by itself, and drains behave like Ray's `DrainNode`.
//!
//! The model has no clock of its own, and includes neither Ray's performance nor its object store.
//!
//! An [`Offering`] is one kind of machine that Ostler can launch. A [`Shape`] is the resources and label selectors of
//! one task or bundle.

mod bundles;
mod closing;
mod faults;
mod hybrid;
mod membership;
mod node;
mod recorded;
mod scheduler;
mod work;

pub use node::{NodeState, SimRayNode};
pub use work::{Work, WorkKind, WorkState};

use crate::cluster::{Cluster, LostWork, Progress, RequestStats, persistent_node_fault, running_ids};
use faults::Faults;
use membership::RunningMachine;
use ostler_config::scenario::{Event, MachineBehaviour, Speed};
use ostler_engine::WorkloadSetup;
use ostler_kube_sim::random::Random;
use ostler_model::demand::is_reservable;
use ostler_model::{
    CloudId, CloudInstance, Failure, FailureClass, Millis, Node, NodeId, NodeStatus, Offering, OfferingId,
    PoolName, RemovalCause, Shape, Timestamp, WorkloadState,
};
use ostler_savings::Usage;
use ostler_workload::{DrainRequest, DrainResponse, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};

/// The nodes and the work of a Ray cluster, with the faults that a scenario has injected.
#[derive(Debug, Clone)]
pub struct SimRay {
    /// All submitted work, in the order of submission.
    pub work: Vec<Work>,
    /// The waiting times of the finished work that has been removed from `work`.
    archived_waits: Vec<Millis>,
    /// The requested resource-hours of the finished work that has been removed from `work`.
    archived_usage: Usage,
    lost_work: Vec<LostWork>,
    nodes: BTreeMap<NodeId, SimRayNode>,
    speed: Speed,
    random: Random,
    offerings: BTreeMap<OfferingId, (Offering, MachineBehaviour)>,
    head_offering: Option<OfferingId>,
    /// Pools that Ostler launches only for requests that need a special resource, such as a GPU.
    reserved_pools: BTreeSet<PoolName>,
    /// Whether observations include the running tasks, as when Ostler queries the raylets.
    reports_tasks: bool,
    machines: BTreeMap<CloudId, RunningMachine>,
    /// Offerings whose machines join only after Ostler has run the commands that start Ray on them, as over SSH.
    installed_offerings: BTreeSet<OfferingId>,
    /// For each machine that needs the start commands, the session for which they last ran. `None` if they have not
    /// run, or ran for another cluster.
    installed_session: BTreeMap<CloudId, Option<u32>>,
    /// Why Ostler has drained each node, so that work which fails there can be attributed.
    drain_causes: BTreeMap<NodeId, RemovalCause>,
    /// The number of nodes that have ever joined, from which node ids are made.
    join_count: u64,
    /// The number of the Ray session, which is incremented when the head is replaced.
    session: u32,
    /// Incremented with each observation.
    version: i64,
    faults: Faults,
    /// The machines that have ever run work.
    used_machines: BTreeSet<CloudId>,
    /// The machines that were running at the previous step.
    last_running: Vec<CloudId>,
    /// All entries of `work` before this index are done, so scans can skip them.
    first_unfinished: usize,
    /// No entry of `work` before this index is pending.
    first_pending: usize,
    last_step_at: Timestamp,
    last_observed_at: Timestamp,
}

impl SimRay {
    /// Creates a cluster with only a head node. The head gets its resources from [`Cluster::configure`].
    pub(crate) fn new(speed: &Speed) -> Self {
        let mut ray = Self {
            work: Vec::new(),
            archived_waits: Vec::new(),
            archived_usage: Usage::default(),
            lost_work: Vec::new(),
            nodes: BTreeMap::new(),
            speed: speed.clone(),
            random: Random::stream(0, "placement"),
            offerings: BTreeMap::new(),
            head_offering: None,
            reserved_pools: BTreeSet::new(),
            reports_tasks: false,
            machines: BTreeMap::new(),
            installed_offerings: BTreeSet::new(),
            installed_session: BTreeMap::new(),
            drain_causes: BTreeMap::new(),
            join_count: 0,
            session: 1,
            version: 0,
            faults: Faults::default(),
            used_machines: BTreeSet::new(),
            last_running: Vec::new(),
            first_unfinished: 0,
            first_pending: 0,
            last_step_at: Timestamp(0),
            last_observed_at: Timestamp(0),
        };
        ray.add_node(None, None, Timestamp(0));
        ray
    }

    /// All nodes, including those that died recently.
    pub fn nodes(&self) -> impl Iterator<Item = &SimRayNode> {
        self.nodes.values()
    }

    /// The address of the head's raylet. Each new head has a new port, and every second one also has a new host.
    pub(crate) fn raylet_address(&self) -> String {
        format!("10.0.0.{}:{}", 1 + self.session / 2 % 200, 40_000 + self.session % 20_000)
    }

    /// Marks the work whose time is up as done, and releases its resources.
    fn finish_work(&mut self, now: Timestamp) {
        self.first_unfinished +=
            self.work[self.first_unfinished..].iter().take_while(|work| work.is_done()).count();
        for work in &mut self.work[self.first_unfinished..] {
            match (&work.kind, &work.state) {
                (WorkKind::RequestResources { .. }, WorkState::Waiting)
                    if work.submitted_at + work.duration <= now =>
                {
                    work.state = WorkState::Done { at: now };
                }
                (_, WorkState::Running { hosts, until }) if *until <= now => {
                    let at = *until;
                    release_resources(&mut self.nodes, hosts, work.shape(), at);
                    work.state = WorkState::Done { at };
                }
                _ => {}
            }
        }
    }

    /// Whether Ostler could launch machines on which the work fits. Offerings with a lasting injected fault do not
    /// count, and those of `reserved_pools` only if the work needs a special resource.
    fn is_servable(&self, work: &Work, has_room: &dyn Fn(&Offering, u64) -> bool) -> bool {
        let (shape, node_count) = work.node_requirements();
        let may_use_reserved = shape.resources.0.keys().any(|name| is_reservable(name));
        self.offerings.values().any(|(offering, behaviour)| {
            fits_empty_node(offering, behaviour, &shape)
                && persistent_node_fault(&self.faults.odd_nodes, offering).is_none()
                && (may_use_reserved || !self.reserved_pools.contains(offering.pool.name.as_str()))
                && has_room(offering, node_count)
        })
    }
}

impl Cluster for SimRay {
    fn configure(&mut self, setup: &WorkloadSetup, behaviours: &BTreeMap<OfferingId, MachineBehaviour>) {
        for offering in &setup.offerings {
            let behaviour = behaviours.get(&offering.id).cloned().unwrap_or_default();
            self.offerings.insert(offering.id.clone(), (offering.clone(), behaviour));
            if setup.policy.installs_machines(&offering.id) {
                self.installed_offerings.insert(offering.id.clone());
            }
        }
        self.head_offering = setup.policy.head_pool().cloned();
        self.reports_tasks = setup.policy.consolidates_tasks();
        self.reserved_pools = setup.policy.ray().map(|ray| ray.reserved.clone()).unwrap_or_default();

        let (total, labels) = self.resources_and_labels(self.head_offering.as_ref());
        for head in self.nodes.values_mut().filter(|node| node.is_head() && node.running == 0) {
            head.total = total.clone();
            head.free = total.clone();
            head.labels = labels.clone();
        }
    }

    /// Ends the work that is due, lets nodes join and die, and then schedules pending work unless the head is down.
    fn advance(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) {
        self.finish_work(now);

        if !running_ids(machines).eq(&self.last_running) {
            self.last_running = running_ids(machines).cloned().collect();
            self.remove_lost_machines(now, machines);
            self.add_new_machines(now, machines);
        }
        self.join_booted_machines(now);
        self.reap_nodes(now, terminated);

        if self.faults.is_head_up(now) {
            let remaining = self.work[self.first_pending..].iter();
            self.first_pending +=
                remaining.take_while(|work| !matches!(work.state, WorkState::Waiting)).count();
            self.repeat_closing(now, &self.nodes_with_queue(now));
            let work = &mut self.work[self.first_pending..];
            scheduler::schedule(work, &mut self.nodes, &mut self.random, self.last_step_at, now);
            self.repeat_closing(now, &[]);
        }
        self.last_step_at = now;

        for node in self.nodes.values_mut().filter(|node| node.running > 0 && !node.has_run_work) {
            node.has_run_work = true;
            self.used_machines.extend(node.machine.clone());
        }
    }

    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        if !self.faults.is_head_reachable(now) {
            let message = "the head does not answer".to_owned();
            return Err(Failure::new(FailureClass::Transient, message));
        }
        self.version += 1;
        self.last_observed_at = now;

        let mut nodes: Vec<Node> = Vec::with_capacity(self.nodes.len());
        nodes.extend(self.nodes.values().filter_map(|node| node.observe(now)));
        let mut bundles = work::bundles_by_node(&self.work);
        for node in nodes.iter_mut().filter(|node| node.status != NodeStatus::Dead) {
            node.bundles = bundles.remove(&node.id).unwrap_or_default();
            node.is_stateful = !node.bundles.is_empty();
        }

        if self.reports_tasks {
            let mut work_by_node = work::work_by_node(&self.work[self.first_unfinished..], now);
            for node in nodes.iter_mut().filter(|node| node.status.is_up()) {
                // Anything else on the node is an actor of a recording.
                let work = work_by_node.remove(&node.id).unwrap_or_default();
                if let Some(closing) = &mut node.closing
                    && work.count == self.nodes[&node.id].running
                {
                    closing.largest_work = Some(work.summary.largest.clone());
                    node.only_tasks = (!node.is_stateful).then_some(work.summary);
                }
            }
        }

        let skipped = self.faults.corrupt_observation(now, &mut nodes);
        Ok(WorkloadState {
            version: self.version,
            session: format!("session-{}", self.session),
            nodes: nodes.into(),
            // Ray reports pending work only after a delay.
            demand: work::demand(&self.work, self.first_unfinished, now - self.speed.reports),
            skipped,
            ..WorkloadState::default()
        })
    }

    /// Behaves like `DrainNode`. A drain without a deadline is rejected if the node has work, and a drain that Ostler
    /// could do without (a *discretionary* one, for savings or renewal) is rejected if the node has placement group
    /// bundles.
    fn drain(
        &mut self,
        now: Timestamp,
        id: &NodeId,
        request: &DrainRequest,
        cause: RemovalCause,
    ) -> Result<DrainResponse, WorkloadError> {
        let unreachable = |message: &str| WorkloadError::new(FailureClass::Transient, "sim.away", message);
        if !self.faults.is_head_reachable(now) {
            return Err(unreachable("the head does not answer"));
        }
        let has_bundles = work::bundles_by_node(&self.work).contains_key(id);
        // A node that the GCS does not know has nothing to drain.
        let Some(node) = self.nodes.get_mut(id).filter(|node| node.hidden_until <= now) else {
            return Ok(DrainResponse::Accepted);
        };

        let must_be_idle = request.needs_idle_ray_node();
        match node.state {
            NodeState::Lost { .. } => Err(unreachable("the node does not answer")),
            NodeState::Up if must_be_idle && (node.running > 0 || self.faults.take_rejected_drain()) => {
                Ok(DrainResponse::Rejected(format!("node {id} is no longer idle")))
            }
            NodeState::Up if has_bundles && request.cause.motive().is_discretionary() => {
                Ok(DrainResponse::Rejected(format!("node {id} has bundles of a placement group")))
            }
            NodeState::Up => {
                node.state = NodeState::Draining { since: now, deadline: request.deadline };
                self.drain_causes.insert(id.clone(), cause);
                Ok(DrainResponse::Accepted)
            }
            NodeState::Draining { .. } | NodeState::Dead { .. } => Ok(DrainResponse::Accepted),
        }
    }

    /// Always fails, because Ray cannot cancel a drain.
    fn undrain(&mut self, _: Timestamp, _: &NodeId) -> Result<(), WorkloadError> {
        Err(WorkloadError::unsupported("a drain cannot be taken back".to_owned()))
    }

    /// Submits work or injects a fault. Returns when the fault ends, or `now` if it has no duration.
    fn apply_event(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        match event {
            Event::Tasks(_) | Event::PlacementGroup(_) | Event::RequestResources(_) => {
                self.work.extend(Work::from_event(now, event));
                now
            }
            _ => self.inject_fault(now, event),
        }
    }

    fn clear_faults(&mut self, _: Timestamp) {
        self.clear_injected_faults();
    }

    /// Drops the pending work and all `request_resources` calls. Running work continues.
    fn clear_demand(&mut self) {
        self.work.retain(|work| matches!(work.state, WorkState::Running { .. } | WorkState::Done { .. }));
        self.first_unfinished = 0;
        self.first_pending = 0;
    }

    fn lost_work(&self) -> &[LostWork] {
        &self.lost_work
    }

    fn has_worked(&self, machine: &CloudId) -> bool {
        self.used_machines.contains(machine)
    }

    /// Describes the pending tasks and placement groups for which Ostler could launch machines.
    fn servable_requests(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        let mut servable = Vec::new();
        for (index, work) in self.work.iter().enumerate().skip(self.first_pending) {
            if work.is_pending(now)
                && !matches!(work.kind, WorkKind::RequestResources { .. })
                && self.is_servable(work, has_room)
            {
                servable.push(format!("request {} for {}", index + 1, work.shape()));
            }
        }
        servable
    }

    fn is_busy(&self) -> bool {
        self.work.iter().any(|work| matches!(work.state, WorkState::Running { .. }))
    }

    fn request_stats(&self, now: Timestamp) -> Vec<RequestStats> {
        let work = self.work.iter().filter(|work| !matches!(work.kind, WorkKind::RequestResources { .. }));
        let request = |work: &Work| RequestStats {
            waited: work.started_at.unwrap_or(now).since(work.submitted_at),
            progress: match work.state {
                WorkState::Waiting => Progress::Waiting,
                WorkState::Running { .. } => Progress::Running,
                WorkState::Done { .. } => Progress::Done,
            },
        };
        let archived =
            self.archived_waits.iter().map(|&waited| RequestStats { waited, progress: Progress::Done });
        archived.chain(work.map(request)).collect()
    }

    /// The used capacity of all workers in thousandths of a machine, each by its most used resource.
    fn in_use(&self) -> u64 {
        self.nodes
            .values()
            .filter(|node| node.running > 0 && !node.is_head())
            .map(|node| node.utilization)
            .sum()
    }

    /// The number of worker nodes of each offering that are up.
    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for offering in
            self.nodes.values().filter(|node| node.is_up(now)).filter_map(|node| node.offering.clone())
        {
            *workers.entry(offering).or_insert(0) += 1;
        }
        workers
    }
}

/// Whether a request fits on an empty node of the offering, both as declared and with the node's real resources.
fn fits_empty_node(offering: &Offering, behaviour: &MachineBehaviour, shape: &Shape) -> bool {
    if behaviour.allocatable.iter().any(|(name, allocatable)| shape.resources.get(name) > allocatable) {
        return false;
    }

    let matches_labels = shape.selectors.is_empty()
        || shape.selectors.iter().any(|selector| selector.matches(&offering.labels));
    let has_enough = |name: &str, amount| {
        let capacity = offering.resources.get(name).max(node::implicit_amount(name));
        amount <= capacity
    };
    matches_labels && shape.resources.iter().all(|(name, amount)| has_enough(name, amount))
}

/// Releases the resources of one `shape` for each entry of `hosts`.
fn release_resources(
    nodes: &mut BTreeMap<NodeId, SimRayNode>,
    hosts: &[NodeId],
    shape: &Shape,
    at: Timestamp,
) {
    for id in hosts {
        if let Some(node) = nodes.get_mut(id) {
            node.release(shape, at);
        }
    }
}
