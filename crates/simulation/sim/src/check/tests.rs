//! Each check catches a bug that is planted for it.

use super::{Check, again, legal, settled};
use crate::call::Call;
use crate::simulation::{Next, Simulation};
use crate::world::{Site, World};
use ostler_config::scenario::load_scenario;
use ostler_engine::Input;
use ostler_lifecycle::{Act, Effect, Instance};
use ostler_model::{
    CloudId, EffectOutcome, EffectReport, EndCause, InstanceId, LaunchToken, Millis, NodeKind, Observed,
    OfferingId, Price, ProviderId, Quantity, Totals, WorkloadId,
};
use ostler_planner::{Note, Reason, Severity, Snapshot, Subject, plan};
use std::path::Path;

const SCENARIO: &str = "
end: 1h
speed: {poll: 5s}
providers: {cloud: {}}
workloads:
  train:
    kind: ray
    pools:
      a: {provider: cloud, resources: {CPU: 1}, max: 3, price: 1}
      b: {provider: cloud, resources: {CPU: 1}, max: 3, price: 1}
timeline:
  - {at: 5min, event: tasks, count: 2, shape: {CPU: 1}, lasts: 50min}
";

/// The scenario at this time.
fn at(seconds: u64) -> Simulation {
    let scenario = load_scenario(SCENARIO, Path::new("scenario")).expect("the scenario is in order");
    let mut simulation = Simulation::new(scenario);
    pass(&mut simulation, seconds).expect("nothing is wrong yet");
    simulation
}

fn pass(simulation: &mut Simulation, seconds: u64) -> Result<(), String> {
    let end = simulation.world.now + Millis::secs(seconds);
    simulation.run_until(end).map_err(|broken| broken.check.to_owned())
}

fn caught(simulation: &mut Simulation, check: &str) {
    simulation.world.changes += 1;
    assert_eq!(pass(simulation, 1800), Err(check.to_owned()));
}

fn workload() -> WorkloadId {
    "train".into()
}

fn site(simulation: &mut Simulation) -> &mut Site {
    simulation.world.sites.get_mut(&workload()).expect("the workload is there")
}

/// Ostler asks for something that no record calls for.
fn act(simulation: &mut Simulation, pool: &str, act: Act) {
    let now = simulation.world.now;
    let (instance, pool) = (InstanceId::from("rogue"), OfferingId::from(pool));
    let effect = Effect { instance, pool, epoch: 0, not_before: now, act };
    let life = simulation.life;
    simulation.at(now, Next::Arrive(life, Call::Act(workload(), effect, None)));
}

fn launch(simulation: &mut Simulation, pool: &str, attempt: u32) {
    let token = LaunchToken::of(&"rogue".into(), attempt);
    act(simulation, pool, Act::Launch { token, attempt });
}

fn first_machine(simulation: &mut Simulation) -> CloudId {
    site(simulation).machines.first().expect("a machine").id.clone()
}

#[test]
fn a_busy_machine_is_ended() {
    let mut simulation = at(360);
    let cloud = first_machine(&mut simulation);
    act(&mut simulation, "a", Act::Terminate { cloud, cause: EndCause::Idle });
    caught(&mut simulation, "busy");
}

#[test]
fn a_machine_is_forgotten() {
    let mut simulation = at(10);
    simulation.world.hidden.insert("b".into());
    launch(&mut simulation, "b", 1);
    caught(&mut simulation, "owned");
}

#[test]
fn a_launch_is_reported_as_cancelled_but_stays_open() {
    let text = SCENARIO.to_owned() + "  - {at: 0s, event: calls, fault: queued, by: 10min}\n";
    let mut simulation =
        Simulation::new(load_scenario(&text, Path::new("scenario")).expect("it is in order"));
    pass(&mut simulation, 330).expect("nothing is wrong yet");

    let at = simulation.world.now;
    let mut records = site(&mut simulation).records.values();
    let record = records.find(|record| record.state().cloud().is_none()).expect("a launch is open");
    let (instance, epoch) = (record.id().clone(), record.epoch());
    let report = EffectReport { instance, epoch, at, outcome: EffectOutcome::LaunchCancelled };
    simulation.tell(Input::EffectEnded { workload: workload(), report });
    caught(&mut simulation, "cancelled");
}

#[test]
fn two_records_have_one_machine() {
    let mut simulation = at(360);
    let (cloud, now) = (first_machine(&mut simulation), simulation.world.now);
    let twin = Instance::adopted("twin".into(), 99, "a".into(), NodeKind::Worker, cloud, now);
    site(&mut simulation).records.insert("twin".into(), twin);
    caught(&mut simulation, "owner");
}

#[test]
fn a_maximum_is_ignored() {
    let mut simulation = at(10);
    site(&mut simulation).setup.offerings.iter_mut().for_each(|offering| offering.max = 1);
    caught(&mut simulation, "bounds");
}

/// Ostler is not told of the limit.
#[test]
fn a_limit_is_ignored() {
    let cpus = Totals { resources: [("CPU", Quantity::ONE)].into_iter().collect(), ..Totals::default() };
    let price = Totals { per_hour: Some(Price(1_000_000)), ..Totals::default() };
    for limits in [cpus, price] {
        let mut simulation = at(10);
        site(&mut simulation).setup.policy.limits = Some(limits);
        caught(&mut simulation, "bounds");
    }
}

/// The limit allows two machines, but Ostler's configuration allows four.
#[test]
fn the_machines_of_a_renamed_pool_are_not_counted() {
    let text = SCENARIO.replace("kind: ray", "kind: ray\n    limits: {per_hour: 4}")
        + "  - {at: 7min, event: remove_pool, pool: a, rename: c}\n"
        + "  - {at: 9min, event: tasks, count: 1, shape: {CPU: 1}, lasts: 50min}\n";
    let mut simulation =
        Simulation::new(load_scenario(&text, Path::new("scenario")).expect("it is in order"));
    pass(&mut simulation, 480).expect("nothing is wrong yet");
    let site = site(&mut simulation);
    assert!(site.machines.iter().any(|machine| machine.pool.as_str() == "a"));
    site.setup.policy.limits = Some(Totals { per_hour: Some(Price(2_000_000)), ..Totals::default() });
    caught(&mut simulation, "bounds");
}

#[test]
fn a_minimum_is_ignored() {
    let mut simulation = at(10);
    site(&mut simulation)
        .setup
        .offerings
        .iter_mut()
        .filter(|offering| offering.max > 0)
        .for_each(|offering| offering.min = 1);
    caught(&mut simulation, "minimum");
}

#[test]
fn nobody_serves_the_demand() {
    let mut simulation = at(10);
    simulation.shell = None;
    caught(&mut simulation, "neglected");
}

#[test]
fn machines_come_and_go_for_nothing() {
    let mut simulation = at(200);
    let mut found = Ok(());
    for attempt in 1..=4 {
        launch(&mut simulation, "b", attempt);
        pass(&mut simulation, 1).expect("it comes");
        let cloud = site(&mut simulation).machines.last().expect("a machine").id.clone();
        act(&mut simulation, "b", Act::Terminate { cloud, cause: EndCause::PendingIdle });
        found = pass(&mut simulation, 5);
    }
    assert_eq!(found, Err("wasted".to_owned()));
}

#[test]
fn a_plan_is_not_what_it_says() {
    let mut simulation = at(300);
    let planned = |next: &mut Next| match next {
        Next::Give(_, input) => match &mut **input {
            Input::Planned { plan, .. } if !plan.steps.is_empty() => Some(plan.steps.remove(0)),
            _ => None,
        },
        _ => None,
    };
    while simulation.queue.values_mut().find_map(planned).is_none() {
        let end = simulation.world.now + Millis::secs(60);
        assert_eq!(simulation.next(end), Ok(true), "a plan comes");
    }
    caught(&mut simulation, "audit");
}

#[test]
fn a_plan_leaves_something_for_the_next_one() {
    let mut simulation = at(302);
    let now = simulation.world.now;
    let site = site(&mut simulation);
    site.records.clear();
    let listed = Observed { at: now, result: Ok(Vec::new()) };
    let snapshot = Snapshot {
        now,
        workload: workload(),
        policy: site.setup.policy.clone(),
        offerings: site.setup.offerings.clone(),
        state: Some(Observed { at: now, result: site.cluster.observe(now) }),
        listings: [(ProviderId::from("cloud"), listed)].into(),
        reports: Vec::new(),
        instances: Vec::new(),
        memory: ostler_planner::Memory::default(),
    };
    let mut first = plan(&snapshot);
    assert_eq!(again(&snapshot, &first), Ok(()));
    first.changed.truncate(1);
    assert!(again(&snapshot, &first).is_err());
}

#[test]
fn a_step_is_illegal() {
    let mut plan = (**at(60).plans.get(&workload()).expect("a plan")).clone();
    assert_eq!(legal::Legal.published(&"w".into(), &plan), Ok(()));
    let (severity, reason) = (Severity::Error, Reason::Illegal { message: "no".to_owned() });
    plan.notes.push(Note { subject: Subject::Workload, severity, reason });
    assert!(legal::Legal.published(&"w".into(), &plan).is_err());
}

#[test]
fn something_is_left_over() {
    let judge = |world: &World| settled(world, world.now).map_err(|broken| broken.check);
    let mut simulation = at(360);
    site(&mut simulation).records.clear();
    assert_eq!(judge(&simulation.world), Err("settled"));
    assert_eq!(judge(&at(60).world), Ok(()));
}

#[test]
fn machines_come_and_go_beside_a_cron_job() {
    let text = "
end: 1h
speed: {poll: 5s}
providers: {cloud: {}}
workloads:
  train:
    kind: kubernetes
    pools:
      a: {provider: cloud, resources: {cpu: 4, memory: 8Gi}, min: 1, max: 1}
      b: {provider: cloud, resources: {cpu: 4, memory: 8Gi}, max: 3}
timeline:
  - {at: 5min, every: 1min, event: pods, app: tick, replicas: 1, job: true, requests: {cpu: 100m}}
  - {at: 330s, every: 1min, event: pods, app: tick, replicas: 0, job: true}
";
    let mut simulation = Simulation::new(load_scenario(text, Path::new("scenario")).expect("it is in order"));
    let mut found = pass(&mut simulation, 340);
    for attempt in 1..=4 {
        launch(&mut simulation, "b", attempt);
        pass(&mut simulation, 1).expect("it comes");
        let cloud = site(&mut simulation).machines.last().expect("a machine").id.clone();
        act(&mut simulation, "b", Act::Terminate { cloud, cause: EndCause::Idle });
        found = pass(&mut simulation, 59);
    }
    assert_eq!(found, Err("wasted".to_owned()));
}

/// The engine is given the configuration without the restrictions of the provider.
#[test]
fn a_suspension_is_ignored() {
    let text = include_str!("../../../../../scenarios/pools/suspended-pool-launches-nothing.yaml");
    let mut simulation = Simulation::new(load_scenario(text, Path::new("scenario")).expect("it is in order"));
    pass(&mut simulation, 120).expect("nothing is wrong yet");
    simulation.tell(Input::Configured(simulation.world.setups()));
    caught(&mut simulation, "suspended");
}

/// The first of two pods of a node is terminating.
fn in_a_drain() -> Simulation {
    let text = include_str!("../../../../../scenarios/drains/slow-pod.yaml");
    let mut simulation = Simulation::new(load_scenario(text, Path::new("scenario")).expect("it is in order"));
    pass(&mut simulation, 50).expect("nothing is wrong yet");
    simulation
}

#[test]
fn a_drain_that_evicts_a_successor_is_caught() {
    let mut simulation = in_a_drain();
    for drain in simulation.world.kube_clusters().flat_map(|cluster| cluster.draining.values_mut()) {
        drain.books.evicted.entry("worker".into()).or_default().insert("its-successor".into());
    }
    caught(&mut simulation, "drains");
}

#[test]
fn a_drain_that_ignores_a_veto_is_caught() {
    let mut simulation = in_a_drain();
    for site in simulation.world.sites.values_mut() {
        if let ostler_model::WorkloadPolicy::Kubernetes(policy) = &mut site.setup.policy.workload {
            policy.scale_down = false;
        }
    }
    caught(&mut simulation, "drains");
}
