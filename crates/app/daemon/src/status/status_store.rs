//! The in-memory status of the leader, from which the HTTP API answers: `ostler status`, the web console, the metrics
//! and the health probes.
//!
//! The main loop writes each observation, listing and plan into the [`StatusStore`]. It only stores shared pointers to
//! the large parts, so that it stays fast; the full status is assembled when somebody asks for it.
//!
//! A *listing* is a provider's list of its machines, each with an id that is called `cloud` elsewhere. An *instance
//! record* is Ostler's stored state of one machine, and its *offering* is the kind of machine. In *shadow mode*, Ostler
//! only reports what it would do.

mod read_model;

use crate::clients::connections::Connections;
use crate::clock::now;
use crate::commands::savings::{self, SavingsHistory};
use crate::run::heartbeat::Heartbeat;
use crate::run::store_writer::JournalReader;
use crate::run::watchdog::Watchdog;
use crate::status::admin::ActionRequest;
use crate::status::archive::ArchiveRecorder;
use crate::status::counters::count_step;
use crate::status::shadow::ShadowCounter;
use ostler_config::WorkloadConfig;
use ostler_console::{Counters, JournalLine, PlanFormatter};
use ostler_engine::Input;
use ostler_lifecycle::Instance;
use ostler_model::kube::Cluster;
use ostler_model::{
    CloudInstance, InstanceId, Node, NodeId, Observed, ProviderId, Timestamp, WorkloadId, pluralize,
};
use ostler_planner::{HoldReason, InstanceReport, Plan, Snapshot};
use ostler_savings::{Savings, SavingsInput};
use ostler_wire::{NodePreview, ProviderStatus, WorkloadStatus};
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};
use tokio::sync::mpsc;

/// How many of the latest journal lines are kept for the web console.
const RECENT_LINES_MAX: usize = 300;

/// The leader's current status, shared between the main loop and the HTTP API.
#[derive(Debug)]
pub struct StatusStore {
    pub(crate) connections: Arc<Connections>,
    /// The queue through which operators' actions reach the main loop.
    pub(crate) actions: mpsc::Sender<ActionRequest>,
    pub(crate) archive: ArchiveRecorder,
    /// Set when the store writer starts.
    pub(crate) journal: OnceLock<Arc<JournalReader>>,
    /// The latest response to `ostler handover`. In shadow mode, Ostler is not allowed to write it to a node's
    /// annotation, so the API serves it.
    pub(crate) handover_response: Mutex<serde_json::Value>,
    /// Detects that planning hangs or keeps failing.
    pub(crate) watchdog: Mutex<Watchdog>,
    /// Detects that the main loop hangs.
    heartbeat: Heartbeat,
    started_at: Timestamp,
    state: Mutex<State>,
    /// Increases with each update of the status, so that readers can tell whether their copy is out of date.
    version: AtomicU64,
}

/// The part of the [`StatusStore`] that is behind its main lock.
#[derive(Debug, Default)]
struct State {
    workloads: BTreeMap<WorkloadId, WorkloadEntry>,
    providers: BTreeMap<ProviderId, ProviderStatus>,
    counters: Counters,
    shadow_counters: BTreeMap<WorkloadId, ShadowCounter>,
    /// The savings estimates of the workloads in shadow mode.
    savings: BTreeMap<WorkloadId, SavingsHistory>,
    /// The latest lines of the journal, the newest first.
    recent_lines: VecDeque<JournalLine>,
    /// Why the latest reload was rejected. `None` if the newest configuration is in use.
    configuration_error: Option<String>,
    /// Why the latest commit has failed. `None` while the store can be written.
    store_error: Option<String>,
    /// The command-line options with which `ostler adopt` finds this Ostler. Notices suggest that command for machines
    /// that Ostler leaves alone because they may belong to another cluster.
    adopt_options: String,
    /// The number of machines that each provider lists for each workload that is not configured.
    orphaned_machines: BTreeMap<(ProviderId, WorkloadId), usize>,
}

/// The latest observation and plan of one workload. Cloning an entry does not copy its nodes, cluster or plan.
#[derive(Debug, Clone)]
struct WorkloadEntry {
    /// The status without its nodes, pods and report, which are filled in on request.
    status: WorkloadStatus,
    nodes: Arc<Vec<Node>>,
    /// `None` unless a Kubernetes cluster has been observed.
    cluster: Option<Arc<Cluster>>,
    /// The latest plan that has taken effect. `None` before the first.
    plan: Option<Arc<Plan>>,
    /// Whether Karpenter ran a pool at the time of the latest plan.
    has_other_autoscaler: bool,
    /// While Karpenter runs a pool, the input of the latest plan, until the handover has been previewed for it.
    snapshot_to_preview: Option<Arc<Snapshot>>,
    /// What would become of each of Karpenter's nodes. `None` before the first preview.
    previews: Option<Arc<BTreeMap<NodeId, NodePreview>>>,
}

impl StatusStore {
    pub(crate) fn new(
        connections: Arc<Connections>,
        heartbeat: Heartbeat,
        actions: mpsc::Sender<ActionRequest>,
    ) -> Self {
        Self {
            connections,
            actions,
            archive: ArchiveRecorder::default(),
            journal: OnceLock::new(),
            handover_response: Mutex::default(),
            watchdog: Mutex::new(Watchdog::new(Instant::now())),
            heartbeat,
            started_at: now(),
            state: Mutex::default(),
            version: AtomicU64::new(1),
        }
    }

    /// Records an input of the engine: stores an observation, and counts failures and commits.
    pub(crate) fn record_input(&self, input: &Input) {
        let mut state = self.lock_for_update();
        match input {
            Input::Observed { workload, observation } => {
                if observation.result.is_err() {
                    state.counters.observations_failed += 1;
                }
                let entry = state.workload_entry(&self.connections, workload);
                entry.status.observed_at = Some(observation.at);
                entry.status.failure = observation.result.as_ref().err().cloned();

                // After a failure, the status keeps showing the last successful observation.
                if let Ok(observed) = &observation.result {
                    entry.status.session.clone_from(&observed.session);
                    entry.status.demand.clone_from(&observed.demand);
                    entry.nodes = observed.nodes.clone();
                    entry.cluster.clone_from(&observed.cluster);
                }
            }
            Input::PlanFailed { .. } | Input::Searched { result: Err(_), .. } => {
                state.counters.passes_failed += 1
            }
            Input::Committed { .. } => state.counters.commits += 1,
            Input::CommitRefused { .. } => state.counters.commits_refused += 1,
            _ => {}
        }
    }

    /// Records a provider's listing, after the engine has validated it.
    pub(crate) fn record_listing(&self, provider: &ProviderId, listing: &Observed<Vec<CloudInstance>>) {
        let mut state = self.lock_for_update();
        match &listing.result {
            Ok(machines) => state.count_orphaned_machines(&self.connections, provider, machines),
            Err(_) => state.counters.observations_failed += 1,
        }

        // After a failure, the status keeps the time and the machine count of the last successful listing.
        let previous = state.providers.get(provider);
        let previous_count = previous.map_or(0, |previous| previous.machines);
        let previous_success = previous.and_then(|previous| previous.succeeded_at);
        let status = ProviderStatus {
            provider: provider.clone(),
            listed_at: Some(listing.at),
            succeeded_at: if listing.result.is_ok() { Some(listing.at) } else { previous_success },
            failure: listing.result.as_ref().err().cloned(),
            machines: listing.result.as_ref().map_or(previous_count, Vec::len),
        };
        state.providers.insert(provider.clone(), status);
    }

    /// Counts one run of the planner, and the time that it took.
    pub(crate) fn record_plan_duration(&self, duration: Duration) {
        let mut state = self.state.lock();
        state.counters.passes += 1;
        state.counters.plan_seconds += duration.as_secs_f64();
    }

    /// Counts a plan that was discarded because it failed the engine's safety checks.
    pub(crate) fn record_dropped_plan(&self) {
        self.state.lock().counters.passes_failed += 1;
    }

    /// Records a plan that has taken effect. `find_record` looks up the current version of an instance record.
    pub(crate) fn record_plan<'i>(
        &self,
        workload: &WorkloadId,
        plan: &Arc<Plan>,
        formatter: &PlanFormatter,
        find_record: impl Fn(&InstanceId) -> Option<&'i Instance>,
    ) {
        let mut state = self.lock_for_update();
        state.workload_entry(&self.connections, workload).plan = Some(plan.clone());

        let State { shadow_counters, counters, .. } = &mut *state;
        shadow_counters.entry(workload.clone()).or_default().count(counters, workload, &plan.report);

        let at = now();
        for line in formatter.messages(plan) {
            state.recent_lines.push_front(line.into_journal_line(workload, at));
        }
        state.recent_lines.truncate(RECENT_LINES_MAX);

        for step in &plan.steps {
            if let Some(event) = &step.event {
                count_step(&mut state.counters, workload, step, event, find_record(&step.instance));
            }
        }
    }

    /// The input for a savings estimate of a workload's cluster, as it was last observed. `None` unless the workload is
    /// a Kubernetes cluster that has been observed and planned.
    pub(crate) fn savings_input(&self, config: &WorkloadConfig) -> Option<SavingsInput> {
        let WorkloadEntry { cluster, plan, .. } = self.state.lock().workloads.get(&config.id)?.clone();
        let plan = plan?;
        let cluster = cluster?;

        // The plan knows which offering each of Ostler's nodes belongs to.
        let records = &plan.report.instances;
        let members = records
            .iter()
            .filter_map(|record| Some((record.node.clone()?, record.offering.clone())))
            .collect();
        Some(SavingsInput { members, ..savings::estimate_input(config, cluster) })
    }

    /// Records a new savings estimate of a workload in shadow mode.
    pub(crate) fn record_savings(&self, workload: &WorkloadId, estimate: &Savings) {
        let State { savings, counters, .. } = &mut *self.lock_for_update();
        savings.entry(workload.clone()).or_default().add(counters, workload, estimate, Instant::now());
    }

    /// Has the handover previewed for the input of a plan if its workload is a Kubernetes cluster in shadow mode, or
    /// one in which Karpenter still runs some pools. Otherwise drops any previews.
    pub(crate) fn queue_preview(&self, snapshot: &Arc<Snapshot>) {
        let mut state = self.state.lock();
        let entry = state.workload_entry(&self.connections, &snapshot.workload);
        entry.has_other_autoscaler = snapshot.kubernetes().is_some_and(|(policy, _)| {
            policy.shadow || policy.pools.values().any(|rules| rules.is_suspended)
        });
        if entry.has_other_autoscaler {
            entry.snapshot_to_preview = Some(snapshot.clone());
        } else {
            entry.snapshot_to_preview = None;
            entry.previews = None;
        }
    }

    /// Takes the snapshots that wait for a preview of the handover.
    pub(crate) fn take_shadow_snapshots(&self) -> Vec<Arc<Snapshot>> {
        let mut snapshots = Vec::new();
        for entry in self.state.lock().workloads.values_mut() {
            snapshots.extend(entry.snapshot_to_preview.take());
        }
        snapshots
    }

    /// Records what would become of Karpenter's nodes after a handover.
    pub(crate) fn record_previews(&self, workload: &WorkloadId, previews: BTreeMap<NodeId, NodePreview>) {
        // The last NodePool may have been handed over while the preview was running.
        if let Some(entry) = self.lock_for_update().workloads.get_mut(workload)
            && entry.has_other_autoscaler
        {
            entry.previews = Some(Arc::new(previews));
        }
    }

    /// Adds the cost and the evictions since the last call to the archive.
    pub(crate) fn update_archive(&self) {
        for (id, client) in self.connections.workloads() {
            self.archive.accrue_costs(&id);
            for eviction in client.workload.take_evictions() {
                let plan = self.state.lock().workloads.get(&id).and_then(|entry| entry.plan.clone());
                let line =
                    self.archive.record_eviction(&id, eviction, plan.as_ref().map(|plan| &plan.report));
                self.add_recent_line(line);
            }
        }
    }

    /// Adds a journal line that is not part of a plan, such as that of an operator's action, to the recent lines.
    pub(crate) fn add_recent_line(&self, line: JournalLine) {
        let mut state = self.lock_for_update();
        // Insert by time, because the plan that results from the line's event may have been recorded first.
        let index = state.recent_lines.partition_point(|other| other.at >= line.at);
        state.recent_lines.insert(index, line);
        state.recent_lines.truncate(RECENT_LINES_MAX);
    }

    /// What the workload's latest plan reports about one instance record.
    pub(crate) fn instance_report(&self, workload: &WorkloadId, id: &InstanceId) -> Option<InstanceReport> {
        let plan = self.state.lock().workloads.get(workload)?.plan.clone()?;
        plan.report.instances.iter().find(|record| record.instance == *id).cloned()
    }

    /// Shows why the latest reload was rejected. `None` clears the notice.
    pub(crate) fn set_configuration_error(&self, error: Option<String>) {
        self.lock_for_update().configuration_error = error;
    }

    /// Shows why the store cannot be written. `None` clears the notice.
    pub(crate) fn set_store_error(&self, error: Option<String>) {
        self.lock_for_update().store_error = error;
    }

    /// Sets the command-line options with which `ostler adopt` finds this Ostler, such as `-f ostler.yaml`.
    pub fn set_adopt_options(&self, options: String) {
        self.lock_for_update().adopt_options = options;
    }

    /// Removes the status of the workloads and providers that are no longer configured.
    pub(crate) fn remove_unconfigured(&self) {
        let mut state = self.state.lock();
        state.workloads.retain(|id, _| self.connections.workload(id).is_some());
        state.providers.retain(|id, _| self.connections.provider(id).is_some());
    }

    /// Locks the state for a change, and increases the version.
    fn lock_for_update(&self) -> parking_lot::MutexGuard<'_, State> {
        // Take the lock first, so that a reader who sees the new version cannot read the old state.
        let state = self.state.lock();
        self.version.fetch_add(1, Ordering::Relaxed);
        state
    }
}

impl State {
    /// The notices about a rejected configuration, a failing store and orphaned machines.
    fn notices(&self) -> Vec<String> {
        let mut notices = Vec::new();
        if let Some(why) = &self.configuration_error {
            notices
                .push(format!("The new configuration cannot be used, the previous one stays in use:\n{why}"));
        }
        if let Some(why) = &self.store_error {
            notices.push(format!("Nothing changes until the store can be written: {why}"));
        }
        for ((provider, workload), count) in &self.orphaned_machines {
            let machines = pluralize(*count, "machine");
            notices.push(format!(
                "Provider {provider} has {machines} of workload {workload}, which is not configured. Such machines \
                 keep running. If they are not another cluster's, configure it again under this name, or terminate them"
            ));
        }
        notices
    }

    /// Counts the machines in a provider's listing whose workload is not configured, because it was renamed or removed.
    /// Logs each such workload when it first appears.
    fn count_orphaned_machines(
        &mut self,
        connections: &Connections,
        provider: &ProviderId,
        machines: &[CloudInstance],
    ) {
        let already_logged: Vec<_> =
            self.orphaned_machines.keys().filter(|(id, _)| id == provider).cloned().collect();
        self.orphaned_machines.retain(|(id, _), _| id != provider);

        for machine in machines.iter().filter(|machine| connections.workload(&machine.workload).is_none()) {
            let key = (provider.clone(), machine.workload.clone());
            if !already_logged.contains(&key) && !self.orphaned_machines.contains_key(&key) {
                let workload = &machine.workload;
                tracing::warn!(%provider, %workload, "machines run for a workload that is not configured");
            }
            *self.orphaned_machines.entry(key).or_default() += 1;
        }
    }

    /// The entry of a workload, which is created if it does not exist yet.
    fn workload_entry(&mut self, connections: &Connections, id: &WorkloadId) -> &mut WorkloadEntry {
        self.workloads.entry(id.clone()).or_insert_with(|| WorkloadEntry::new(connections, id))
    }
}

impl WorkloadEntry {
    /// Whether this is a Kubernetes cluster in shadow mode that has been planned, but not previewed.
    fn awaits_first_preview(&self) -> bool {
        let is_shadow = self.plan.as_ref().is_some_and(|plan| plan.report.hold == Some(HoldReason::Shadow));
        is_shadow && self.cluster.is_some() && self.previews.is_none()
    }

    /// The entry of a workload that has not been observed or planned yet.
    fn new(connections: &Connections, id: &WorkloadId) -> Self {
        let status = WorkloadStatus {
            workload: id.clone(),
            kind: connections.workload(id).map_or("", |client| client.kind).to_owned(),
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
        Self {
            status,
            nodes: Arc::default(),
            cluster: None,
            plan: None,
            has_other_autoscaler: false,
            snapshot_to_preview: None,
            previews: None,
        }
    }
}
