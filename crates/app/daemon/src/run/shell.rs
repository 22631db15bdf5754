//! The loop: one input at a time into the engine, each output to whoever does it.

use crate::clients::connections::Connections;
use crate::clients::kubernetes::Claims;
use crate::clock::{now, until};
use crate::configuration::offers;
use crate::configuration::reload::{self, Reloads};
use crate::error::DaemonError;
use crate::handover::Handovers;
use crate::run::executor::Executor;
use crate::run::heartbeat::{BEAT_EVERY, Heartbeat};
use crate::run::idle_stop::IdleHooks;
use crate::run::planning::{Planner, Planning};
use crate::run::publisher::{Publisher, published};
use crate::run::request_broker::RequestBroker;
use crate::run::sources::Sources;
use crate::run::store_writer::StoreWriter;
use crate::status::admin::ACTIONS_MAX;
use crate::status::archive::{Saver, Scene};
use crate::status::status_store::StatusStore;
use crate::status::words;
use ostler_config::Configuration;
use ostler_effective_config::Restrictions;
use ostler_engine::{Alarm, Engine, Input, Output};
use ostler_lifecycle::{Effect, Instance, StateName};
use ostler_model::{Millis, Observed, OfferingId, Timestamp, WorkloadId};
use ostler_planner::{Plan, Snapshot};
use ostler_store::{Store, Term};
use std::collections::BTreeMap;
use std::future::Future;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::mpsc;

/// Inputs that wait. A source that is faster than the loop waits for it.
const INPUTS_MAX: usize = 1024;

/// How the daemon is run.
#[derive(Debug)]
pub struct Options {
    /// The outside.
    pub connections: Arc<Connections>,
    /// The store, which is ours.
    pub store: Box<dyn Store>,
    /// Under this term.
    pub term: Term,
    /// How long the store stays ours without a word of us.
    pub lease: Millis,
    /// By which Leases it leads.
    pub claims: Claims,
    /// Told by the loop that it turns.
    pub heartbeat: Heartbeat,
    /// New configurations while it runs.
    pub reloads: Reloads,
    /// Where every pass that changes something is recorded.
    pub record: Option<PathBuf>,
    /// Where the snapshot of a pass that failed is saved.
    pub rescue: PathBuf,
}

/// Runs until `shutdown`, or until it cannot go on. `on_status` gets what the API reads.
///
/// Machines stay when it ends: the next start finds them.
///
/// # Errors
/// [`DaemonError`] when it cannot begin or go on; nothing was launched by the attempt.
pub async fn run(
    options: Options,
    on_status: impl FnOnce(Arc<StatusStore>),
    shutdown: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    run_with_planner(ostler_planner::plan, options, on_status, shutdown).await
}

async fn run_with_planner(
    planner: Planner,
    mut options: Options,
    on_status: impl FnOnce(Arc<StatusStore>),
    shutdown: impl Future<Output = ()>,
) -> Result<(), DaemonError> {
    tokio::pin!(shutdown);
    let mut prices = crate::configuration::prices::follow(options.connections.clone());
    let first_prices = crate::configuration::prices::first_answers(&mut prices);
    let known = tokio::select! {
        (known, ()) = async { tokio::join!(offers::learn(&options.connections), first_prices) } => known,
        () = &mut shutdown => return Ok(()),
    };
    options.connections.learned(known);
    let (sender, mut inputs) = mpsc::channel(INPUTS_MAX);
    let (act, mut actions) = mpsc::channel(ACTIONS_MAX);
    let status = Arc::new(StatusStore::new(options.connections.clone(), options.heartbeat.clone(), act));
    let (store_writer, lost) = StoreWriter::start(
        options.store,
        options.term,
        options.lease,
        options.claims.clone(),
        options.heartbeat.clone(),
        status.clone(),
        sender.clone(),
    )?;
    let saver = Saver::start(options.connections.config(), status.clone(), options.claims.clone()).await;
    on_status(status.clone());
    let _savings = crate::commands::savings::follow(status.clone());
    let (request_broker, mut requests) = RequestBroker::new();
    let mut shell = Shell {
        engine: Engine::new(),
        executor: Executor::new(options.connections.clone(), options.claims, sender.clone()),
        planning: Planning::new(planner, sender.clone(), options.record, options.rescue),
        publisher: Publisher::new(options.connections.clone()),
        sources: Sources::new(options.connections.clone(), sender),
        connections: options.connections,
        snapshots: BTreeMap::new(),
        restrictions: Default::default(),
        idle_hooks: IdleHooks::default(),
        handovers: Handovers::default(),
        request_broker,
        status,
        store_writer,
        wake_at: None,
    };
    let mut offers = offers::follow(shell.connections.clone());
    shell.configured();
    tokio::pin!(lost);
    let mut beat = tokio::time::interval(BEAT_EVERY);
    let ended = loop {
        options.heartbeat.beat();
        let wake = async {
            match shell.wake_at {
                Some(at) => tokio::time::sleep(until(at)).await,
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            input = inputs.recv() => match input {
                Some(input) => shell.handle(input),
                None => break Err(DaemonError::Part("the loop's inputs")),
            },
            Some((workload, asked)) = requests.recv() => {
                let input = shell.request_broker.take(now(), workload, asked);
                shell.handle(input);
            }
            Some(action) = actions.recv() => {
                let input = shell.request_broker.take_action(action);
                shell.handle(input);
            }
            Some(reloaded) = options.reloads.recv() => shell.reconfigure(reloaded),
            Some(()) = offers.recv() => shell.configured(),
            Some(has_changed) = prices.recv() => if has_changed {
                shell.configured();
            },
            () = wake => {
                shell.wake_at = None;
                shell.handle(Input::Tick);
            }
            _ = beat.tick() => shell.each_second(),
            error = &mut lost => break Err(error.unwrap_or(DaemonError::Part("the thread that writes the store"))),
            () = &mut shutdown => break Ok(()),
        }
    };
    inputs.close();
    shell.status.keep_archive();
    saver.stop().await;
    let connections = shell.connections.clone();
    let store_writer = shell.stop();
    if ended.is_ok() {
        connections.leave().await;
    }
    let _ = tokio::task::spawn_blocking(move || store_writer.stop()).await;
    ended
}

struct Shell {
    engine: Engine,
    connections: Arc<Connections>,
    status: Arc<StatusStore>,
    store_writer: StoreWriter,
    executor: Executor,
    planning: Planning,
    publisher: Publisher,
    idle_hooks: IdleHooks,
    handovers: Handovers,
    sources: Sources,
    /// The snapshot of each workload's newest plan. The engine begins no plan before it has published the last one.
    snapshots: BTreeMap<WorkloadId, Arc<Snapshot>>,
    /// What providers demand of their pools, as far as the engine knows it.
    restrictions: Restrictions,
    /// Requests from outside.
    request_broker: RequestBroker,
    wake_at: Option<Timestamp>,
}

impl Shell {
    /// Everything that began ends by itself or with its task.
    fn stop(self) -> StoreWriter {
        self.store_writer
    }

    fn each_second(&self) {
        self.status.keep_archive();
        let new_problems = self.status.watchdog.lock().tick(Instant::now());
        for problem in new_problems {
            tracing::warn!("{problem}");
        }
    }

    fn configured(&mut self) {
        self.sources.follow_connections();
        self.status.follow_connections();
        self.request_broker.follow_connections(&self.connections);
        self.restrictions = self.connections.restrictions();
        self.handle(Input::Configured(self.connections.setups()));
    }

    /// Takes over a changed configuration, or says why not: in the log once, and in the status for as long as it
    /// is so.
    fn reconfigure(&mut self, reloaded: Result<Configuration, String>) {
        let before = self.connections.workloads();
        let refused = reloaded.and_then(|new| {
            if let Some(old) = self.connections.config() {
                let machines = |workload: &_, pool: &_| self.machines(workload, pool);
                reload::check(&old, &new, machines).map_err(|error| error.to_string())?;
            }
            self.connections.replace(new).map_err(|error| error.to_string())
        });
        match &refused {
            Ok(()) => {
                tracing::info!("configuration reloaded");
                // A client that was replaced lives on until its last call has ended, and would hear of no veto.
                for (_, connected) in before {
                    connected.workload.permit_drains(BTreeMap::new());
                }
                self.configured();
            }
            Err(why) => {
                tracing::error!("the new configuration cannot be used, the previous one stays in use:");
                why.lines().for_each(|line| tracing::error!("{line}"));
            }
        }
        self.status.refused_configuration(refused.err());
    }

    /// Machines of a pool that are on record.
    fn machines(&self, workload: &WorkloadId, pool: &OfferingId) -> usize {
        let exists = |record: &&Instance| {
            let state = record.state().name();
            record.offering() == pool && state != StateName::Queued && !state.is_final()
        };
        self.engine.records(workload).filter(exists).count()
    }

    fn handle(&mut self, input: Input) {
        if matches!(input, Input::Listed { .. }) && self.restrictions != self.connections.restrictions() {
            self.restrictions = self.connections.restrictions();
            self.give(Input::Configured(self.connections.setups()));
        }
        self.give(input);
    }

    fn give(&mut self, input: Input) {
        self.keep_offerings(&input);
        self.follow_selectors(&input);
        self.status.seen(&input);
        self.status.watchdog.lock().note_input(Instant::now(), &input);
        let begun = Instant::now();
        let outputs = self.engine.handle(now(), input);
        if outputs.iter().any(|output| matches!(output, Output::Plan { .. })) {
            tracing::debug!(micros = crate::clock::micros(begun), "took a snapshot");
        }
        for (provider, listing) in self.engine.take_vetted() {
            self.status.listed(provider, listing);
            self.request_broker.tell(&self.connections, provider, listing);
        }
        for (id, connected) in self.connections.workloads() {
            connected.workload.permit_drains(self.engine.permitted_drains(&id));
        }
        // Before the answers: whoever has been told that a target is accepted must not be shown the one before.
        self.request_broker.show(now(), &self.engine);
        for output in outputs {
            self.act(output);
        }
    }

    /// Pods may select labels or devices for which the offerings do not exist yet.
    fn follow_selectors(&mut self, input: &Input) {
        if let Input::Observed { workload, look: Observed { result: Ok(state), .. } } = input
            && let Some(cluster) = &state.cluster
            && self.connections.observed(workload, cluster)
        {
            self.give(Input::Configured(self.connections.setups()));
        }
    }

    /// An offering with machines must be configured before the engine learns of them, or it would remove them.
    fn keep_offerings(&mut self, input: &Input) {
        let Some(config) = self.connections.config() else { return };
        let (loaded, listed) = match input {
            Input::Loaded { workload, instances, .. } => (Some((workload, instances)), &[][..]),
            Input::Listed { look: Observed { result: Ok(machines), .. }, .. } => (None, &machines[..]),
            _ => return,
        };
        let mut has_changed = false;
        for workload in config.workloads.iter().map(|workload| &workload.id) {
            let loaded =
                loaded.filter(|(id, _)| *id == workload).into_iter().flat_map(|(_, records)| records);
            let records = self.engine.records(workload).chain(loaded);
            let machines = listed.iter().chain(self.engine.listed_machines());
            has_changed |= self.connections.keep_offerings(workload, records, machines);
        }
        if has_changed {
            self.give(Input::Configured(self.connections.setups()));
        }
    }

    fn act(&mut self, output: Output) {
        self.status.watchdog.lock().note_output(Instant::now(), &output);
        match output {
            Output::Load { workload } => self.store_writer.load(workload),
            Output::Plan { snapshot } => {
                self.snapshots.insert(snapshot.workload.clone(), snapshot.clone());
                let status = self.status.clone();
                self.planning.plan(snapshot, move |took| status.planned(took));
            }
            Output::Commit { workload, expected_version, plan } => {
                // The evictions that have led to this plan go into the journal with it.
                self.status.keep_archive();
                let wording = self.connections.wording(&workload, &plan);
                self.store_writer.commit(workload, expected_version, plan, wording);
            }
            Output::Run { workload, effect } => {
                let idle = self.idle(&workload, &effect);
                let alternatives = match effect.act {
                    ostler_lifecycle::Act::Launch { .. } => {
                        self.engine.alternatives(&workload, &effect.instance)
                    }
                    _ => Vec::new(),
                };
                self.executor.run(workload, effect, idle, alternatives);
            }
            Output::Publish { workload, plan } => self.publish(&workload, &plan),
            Output::Reply { id, answer } => self.request_broker.reply(id, answer),
            Output::Look(source) => self.connections.poke(&source),
            Output::WakeAt(at) => self.wake_at = Some(self.wake_at.map_or(at, |known| known.min(at))),
            Output::Alarm(alarm) => self.alarm(alarm),
        }
    }

    /// How long the node of a drain has been idle, for the workload's own log.
    fn idle(&self, workload: &WorkloadId, effect: &Effect) -> Millis {
        let ostler_lifecycle::Act::Drain { node, .. } = &effect.act else { return Millis(0) };
        let look = self.engine.state(workload).and_then(|look| look.result.as_ref().ok());
        let node = look.and_then(|state| state.nodes.iter().find(|n| n.id == *node));
        node.map_or(Millis(0), |node| node.idle)
    }

    fn publish(&mut self, workload: &WorkloadId, plan: &Arc<Plan>) {
        if !plan.changed.is_empty() {
            self.connections.machines_changed();
        }
        let records: BTreeMap<_, _> = self.engine.records(workload).map(|i| (i.id(), i)).collect();
        let wording = self.connections.wording(workload, plan);
        let snapshot = self.snapshots.get(workload);
        self.status.in_force(workload, plan, &wording, |id| records.get(id).copied());
        let events = words::events(plan, wording.terms);
        words::log(workload, plan, &wording, &events);
        let config = self.connections.config();
        let config = config.iter().flat_map(|c| &c.workloads).find(|w| w.id == *workload);
        if let Some(snapshot) = snapshot.filter(|snapshot| snapshot.seen().is_some()) {
            self.handovers.follow(&self.status, snapshot, &plan.report);
        }
        if config.is_some_and(|config| config.policy.is_shadow()) {
            return; // the workload's users would take what would be for what is
        }
        self.status.archivist.follow_prices(workload, &plan.report);
        self.executor.cancel_launches(workload, &plan.report.unneeded_launches);
        // A plan names demand by its place in the observation that it was made from. A newer one has other places.
        let Some(snapshot) = snapshot else { return };
        let Some((state, _)) = snapshot.seen() else {
            return; // nobody there to be told
        };
        if let Some(cluster) = &state.cluster {
            let changes = &plan.memory.as_ref().unwrap_or(&snapshot.memory).kube.changes;
            let scene = Scene { workload, cluster, records: &records, changes, report: &plan.report };
            self.status.archivist.follow_drains(&scene).into_iter().for_each(|line| self.status.show(line));
        }
        if let Some(config) = config {
            self.idle_hooks.follow(config, &plan.report);
        }

        let mut letter =
            published(state, &plan.report, &snapshot.offerings, records.values().copied(), events);
        letter.consolidates_tasks = snapshot.policy.consolidates_tasks();
        if let Some(policy) = config.map(|config| &config.policy).filter(|policy| policy.ray().is_some())
            && plan.report.hold.is_none()
        {
            let offerings = snapshot.offerings_with_measured_memory();
            let machines =
                records.values().filter_map(|record| crate::configuration::ceiling::machine(record));
            letter.ceiling = crate::configuration::ceiling::of(
                &offerings,
                policy.max_workers,
                &machines.collect::<Vec<_>>(),
                &state.nodes,
            );
        }
        self.publisher.publish(workload, letter);
    }

    /// A fault in Ostler: said loudly, with what is needed to find it.
    fn alarm(&mut self, alarm: Alarm) {
        match alarm {
            Alarm::PlanDropped { workload, findings } => {
                self.status.dropped();
                if let Some(snapshot) = self.snapshots.get(&workload) {
                    self.planning.rescue(snapshot);
                }
                for finding in findings {
                    tracing::error!(%workload, %finding, "bug in Ostler: a plan broke a safety rule and was discarded; its snapshot was saved [OSTLER-D007]");
                }
            }
            Alarm::PlanFailed { workload, message } => {
                tracing::error!(%workload, message, "bug in Ostler: planning failed, and will be tried again when something changes; the snapshot was saved [OSTLER-D008]");
            }
        }
    }
}

#[cfg(test)]
mod tests;
