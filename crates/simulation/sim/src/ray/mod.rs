//! A small model of a Ray cluster: nodes that join some seconds after their machine runs, work that the cluster
//! places on them by itself, drains as Ray does them, and the ways in which all this goes wrong.
//!
//! It is a plain value in its own time, like the fake cloud. It models neither Ray's speed nor its object store.

mod hybrid;
mod node;
mod place;
mod recorded;
mod trouble;
mod work;

pub use node::{Life, VirtualNode};
pub use work::{Kind, Stage, Work};

use crate::cluster::{Cluster, Killed, Progress, Request, running, take_oddity};
use ostler_config::scenario::{Event, Habits, Speed};
use ostler_engine::Setup;
use ostler_kube_sim::random::Random;
use ostler_model::demand::is_special;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Failure, FailureClass, Labels, Millis, Node, NodeId,
    NodeStatus, Offering, OfferingId, PoolName, Resources, Shape, Timestamp, WorkloadState,
};
use ostler_savings::Usage;
use ostler_workload::{DrainAnswer, DrainCause, DrainRequest, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};
use trouble::Trouble;

/// The cluster.
#[derive(Debug, Clone)]
pub struct VirtualRay {
    /// All that was or will be asked of it.
    pub work: Vec<Work>,
    /// How long the work waited that is over, and no longer in `work`.
    put_away: Vec<Millis>,
    /// What that work requested, times its hours.
    put_away_usage: Usage,
    /// Nodes that died with work on them, oldest first.
    killed: Vec<Killed>,
    nodes: BTreeMap<NodeId, VirtualNode>,
    speed: Speed,
    random: Random,
    pools: BTreeMap<OfferingId, (Offering, Habits)>,
    head_pool: Option<OfferingId>,
    reserved: BTreeSet<PoolName>,
    /// Ostler asks the raylets for their tasks.
    shows_tasks: bool,
    /// Machines that run, with the time at which their node joins (`None`: never).
    met: BTreeMap<CloudId, (OfferingId, Option<Timestamp>)>,
    /// Pools whose machines join only when Ostler sets them up.
    set_up_pools: BTreeSet<OfferingId>,
    /// Their machines that can join, with the session that each was last set up for.
    set_up_for: BTreeMap<CloudId, Option<u32>>,
    drained_for: BTreeMap<NodeId, EndCause>,
    joined: u64,
    session: u32,
    version: i64,
    trouble: Trouble,
    /// Machines that have had work.
    worked: BTreeSet<CloudId>,
    /// Machines that ran a moment ago.
    running: Vec<CloudId>,
    /// All work before this is over.
    open: usize,
    /// No work before this waits.
    started: usize,
    /// When it was last advanced.
    turned_at: Timestamp,
}

/// Dead nodes are shown for this long; Ray keeps the last thousand.
const DEAD_SHOWN_FOR: Millis = Millis::secs(60);

impl VirtualRay {
    /// A cluster with a head, which gets the resources of its pool when the cluster is configured.
    pub(crate) fn new(speed: &Speed) -> Self {
        let mut ray = Self {
            work: Vec::new(),
            put_away: Vec::new(),
            put_away_usage: Usage::default(),
            killed: Vec::new(),
            nodes: BTreeMap::new(),
            speed: speed.clone(),
            random: Random::stream(0, "placement"),
            pools: BTreeMap::new(),
            head_pool: None,
            reserved: BTreeSet::new(),
            shows_tasks: false,
            met: BTreeMap::new(),
            set_up_pools: BTreeSet::new(),
            set_up_for: BTreeMap::new(),
            drained_for: BTreeMap::new(),
            joined: 0,
            session: 1,
            version: 0,
            trouble: Trouble::default(),
            worked: BTreeSet::new(),
            running: Vec::new(),
            open: 0,
            started: 0,
            turned_at: Timestamp(0),
        };
        ray.join(None, None, Timestamp(0));
        ray
    }

    /// Its nodes, dead ones too for a while.
    pub fn nodes(&self) -> impl Iterator<Item = &VirtualNode> {
        self.nodes.values()
    }

    /// Where the head's raylet listens. Every other new head is on a new host.
    pub(crate) fn raylet(&self) -> String {
        format!("10.0.0.{}:{}", 1 + self.session / 2 % 200, 40_000 + self.session % 20_000)
    }

    /// Runs the start commands on a machine, unless they have run for this session. They stop the node that is there.
    pub(crate) fn set_up(&mut self, now: Timestamp, cloud: &CloudId, is_for_another: bool) {
        let session = (!is_for_another).then_some(self.session);
        match self.set_up_for.get_mut(cloud) {
            Some(before) if *before != session => *before = session,
            _ => return,
        }
        let lives = |node: &&VirtualNode| {
            node.cloud.as_ref() == Some(cloud) && !matches!(node.life, Life::Dead { .. })
        };
        for id in self.nodes.values().filter(lives).map(|node| node.id.clone()).collect::<Vec<_>>() {
            // A node of an earlier session is of no use to this head.
            self.die(&id, now, is_for_another.then_some(EndCause::NodeLost));
        }
        if let Some((pool, joins_at)) = self.met.get_mut(cloud) {
            let boot = self.pools.get(pool).map_or(Millis(0), |(_, habits)| habits.boot);
            *joins_at = session.map(|_| now + boot);
        }
    }

    fn finish_work(&mut self, now: Timestamp) {
        self.open += self.work[self.open..].iter().take_while(|work| work.is_done()).count();
        for work in &mut self.work[self.open..] {
            match (&work.kind, &work.stage) {
                (Kind::Floor { .. }, Stage::Waiting) if work.arrives + work.lasts <= now => {
                    work.stage = Stage::Done { at: now };
                }
                (_, Stage::Running { on, until }) if *until <= now => {
                    let (on, at) = (on.clone(), *until);
                    free(&mut self.nodes, &on, work.shape(), at);
                    work.stage = Stage::Done { at };
                }
                _ => {}
            }
        }
    }

    fn lose_machines(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        let running: BTreeSet<&CloudId> = running(machines).collect();
        let runs = |cloud: &CloudId| running.contains(cloud);
        self.met.retain(|cloud, _| runs(cloud));
        for node in self.nodes.values_mut() {
            let gone = node.cloud.as_ref().is_some_and(|cloud| !runs(cloud));
            if gone && matches!(node.life, Life::Up | Life::Draining { .. }) {
                node.life = Life::Lost { noticed_at: now + self.speed.notices };
            }
        }
    }

    fn meet_machines(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            if !self.met.contains_key(&machine.id) {
                let habits =
                    self.pools.get(&machine.pool).map(|(_, habits)| habits.clone()).unwrap_or_default();
                let joins = !habits.never_ready && !self.trouble.takes_never_join();
                let waits = joins && self.set_up_pools.contains(&machine.pool);
                self.set_up_for.extend(waits.then(|| (machine.id.clone(), None)));
                let joins_at = (joins && !waits).then_some(now + habits.boot);
                self.met.insert(machine.id.clone(), (machine.pool.clone(), joins_at));
            }
        }
    }

    fn join_due(&mut self, now: Timestamp) {
        let due = |(cloud, (pool, at)): (&CloudId, &(OfferingId, Option<Timestamp>))| {
            at.is_some_and(|at| at <= now).then(|| (cloud.clone(), pool.clone()))
        };
        let due: Vec<(CloudId, OfferingId)> = self.met.iter().filter_map(due).collect();
        if !self.trouble.is_head_up(now) {
            return;
        }
        for (cloud, pool) in due {
            self.join(Some(cloud.clone()), Some(pool.clone()), now);
            self.met.insert(cloud, (pool, None));
        }
    }

    fn made_of(&self, pool: Option<&OfferingId>) -> (Resources, Labels) {
        let Some((pool, habits)) = pool.and_then(|pool| self.pools.get(pool)) else {
            return Default::default();
        };
        let mut total = pool.resources.clone();
        total.0.extend(habits.allocatable.0.clone());
        (total, pool.labels.clone())
    }

    fn join(&mut self, cloud: Option<CloudId>, pool: Option<OfferingId>, now: Timestamp) {
        self.joined += 1;
        let id = NodeId::new(format!("node-{:04}", self.joined));
        let (mut total, labels) =
            self.made_of(if cloud.is_some() { pool.as_ref() } else { self.head_pool.as_ref() });
        if let Some((offering, _)) = pool.as_ref().and_then(|pool| self.pools.get(pool))
            && let Some(order) = take_oddity(&mut self.trouble.odd_nodes, offering)
        {
            for (name, amount) in order.resources.0.iter() {
                let name = match &**name {
                    "cpu" => "CPU",
                    "nvidia.com/gpu" => "GPU",
                    name => name,
                };
                total.0.insert(name.into(), amount);
            }
        }
        let node = VirtualNode {
            id: id.clone(),
            cloud,
            pool,
            life: Life::Up,
            hidden_until: Timestamp(0),
            idle_since: now,
            running: 0,
            in_use: 0,
            worked: false,
            hangs: false,
            free: total.clone(),
            total,
            labels,
            shared: BTreeMap::new(),
        };
        self.nodes.insert(id, node);
    }

    /// Nodes whose end has come: drained empty, past their deadline, or noticed to be lost.
    fn bury(&mut self, now: Timestamp, ended: &BTreeMap<CloudId, EndCause>) {
        let over = |node: &&VirtualNode| match node.life {
            Life::Draining { since, .. } if node.running == 0 => {
                node.idle_since.max(since) + self.speed.drains <= now
            }
            Life::Draining { deadline: Some(deadline), .. } => deadline <= now,
            Life::Lost { noticed_at } => noticed_at <= now,
            _ => false,
        };
        let over: Vec<NodeId> = self.nodes.values().filter(over).map(|node| node.id.clone()).collect();
        for id in over {
            let ended_for = self.nodes[&id].cloud.as_ref().and_then(|cloud| ended.get(cloud)).copied();
            let was_taken_away = ended_for.is_none() && matches!(self.nodes[&id].life, Life::Lost { .. });
            let drained_for = self.drained_for.get(&id).copied();
            let by_us =
                ended_for.or(drained_for.filter(|&cause| !was_taken_away && cause != EndCause::Reclaimed));
            self.die(&id, now, by_us);
        }
        let forgotten =
            |node: &VirtualNode| matches!(node.life, Life::Dead { at } if now.since(at) > DEAD_SHOWN_FOR);
        self.nodes.retain(|_, node| !forgotten(node));
    }

    fn die(&mut self, id: &NodeId, now: Timestamp, by_us: Option<EndCause>) {
        let mut failed = 0;
        for work in self.work[self.open..].iter_mut().filter(|work| work.on(id) > 0) {
            if let Stage::Running { on, .. } = std::mem::replace(&mut work.stage, Stage::Waiting) {
                free(&mut self.nodes, &on, work.shape(), now);
                failed += 1;
            }
        }
        if failed > 0 {
            self.started = self.open;
            self.killed.push(Killed { at: now, node: id.clone(), work: failed, by_us });
        }
        if let Some(node) = self.nodes.get_mut(id) {
            node.life = Life::Dead { at: now };
        }
    }
}

impl Cluster for VirtualRay {
    fn configure(&mut self, setup: &Setup, habits: &BTreeMap<OfferingId, Habits>) {
        for offering in &setup.offerings {
            let habits = habits.get(&offering.id).cloned().unwrap_or_default();
            self.pools.insert(offering.id.clone(), (offering.clone(), habits));
        }
        self.set_up_pools.extend(
            setup.offerings.iter().map(|offering| offering.id.clone()).filter(|id| setup.policy.sets_up(id)),
        );
        self.head_pool = setup.policy.head_pool().cloned();
        self.shows_tasks = setup.policy.consolidates_tasks();
        self.reserved = setup.policy.ray().map(|ray| ray.reserved.clone()).unwrap_or_default();
        let (total, labels) = self.made_of(self.head_pool.as_ref());
        for head in self.nodes.values_mut().filter(|node| node.is_head() && node.running == 0) {
            (head.total, head.free, head.labels) = (total.clone(), total.clone(), labels.clone());
        }
    }

    fn advance(&mut self, now: Timestamp, machines: &[CloudInstance], ended: &BTreeMap<CloudId, EndCause>) {
        self.finish_work(now);
        if !running(machines).eq(&self.running) {
            self.running = running(machines).cloned().collect();
            self.lose_machines(now, machines);
            self.meet_machines(now, machines);
        }
        self.join_due(now);
        self.bury(now, ended);
        if self.trouble.is_head_up(now) {
            self.started += self.work[self.started..]
                .iter()
                .take_while(|work| !matches!(work.stage, Stage::Waiting))
                .count();
            place::place(
                &mut self.work[self.started..],
                &mut self.nodes,
                &mut self.random,
                self.turned_at,
                now,
            );
        }
        self.turned_at = now;
        for node in self.nodes.values_mut().filter(|node| node.running > 0 && !node.worked) {
            node.worked = true;
            self.worked.extend(node.cloud.clone());
        }
    }

    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        if !self.trouble.answers(now) {
            let message = "the head does not answer".to_owned();
            return Err(Failure::new(FailureClass::Transient, message));
        }
        self.version += 1;
        let mut nodes: Vec<Node> = Vec::with_capacity(self.nodes.len());
        nodes.extend(self.nodes.values().filter_map(|node| node.shown(now)));
        let hosts = work::hosts_of_gangs(&self.work);
        for node in nodes.iter_mut().filter(|node| node.status != NodeStatus::Dead) {
            node.is_stateful = hosts.contains(&node.id);
        }
        if self.shows_tasks {
            let mut tasks = work::tasks_by_node(&self.work[self.open..], now);
            for node in nodes.iter_mut().filter(|node| node.status.is_up()) {
                let (count, tasks) = tasks.remove(&node.id).unwrap_or_default();
                node.only_tasks = (count == self.nodes[&node.id].running).then_some(tasks);
            }
        }
        let skipped = self.trouble.distort(now, &mut nodes);
        Ok(WorkloadState {
            version: self.version,
            session: format!("session-{}", self.session),
            nodes: nodes.into(),
            demand: work::demand(&self.work, self.open, now - self.speed.reports),
            skipped,
            ..WorkloadState::default()
        })
    }

    fn drain(
        &mut self,
        now: Timestamp,
        id: &NodeId,
        request: &DrainRequest,
        cause: EndCause,
    ) -> Result<DrainAnswer, WorkloadError> {
        let away = |what: &str| WorkloadError::new(FailureClass::Transient, "sim.away", what);
        if !self.trouble.answers(now) {
            return Err(away("the head does not answer"));
        }
        let has_bundles = work::hosts_of_gangs(&self.work).contains(id);
        let Some(node) = self.nodes.get_mut(id).filter(|node| node.hidden_until <= now) else {
            return Ok(DrainAnswer::Accepted);
        };
        let idle_wanted = matches!(request.cause, DrainCause::Idle { .. });
        match node.life {
            Life::Lost { .. } => Err(away("the node does not answer")),
            Life::Up if idle_wanted && (node.running > 0 || self.trouble.takes_rejected_drain()) => {
                Ok(DrainAnswer::Rejected(format!("node {id} is no longer idle")))
            }
            Life::Up if has_bundles && request.cause.motive().is_choice() => {
                Ok(DrainAnswer::Rejected(format!("node {id} has bundles of a placement group")))
            }
            Life::Up => {
                node.life = Life::Draining { since: now, deadline: request.deadline };
                self.drained_for.insert(id.clone(), cause);
                Ok(DrainAnswer::Accepted)
            }
            Life::Draining { .. } | Life::Dead { .. } => Ok(DrainAnswer::Accepted),
        }
    }

    fn undrain(&mut self, _: Timestamp, _: &NodeId) -> Result<(), WorkloadError> {
        Err(WorkloadError::unsupported("a drain cannot be taken back".to_owned()))
    }

    fn happen(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        match event {
            Event::Tasks(_) | Event::PlacementGroup(_) | Event::RequestResources(_) => {
                self.work.extend(Work::of(now, event));
                now
            }
            _ => self.order(now, event),
        }
    }

    fn heal(&mut self, _: Timestamp) {
        self.end_trouble();
    }

    fn forget_demand(&mut self) {
        self.work.retain(|work| matches!(work.stage, Stage::Running { .. } | Stage::Done { .. }));
        (self.open, self.started) = (0, 0);
    }

    fn killed(&self) -> &[Killed] {
        &self.killed
    }

    fn has_worked(&self, machine: &CloudId) -> bool {
        self.worked.contains(machine)
    }

    fn neglected(&self, now: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        let waits = |(_, work): &(usize, &Work)| work.waits(now) && !matches!(work.kind, Kind::Floor { .. });
        let could_run = |work: &Work| {
            let (shape, nodes) = work.hosts();
            let is_meant = |offering: &Offering| {
                !self.reserved.contains(offering.pool.name.as_str())
                    || shape.resources.0.keys().any(|name| is_special(name))
            };
            self.pools.values().any(|(offering, habits)| {
                takes(offering, habits, &shape)
                    && crate::cluster::lasting_oddity(&self.trouble.odd_nodes, offering).is_none()
                    && is_meant(offering)
                    && has_room(offering, nodes)
            })
        };
        let open = self.work.iter().enumerate().skip(self.started);
        let waiting = open.filter(waits).filter(|(_, work)| could_run(work));
        waiting.map(|(n, work)| format!("request {} for {}", n + 1, work.shape())).collect()
    }

    fn is_busy(&self) -> bool {
        self.work.iter().any(|work| matches!(work.stage, Stage::Running { .. }))
    }

    fn served(&self, now: Timestamp) -> Vec<Request> {
        let work = self.work.iter().filter(|work| !matches!(work.kind, Kind::Floor { .. }));
        let request = |work: &Work| Request {
            waited: work.started.unwrap_or(now).since(work.arrives),
            progress: match work.stage {
                Stage::Waiting => Progress::Waiting,
                Stage::Running { .. } => Progress::Running,
                Stage::Done { .. } => Progress::Done,
            },
        };
        let put_away = self.put_away.iter().map(|&waited| Request { waited, progress: Progress::Done });
        put_away.chain(work.map(request)).collect()
    }

    fn in_use(&self) -> u64 {
        self.nodes.values().filter(|node| node.running > 0 && !node.is_head()).map(|node| node.in_use).sum()
    }

    fn workers(&self, now: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for pool in self.nodes.values().filter(|node| node.is_up(now)).filter_map(|node| node.pool.clone()) {
            *workers.entry(pool).or_insert(0) += 1;
        }
        workers
    }
}

/// Does an empty machine of the pool take the request?
fn takes(offering: &Offering, habits: &Habits, shape: &Shape) -> bool {
    if habits.allocatable.iter().any(|(name, has)| shape.resources.get(name) > has) {
        return false;
    }

    let labels = shape.selectors.is_empty() || shape.selectors.iter().any(|s| s.matches(&offering.labels));
    labels
        && shape
            .resources
            .iter()
            .all(|(name, amount)| amount <= offering.resources.get(name).max(node::unlisted(name)))
}

fn free(nodes: &mut BTreeMap<NodeId, VirtualNode>, on: &[NodeId], shape: &Shape, at: Timestamp) {
    for id in on {
        if let Some(node) = nodes.get_mut(id) {
            node.give_back(shape, at);
        }
    }
}
