//! A simulated Polars cluster. A worker registers a few seconds after its machine runs, and the scheduler asks Ostler
//! for the number of workers that it needs. The scheduler itself is modelled in `ostler_polars_scheduler`.
//!
//! A Polars scheduler sends `scale_to` calls, which have the total number of workers, the workers to keep and those to
//! delete. It also polls Ostler for the desired number of workers (a `Config` call). An [`Offering`] is one kind of
//! machine that Ostler can launch, and a [`CloudId`] is a provider's id of a machine.
//!
//! A *failover* replaces the scheduler's leader. The new leader keeps the queries and the workers, but forgets the
//! cluster size that it had requested, and takes that from Ostler's next `Config` response.

use crate::cluster::{Cluster, LostWork, Progress, RequestStats, running_ids};
use ostler_config::scenario::{Event, MachineBehaviour, Query, Silence};
use ostler_engine::WorkloadSetup;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Failure, FailureClass, InstanceId, Labels, Millis, Node, NodeId,
    NodeStatus, Offering, OfferingId, RemovalCause, Resources, ScaleRequest, Timestamp, WorkloadState,
};
use ostler_polars_scheduler::{Call, Response, Scheduler, Settings};
use ostler_workload::{DrainRequest, DrainResponse, WorkloadError};
use std::collections::{BTreeMap, BTreeSet};

/// The scheduler and the workers of a Polars cluster, with the faults that a scenario has injected.
#[derive(Debug, Clone)]
pub struct SimPolars {
    pub scheduler: Scheduler,
    workers: BTreeMap<CloudId, Worker>,
    offerings: BTreeMap<OfferingId, (Offering, MachineBehaviour)>,
    /// When the scheduler made the call that is awaiting Ostler's response, if there is one.
    call_pending_since: Option<Timestamp>,
    /// Until when the workers do not respond to Ostler's health checks.
    unreachable_until: Timestamp,
    /// How many of the next machines never register as workers.
    never_ready: u32,
    /// Whether [`Cluster::clear_faults`] has made the scheduler fail over, and Ostler has accepted no scale request
    /// since.
    is_recovering_from_faults: bool,
    /// Whether Ostler has lost the last scale request together with its state store. Ostler then cannot tell whether
    /// the next request is a scale-up or a scale-down.
    pub(crate) request_lost: bool,
    last_scale_down: Option<ScaleDown>,
    lost_work: Vec<LostWork>,
    /// The machines that have ever run a query.
    used_machines: BTreeSet<CloudId>,
}

/// A request of the scheduler for fewer workers.
#[derive(Debug, Clone)]
struct ScaleDown {
    at: Timestamp,
    /// The names of the workers that must not be removed.
    keep: BTreeSet<String>,
}

/// The Polars worker on one running machine.
#[derive(Debug, Clone)]
struct Worker {
    name: String,
    offering: OfferingId,
    /// When the worker registers with the scheduler, or `None` if it never does.
    ready_at: Option<Timestamp>,
    /// Whether the worker has registered with the scheduler.
    registered: bool,
}

/// How long the scheduler waits for Ostler's response.
const CALL_TIMEOUT: Millis = Millis::secs(5);

impl Default for SimPolars {
    fn default() -> Self {
        // Queries never time out here. The simulation's statistics and invariant checks report long waits instead.
        let settings = Settings { scale_up_timeout: u64::MAX, ..Settings::default() };
        Self {
            scheduler: Scheduler::start(settings).expect("it has its number of workers"),
            workers: BTreeMap::new(),
            offerings: BTreeMap::new(),
            call_pending_since: None,
            unreachable_until: Timestamp(0),
            never_ready: 0,
            is_recovering_from_faults: false,
            request_lost: false,
            last_scale_down: None,
            lost_work: Vec::new(),
            used_machines: BTreeSet::new(),
        }
    }
}

impl SimPolars {
    /// Returns the call that the scheduler makes to Ostler now, if any. At most one call is pending at a time.
    pub fn next_call(&mut self, now: Timestamp) -> Option<Call> {
        if self.call_pending_since.is_some_and(|since| now.since(since) > CALL_TIMEOUT) {
            self.receive_response(now, Response::TryAgain);
        }
        if self.call_pending_since.is_some() {
            return None;
        }

        let call = self.scheduler.next_call(now.0)?;
        self.call_pending_since = Some(now);
        // After losing the previous request, Ostler may take any request for a scale-down.
        if let Call::ScaleTo { amount, keep, .. } = &call
            && (self.request_lost || self.scheduler.size().is_some_and(|assumed_size| *amount < assumed_size))
        {
            self.last_scale_down = Some(ScaleDown { at: now, keep: keep.clone() });
        }
        Some(call)
    }

    /// Whether the scheduler wants the worker deleted, or did not ask to keep it in a scale-down at or after `since`.
    pub(crate) fn has_released(&self, worker: &str, since: Timestamp) -> bool {
        self.scheduler.released_workers.contains(worker)
            || self
                .last_scale_down
                .as_ref()
                .is_some_and(|request| request.at >= since && !request.keep.contains(worker))
    }

    /// The number of queries that started later than the default `scale_up_timeout` allows.
    pub(crate) fn late_query_count(&self) -> u64 {
        let timeout = Settings::default().scale_up_timeout;
        self.scheduler.waits.iter().filter(|waited| **waited > timeout).count() as u64
    }

    /// Passes Ostler's response to the scheduler. The response is dropped if no call is pending.
    pub fn receive_response(&mut self, now: Timestamp, response: Response) {
        if self.call_pending_since.take().is_none() {
            return;
        }
        self.scheduler.handle_response(now.0, response);
        if response == Response::Accepted {
            self.request_lost = false;
            self.is_recovering_from_faults = false;
        }

        // Suppose that the new leader assumes 6 workers, and Ostler now reports 4 as desired. A leader that needs 6
        // sees nothing to request, and Ostler cannot know that. Another failover makes the leader read the size anew.
        if self.is_recovering_from_faults
            && let Response::Config(desired, ..) = response
            && let Some(assumed_size) = self.scheduler.size()
            && desired < assumed_size
        {
            self.scheduler.fail_over(now.0);
        }
    }

    /// Removes the workers whose machine no longer runs, and records the queries that fail as a result. `terminated`
    /// has the cause for each machine that Ostler has terminated.
    fn remove_lost_workers(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) {
        let running: BTreeSet<&CloudId> = running_ids(machines).collect();
        let gone: Vec<CloudId> = self.workers.keys().filter(|id| !running.contains(id)).cloned().collect();
        for id in gone {
            let Some(worker) = self.workers.remove(&id) else { continue };
            if self.scheduler.runs_query(&worker.name) {
                let node = NodeId::from(worker.name.as_str());
                self.lost_work.push(LostWork {
                    at: now,
                    node,
                    count: 1,
                    ostler_cause: terminated.get(&id).copied(),
                });
            }
            self.scheduler.remove_worker(now.0, &worker.name);
        }
    }

    /// Starts a worker on each running machine that has none.
    fn add_new_workers(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            if self.workers.contains_key(&machine.id) {
                continue;
            }
            let behaviour = self
                .offerings
                .get(&machine.offering)
                .map(|(_, behaviour)| behaviour.clone())
                .unwrap_or_default();
            let ready_at = if behaviour.never_ready {
                None
            } else if self.never_ready > 0 {
                self.never_ready -= 1;
                None
            } else {
                Some(now + behaviour.boot)
            };
            // A worker is named after Ostler's record of its machine, if the machine is tagged with one.
            let name = match &machine.launched_for {
                Some((instance, _)) => instance.to_string(),
                None => machine.id.to_string(),
            };
            let worker = Worker { name, offering: machine.offering.clone(), ready_at, registered: false };
            self.workers.insert(machine.id.clone(), worker);
        }
    }
}

/// Converts the scheduler's `ScaleTo` call into Ostler's type. `amount` is the total number of workers.
pub(crate) fn scale_request(amount: u32, keep: &BTreeSet<String>, delete: &BTreeSet<String>) -> ScaleRequest {
    let ids = |names: &BTreeSet<String>| names.iter().map(|name| InstanceId::from(name.as_str())).collect();
    ScaleRequest { amount, keep: ids(keep), delete: ids(delete) }
}

impl Cluster for SimPolars {
    /// Adds or updates the offerings. Removed offerings stay known, because their machines may still run.
    fn configure(&mut self, setup: &WorkloadSetup, behaviours: &BTreeMap<OfferingId, MachineBehaviour>) {
        for offering in &setup.offerings {
            let behaviour = behaviours.get(&offering.id).cloned().unwrap_or_default();
            self.offerings.insert(offering.id.clone(), (offering.clone(), behaviour));
        }
    }

    /// Matches the workers to the running machines, registers those that have booted, and starts and ends queries.
    fn advance(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) {
        if !running_ids(machines).eq(self.workers.keys()) {
            self.remove_lost_workers(now, machines, terminated);
            self.add_new_workers(now, machines);
        }
        for worker in self.workers.values_mut().filter(|worker| !worker.registered) {
            if worker.ready_at.is_some_and(|at| at <= now) {
                worker.registered = true;
                self.scheduler.register(&worker.name);
            }
        }

        self.scheduler.run_queries(now.0);
        for (id, worker) in &self.workers {
            if !self.used_machines.contains(id) && self.scheduler.runs_query(&worker.name) {
                self.used_machines.insert(id.clone());
            }
        }
    }

    /// Returns the registered workers. Ostler sends health checks to the workers directly, so unreachable workers
    /// result in an empty list and not in an error.
    fn observe(&mut self, now: Timestamp) -> Result<WorkloadState, Failure> {
        let reachable =
            self.workers.iter().filter(|(_, worker)| worker.registered && self.unreachable_until <= now);
        let nodes: Vec<Node> = reachable.map(|(id, worker)| worker_node(id, worker)).collect();
        Ok(WorkloadState { nodes: nodes.into(), ..WorkloadState::default() })
    }

    /// Always fails, because Polars has no drain.
    fn drain(
        &mut self,
        _: Timestamp,
        node: &NodeId,
        _: &DrainRequest,
        _: RemovalCause,
    ) -> Result<DrainResponse, WorkloadError> {
        Err(WorkloadError::new(
            FailureClass::Permanent,
            "sim.drain",
            format!("worker {node} cannot be drained"),
        ))
    }

    /// Always fails, because Polars has no drain.
    fn undrain(&mut self, _: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        Err(WorkloadError::new(
            FailureClass::Permanent,
            "sim.drain",
            format!("worker {node} cannot be drained"),
        ))
    }

    /// Submits a query or injects a fault, and ignores all other events. Returns when the fault ends, or `now` if the
    /// event has no duration.
    fn apply_event(&mut self, now: Timestamp, event: &Event) -> Timestamp {
        match event {
            Event::Query(Query { workers, lasts, .. }) => {
                self.scheduler.submit(now.0, Some(*workers), lasts.0);
            }
            // The workers stop responding to Ostler's health checks, but keep running their queries.
            Event::Silence(Silence { lasts, .. }) => {
                self.unreachable_until = self.unreachable_until.max(now + *lasts);
                return now + *lasts;
            }
            Event::NeverJoin(fault) => self.never_ready += fault.count,
            _ => {}
        }
        now
    }

    /// Ends all injected faults, drops the pending call, and makes the scheduler fail over. The scheduler sends a
    /// request only when its demand changes, so an Ostler that has lost its store would otherwise never learn the
    /// demand.
    fn clear_faults(&mut self, now: Timestamp) {
        self.call_pending_since = None;
        self.is_recovering_from_faults = true;
        self.scheduler.fail_over(now.0);
        self.unreachable_until = now;
        self.never_ready = 0;
    }

    /// Drops the waiting queries, and makes the scheduler fail over. The scheduler scales down only from the size that
    /// it assumes, which may not include recently registered workers. The new leader reads the size from Ostler.
    fn clear_demand(&mut self) {
        // The argument is when the new leader first polls Ostler. A time in the past makes it poll at once.
        let first_poll_at_ms = 0;
        self.scheduler.fail_over(first_poll_at_ms);
        self.scheduler.drop_waiting_queries();
    }

    /// One entry for each worker whose machine stopped during a query, oldest first.
    fn lost_work(&self) -> &[LostWork] {
        &self.lost_work
    }

    /// Whether the machine has ever run a query.
    fn has_worked(&self, machine: &CloudId) -> bool {
        self.used_machines.contains(machine)
    }

    /// Describes the waiting queries, if Ostler could launch another worker. `has_room(offering, count)` returns
    /// whether the limits allow `count` more machines of the offering.
    fn servable_requests(&self, _: Timestamp, has_room: &dyn Fn(&Offering, u64) -> bool) -> Vec<String> {
        if !self.offerings.values().any(|(offering, _)| has_room(offering, 1)) {
            return Vec::new();
        }
        self.scheduler.waiting().map(|id| format!("query {id}")).collect()
    }

    /// Whether any query is running.
    fn is_busy(&self) -> bool {
        self.scheduler.is_busy()
    }

    /// The wait and the progress of each query. The scheduler keeps only the number of finished queries, so the first
    /// ones to start count as done. All waiting queries get the wait of the oldest one.
    fn request_stats(&self, now: Timestamp) -> Vec<RequestStats> {
        let mut requests = Vec::new();
        for (index, &waited_ms) in self.scheduler.waits.iter().enumerate() {
            let is_done = index < self.scheduler.finished as usize;
            let progress = if is_done { Progress::Done } else { Progress::Running };
            requests.push(RequestStats { waited: Millis(waited_ms), progress });
        }

        let waited = now.since(Timestamp(self.scheduler.waiting_since().unwrap_or(now.0)));
        for _ in self.scheduler.waiting() {
            requests.push(RequestStats { waited, progress: Progress::Waiting });
        }
        requests
    }

    /// The workers that run a query, in thousandths of a machine. Each counts as fully used, so two give 2000.
    fn in_use(&self) -> u64 {
        const THOUSANDTHS_PER_MACHINE: u64 = 1000;
        let busy_workers = self.workers.values().filter(|worker| self.scheduler.runs_query(&worker.name));
        busy_workers.count() as u64 * THOUSANDTHS_PER_MACHINE
    }

    /// The number of registered workers of each offering.
    fn workers(&self, _: Timestamp) -> BTreeMap<OfferingId, u64> {
        let mut workers = BTreeMap::new();
        for worker in self.workers.values().filter(|worker| worker.registered) {
            *workers.entry(worker.offering.clone()).or_insert(0) += 1;
        }
        workers
    }
}

/// The node that Ostler observes for a worker. A health check shows neither its resources nor whether it is idle.
fn worker_node(id: &CloudId, worker: &Worker) -> Node {
    Node {
        id: worker.name.as_str().into(),
        cloud: Some(id.clone()),
        offering: Some(worker.offering.clone()),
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
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}
