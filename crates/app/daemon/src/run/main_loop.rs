//! The daemon's main loop. It owns the [`Engine`], which makes the decisions but does no IO.
//!
//! Each iteration waits for one event, passes it to the engine as an [`Input`], and hands each [`Output`] of the engine
//! to the component that carries it out. The components work in the background, and send their results back as further
//! inputs. A scale-up, for example, takes these steps:
//!
//! 1. A poller observes pending pods. The engine takes a snapshot, and asks for a plan ([`Output::Plan`]).
//! 2. The [`PlanRunner`] returns the plan. The engine audits it, and asks for a commit ([`Output::Commit`]).
//! 3. The [`StoreWriter`] confirms the commit. Only now does the engine ask for the launches ([`Output::Run`]), and for
//!    a report to the workload and its users ([`Output::Publish`]).
//! 4. The [`Executor`] calls the provider, and reports the outcome. The next poll finds the new machines.
//!
//! An *instance record* is Ostler's stored state of one machine, and an *offering* is one kind of machine that a pool
//! can launch. The *audit* checks a plan against safety rules. In *shadow mode*, plans are reported but not carried
//! out.

use crate::clients::connections::Connections;
use crate::clients::kubernetes::HeldLeases;
use crate::clock::{elapsed_micros, now, time_until};
use crate::commands::savings;
use crate::configuration::ceiling::{self, Machine};
use crate::configuration::reload::{self, Reloads};
use crate::configuration::{offers, prices};
use crate::error::DaemonError;
use crate::handover::HandoverResponder;
use crate::run::executor::Executor;
use crate::run::heartbeat::{HEARTBEAT_INTERVAL, Heartbeat};
use crate::run::idle_stop::IdleHooks;
use crate::run::planning::{PlanRunner, Planner};
use crate::run::publisher::{Publisher, build_status_update};
use crate::run::request_broker::{RequestBroker, WorkloadRequest};
use crate::run::sources::Pollers;
use crate::run::store_writer::StoreWriter;
use crate::status::admin::ACTIONS_MAX;
use crate::status::archive::{ArchiveSaver, ClusterView, termination_notices};
use crate::status::messages;
use crate::status::status_store::StatusStore;
use ostler_config::Configuration;
use ostler_effective_config::Restrictions;
use ostler_engine::{Alarm, Engine, Input, Output};
use ostler_lifecycle::{Effect, EffectKind, StateName};
use ostler_model::{Millis, Observed, OfferingId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Snapshot};
use ostler_store::{Store, Term};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;

/// The capacity of the main loop's input queue. When the queue is full, its senders wait.
const INPUTS_MAX: usize = 1024;

/// The inputs of [`run`]. The caller must already be the leader.
#[derive(Debug)]
pub struct Options {
    /// Clients for the configured providers and workloads.
    pub connections: Arc<Connections>,
    pub store: Box<dyn Store>,
    /// The fencing token of this leader. The store rejects a commit with an older term.
    pub term: Term,
    /// How long leadership of the store lasts without a renewal.
    pub lease_duration: Millis,
    /// The Kubernetes Leases that this process holds. No write begins once one may have expired.
    pub leases: HeldLeases,
    /// Updated on each iteration of the main loop, so that a hung process stops renewing its leases.
    pub heartbeat: Heartbeat,
    /// Delivers each new version of the configuration.
    pub reloads: Reloads,
    /// The directory of `--record`, which gets every planning pass that changes something. `None` turns recording off.
    pub record_dir: Option<PathBuf>,
    /// The directory in which the snapshot of a failed planning pass is saved, for a bug report.
    pub rescue_dir: PathBuf,
}

/// Runs the daemon until `shutdown` completes or a fatal error occurs. `on_status` is called once during startup, with
/// the [`StatusStore`] from which the HTTP API answers.
///
/// Machines keep running after the daemon stops, and the next start finds them again.
///
/// # Errors
/// [`DaemonError`] if the daemon cannot start or continue, for example because it has lost the leadership. A start that
/// fails launches nothing.
pub async fn run(
    options: Options,
    on_status: impl FnOnce(Arc<StatusStore>),
    shutdown: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    run_with_planner(ostler_planner::plan, options, on_status, shutdown).await
}

/// Implements [`run`], with a planner that tests can replace.
async fn run_with_planner(
    planner: Planner,
    mut options: Options,
    on_status: impl FnOnce(Arc<StatusStore>),
    shutdown: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    tokio::pin!(shutdown);

    // The first plan should already know the sizes and prices of the machines, so fetch those first. "Offers" are the
    // sizes and prices that providers report for offerings whose configuration omits them.
    let mut price_updates = prices::spawn_refresh_task(options.connections.clone());
    let first_prices = prices::wait_for_first_refresh(&mut price_updates);
    let first_offers = tokio::select! {
        (first_offers, ()) = async { tokio::join!(offers::fetch(&options.connections), first_prices) } => first_offers,
        () = &mut shutdown => return Ok(()),
    };
    options.connections.update_offers(first_offers);

    // Start the background tasks. Those that have results for the engine get a clone of `input_sender`.
    let (input_sender, mut inputs) = mpsc::channel(INPUTS_MAX);
    let (action_sender, mut actions) = mpsc::channel(ACTIONS_MAX);
    let status =
        Arc::new(StatusStore::new(options.connections.clone(), options.heartbeat.clone(), action_sender));
    let (store_writer, store_error) = StoreWriter::start(
        options.store,
        options.term,
        options.lease_duration,
        options.leases.clone(),
        options.heartbeat.clone(),
        status.clone(),
        input_sender.clone(),
    )?;
    let archive_saver =
        ArchiveSaver::start(options.connections.config(), status.clone(), options.leases.clone()).await;
    on_status(status.clone());
    let _savings_task = savings::spawn_estimator(status.clone());
    let _preview_task = crate::handover::spawn_previewer(status.clone());
    let (request_broker, mut scale_requests) = RequestBroker::new();
    let mut main_loop = MainLoop {
        engine: Engine::new(),
        executor: Executor::new(options.connections.clone(), options.leases, input_sender.clone()),
        plan_runner: PlanRunner::new(planner, input_sender.clone(), options.record_dir, options.rescue_dir),
        publisher: Publisher::new(options.connections.clone()),
        pollers: Pollers::new(options.connections.clone(), input_sender),
        connections: options.connections,
        snapshots: BTreeMap::new(),
        restrictions: Default::default(),
        idle_hooks: IdleHooks::default(),
        handover_responder: HandoverResponder::default(),
        request_broker,
        status,
        store_writer,
        wake_at: None,
        heartbeat: options.heartbeat.clone(),
    };
    let mut offer_updates = offers::spawn_refresh_task(main_loop.connections.clone());
    main_loop.apply_configuration();

    // Handle one event at a time.
    tokio::pin!(store_error);
    let mut ticker = tokio::time::interval(HEARTBEAT_INTERVAL);
    let result = loop {
        options.heartbeat.beat();
        tokio::select! {
            input = inputs.recv() => match input {
                Some(input) => main_loop.handle_input(input),
                None => break Err(DaemonError::ComponentStopped("the loop's inputs")),
            },
            Some(WorkloadRequest { workload, request }) = scale_requests.recv() => {
                let input = main_loop.request_broker.register_scale_request(now(), workload, request);
                main_loop.handle_input(input);
            }
            Some(action) = actions.recv() => {
                let input = main_loop.request_broker.register_action(action);
                main_loop.handle_input(input);
            }
            Some(loaded) = options.reloads.recv() => main_loop.reload(loaded),
            Some(()) = offer_updates.recv() => main_loop.apply_configuration(),
            Some(has_changed) = price_updates.recv() => if has_changed {
                main_loop.apply_configuration();
            },
            () = sleep_until(main_loop.wake_at) => {
                main_loop.wake_at = None;
                main_loop.handle_input(Input::Tick);
            }
            _ = ticker.tick() => main_loop.run_periodic_tasks(),
            error = &mut store_error => {
                break Err(error.unwrap_or(DaemonError::ComponentStopped("the thread that writes the store")));
            }
            () = &mut shutdown => break Ok(()),
        }
    };

    // Shut down. Closing the queue releases senders that wait for room in it. The store writer stops last, because it
    // gives up the leadership of the store.
    inputs.close();
    main_loop.status.update_archive();
    archive_saver.stop().await;
    let connections = main_loop.connections.clone();
    let store_writer = main_loop.stop();
    if result.is_ok() {
        connections.notify_workloads_of_exit().await;
    }
    let _ = tokio::task::spawn_blocking(move || store_writer.stop()).await;
    result
}

/// Sleeps until `deadline`, or forever if there is none.
async fn sleep_until(deadline: Option<Timestamp>) {
    match deadline {
        Some(at) => tokio::time::sleep(time_until(at)).await,
        None => std::future::pending().await,
    }
}

/// The state of the main loop: the engine, and the components that produce its inputs and carry out its outputs.
struct MainLoop {
    engine: Engine,
    connections: Arc<Connections>,
    status: Arc<StatusStore>,
    store_writer: StoreWriter,
    executor: Executor,
    plan_runner: PlanRunner,
    publisher: Publisher,
    idle_hooks: IdleHooks,
    handover_responder: HandoverResponder,
    pollers: Pollers,
    /// The snapshot of each workload's newest plan. The engine begins no plan before it has published the previous one,
    /// so a plan that is being published always belongs to this snapshot.
    snapshots: BTreeMap<WorkloadId, Arc<Snapshot>>,
    /// The limits that providers put on their pools, such as minimum sizes, as they were last passed to the engine.
    restrictions: Restrictions,
    /// Tracks the requests of Polars schedulers and of operators until the engine replies.
    request_broker: RequestBroker,
    /// When the engine wants its next [`Input::Tick`]. `None` if it has no timer running.
    wake_at: Option<Timestamp>,
    heartbeat: Heartbeat,
}

impl MainLoop {
    /// Drops all components except the store writer, which aborts their long-running tasks. Calls and plans that are in
    /// progress finish by themselves.
    fn stop(self) -> StoreWriter {
        self.store_writer
    }

    /// Updates the archive of costs and evictions, and logs the watchdog's new problems. Runs once a second.
    fn run_periodic_tasks(&self) {
        self.status.update_archive();
        let new_problems = self.status.watchdog.lock().tick(Instant::now());
        for problem in new_problems {
            tracing::warn!("{problem}");
        }
    }

    /// Brings the background tasks, the status and the engine in line with the current configuration.
    fn apply_configuration(&mut self) {
        self.pollers.sync_with_configuration();
        self.status.remove_unconfigured();
        self.publisher.remove_unconfigured();
        self.request_broker.sync_with_configuration(&self.connections);
        self.restrictions = self.connections.restrictions();
        self.handle_input(self.configured_input());
    }

    /// Switches to a newly loaded configuration. If loading has failed, or the change is not safe, the previous one
    /// stays in use. The error is then logged once, and shown in the status until a reload succeeds.
    fn reload(&mut self, loaded: Result<Configuration, String>) {
        let previous_clients = self.connections.workloads();
        let result = loaded.and_then(|config| self.switch_configuration(config));
        match &result {
            Ok(()) => {
                tracing::info!("configuration reloaded");
                // A client evicts pods only from the nodes for which it has a permit. One that was replaced lives on
                // until its last call has ended, and would not learn that a drain was cancelled. So revoke all permits;
                // the clients still in use get theirs back in `run_engine`.
                for (_, client) in previous_clients {
                    client.workload.permit_drains(Default::default());
                }
                self.apply_configuration();
            }
            Err(error) => {
                tracing::error!("the new configuration cannot be used, the previous one stays in use:");
                for line in error.lines() {
                    tracing::error!("{line}");
                }
            }
        }
        self.status.set_configuration_error(result.err());
    }

    /// Checks that a running daemon can switch to `new`, and then replaces the clients whose settings have changed.
    fn switch_configuration(&self, new: Configuration) -> Result<(), String> {
        if let Some(old) = self.connections.config() {
            let count_machines = |workload: &_| self.count_machines(workload);
            reload::check_change(&old, &new, count_machines).map_err(|error| error.to_string())?;
        }
        self.connections.reload(new).map_err(|error| error.to_string())
    }

    /// Counts the instance records of each offering whose machine exists or has been requested.
    fn count_machines(&self, workload: &WorkloadId) -> BTreeMap<OfferingId, usize> {
        let mut counts = BTreeMap::new();
        for record in self.engine.records(workload) {
            let state = record.state().name();
            if state != StateName::Queued && !state.is_final() {
                *counts.entry(record.offering().clone()).or_default() += 1;
            }
        }
        counts
    }

    /// Passes an input to the engine.
    fn handle_input(&mut self, input: Input) {
        // A listing can bring new restrictions, such as a higher minimum. The engine must know them before it plans
        // with that listing.
        if matches!(input, Input::Listed { .. }) && self.restrictions != self.connections.restrictions() {
            self.restrictions = self.connections.restrictions();
            self.reconfigure_engine();
        }
        self.run_engine(input);
    }

    /// Passes the current policies and offerings of all workloads to the engine.
    fn reconfigure_engine(&mut self) {
        self.run_engine(self.configured_input());
    }

    /// The input that gives the engine the current policies and offerings.
    fn configured_input(&self) -> Input {
        let mut setups = self.connections.setups();
        self.heartbeat.attach_to_pools(&mut setups);
        Input::Configured(setups)
    }

    /// Lets the engine handle one input, and dispatches its outputs.
    fn run_engine(&mut self, input: Input) {
        // If the input changes the set of offerings, the engine must learn that first.
        self.keep_offerings_in_use(&input);
        self.add_offerings_for_pods(&input);

        self.status.record_input(&input);
        self.status.watchdog.lock().record_input(Instant::now(), &input);
        let start = Instant::now();
        let outputs = self.engine.handle(now(), input);
        if outputs.iter().any(|output| matches!(output, Output::Plan { .. })) {
            tracing::debug!(micros = elapsed_micros(start), "took a snapshot");
        }

        // Pass on each provider's new list of machines, once the engine has checked it against the records.
        for (provider, listing) in self.engine.take_validated_listings() {
            self.status.record_listing(provider, listing);
            self.request_broker.report_machines(&self.connections, provider, listing);
        }

        // Any input can cancel a drain. Its evictions must stop at once, without waiting for a plan.
        for (id, client) in self.connections.workloads() {
            client.workload.permit_drains(self.engine.permitted_drains(&id));
        }

        // Publish each Polars workload's target number of workers before the replies go out. A scheduler that has been
        // told that its target is accepted must not read the previous one afterwards.
        self.request_broker.publish_scales(now(), &self.engine);
        for output in outputs {
            self.dispatch(output);
        }
    }

    /// Reconfigures the engine if the pods of an observed cluster select labels or devices that no offering has yet, or
    /// name a new scheduler.
    fn add_offerings_for_pods(&mut self, input: &Input) {
        if let Input::Observed { workload, observation: Observed { result: Ok(state), .. } } = input
            && let Some(cluster) = &state.cluster
            && self.connections.update_from_cluster(workload, cluster)
        {
            self.reconfigure_engine();
        }
    }

    /// Reconfigures the engine if the input has records or machines of an offering that is not configured, for example
    /// because prices have changed since their launch. The planner would otherwise remove those machines.
    fn keep_offerings_in_use(&mut self, input: &Input) {
        let Some(config) = self.connections.config() else { return };
        let new_machines: &[_] = match input {
            Input::Loaded { .. } => &[],
            Input::Listed { listing: Observed { result: Ok(machines), .. }, .. } => machines,
            _ => return,
        };

        let mut has_changed = false;
        for id in config.workloads.iter().map(|workload| &workload.id) {
            let new_records: &[_] = match input {
                Input::Loaded { workload, instances, .. } if workload == id => instances,
                _ => &[],
            };
            let records = self.engine.records(id).chain(new_records);
            let machines = new_machines.iter().chain(self.engine.listed_machines());
            has_changed |= self.connections.keep_offerings(id, records, machines);
        }
        if has_changed {
            self.reconfigure_engine();
        }
    }

    /// Hands one output of the engine to the component that carries it out.
    fn dispatch(&mut self, output: Output) {
        self.status.watchdog.lock().record_output(Instant::now(), &output);
        match output {
            Output::Load { workload } => self.store_writer.load(workload),
            Output::Plan { snapshot } => {
                self.snapshots.insert(snapshot.workload.clone(), snapshot.clone());
                let status = self.status.clone();
                self.plan_runner.spawn_plan(snapshot, move |duration| status.record_plan_duration(duration));
            }
            Output::Search { snapshot } => self.plan_runner.spawn_search(snapshot),
            Output::Commit { workload, expected_version, plan } => {
                // Collect the evictions that have led to this plan, so that they go into the journal with it.
                self.status.update_archive();
                let formatter = self.connections.plan_formatter(&workload, &plan);
                self.store_writer.commit(workload, expected_version, plan, formatter);
            }
            Output::Run { workload, effect } => {
                let idle_time = self.idle_time(&workload, &effect);
                let alternatives = match effect.kind {
                    EffectKind::Launch { .. } => self.engine.alternatives(&workload, &effect.instance),
                    _ => Vec::new(),
                };
                self.executor.spawn_effect(workload, effect, idle_time, alternatives);
            }
            Output::Publish { workload, plan } => self.publish(&workload, &plan),
            Output::Reply { id, result } => self.request_broker.reply(id, result),
            Output::Observe(source) => self.connections.request_poll(&source),
            Output::WakeAt(at) => self.wake_at = Some(self.wake_at.map_or(at, |earlier| earlier.min(at))),
            Output::Alarm(alarm) => self.report_alarm(alarm),
        }
    }

    /// How long the node that `effect` drains has been idle, for the drain request. Zero for any other effect, and for
    /// a node that is not in the latest observation.
    fn idle_time(&self, workload: &WorkloadId, effect: &Effect) -> Millis {
        let EffectKind::Drain { node: node_id, .. } = &effect.kind else { return Millis(0) };
        let Some(Observed { result: Ok(state), .. }) = self.engine.state(workload) else { return Millis(0) };
        state.nodes.iter().find(|node| node.id == *node_id).map_or(Millis(0), |node| node.idle)
    }

    /// Reports a plan that has taken effect: in the status and the log, in the archive, and to the workload itself.
    /// Also starts what the plan's report calls for, such as the cancellation of launches and the hooks of `idle_stop`.
    fn publish(&mut self, workload: &WorkloadId, plan: &Arc<Plan>) {
        if !plan.changed.is_empty() {
            self.connections.mark_machines_changed();
        }
        let records: BTreeMap<_, _> =
            self.engine.records(workload).map(|record| (record.id(), record)).collect();
        let formatter = self.connections.plan_formatter(workload, plan);
        let snapshot = self.snapshots.get(workload);

        // The status, the log and the responses to `ostler handover` also work in shadow mode.
        self.status.record_plan(workload, plan, &formatter, |id| records.get(id).copied());
        let events = messages::workload_events(plan, formatter.vocabulary);
        messages::log_plan(workload, plan, &formatter, &events);
        let config = self.connections.config();
        let workload_config =
            config.iter().flat_map(|config| &config.workloads).find(|configured| configured.id == *workload);
        if let Some(snapshot) = snapshot
            && snapshot.observed_state().is_some()
        {
            self.handover_responder.respond(&self.status, snapshot, &plan.report);
            self.status.queue_preview(snapshot);
        }

        // Shadow mode stops here, or the workload's users would mistake its hypothetical changes for real ones.
        if workload_config.is_some_and(|config| config.policy.is_shadow()) {
            return;
        }
        self.status.archive.update_prices(workload, &plan.report);
        self.executor.set_unneeded_launches(workload, &plan.report.unneeded_launches);

        // A plan refers to demand by its index in the observation that the plan was made from, so use that observation
        // and not a newer one. Without an observation, the workload is unreachable and cannot be told anything.
        let Some(snapshot) = snapshot else { return };
        let Some((state, _)) = snapshot.observed_state() else { return };

        if let Some(cluster) = &state.cluster {
            // `memory` is the planner's state, which a plan includes only if it has changed. `changes` are the removals
            // and replacements of nodes that are in progress.
            let changes = &plan.memory.as_ref().unwrap_or(&snapshot.memory).kube.changes;
            let notices = termination_notices(snapshot);
            let view =
                ClusterView { workload, cluster, notices, records: &records, changes, report: &plan.report };
            for line in self.status.archive.update_disruptions(&view) {
                self.status.add_recent_line(line);
            }
        }
        if let Some(config) = workload_config {
            self.idle_hooks.run_due_hooks(config, &plan.report);
        }

        let mut update =
            build_status_update(state, &plan.report, &snapshot.offerings, records.values().copied(), events);
        update.consolidates_tasks = snapshot.policy.consolidates_tasks();
        update.is_ray_exact = snapshot.policy.is_ray_exact();

        // Ray is also told the most that the cluster can have of each resource, unless scaling is on hold.
        if let Some(config) = workload_config
            && config.policy.ray().is_some()
            && plan.report.hold.is_none()
        {
            let offerings = snapshot.offerings_with_measured_memory();
            let machines: Vec<_> =
                records.values().filter_map(|record| Machine::from_record(record)).collect();
            update.max_resources =
                ceiling::resource_ceiling(&offerings, config.policy.max_workers, &machines, &state.nodes);
        }
        self.publisher.publish(workload, update);
    }

    /// Logs a bug in Ostler, and makes sure that the snapshot that reproduces it is saved.
    fn report_alarm(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::PlanDropped { workload, violations: findings } => {
                self.status.record_dropped_plan();
                if let Some(snapshot) = self.snapshots.get(&workload) {
                    self.plan_runner.save_failed_snapshot(snapshot);
                }
                for finding in findings {
                    tracing::error!(%workload, %finding, "bug in Ostler: a plan broke a safety rule and was discarded; its snapshot was saved [OSTLER-D007]");
                }
            }
            // The plan runner has already saved the snapshot when it caught the panic.
            Alarm::PlanFailed { workload, message } => {
                tracing::error!(%workload, message, "bug in Ostler: planning failed, and will be tried again when something changes; the snapshot was saved [OSTLER-D008]");
            }
        }
    }
}

#[cfg(test)]
mod tests;
