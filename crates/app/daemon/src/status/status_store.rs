//! What is known, for everybody who asks.

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::commands::savings::{self, History};
use crate::run::heartbeat::Heartbeat;
use crate::run::store_writer::JournalReader;
use crate::run::watchdog::Watchdog;
use crate::status::admin::ActionRequest;
use crate::status::archive::Archivist;
use crate::status::shadow::Counted;
use ostler_config::WorkloadConfig;
use ostler_console::{Counters, Journal, JournalLine, ReadModel, Wording, left_alone};
use ostler_engine::Input;
use ostler_lifecycle::{Event, Instance, StateName};
use ostler_model::kube::Cluster;
use ostler_model::{
    CloudInstance, EndCause, InstanceId, Node, Observed, ProviderId, Timestamp, WorkloadId, counted,
};
use ostler_planner::{InstanceReport, Plan, Reason, Report, Step};
use ostler_savings::{Question, Savings};
use ostler_wire::archive::Archive;
use ostler_wire::{NodeStatusLine, ProviderStatus, Status, WorkloadStatus};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// What is known.
#[derive(Debug)]
pub struct StatusStore {
    pub(crate) connections: Arc<Connections>,
    pub(crate) actions: mpsc::Sender<ActionRequest>,
    pub(crate) archivist: Archivist,
    pub(crate) journal: OnceLock<Arc<JournalReader>>,
    /// A shadow's latest answer to `ostler handover`.
    pub(crate) handover_answer: Mutex<serde_json::Value>,
    pub(crate) watchdog: Mutex<Watchdog>,
    heartbeat: Heartbeat,
    started_at: Timestamp,
    state: Mutex<State>,
    /// Counts what was learned.
    version: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    workloads: BTreeMap<WorkloadId, Known>,
    providers: BTreeMap<ProviderId, ProviderStatus>,
    counters: Counters,
    shadows: BTreeMap<WorkloadId, Counted>,
    savings: BTreeMap<WorkloadId, History>,
    recent: VecDeque<JournalLine>,
    /// Why the newest configuration is not in force.
    refused_configuration: Option<String>,
    /// Why the store cannot be written.
    store_failure: Option<String>,
    /// The options with which `ostler adopt` finds this Ostler.
    adopt_options: String,
    /// Machines that nobody cares for, by provider and workload.
    unclaimed: BTreeMap<(ProviderId, WorkloadId), usize>,
}

/// One workload. The large parts are shared, and written out on request.
#[derive(Debug, Clone)]
struct Known {
    /// Without its nodes and its report.
    status: WorkloadStatus,
    nodes: Arc<Vec<Node>>,
    cluster: Option<Arc<Cluster>>,
    /// What is in force.
    plan: Option<Arc<Plan>>,
}

/// Lines of the journal that the page shows.
const RECENT_MAX: usize = 300;

impl StatusStore {
    pub(crate) fn new(
        connections: Arc<Connections>,
        heartbeat: Heartbeat,
        actions: mpsc::Sender<ActionRequest>,
    ) -> Self {
        Self {
            connections,
            actions,
            archivist: Archivist::default(),
            journal: OnceLock::new(),
            handover_answer: Mutex::default(),
            watchdog: Mutex::new(Watchdog::new(Instant::now())),
            heartbeat,
            started_at: now(),
            state: Mutex::default(),
            version: AtomicU64::new(1),
        }
    }

    /// Takes over what was seen.
    pub(crate) fn seen(&self, input: &Input) {
        let mut state = self.learn();
        match input {
            Input::Observed { workload, look } => {
                if look.result.is_err() {
                    state.counters.looks_failed += 1;
                }
                let known = state.workload(&self.connections, workload);
                let status = &mut known.status;
                status.observed_at = Some(look.at);
                status.failure = look.result.as_ref().err().cloned();
                if let Ok(seen) = &look.result {
                    status.session.clone_from(&seen.session);
                    status.demand.clone_from(&seen.demand);
                    known.nodes = seen.nodes.clone();
                    known.cluster.clone_from(&seen.cluster);
                }
            }
            Input::PlanFailed { .. } => state.counters.passes_failed += 1,
            Input::Committed { .. } => state.counters.commits += 1,
            Input::CommitRefused { .. } => state.counters.commits_refused += 1,
            _ => {}
        }
    }

    /// Takes over a listing as the engine has vetted it.
    pub(crate) fn listed(&self, provider: &ProviderId, look: &Observed<Vec<CloudInstance>>) {
        let mut state = self.learn();
        if look.result.is_err() {
            state.counters.looks_failed += 1;
        }
        if let Ok(machines) = &look.result {
            state.unclaimed(provider, machines, |id| self.connections.workload(id).is_some());
        }
        let before = state.providers.get(provider);
        let known = before.map_or(0, |before| before.machines);
        let succeeded_at = before.and_then(|before| before.succeeded_at);
        let status = ProviderStatus {
            provider: provider.clone(),
            listed_at: Some(look.at),
            succeeded_at: if look.result.is_ok() { Some(look.at) } else { succeeded_at },
            failure: look.result.as_ref().err().cloned(),
            machines: look.result.as_ref().map_or(known, Vec::len),
        };
        state.providers.insert(provider.clone(), status);
    }

    /// A plan was made.
    pub(crate) fn planned(&self, took: Duration) {
        let mut state = self.state.lock();
        state.counters.passes += 1;
        state.counters.plan_seconds += took.as_secs_f64();
    }

    /// A plan was dropped.
    pub(crate) fn dropped(&self) {
        self.state.lock().counters.passes_failed += 1;
    }

    /// A plan is in force. `record` finds a record as it is now.
    pub(crate) fn in_force<'i>(
        &self,
        workload: &WorkloadId,
        plan: &Arc<Plan>,
        wording: &Wording,
        record: impl Fn(&ostler_model::InstanceId) -> Option<&'i Instance>,
    ) {
        let mut state = self.learn();
        let known = state.workload(&self.connections, workload);
        known.plan = Some(plan.clone());
        let State { shadows, counters, .. } = &mut *state;
        shadows.entry(workload.clone()).or_default().count(counters, workload, &plan.report);
        let at = now();
        for line in wording.lines(plan) {
            state.recent.push_front(line.of(workload, at));
        }
        state.recent.truncate(RECENT_MAX);
        for step in &plan.steps {
            if let Some(event) = &step.event {
                count(&mut state.counters, workload, step, event, record(&step.instance));
            }
        }
    }

    /// The workload's cluster as it was last observed, once there is a plan for it.
    pub(crate) fn savings_question(&self, config: &WorkloadConfig) -> Option<Question> {
        let Known { cluster, plan, .. } = self.state.lock().workloads.get(&config.id)?.clone();
        let records = plan.iter().flat_map(|plan| &plan.report.instances);
        let members =
            records.filter_map(|record| Some((record.node.clone()?, record.pool.clone()))).collect();
        Some(Question { members, ..savings::question(config, cluster.filter(|_| plan.is_some())?) })
    }

    pub(crate) fn estimated(&self, workload: &WorkloadId, estimate: &Savings) {
        let State { savings, counters, .. } = &mut *self.learn();
        savings.entry(workload.clone()).or_default().add(counters, workload, estimate, Instant::now());
    }

    /// Records the evictions since the last call, and counts the cost until now.
    pub(crate) fn keep_archive(&self) {
        for (id, connected) in self.connections.workloads() {
            self.archivist.count_costs(&id);
            for eviction in connected.workload.take_evictions() {
                let plan = self.state.lock().workloads.get(&id).and_then(|known| known.plan.clone());
                self.show(self.archivist.evicted(&id, eviction, plan.as_ref().map(|plan| &plan.report)));
            }
        }
    }

    /// Adds a line that is not part of a plan, such as that of an action.
    pub(crate) fn show(&self, line: JournalLine) {
        let mut state = self.learn();
        // The plan that follows from it may have been quicker.
        let place = state.recent.partition_point(|later| later.at >= line.at);
        state.recent.insert(place, line);
        state.recent.truncate(RECENT_MAX);
    }

    pub(crate) fn record(&self, workload: &WorkloadId, id: &InstanceId) -> Option<InstanceReport> {
        let plan = self.state.lock().workloads.get(workload)?.plan.clone()?;
        plan.report.instances.iter().find(|one| one.instance == *id).cloned()
    }

    /// Why a changed configuration is not in force; `None` if it is.
    pub(crate) fn refused_configuration(&self, why: Option<String>) {
        self.learn().refused_configuration = why;
    }

    /// Why the store cannot be written; `None` if it can.
    pub(crate) fn store_failure(&self, why: Option<String>) {
        self.learn().store_failure = why;
    }

    /// Sets the options with which `ostler adopt` finds this Ostler, such as `-f ostler.yaml`.
    pub fn set_adopt_options(&self, options: String) {
        self.learn().adopt_options = options;
    }

    /// Drops what is no longer configured.
    pub(crate) fn follow_connections(&self) {
        let mut state = self.state.lock();
        state.workloads.retain(|id, _| self.connections.workload(id).is_some());
        state.providers.retain(|id, _| self.connections.provider(id).is_some());
    }

    /// A node, and where to find more about its machine.
    fn line(&self, workload: &WorkloadId, node: &Node) -> NodeStatusLine {
        let details = || {
            let (pool, cloud) = (node.pool.as_ref()?, node.cloud.as_ref()?);
            let providers = self.connections.providers_of(workload, pool);
            providers.iter().find_map(|provider| provider.details(cloud))
        };
        NodeStatusLine { node: node.clone(), details: details(), cordoned: false }
    }

    /// What the providers know of launches and machines whose nodes have not joined.
    fn details(&self, workload: &WorkloadId, report: Option<&Report>) -> BTreeMap<InstanceId, String> {
        let records = report.into_iter().flat_map(|report| &report.instances);
        let details = |record: &InstanceReport| {
            let providers = self.connections.providers_of(workload, &record.pool);
            let details = providers.iter().find_map(|provider| match &record.cloud {
                Some(cloud) => provider.details(cloud),
                None => provider.launch_details(&record.instance),
            })?;
            Some((record.instance.clone(), details))
        };
        records.filter(|record| record.node.is_none()).filter_map(details).collect()
    }

    /// Polars schedulers that no longer read how many workers they may have.
    fn unread_scales(&self) -> Vec<String> {
        let unread = |source| {
            let ostler_engine::Source::Workload(id) = source else { return None };
            let time = self.connections.workload(&id)?.workload.scale_requests()?.unread_for()?;
            Some(format!(
                "The scheduler of workload {id} has not read `scale_config` for {} minutes. It stops after five failures in a \
                 row, and then does not notice new limits: restart it",
                time.as_secs() / 60
            ))
        };
        self.connections.sources().into_iter().filter_map(|(source, _)| unread(source)).collect()
    }

    /// What is known, to write down something new.
    fn learn(&self) -> parking_lot::MutexGuard<'_, State> {
        // Under the lock: whoever sees the new version must not read the old state.
        let state = self.state.lock();
        self.version.fetch_add(1, Ordering::Relaxed);
        state
    }
}

impl State {
    fn notices(&self) -> Vec<String> {
        let refused = self.refused_configuration.iter().map(|why| {
            format!("The new configuration cannot be used, the previous one stays in use:\n{why}")
        });
        let store = self
            .store_failure
            .iter()
            .map(|why| format!("Nothing changes until the store can be written: {why}"));
        let unclaimed = self.unclaimed.iter().map(|((provider, workload), count)| {
            let machines = counted(*count, "machine");
            format!(
                "Provider {provider} has {machines} of workload {workload}, which is not configured. Such machines \
                 keep running. If they are not another cluster's, configure it again under this name, or terminate them"
            )
        });
        refused.chain(store).chain(unclaimed).collect()
    }

    /// Finds machines whose workload was renamed or taken out, and logs it when they turn up.
    fn unclaimed(
        &mut self,
        provider: &ProviderId,
        machines: &[CloudInstance],
        is_configured: impl Fn(&WorkloadId) -> bool,
    ) {
        let before: Vec<_> = self.unclaimed.keys().filter(|(of, _)| of == provider).cloned().collect();
        self.unclaimed.retain(|(of, _), _| of != provider);
        for machine in machines.iter().filter(|machine| !is_configured(&machine.workload)) {
            let key = (provider.clone(), machine.workload.clone());
            if !before.contains(&key) && !self.unclaimed.contains_key(&key) {
                let workload = &machine.workload;
                tracing::warn!(%provider, %workload, "machines run for a workload that is not configured");
            }
            *self.unclaimed.entry(key).or_default() += 1;
        }
    }

    fn workload(&mut self, connections: &Connections, id: &WorkloadId) -> &mut Known {
        let status = || WorkloadStatus {
            workload: id.clone(),
            kind: connections.workload(id).map_or("", |connected| connected.kind).to_owned(),
            observed_at: None,
            failure: None,
            session: String::new(),
            nodes: Vec::new(),
            demand: ostler_model::Demand::default(),
            pods: Vec::new(),
            pod_specs: Vec::new(),
            details: BTreeMap::new(),
            report: None,
        };
        let new = || Known { status: status(), nodes: Arc::default(), cluster: None, plan: None };
        self.workloads.entry(id.clone()).or_insert_with(new)
    }
}

/// Counts what one step of a plan does.
fn count(
    counters: &mut Counters,
    workload: &WorkloadId,
    step: &Step,
    event: &Event,
    record: Option<&Instance>,
) {
    let pool = (workload.to_string(), step.pool.to_string());
    if let Some(cause) = removal(step, record) {
        *counters.removals.entry((pool.0.clone(), pool.1.clone(), cause.code().to_owned())).or_default() += 1;
    }

    let launches = counters.launches.entry(pool.clone()).or_default();
    match event {
        Event::LaunchRequested { .. } => launches.requested += 1,
        Event::LaunchFailed { .. } => launches.refused += 1,
        Event::Allocated { .. } => launches.allocated += 1,
        Event::NodeUp { .. } => {
            launches.joined += 1;
            launches.join_seconds += record.map_or(0.0, join_seconds);
        }
        Event::TerminationFailed { .. } => *counters.terminations_failed.entry(pool).or_default() += 1,
        Event::MachineGone { .. }
            if matches!(step.reason, Reason::Removed { .. }) && record.is_none_or(was_terminated) =>
        {
            *counters.terminated.entry(pool).or_default() += 1;
        }
        Event::DrainCancelled if matches!(step.reason, Reason::DrainRejected { .. }) => {
            *counters.drains_rejected.entry(workload.to_string()).or_default() += 1;
        }
        _ => {}
    }
}

/// A removal counts once, when it can no longer be cancelled: at the first request to end the machine, or when the machine
/// ends by itself after its drain.
fn removal(step: &Step, record: Option<&Instance>) -> Option<EndCause> {
    match (step.event.as_ref()?, &step.reason) {
        (Event::Withdrawn { cause }, _) => Some(*cause),
        (Event::TerminationRequested { cause }, _) => {
            record.is_none_or(|record| record.failed_termination().is_none()).then_some(*cause)
        }
        (Event::MachineGone { .. }, Reason::Removed { cause }) => {
            record.is_some_and(|record| !was_terminated(record)).then_some(*cause)
        }
        _ => None,
    }
}

fn was_terminated(record: &Instance) -> bool {
    record.history().iter().any(|entered| entered.state == StateName::Terminating)
}

/// From the first request to the node.
fn join_seconds(record: &Instance) -> f64 {
    let entered = |state| record.history().iter().find(|e| e.state == state).map(|e| e.at);
    match (entered(StateName::Requested), entered(StateName::Running)) {
        (Some(asked), Some(joined)) => joined.since(asked).0 as f64 / 1000.0,
        _ => 0.0,
    }
}

impl ReadModel for StatusStore {
    fn handover_answer(&self) -> serde_json::Value {
        self.handover_answer.lock().clone()
    }

    fn status(&self) -> Status {
        let mut notices = self.watchdog.lock().problems();
        let state = self.state.lock();
        let workloads: Vec<Known> = state.workloads.values().cloned().collect();
        let providers = state.providers.values().cloned().collect();
        notices.extend(state.notices());
        let takes_actions =
            self.connections.config().is_some_and(|config| config.api.admin_token_file.is_some());
        for (workload, plan) in
            workloads.iter().filter_map(|one| Some((&one.status.workload, one.plan.as_ref()?)))
        {
            notices.extend(left_alone(workload, &plan.report, &state.adopt_options, !takes_actions));
        }
        let savings: BTreeMap<_, _> =
            state.savings.iter().map(|(id, history)| (id.clone(), history.lines.clone())).collect();
        drop(state);
        notices.extend(self.archivist.notice());
        notices.extend(self.unread_scales());
        notices.extend(self.connections.warnings());
        let whole = |Known { status, nodes, cluster, plan }: Known| {
            let specs = cluster.as_ref().map_or(&[][..], |cluster| &cluster.specs);
            let mut report = plan.map(|plan| plan.report.published_with(&status.demand, specs));
            if let Some((report, lines)) = report.as_mut().zip(savings.get(&status.workload)) {
                report.would.splice(..0, lines.iter().cloned());
            }
            // Polars' nodes are made from the listings, which include the workers of other clusters.
            let unowned: BTreeSet<_> =
                report.iter().flat_map(|report| &report.unowned).map(|one| &one.cloud).collect();
            let nodes =
                nodes.iter().filter(|node| node.cloud.as_ref().is_none_or(|id| !unowned.contains(id)));
            let nodes = nodes.map(|node| self.line(&status.workload, node)).collect();
            let details = self.details(&status.workload, report.as_ref());
            let mut status = WorkloadStatus { nodes, details, report, ..status };
            if let Some(cluster) = cluster {
                status.take_over(&cluster);
            }
            status
        };
        let workloads = workloads.into_iter().map(whole).collect();
        Status {
            format: Status::FORMAT,
            ostler: env!("CARGO_PKG_VERSION").to_owned(),
            configuration: None,
            started_at: self.started_at,
            at: now(),
            notices,
            workloads,
            providers,
            days: self.archivist.days(),
        }
    }

    fn counters(&self) -> Counters {
        let plan_delays = self.watchdog.lock().delays(Instant::now());
        let state = self.state.lock();
        let pods = state
            .workloads
            .keys()
            .filter_map(|id| Some((id.to_string(), self.connections.workload(id)?.workload.pod_counts()?)));
        let ages = state
            .workloads
            .keys()
            .filter_map(|id| Some((id.to_string(), self.connections.workload(id)?.workload.ages())));
        Counters {
            pods: pods.collect(),
            ages: ages.collect(),
            plan_delays,
            costs: self.archivist.costs(),
            ..state.counters.clone()
        }
    }

    fn alive(&self) -> Result<(), String> {
        if let Some(time) = self.heartbeat.hangs_for() {
            return Err(format!("the main loop has been stuck for {} s", time.as_secs()));
        }
        // This answer needs no token, so it does not name the workloads.
        if self.watchdog.lock().is_stuck() {
            return Err("planning has hung or failed for at least 10 minutes".to_owned());
        }
        Ok(())
    }

    fn version(&self) -> u64 {
        self.version.load(Ordering::Relaxed)
    }

    fn recent(&self) -> Vec<JournalLine> {
        self.state.lock().recent.iter().cloned().collect()
    }

    fn archive(&self) -> Option<(Archive, Timestamp)> {
        Some((self.archivist.archive(), now()))
    }

    fn journal(&self) -> Option<Journal> {
        let reader = self.journal.get()?.clone();
        Some(Box::new(move |query| reader.read(query)))
    }

    fn ready(&self) -> Result<(), String> {
        let state = self.state.lock();
        for (source, _) in self.connections.sources() {
            match source {
                ostler_engine::Source::Workload(id) => match state.workloads.get(&id) {
                    Some(Known { status: WorkloadStatus { failure: Some(failure), .. }, .. }) => {
                        return Err(format!("workload {id}: {failure}"));
                    }
                    Some(known) if known.plan.is_some() => {}
                    _ => return Err(format!("workload {id}: not planned yet")),
                },
                ostler_engine::Source::Provider(id) => match state.providers.get(&id) {
                    Some(ProviderStatus { failure: Some(failure), .. }) => {
                        return Err(format!("provider {id}: {failure}"));
                    }
                    Some(_) => {}
                    None => return Err(format!("provider {id}: not listed yet")),
                },
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ostler_model::{Failure, FailureClass, NodeKind};

    /// The removals that these events count for a running node.
    fn removals(events: &[Event]) -> usize {
        let mut record =
            Instance::adopted("i".into(), 1, "p".into(), NodeKind::Worker, "c".into(), Timestamp(0));
        record.transition(&Event::NodeUp { node: "n".into() }, Timestamp(0)).expect("legal");

        let counts = |event: &&Event| {
            record.transition(event, Timestamp(1)).expect("legal");
            let reason = Reason::Removed { cause: EndCause::Idle };
            let step = Step { instance: "i".into(), pool: "p".into(), event: Some((*event).clone()), reason };
            removal(&step, Some(&record)).is_some()
        };
        events.iter().filter(counts).count()
    }

    #[test]
    fn a_drained_node_counts_as_one_removal_and_a_cancelled_drain_as_none() {
        let cause = EndCause::Idle;
        let drain = || Event::DrainRequested { cause, deadline: None, starting: None };
        let end = || Event::TerminationRequested { cause };
        let gone = || Event::MachineGone { cause };
        let refused = Event::TerminationFailed { failure: Failure::new(FailureClass::Transient, "later") };

        assert_eq!(removals(&[drain(), Event::NodeGone { cause }, end(), refused, end(), gone()]), 1);
        assert_eq!(removals(&[drain(), gone()]), 1);
        assert_eq!(removals(&[drain(), Event::DrainCancelled]), 0);
    }
}
