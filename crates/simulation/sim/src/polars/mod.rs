//! A small model of a Polars cluster: workers that register some seconds after their machine runs, and the scheduler that
//! asks Ostler for a number of them.

use crate::cluster::{Cluster, Killed, Progress, Request, running};
use ostler_config::scenario::{Event, Habits, Query, Silence};
use ostler_engine::Setup;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Failure, FailureClass, InstanceId, Labels, Millis, Node,
    NodeId, NodeStatus, Offering, OfferingId, Resources, ScaleRequest, Timestamp, WorkloadState,
};
use ostler_polars_scheduler::{Answer, Call, Scheduler, Settings};
use ostler_workload::{DrainAnswer, DrainRequest, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};

/// The cluster.
#[derive(Debug, Clone)]
pub struct VirtualPolars {
    /// The one who asks.
    pub scheduler: Scheduler,
    workers: BTreeMap<CloudId, Worker>,
    pools: BTreeMap<OfferingId, (Offering, Habits)>,
    /// A call without an answer yet, and since when.
    open: Option<Timestamp>,
    silent_until: Timestamp,
    never_ready: u32,
    /// The scheduler was restarted, and has asked for nothing since.
    restarted: bool,
    /// Ostler's store has lost the last request, so it cannot tell whether the next one is for more or for fewer.
    pub(crate) request_lost: bool,
    /// When the scheduler last asked for fewer workers, and which ones it kept.
    fewer: Option<(Timestamp, BTreeSet<String>)>,
    killed: Vec<Killed>,
    worked: BTreeSet<CloudId>,
}

#[derive(Debug, Clone)]
struct Worker {
    name: String,
    pool: OfferingId,
    ready_at: Option<Timestamp>,
    registered: bool,
}

/// How long the scheduler waits for an answer.
const PATIENCE: Millis = Millis::secs(5);

impl Default for VirtualPolars {
    fn default() -> Self {
        // How long a query waits is judged by whoever looks on, not by the scheduler.
        let settings = Settings { scale_up_timeout: u64::MAX, ..Settings::default() };
        Self {
            scheduler: Scheduler::start(settings).expect("it has its number of workers"),
            workers: BTreeMap::new(),
            pools: BTreeMap::new(),
            open: None,
            silent_until: Timestamp(0),
            never_ready: 0,
            restarted: false,
            request_lost: false,
            fewer: None,
            killed: Vec::new(),
            worked: BTreeSet::new(),
        }
    }
}

impl VirtualPolars {
    /// What the scheduler asks of Ostler now, if it asks anything.
    pub fn call(&mut self, now: Timestamp) -> Option<Call> {
        if self.open.is_some_and(|since| now.since(since) > PATIENCE) {
            self.answered(now, Answer::TryAgain);
        }
        if self.open.is_some() {
            return None;
        }
        let call = self.scheduler.call(now.0)?;
        self.open = Some(now);
        if let Call::ScaleTo { amount, keep, .. } = &call
            && (self.request_lost || self.scheduler.size().is_some_and(|size| *amount < size))
        {
            self.fewer = Some((now, keep.clone()));
        }
        Some(call)
    }

    /// Has the scheduler said since then that it can do without this worker, or does it still want it deleted?
    pub(crate) fn has_spared(&self, worker: &str, since: Timestamp) -> bool {
        self.scheduler.given_up.contains(worker)
            || self.fewer.as_ref().is_some_and(|(at, keep)| *at >= since && !keep.contains(worker))
    }

    /// Queries that started later than the default `scale_up_timeout` allows.
    pub(crate) fn timed_out(&self) -> u64 {
        self.scheduler.waits.iter().filter(|waited| **waited > Settings::default().scale_up_timeout).count()
            as u64
    }

    /// Ostler has answered.
    pub fn answered(&mut self, now: Timestamp, answer: Answer) {
        if self.open.take().is_some() {
            self.scheduler.answered(now.0, answer);
            self.request_lost &= answer != Answer::Accepted;
            self.restarted &= answer != Answer::Accepted;
            // It counts on workers that it never asked for. Ostler cannot know that, so it takes another restart.
            if self.restarted
                && matches!(answer, Answer::Config(desired, ..) if Some(desired) < self.scheduler.size())
            {
                self.scheduler.leader_changes(now.0);
            }
        }
    }

    fn lose(&mut self, now: Timestamp, machines: &[CloudInstance], ended: &BTreeMap<CloudId, EndCause>) {
        let runs: BTreeSet<&CloudId> = running(machines).collect();
        let gone: Vec<CloudId> = self.workers.keys().filter(|id| !runs.contains(id)).cloned().collect();
        for id in gone {
            let Some(worker) = self.workers.remove(&id) else { continue };
            if self.scheduler.holds(&worker.name) {
                let node = NodeId::from(worker.name.as_str());
                self.killed.push(Killed { at: now, node, work: 1, by_us: ended.get(&id).copied() });
            }
            self.scheduler.gone(now.0, &worker.name);
        }
    }

    fn meet(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            if self.workers.contains_key(&machine.id) {
                continue;
            }
            let habits = self.pools.get(&machine.pool).map(|(_, habits)| habits.clone()).unwrap_or_default();
            let never = habits.never_ready || self.never_ready > 0;
            self.never_ready -= u32::from(self.never_ready > 0 && !habits.never_ready);
            let name = machine
                .launched_for
                .as_ref()
                .map_or_else(|| machine.id.to_string(), |(id, _)| id.to_string());
            let ready_at = (!never).then(|| now + habits.boot);
            let worker = Worker { name, pool: machine.pool.clone(), ready_at, registered: false };
            self.workers.insert(machine.id.clone(), worker);
        }
    }
}

/// The request as the service passes it on.
pub(crate) fn request(amount: u32, keep: &BTreeSet<String>, delete: &BTreeSet<String>) -> ScaleRequest {
    let ids = |names: &BTreeSet<String>| names.iter().map(|name| InstanceId::from(name.as_str())).collect();
    ScaleRequest { amount, keep: ids(keep), delete: ids(delete) }
}

impl Cluster for VirtualPolars {
    fn configure(&mut self, setup: &Setup, habits: &BTreeMap<OfferingId, Habits>) {
        for offering in &setup.offerings {
            let habits = habits.get(&offering.id).cloned().unwrap_or_default();
            self.pools.insert(offering.id.clone(), (offering.clone(), habits));
        }
    }

    fn advance(&mut self, now: Timestamp, machines: &[CloudInstance], ended: &BTreeMap<CloudId, EndCause>) {
        if !running(machines).eq(self.workers.keys()) {
            self.lose(now, machines, ended);
            self.meet(now, machines);
        }
        for worker in self.workers.values_mut().filter(|worker| !worker.registered) {
            if worker.ready_at.is_some_and(|at| at <= now) {
                worker.registered = true;
                self.scheduler.register(&worker.name);
            }
        }
        self.scheduler.run_queries(now.0);
        for (id, worker) in &self.workers {
            if !self.worked.contains(id) && self.scheduler.holds(&worker.name) {
                self.worked.insert(id.clone());
            }
        }
    }

    /// Ostler looks at the workers itself: while they do not answer, it sees none.
    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        let answers = |worker: &&Worker| worker.registered && self.silent_until <= now;
        let shown = self.workers.iter().filter(|(_, worker)| answers(worker));
        let nodes: Vec<Node> = shown.map(|(id, worker)| node(id, worker)).collect();
        Ok(WorkloadState { nodes: nodes.into(), ..WorkloadState::default() })
    }

    fn drain(
        &mut self,
        _: Timestamp,
        node: &NodeId,
        _: &DrainRequest,
        _: EndCause,
    ) -> Result<DrainAnswer, WorkloadError> {
        Err(WorkloadError::new(
            FailureClass::Permanent,
            "sim.drain",
            format!("worker {node} cannot be drained"),
        ))
    }

    fn undrain(&mut self, _: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        Err(WorkloadError::new(
            FailureClass::Permanent,
            "sim.drain",
            format!("worker {node} cannot be drained"),
        ))
    }

    fn happen(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        match event {
            Event::Query(Query { workers, lasts, .. }) => {
                self.scheduler.submit(now.0, Some(*workers), lasts.0);
            }
            Event::Silence(Silence { lasts, .. }) => {
                self.silent_until = self.silent_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::NeverJoin(order) => self.never_ready += order.count,
            _ => {}
        }
        now
    }

    /// The scheduler asks only when its demand changes. An Ostler that has lost its store hears of it once the
    /// scheduler is started again.
    fn heal(&mut self, now: Timestamp) {
        (self.open, self.restarted) = (None, true);
        self.scheduler.leader_changes(now.0);
        (self.silent_until, self.never_ready) = (now, 0);
    }

    /// Workers that have turned up since it last counted them can go only once it has counted again.
    fn forget_demand(&mut self) {
        self.scheduler.leader_changes(0);
        self.scheduler.forget_waiting();
    }

    fn killed(&self) -> &[Killed] {
        &self.killed
    }

    fn has_worked(&self, machine: &CloudId) -> bool {
        self.worked.contains(machine)
    }

    fn neglected(&self, _: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        if !self.pools.values().any(|(offering, _)| has_room(offering, 1)) {
            return Vec::new();
        }
        self.scheduler.waiting().map(|id| format!("query {id}")).collect()
    }

    fn is_busy(&self) -> bool {
        self.scheduler.is_busy()
    }

    fn served(&self, now: Timestamp) -> Vec<Request> {
        let waiting = self.scheduler.waiting().count();
        let started = self.scheduler.waits.iter().enumerate();
        let done = self.scheduler.finished as usize;
        let progress = |n| if n < done { Progress::Done } else { Progress::Running };
        let started = started.map(|(n, &ms)| Request { waited: Millis(ms), progress: progress(n) });
        let since = self.scheduler.waiting_since().unwrap_or(now.0);
        let waited = now.since(Timestamp(since));
        started.chain((0..waiting).map(|_| Request { waited, progress: Progress::Waiting })).collect()
    }

    fn in_use(&self) -> u64 {
        self.workers.values().filter(|worker| self.scheduler.holds(&worker.name)).count() as u64 * 1000
    }

    fn workers(&self, _: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for worker in self.workers.values().filter(|worker| worker.registered) {
            *workers.entry(worker.pool.clone()).or_insert(0) += 1;
        }
        workers
    }
}

fn node(id: &CloudId, worker: &Worker) -> Node {
    Node {
        id: worker.name.as_str().into(),
        cloud: Some(id.clone()),
        pool: Some(worker.pool.clone()),
        head: false,
        status: NodeStatus::Running,
        idle: Millis(0),
        total: Resources::default(),
        available: Resources::default(),
        labels: Labels::new(),
        address: String::new(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        only_tasks: None,
    }
}
