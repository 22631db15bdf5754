//! Replays recordings of real clusters in the simulator. Ostler takes over the nodes that existed when the recording
//! began (its first frame), with their pods where they were. Each [`ReplayCase`] is one recorded cluster, with the
//! configuration to try and its offerings, which are the kinds of machine that its pools can launch.
//!
//! Time advances in the steps of a [`Pace`]. Each step applies the recorded demand that is nearest to it in time, lets
//! Ostler observe and plan right afterwards, and measures the result. So no wait grows by the length of a step.

use super::bounds::Bounds;
use super::case::{ReplayCase, empty_scenario};
use super::controllers::Controllers;
use super::demand_script::{DemandScript, RecordedApp};
use super::meter::Meter;
use super::outcome::{BilledSpan, Outcome};
use super::pace::Pace;
use super::pinned_nodes::Pins;
use super::tasks::RecordedWork;
use super::timing::OBSERVATION_DELAY;
use crate::cluster::AnyCluster;
use crate::environment::{Environment, START, WorkloadEnv, split_qualified_id};
use crate::kube::SimKube;
use crate::ray::{SimRay, Work};
use crate::score::Score;
use crate::simulation::Simulation;
use ostler_config::scenario::{Cloud, MachineBehaviour, Scenario, ScheduledEvent};
use ostler_config::{OfferingConfig, WorkloadConfig};
use ostler_engine::Source;
use ostler_lifecycle::StateName;
use ostler_model::kube::{self, HOSTNAME, ZoneLabels, node_labels};
use ostler_model::{CloudId, Labels, Millis, Offering, Pool, ProviderId, Timestamp};
use ostler_wire::changes::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// The longest time between two listings of a provider's machines. After a minute without any input, Ostler's engine
/// would assume that its host was suspended.
const LISTING_INTERVAL: Millis = Millis::secs(30);

/// How much a replay measures.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// Only what an [`Outcome`] needs.
    Bill,
    /// Also the [`Score`]'s utilization, lower bound and breakdown of the cost. That takes longer.
    Score,
}

/// The simulated side of a comparison.
#[derive(Debug)]
pub struct ReplayResult {
    /// The outcome of each case.
    pub outcomes: Vec<Outcome>,
    /// The score of all cases together. It counts each machine from its launch.
    pub score: Score,
    /// The number of machines that were removed.
    pub removed: u64,
    /// The length of a step.
    pub step: Millis,
    /// The first fault of Ostler itself, such as a plan that its audit dropped.
    pub fault: Option<String>,
}

/// Replays the cases of different workloads side by side. `progress` is called with each further percent.
pub fn replay(cases: &[ReplayCase<'_>], detail: Detail, progress: &dyn Fn(u64)) -> ReplayResult {
    let length = cases.iter().map(|case| case.history.length).max().unwrap_or_default();
    let pace = Pace::new(cases, length);
    let step = pace.step;
    // Schedules and budgets follow the calendar, so the simulation begins at the recorded time.
    let origin = cases.iter().map(|case| case.history.start).min().unwrap_or(START).max(START);
    let time_at = |elapsed_ms: u64| origin + Millis(elapsed_ms.min(length.0));

    let mut simulation = Simulation::unchecked(base_scenario(cases, length, pace)).beginning_at(origin);
    simulation.env.measures_utilization = detail == Detail::Score;
    let mut workloads = Vec::new();
    for (case, provider) in cases.iter().zip(provider_ids()) {
        workloads.push(WorkloadReplay::begin(case, provider, &mut simulation.env, detail));
    }
    let initial_machines = simulation.env.machines().count() as u64;

    let mut fault = None;
    for at in (0_u64..=length.0).step_by(step.0 as usize) {
        // `checked_div` gives `None` for a recording without length, which reports no progress.
        let percent_at = |elapsed_ms: u64| (elapsed_ms * 100).checked_div(length.0);
        if percent_at(at) != percent_at(at.saturating_sub(step.0)) {
            progress(at * 100 / length.0);
        }

        // Change the demand, and give the simulated schedulers time to place what fits.
        for workload in &mut workloads {
            workload.apply_demand(&mut simulation, Millis(at), step);
        }
        simulation.env.step_clusters();
        run_until(&mut simulation, time_at(at + OBSERVATION_DELAY.0 - 1), &mut fault);

        // Let Ostler plan once, after it has both the listing and the observation.
        if let Some(process) = &mut simulation.process {
            process.plans_after_listings = false;
        }
        for workload in &mut workloads {
            workload.trigger_polls(&mut simulation, pace.quiet_interval);
        }

        // Simulate the rest of the step, and measure it.
        for tick in (at..at + step.0).step_by(LISTING_INTERVAL.0 as usize).skip(1) {
            run_until(&mut simulation, time_at(tick), &mut fault);
            for workload in &workloads {
                simulation.observe_now(Source::Provider(workload.provider.clone()));
            }
        }
        run_until(&mut simulation, time_at(at + step.0), &mut fault);
        for workload in &mut workloads {
            workload.measure(&simulation, origin + Millis(at));
        }
    }

    let mut score = Score { simulated: length, ..Score::from_environment(&simulation.env) };
    score.served += workloads.iter().map(|workload| workload.controllers.initial_pods).sum::<u64>();
    let removed =
        (score.machines + initial_machines).saturating_sub(simulation.env.machines().count() as u64);
    let outcomes = workloads.into_iter().map(|workload| workload.finish(&simulation.env)).collect();
    ReplayResult { outcomes, score, removed, step, fault }
}

/// Simulates up to `until`, and continues after any fault of Ostler. The first fault of the replay is kept.
fn run_until(simulation: &mut Simulation, until: Timestamp, first_fault: &mut Option<String>) {
    while simulation.run_until(until).is_err() {
        let fault = simulation.take_violation().map(|violation| violation.message);
        if first_fault.is_none() {
            *first_fault = fault;
        }
    }
}

/// A scenario with the workloads, providers and recorded faults of the cases. Pods and tasks are added step by step.
fn base_scenario(cases: &[ReplayCase<'_>], length: Millis, pace: Pace) -> Scenario {
    let mut scenario = Scenario { end: length, workloads: Vec::new(), ..empty_scenario(Kind::Kubernetes) };
    // The replay triggers each poll itself, just before a regular one would be due.
    scenario.speed.poll = Millis(pace.quiet_interval.0 + OBSERVATION_DELAY.0 / 2);
    let default_cloud = scenario.providers.pop_first().expect("the empty scenario has a provider").1;

    for (case, provider) in cases.iter().zip(provider_ids()) {
        let history = case.history;
        let timing = history.timing;
        let cloud = Cloud {
            appears: Millis(0),
            boots: timing.launch_time(),
            stops: timing.shutdown,
            ..default_cloud.clone()
        };
        scenario.workloads.push(workload_config(case, &provider));
        scenario.providers.insert(provider, cloud);

        for offering in &case.fleet.offerings {
            let behaviour = MachineBehaviour { boot: timing.boot, ..MachineBehaviour::default() };
            scenario.machine_behaviours.insert((history.workload.clone(), offering.id.clone()), behaviour);
        }
        for (at, event) in &history.events {
            let workload = Some(history.workload.clone());
            scenario.timeline.push(ScheduledEvent {
                at: *at,
                workload,
                event: event.clone(),
                description: "".into(),
            });
        }
    }
    scenario
}

/// The ids `0`, `1` and so on. Each workload has a provider of its own, which is as slow as its recorded one. The id
/// becomes part of every node's name, and short names are faster to compare.
fn provider_ids() -> impl Iterator<Item = ProviderId> {
    (0..).map(|number: u32| ProviderId::new(number.to_string()))
}

/// The configuration of a case's workload, with all its offerings on the simulated `provider`.
fn workload_config(case: &ReplayCase<'_>, provider: &ProviderId) -> WorkloadConfig {
    let id = &case.history.workload;
    let config = |offering: &Offering| OfferingConfig {
        offering: Offering {
            pool: Pool { workload: id.clone(), provider: provider.clone(), ..Pool::clone(&offering.pool) }
                .into(),
            ..offering.clone()
        },
        template: serde_json::Value::Null,
        tags: BTreeMap::new(),
    };
    WorkloadConfig {
        id: id.clone(),
        policy: case.policy.clone(),
        offerings: case.fleet.offerings.iter().map(config).collect(),
        ..empty_scenario(case.history.kind).workloads.remove(0)
    }
}

/// The state of one case while it is replayed.
#[derive(Debug)]
struct WorkloadReplay<'t> {
    case: &'t ReplayCase<'t>,
    provider: ProviderId,
    /// Measures the cost, the work and the waits of the simulated cluster.
    meter: Meter<'t>,
    /// The minimums and maximums of the offerings over time.
    bounds: Bounds<'t>,
    /// The periods in which Ray nodes must stay busy with work that cannot be replayed as tasks.
    pins: Pins,
    controllers: Controllers,
    /// The Ray work that has not arrived yet.
    requests: &'t [RecordedWork],
    /// When Ostler last observed the workload. `None` if it has not since the bounds last changed.
    last_observed_at: Option<Timestamp>,
}

impl<'t> WorkloadReplay<'t> {
    /// Creates the machines and nodes of the first frame in the simulation.
    fn begin(case: &'t ReplayCase<'t>, provider: ProviderId, env: &mut Environment, detail: Detail) -> Self {
        let history = case.history;
        let DemandScript { apps, changes, copied } = DemandScript::new(case);
        let mut replay = Self {
            case,
            provider,
            meter: Meter::new(case, env.now, copied),
            bounds: Bounds::new(case),
            pins: Pins::new(case),
            controllers: Controllers::new(apps, changes),
            requests: &history.tasks.requests,
            last_observed_at: None,
        };

        let mut initial_machines = Vec::new();
        for member in
            case.compared_nodes().filter(|member| member.node.is_initial && member.node.hold.is_none())
        {
            initial_machines.push((member, replay.add_machine(env, member.index, member.offering)));
        }
        env.step_clusters();

        // Nodes that no autoscaler could have removed, such as cordoned ones, are not simulated, but the score must
        // have their cost. So far, they are the only billing periods that the meter has closed.
        for billed in &replay.meter.closed_spans {
            let price = case.fleet.offerings[billed.offering].price;
            env.totals.cost_ms += u128::from(price.0) * u128::from(billed.length().0);
        }

        // The Kubernetes nodes get their recorded labels, size and age.
        let now = env.now;
        let workload_env = replay.workload_env(env);
        if history.kind == Kind::Kubernetes {
            describe_new_nodes(case, &replay.controllers.apps, workload_env);
        }
        if let AnyCluster::Kube(cluster) = &mut workload_env.cluster {
            cluster.skips_statistics = detail == Detail::Bill;
            cluster.namespaces = history.pods.namespaces.clone();
            for (member, machine) in initial_machines {
                let Some(recorded) = member.node.kube() else { continue };
                let created_at = now - history.start.since(recorded.created_at);
                let allocatable = member.node.allocatable();
                if let Some(name) = cluster.restore_node(&machine, &recorded.labels, &allocatable, created_at)
                {
                    replay.controllers.initial_nodes.insert(member.index, name);
                }
            }
        }
        replay
    }

    fn workload_env<'w>(&self, env: &'w mut Environment) -> &'w mut WorkloadEnv {
        env.workloads.get_mut(&self.case.history.workload).expect("each trial has a workload in the scenario")
    }

    /// Creates a machine that runs from the start, and begins to bill it.
    fn add_machine(&mut self, env: &mut Environment, number: usize, offering: usize) -> CloudId {
        let offerings = &self.case.fleet.offerings;
        let id =
            env.inherit_machine(&self.case.history.workload, &self.provider, &offerings[offering], number);
        self.meter.open_spans.insert(id.clone(), BilledSpan::new(offering, Millis(0)..Millis(0)));
        id
    }

    /// Applies the recorded demand and bounds up to half a step after `at`, which rounds each change to its nearest
    /// step. If a bound has changed, also terminates the machines of deleted node groups, and reloads Ostler's
    /// configuration.
    fn apply_demand(&mut self, simulation: &mut Simulation, at: Millis, step: Millis) {
        let half = Millis(step.0 / 2);
        let due = Millis(at.0 + half.0);
        let now = simulation.env.now;
        let workload_env = self.workload_env(&mut simulation.env);

        match &mut workload_env.cluster {
            AnyCluster::Kube(cluster) => self.controllers.advance(cluster, now, due, half),
            AnyCluster::Ray(cluster) => self.submit_tasks(cluster, now, due),
            AnyCluster::Polars(_) => {}
        }

        let has_new_bounds = self.bounds.apply(due, &mut workload_env.setup.offerings);
        if self.shrink_former_offerings(workload_env) || has_new_bounds {
            self.terminate_deleted_offerings(&mut simulation.env, due);
            self.last_observed_at = None;
            simulation.reload_config();
        }
    }

    /// Submits the Ray work that has arrived by the recorded time `due`.
    fn submit_tasks(&mut self, cluster: &mut SimRay, now: Timestamp, due: Millis) {
        let case = self.case;
        cluster.archive_finished_work(now);
        self.meter.closed_spans.extend(self.pins.advance(cluster, &case.fleet.offerings, now, due));

        let (arrived, later) =
            self.requests.split_at(self.requests.partition_point(|request| request.arrived_at <= due));
        self.requests = later;
        for request in arrived {
            if case.keeps_waits() && case.is_unserved(request) {
                // The work never ran in the recording, so it only waits on this side too.
                for _ in 0..request.count {
                    self.meter.stats.add_wait(case.wait_of(request), false);
                }
            } else {
                cluster.work.extend(simulated_work(request, now));
            }
        }
    }

    /// Terminates the machines of deleted node groups. That was the user's decision, so it also happens in the replay.
    fn terminate_deleted_offerings(&self, env: &mut Environment, at: Millis) {
        let deleted =
            self.meter.open_spans.iter().filter(|(_, billed)| self.bounds.is_deleted(billed.offering, at));
        for (provider, machine) in deleted.filter_map(|(machine, _)| split_qualified_id(machine)) {
            if let Some(cloud) = env.clouds.get_mut(&provider) {
                cloud.kill(&machine);
            }
        }
    }

    /// Makes Ostler poll the provider and the workload. Each observation of the workload causes a plan, so a quiet
    /// cluster is observed only once in `quiet_interval`.
    fn trigger_polls(&mut self, simulation: &mut Simulation, quiet_interval: Millis) {
        simulation.observe_now(Source::Provider(self.provider.clone()));

        let now = simulation.env.now;
        if self.last_observed_at.is_some_and(|at| now.since(at) < quiet_interval) && self.is_quiet(simulation)
        {
            return;
        }

        self.last_observed_at = Some(now);
        simulation.observe_now(Source::Workload(self.case.history.workload.clone()));
    }

    /// Whether a Kubernetes cluster is unchanged since its last observation, Ostler has not stopped scaling it
    /// (`hold`), and no node is starting, draining or waiting for its removal.
    fn is_quiet(&self, simulation: &Simulation) -> bool {
        let workload = &self.case.history.workload;
        let workload_env = &simulation.env.workloads[workload];
        let Some(plan) = simulation.plans.get(workload) else { return false };
        let mut states = workload_env.records.values().map(|record| record.state().name());

        workload_env.cluster.kube().is_some_and(SimKube::is_unchanged_since_observation)
            && plan.report.hold.is_none()
            && plan.report.instances.iter().all(|instance| instance.removal_at.is_none())
            && states.all(|state| state == StateName::Running || state.is_final())
    }

    /// Measures the step that began at `since`.
    fn measure(&mut self, simulation: &Simulation, since: Timestamp) {
        let workload = &self.case.history.workload;
        let report = simulation.plans.get(workload).map(|plan| &plan.report);
        self.meter.measure(&simulation.env.workloads[workload], report, since, simulation.env.now);
    }

    /// Lowers the maximum of each *former* offering to its remaining initial nodes, so that Ostler launches no new one.
    /// A former offering is one that recorded nodes had, but that the configuration lacks. Returns whether a maximum
    /// has changed.
    fn shrink_former_offerings(&self, workload_env: &mut WorkloadEnv) -> bool {
        let mut has_changed = false;
        for &index in &self.case.fleet.former {
            let offering = &mut workload_env.setup.offerings[index];
            let remaining = self
                .meter
                .open_spans
                .values()
                .filter(|billed| billed.offering == index && !billed.is_launched);
            let nodes = remaining.count() as u32;
            has_changed |= nodes < offering.max;
            offering.max = offering.max.min(nodes);
        }
        has_changed
    }

    fn finish(mut self, env: &Environment) -> Outcome {
        self.meter.stats.usage += self.controllers.rounding;
        self.meter.finish(&env.workloads[&self.case.history.workload], env.now)
    }
}

/// The simulator's work for a recorded request. Work that outlived the recording never ends, so that it does not end
/// sooner under Ostler.
fn simulated_work(request: &RecordedWork, now: Timestamp) -> impl Iterator<Item = Work> {
    let run_time =
        if request.outlives_recording { Millis::NEVER } else { request.run_time.unwrap_or(Millis::NEVER) };
    std::iter::repeat_n(Work::new(now, run_time, request.kind.clone()), request.count as usize)
}

/// Gives the nodes that Ostler will launch the size and the further labels that the recorded nodes of their offering
/// had, and the labels that follow from their zone.
fn describe_new_nodes(case: &ReplayCase<'_>, apps: &[RecordedApp], workload_env: &mut WorkloadEnv) {
    // Find the labels that all ready nodes of an offering share, apart from those that name a node.
    let mut shared_labels: BTreeMap<usize, Labels> = BTreeMap::new();
    for member in case.compared_nodes().filter(|member| member.node.ready_at.is_some()) {
        let Some(node) = member.node.kube() else { continue };
        let labels = shared_labels.entry(member.offering).or_insert_with(|| node.labels.clone());
        labels.retain(|key, value| {
            node.labels.get(key) == Some(value) && &**key != HOSTNAME && **value != *node.id.as_str()
        });
        workload_env
            .behaviours
            .entry(case.fleet.offerings[member.offering].id.clone())
            .or_default()
            .allocatable = member.node.allocatable();
    }
    workload_env.apply_config();

    let specs = apps.iter().map(|app| &*app.spec).collect::<BTreeSet<_>>().into_iter().cloned();
    let zone_labels =
        ZoneLabels::from_cluster(&kube::Cluster { specs: specs.collect(), ..kube::Cluster::default() });
    let AnyCluster::Kube(cluster) = &mut workload_env.cluster else { return };
    for (index, offering) in case.fleet.offerings.iter().enumerate() {
        let mut labels = shared_labels.remove(&index).unwrap_or_default();
        labels.extend(node_labels(offering).iter().map(|(key, value)| (key.clone(), value.clone())));
        let missing = zone_labels.missing(&labels);
        labels.extend(missing);
        cluster.known_labels.insert(offering.id.clone(), labels);
    }
}
