//! Plays trials in the simulator. Ostler takes over the nodes of the first frame, with their pods where they were.
//!
//! Each step of the [`Pace`] brings the demand that is nearest to it, and then Ostler looks. So no wait grows by the length
//! of a step.

use super::boots::NOTICE;
use super::bounds::Bounds;
use super::controllers::Controllers;
use super::meter::Meter;
use super::outcome::{Lease, Outcome};
use super::pace::Pace;
use super::pins::Pins;
use super::script::{RecordedApp, Script};
use super::tasks::Request;
use super::trial::{Trial, empty_scenario};
use crate::cluster::AnyCluster;
use crate::kube::VirtualKube;
use crate::ray::{VirtualRay, Work};
use crate::score::Score;
use crate::simulation::Simulation;
use crate::world::{START, Site, World, split};
use ostler_config::scenario::{Cloud, Habits, Happening, Scenario};
use ostler_config::{OfferingConfig, WorkloadConfig};
use ostler_engine::Source;
use ostler_lifecycle::StateName;
use ostler_model::kube::{self, HOSTNAME, ZoneLabels, node_labels};
use ostler_model::{CloudId, Labels, Millis, Offering, Pool, ProviderId, Timestamp};
use ostler_wire::changes::Kind;
use std::collections::{BTreeMap, BTreeSet};

/// After a minute without any input, the engine would believe that its host had slept. So it gets a listing this often.
const TICK: Millis = Millis::secs(30);

/// How much is counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Detail {
    /// What an [`Outcome`] has.
    Bill,
    /// Also the use of the machines, the floor and where the money went. That takes longer.
    Score,
}

#[derive(Debug)]
pub struct Played {
    /// One for each trial.
    pub outcomes: Vec<Outcome>,
    /// Of all trials together. It counts each machine from its launch.
    pub score: Score,
    /// Machines that were removed.
    pub removed: u64,
    /// The length of a step.
    pub step: Millis,
    /// What went wrong in Ostler, such as a plan that its audit dropped.
    pub fault: Option<String>,
}

/// Plays trials of different workloads side by side. `progress` hears each further percent.
pub fn play(trials: &[Trial<'_>], detail: Detail, progress: &dyn Fn(u64)) -> Played {
    let length = trials.iter().map(|trial| trial.history.length).max().unwrap_or_default();
    let pace = Pace::of(trials, length);
    let step = pace.step;
    // Schedules and budgets go by the calendar.
    let origin = trials.iter().map(|trial| trial.history.start).min().unwrap_or(START).max(START);

    let mut simulation = Simulation::unchecked(scenario(trials, length, pace)).beginning_at(origin);
    simulation.world.measure_use = detail == Detail::Score;
    let mut parts: Vec<Part<'_>> = trials
        .iter()
        .zip(providers())
        .map(|(trial, provider)| Part::begin(trial, provider, &mut simulation.world, detail))
        .collect();
    let initial_machines = simulation.world.machines().count() as u64;

    let mut fault = None;
    let mut run_until = |simulation: &mut Simulation, at: u64| {
        while simulation.run_until(origin + Millis(at.min(length.0))).is_err() {
            let broken = simulation.forgive().map(|broken| broken.what);
            fault = fault.take().or(broken);
        }
    };
    for at in (0..=length.0).step_by(step.0 as usize) {
        if (at * 100).checked_div(length.0) != (at.saturating_sub(step.0) * 100).checked_div(length.0) {
            progress(at * 100 / length.0);
        }
        for part in &mut parts {
            part.step(&mut simulation, Millis(at), step);
        }
        simulation.world.turn();

        run_until(&mut simulation, at + NOTICE.0 - 1);
        if let Some(shell) = &mut simulation.shell {
            shell.plans_after_listings = false;
        }
        for part in &mut parts {
            part.prompt_ostler(&mut simulation, pace.rest);
        }
        for tick in (at..at + step.0).step_by(TICK.0 as usize).skip(1) {
            run_until(&mut simulation, tick);
            parts.iter().for_each(|part| simulation.look_at(Source::Provider(part.provider.clone())));
        }
        run_until(&mut simulation, at + step.0);
        for part in &mut parts {
            part.measure(&simulation, origin + Millis(at));
        }
    }

    let mut score = Score { simulated: length, ..Score::of(&simulation.world) };
    score.served += parts.iter().map(|part| part.controllers.initial_pods).sum::<u64>();
    let removed =
        (score.machines + initial_machines).saturating_sub(simulation.world.machines().count() as u64);
    let outcomes = parts.into_iter().map(|part| part.finish(&simulation.world)).collect();
    Played { outcomes, score, removed, step, fault }
}

fn scenario(trials: &[Trial<'_>], length: Millis, pace: Pace) -> Scenario {
    let mut scenario = Scenario { end: length, workloads: Vec::new(), ..empty_scenario(Kind::Kubernetes) };
    // The player has Ostler look before a poll is due.
    scenario.speed.poll = Millis(pace.rest.0 + NOTICE.0 / 2);
    let usual = scenario.providers.pop_first().expect("the empty scenario has a provider").1;

    for (trial, provider) in trials.iter().zip(providers()) {
        let history = trial.history;
        let timing = history.timing;
        let cloud =
            Cloud { appears: Millis(0), boots: timing.launch(), stops: timing.stops, ..usual.clone() };
        scenario.workloads.push(workload(trial, &provider));
        scenario.providers.insert(provider, cloud);

        for offering in &trial.fleet.offerings {
            let habits = Habits { boot: timing.boots, ..Habits::default() };
            scenario.habits.insert((history.workload.clone(), offering.id.clone()), habits);
        }
        for (at, event) in &history.events {
            let workload = Some(history.workload.clone());
            scenario.timeline.push(Happening { at: *at, workload, event: event.clone(), words: "".into() });
        }
    }
    scenario
}

/// Each workload has a cloud of its own, which takes as long as its recorded one did.
/// Its name becomes part of every node's, and short names are faster to compare.
fn providers() -> impl Iterator<Item = ProviderId> {
    (0..).map(|number: u32| ProviderId::new(number.to_string()))
}

fn workload(trial: &Trial<'_>, provider: &ProviderId) -> WorkloadConfig {
    let id = &trial.history.workload;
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
        policy: trial.policy.clone(),
        offerings: trial.fleet.offerings.iter().map(config).collect(),
        ..empty_scenario(trial.history.kind).workloads.remove(0)
    }
}

/// One trial while it is played.
#[derive(Debug)]
struct Part<'t> {
    trial: &'t Trial<'t>,
    provider: ProviderId,
    meter: Meter<'t>,
    bounds: Bounds<'t>,
    pins: Pins,
    controllers: Controllers,
    /// Those that have yet to come.
    requests: &'t [Request],
    /// When Ostler last looked at the workload with the present bounds.
    last_look: Option<Timestamp>,
}

impl<'t> Part<'t> {
    fn begin(trial: &'t Trial<'t>, provider: ProviderId, world: &mut World, detail: Detail) -> Self {
        let history = trial.history;
        let Script { apps, changes, copied } = Script::of(trial);
        let mut part = Self {
            trial,
            provider,
            meter: Meter::new(trial, world.now, copied),
            bounds: Bounds::of(trial),
            pins: Pins::of(trial),
            controllers: Controllers::new(apps, changes),
            requests: &history.tasks.requests,
            last_look: None,
        };

        let initial = trial.members().filter(|(_, node, _)| node.is_initial && node.hold.is_none());
        let machines: Vec<_> = initial
            .map(|(place, node, offering)| (place, node, part.add_machine(world, place, offering)))
            .collect();
        world.turn();

        // Held nodes are not simulated, but the score must have their cost.
        for lease in &part.meter.closed {
            let price = trial.fleet.offerings[lease.offering].price;
            world.tally.cost_ms += u128::from(price.0) * u128::from(lease.length().0);
        }

        let now = world.now;
        let site = part.site(world);
        if history.kind == Kind::Kubernetes {
            describe_nodes(trial, &part.controllers.apps, site);
        }
        if let AnyCluster::Kube(cluster) = &mut site.cluster {
            cluster.skips_books = detail == Detail::Bill;
            cluster.namespaces = history.pods.namespaces.clone();
            for (place, node, machine) in machines {
                let Some(recorded) = node.kube() else { continue };
                let created_at = now - history.start.since(recorded.created_at);
                let name = cluster.restore_node(&machine, &recorded.labels, &node.allocatable(), created_at);
                part.controllers.initial_nodes.extend(name.map(|name| (place, name)));
            }
        }
        part
    }

    fn site<'w>(&self, world: &'w mut World) -> &'w mut Site {
        world.sites.get_mut(&self.trial.history.workload).expect("each trial has a workload in the scenario")
    }

    fn add_machine(&mut self, world: &mut World, number: usize, offering: usize) -> CloudId {
        let pool = &self.trial.fleet.offerings[offering];
        let id = world.inherit(&self.trial.history.workload, &self.provider, pool, number);
        self.meter.open.insert(id.clone(), Lease::new(offering, Millis(0)..Millis(0)));
        id
    }

    fn step(&mut self, simulation: &mut Simulation, at: Millis, step: Millis) {
        let half = Millis(step.0 / 2);
        let due = Millis(at.0 + half.0);
        let now = simulation.world.now;
        let site = self.site(&mut simulation.world);

        match &mut site.cluster {
            AnyCluster::Kube(cluster) => self.controllers.act(cluster, now, due, half),
            AnyCluster::Ray(cluster) => self.submit_tasks(cluster, now, due),
            AnyCluster::Polars(_) => {}
        }

        let has_new_bounds = self.bounds.apply(due, &mut site.setup.offerings);
        if self.shrink_former_offerings(site) || has_new_bounds {
            self.end_deleted_offerings(&mut simulation.world, due);
            self.last_look = None;
            simulation.reconfigured();
        }
    }

    fn submit_tasks(&mut self, cluster: &mut VirtualRay, now: Timestamp, due: Millis) {
        let trial = self.trial;
        cluster.put_away_finished_work(now);
        self.meter.closed.extend(self.pins.act(cluster, &trial.fleet.offerings, now, due));

        let (arrived, later) =
            self.requests.split_at(self.requests.partition_point(|one| one.arrived_at <= due));
        self.requests = later;
        for request in arrived {
            if trial.keeps_waits() && trial.is_unserved(request) {
                (0..request.count).for_each(|_| self.meter.service.add_wait(trial.wait_of(request), false));
            } else {
                cluster.work.extend(work(request, now));
            }
        }
    }

    /// Deleting a node group is the user's decision, so it also happens in the simulation.
    fn end_deleted_offerings(&self, world: &mut World, at: Millis) {
        let deleted = self.meter.open.iter().filter(|(_, lease)| self.bounds.is_deleted(lease.offering, at));
        for (provider, machine) in deleted.filter_map(|(machine, _)| split(machine)) {
            world.clouds.entry(provider).and_modify(|cloud| cloud.kill(&machine));
        }
    }

    /// Each look at the workload causes a plan, so a quiet cluster is looked at less often.
    fn prompt_ostler(&mut self, simulation: &mut Simulation, rest: Millis) {
        simulation.look_at(Source::Provider(self.provider.clone()));

        let now = simulation.world.now;
        if self.last_look.is_some_and(|at| now.since(at) < rest) && self.is_quiet(simulation) {
            return;
        }

        self.last_look = Some(now);
        simulation.look_at(Source::Workload(self.trial.history.workload.clone()));
    }

    fn is_quiet(&self, simulation: &Simulation) -> bool {
        let workload = &self.trial.history.workload;
        let site = &simulation.world.sites[workload];
        let Some(plan) = simulation.plans.get(workload) else { return false };
        let mut states = site.records.values().map(|record| record.state().name());

        site.cluster.kube().is_some_and(VirtualKube::is_as_last_seen)
            && plan.report.hold.is_none()
            && plan.report.instances.iter().all(|one| one.goes_at.is_none())
            && states.all(|state| state == StateName::Running || state.is_final())
    }

    fn measure(&mut self, simulation: &Simulation, since: Timestamp) {
        let workload = &self.trial.history.workload;
        let report = simulation.plans.get(workload).map(|plan| &plan.report);
        self.meter.measure(&simulation.world.sites[workload], report, since, simulation.world.now);
    }

    /// Ostler must not replace a node of an offering that its settings do not have. Returns whether a maximum has changed.
    fn shrink_former_offerings(&self, site: &mut Site) -> bool {
        let mut has_changed = false;
        for &offering in &self.trial.fleet.former {
            let pool = &mut site.setup.offerings[offering];
            let nodes = self
                .meter
                .open
                .values()
                .filter(|lease| lease.offering == offering && !lease.is_launched)
                .count() as u32;
            has_changed |= nodes < pool.max;
            pool.max = pool.max.min(nodes);
        }
        has_changed
    }

    fn finish(mut self, world: &World) -> Outcome {
        self.meter.service.usage += self.controllers.rounding;
        self.meter.finish(&world.sites[&self.trial.history.workload], world.now)
    }
}

/// Work that had not ended when the recording did must not end sooner for Ostler.
fn work(request: &Request, now: Timestamp) -> impl Iterator<Item = Work> {
    let lasts = request.ran.filter(|_| !request.is_open).unwrap_or(Millis::NEVER);
    std::iter::repeat_n(Work::new(now, lasts, request.kind.clone()), request.count as usize)
}

/// New nodes get what the recorded nodes of their offering had beyond its settings, and the labels that follow from their zone.
fn describe_nodes(trial: &Trial<'_>, apps: &[RecordedApp], site: &mut Site) {
    let mut shared: BTreeMap<usize, Labels> = BTreeMap::new();
    for (_, life, offering) in trial.members().filter(|(_, life, _)| life.ready_at.is_some()) {
        let Some(node) = life.kube() else { continue };
        let labels = shared.entry(offering).or_insert_with(|| node.labels.clone());
        labels.retain(|key, value| {
            node.labels.get(key) == Some(&*value) && &**key != HOSTNAME && **value != *node.id.as_str()
        });
        site.habits.entry(trial.fleet.offerings[offering].id.clone()).or_default().allocatable =
            life.allocatable();
    }
    site.configured();

    let specs = apps.iter().map(|app| &*app.spec).collect::<BTreeSet<_>>().into_iter().cloned();
    let zone_labels = ZoneLabels::of(&kube::Cluster { specs: specs.collect(), ..kube::Cluster::default() });
    let AnyCluster::Kube(cluster) = &mut site.cluster else { return };
    for (offering, pool) in trial.fleet.offerings.iter().enumerate() {
        let mut labels = shared.remove(&offering).unwrap_or_default();
        labels.extend(node_labels(pool).iter().map(|(key, value)| (key.clone(), value.clone())));
        let missing = zone_labels.missing(&labels);
        labels.extend(missing);
        cluster.known_labels.insert(pool.id.clone(), labels);
    }
}
