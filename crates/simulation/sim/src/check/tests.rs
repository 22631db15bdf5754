//! Tests that each invariant check catches a bug that is injected for it.

use super::{Check, check_convergence, check_idempotence, transitions};
use crate::call::Call;
use crate::environment::{Environment, WorkloadEnv};
use crate::simulation::{QueuedEvent, Simulation};
use ostler_config::scenario::load_scenario;
use ostler_engine::Input;
use ostler_lifecycle::{Effect, EffectKind, Instance};
use ostler_model::{
    CloudId, EffectOutcome, EffectReport, InstanceId, LaunchToken, Millis, NodeKind, Observed, OfferingId,
    Price, ProviderId, Quantity, RemovalCause, WorkloadId, WorkloadLimits,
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

/// Runs [`SCENARIO`] for this many seconds.
fn simulation_at(seconds: u64) -> Simulation {
    let scenario = load_scenario(SCENARIO, Path::new("scenario")).expect("the scenario is in order");
    let mut simulation = Simulation::new(scenario);
    run_for(&mut simulation, seconds).expect("nothing is wrong yet");
    simulation
}

/// Continues the run, and returns the name of the check that fails, if any.
fn run_for(simulation: &mut Simulation, seconds: u64) -> Result<(), String> {
    let end = simulation.env.now + Millis::secs(seconds);
    simulation.run_until(end).map_err(|violation| violation.check.to_owned())
}

fn assert_caught_by(simulation: &mut Simulation, check: &str) {
    simulation.env.changes += 1;
    assert_eq!(run_for(simulation, 1800), Err(check.to_owned()));
}

fn workload() -> WorkloadId {
    "train".into()
}

fn workload_env(simulation: &mut Simulation) -> &mut WorkloadEnv {
    simulation.env.workloads.get_mut(&workload()).expect("the workload is there")
}

/// Runs an effect that no plan has asked for.
fn inject_effect(simulation: &mut Simulation, pool: &str, act: EffectKind) {
    let now = simulation.env.now;
    let (instance, pool) = (InstanceId::from("rogue"), OfferingId::from(pool));
    let effect = Effect { instance, offering: pool, epoch: 0, not_before: now, kind: act };
    let call = Call::RunEffect(workload(), effect, None);
    simulation.schedule(now, QueuedEvent::CallArrives { incarnation: simulation.incarnation, call });
}

fn launch(simulation: &mut Simulation, pool: &str, attempt: u32) {
    let token = LaunchToken::from_attempt(&"rogue".into(), attempt);
    inject_effect(simulation, pool, EffectKind::Launch { token, attempt });
}

fn first_machine(simulation: &mut Simulation) -> CloudId {
    workload_env(simulation).machines.first().expect("a machine").id.clone()
}

#[test]
fn terminating_a_busy_machine_is_caught() {
    let mut simulation = simulation_at(360);
    let cloud = first_machine(&mut simulation);
    inject_effect(&mut simulation, "a", EffectKind::Terminate { cloud, cause: RemovalCause::Idle });
    assert_caught_by(&mut simulation, "busy");
}

#[test]
fn a_machine_without_a_record_is_caught() {
    let mut simulation = simulation_at(10);
    simulation.env.hidden_offerings.insert("b".into());
    launch(&mut simulation, "b", 1);
    assert_caught_by(&mut simulation, "owned");
}

#[test]
fn a_launch_is_reported_as_cancelled_but_stays_open() {
    let text = SCENARIO.to_owned() + "  - {at: 0s, event: calls, fault: queued, by: 10min}\n";
    let mut simulation =
        Simulation::new(load_scenario(&text, Path::new("scenario")).expect("it is in order"));
    run_for(&mut simulation, 330).expect("nothing is wrong yet");

    let at = simulation.env.now;
    let mut records = workload_env(&mut simulation).records.values();
    let record = records.find(|record| record.state().cloud_id().is_none()).expect("a launch is open");
    let (instance, epoch) = (record.id().clone(), record.epoch());
    let report = EffectReport { instance, epoch, at, outcome: EffectOutcome::LaunchCancelled };
    simulation.feed_engine(Input::EffectEnded { workload: workload(), report });
    assert_caught_by(&mut simulation, "cancelled");
}

#[test]
fn two_records_have_one_machine() {
    let mut simulation = simulation_at(360);
    let (cloud, now) = (first_machine(&mut simulation), simulation.env.now);
    let twin = Instance::adopted("twin".into(), 99, "a".into(), NodeKind::Worker, cloud, now);
    workload_env(&mut simulation).records.insert("twin".into(), twin);
    assert_caught_by(&mut simulation, "owner");
}

#[test]
fn a_maximum_is_ignored() {
    let mut simulation = simulation_at(10);
    workload_env(&mut simulation).setup.offerings.iter_mut().for_each(|offering| offering.max = 1);
    assert_caught_by(&mut simulation, "bounds");
}

/// The limit is set only in the environment, so the engine does not know it.
#[test]
fn a_limit_is_ignored() {
    let cpus = WorkloadLimits {
        resources: [("CPU", Quantity::ONE)].into_iter().collect(),
        ..WorkloadLimits::default()
    };
    let price = WorkloadLimits { per_hour: Some(Price(1_000_000)), ..WorkloadLimits::default() };
    for limits in [cpus, price] {
        let mut simulation = simulation_at(10);
        workload_env(&mut simulation).setup.policy.limits = Some(limits);
        assert_caught_by(&mut simulation, "bounds");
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
    run_for(&mut simulation, 480).expect("nothing is wrong yet");
    let workload_env = workload_env(&mut simulation);
    assert!(workload_env.machines.iter().any(|machine| machine.offering.as_str() == "a"));
    workload_env.setup.policy.limits =
        Some(WorkloadLimits { per_hour: Some(Price(2_000_000)), ..WorkloadLimits::default() });
    assert_caught_by(&mut simulation, "bounds");
}

#[test]
fn a_minimum_is_ignored() {
    let mut simulation = simulation_at(10);
    workload_env(&mut simulation)
        .setup
        .offerings
        .iter_mut()
        .filter(|offering| offering.max > 0)
        .for_each(|offering| offering.min = 1);
    assert_caught_by(&mut simulation, "minimum");
}

#[test]
fn unserved_demand_is_caught() {
    let mut simulation = simulation_at(10);
    simulation.process = None;
    assert_caught_by(&mut simulation, "neglected");
}

#[test]
fn churn_of_unused_machines_is_caught() {
    let mut simulation = simulation_at(200);
    let mut found = Ok(());
    for attempt in 1..=4 {
        launch(&mut simulation, "b", attempt);
        run_for(&mut simulation, 1).expect("it comes");
        let cloud = workload_env(&mut simulation).machines.last().expect("a machine").id.clone();
        inject_effect(
            &mut simulation,
            "b",
            EffectKind::Terminate { cloud, cause: RemovalCause::UnneededWhileStarting },
        );
        found = run_for(&mut simulation, 5);
    }
    assert_eq!(found, Err("wasted".to_owned()));
}

#[test]
fn a_plan_with_a_missing_step_fails_the_audit() {
    let mut simulation = simulation_at(300);
    let planned = |next: &mut QueuedEvent| match next {
        QueuedEvent::Deliver { input, .. } => match &mut **input {
            Input::Planned { plan, .. } if !plan.steps.is_empty() => Some(plan.steps.remove(0)),
            _ => None,
        },
        _ => None,
    };
    while simulation.queue.values_mut().find_map(planned).is_none() {
        let end = simulation.env.now + Millis::secs(60);
        assert_eq!(simulation.run_next_event(end), Ok(true), "a plan comes");
    }
    assert_caught_by(&mut simulation, "audit");
}

#[test]
fn a_plan_that_is_not_idempotent_is_caught() {
    let mut simulation = simulation_at(302);
    let now = simulation.env.now;
    let workload_env = workload_env(&mut simulation);
    workload_env.records.clear();
    let listed = Observed { at: now, result: Ok(Vec::new()) };
    let snapshot = Snapshot {
        now,
        workload: workload(),
        policy: workload_env.setup.policy.clone(),
        offerings: workload_env.setup.offerings.clone(),
        state: Some(Observed { at: now, result: workload_env.cluster.observe(now) }),
        listings: [(ProviderId::from("cloud"), listed)].into(),
        reports: Vec::new(),
        instances: Vec::new(),
        memory: ostler_planner::Memory::default(),
        last_search: None,
    };
    let mut first = plan(&snapshot);
    assert_eq!(check_idempotence(&snapshot, &first), Ok(()));
    first.changed.truncate(1);
    assert!(check_idempotence(&snapshot, &first).is_err());
}

#[test]
fn a_step_is_illegal() {
    let mut plan = (**simulation_at(60).plans.get(&workload()).expect("a plan")).clone();
    assert_eq!(transitions::TransitionCheck.on_publish(&"w".into(), &plan), Ok(()));
    let (severity, reason) = (Severity::Error, Reason::Illegal { message: "no".to_owned() });
    plan.notes.push(Note { subject: Subject::Workload, severity, reason });
    assert!(transitions::TransitionCheck.on_publish(&"w".into(), &plan).is_err());
}

#[test]
fn a_leftover_machine_is_caught() {
    let check = |env: &Environment| check_convergence(env, env.now).map_err(|violation| violation.check);
    let mut simulation = simulation_at(360);
    workload_env(&mut simulation).records.clear();
    assert_eq!(check(&simulation.env), Err("settled"));
    assert_eq!(check(&simulation_at(60).env), Ok(()));
}

#[test]
fn churn_beside_a_cron_job_is_caught() {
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
    let mut found = run_for(&mut simulation, 340);
    for attempt in 1..=4 {
        launch(&mut simulation, "b", attempt);
        run_for(&mut simulation, 1).expect("it comes");
        let cloud = workload_env(&mut simulation).machines.last().expect("a machine").id.clone();
        inject_effect(&mut simulation, "b", EffectKind::Terminate { cloud, cause: RemovalCause::Idle });
        found = run_for(&mut simulation, 59);
    }
    assert_eq!(found, Err("wasted".to_owned()));
}

/// The engine is given the configuration without the restrictions of the provider.
#[test]
fn a_suspension_is_ignored() {
    let text = include_str!("../../../../../scenarios/pools/suspended-pool-launches-nothing.yaml");
    let mut simulation = Simulation::new(load_scenario(text, Path::new("scenario")).expect("it is in order"));
    run_for(&mut simulation, 120).expect("nothing is wrong yet");
    simulation.feed_engine(Input::Configured(simulation.env.setups()));
    assert_caught_by(&mut simulation, "suspended");
}

/// The first of two pods of a node is terminating.
fn in_a_drain() -> Simulation {
    let text = include_str!("../../../../../scenarios/drains/slow-pod.yaml");
    let mut simulation = Simulation::new(load_scenario(text, Path::new("scenario")).expect("it is in order"));
    run_for(&mut simulation, 50).expect("nothing is wrong yet");
    simulation
}

#[test]
fn a_drain_that_evicts_a_successor_is_caught() {
    let mut simulation = in_a_drain();
    for drain in simulation.env.kube_clusters().flat_map(|cluster| cluster.draining.values_mut()) {
        drain.audit.evicted.entry("worker".into()).or_default().insert("its-successor".into());
    }
    assert_caught_by(&mut simulation, "drains");
}

#[test]
fn a_drain_that_ignores_a_veto_is_caught() {
    let mut simulation = in_a_drain();
    for workload_env in simulation.env.workloads.values_mut() {
        if let ostler_model::WorkloadPolicy::Kubernetes(policy) = &mut workload_env.setup.policy.workload {
            policy.scale_down = false;
        }
    }
    assert_caught_by(&mut simulation, "drains");
}
