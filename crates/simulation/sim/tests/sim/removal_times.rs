//! Tests the earliest removal that Ostler shows for a Kubernetes node: no drain to save money begins before the time that
//! was last shown, unless the pods have changed since.

use crate::fault_injection::failures_on_all_cores;
use ostler_generators::{app_days, bad_days};
use ostler_lifecycle::Event;
use ostler_model::{DrainMotive, InstanceId, Millis, Timestamp, fingerprint};
use ostler_planner::{Plan, Snapshot};
use ostler_sim::{Simulation, load_scenario};
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};

/// How much is simulated at a time. The plans and their inputs of a whole day would take too much memory.
const SLICE: Millis = Millis::secs(300);

/// An earliest removal that a plan has reported.
struct Promise {
    earliest: Timestamp,
    /// The [`fingerprint_of_pods`] in that plan's input.
    pods: u64,
}

/// Compares the drains of one simulated day with what was promised.
#[derive(Default)]
struct Audit {
    promises: BTreeMap<InstanceId, Promise>,
    /// How many drains began while a promise held.
    checked_drains: usize,
    failures: Vec<String>,
}

impl Audit {
    fn follow(&mut self, plan: &Plan, pods: u64) {
        self.promises.retain(|_, promise| promise.pods == pods);
        for step in &plan.steps {
            if let Some(Event::DrainRequested { cause, .. }) = step.event
                && DrainMotive::from_cause(cause) == DrainMotive::Saving
                && let Some(Promise { earliest, .. }) = self.promises.remove(&step.instance)
            {
                self.checked_drains += 1;
                if plan.report.at < earliest {
                    let early = earliest.since(plan.report.at);
                    self.failures
                        .push(format!("{} is drained {early} too early, as {cause:?}", step.instance));
                }
            }
        }

        for record in &plan.report.instances {
            if let Some(earliest) = record.removal_at {
                self.promises.insert(record.instance.clone(), Promise { earliest, pods });
            }
        }
    }
}

/// A number that changes when a pod is created, scheduled or deleted.
fn fingerprint_of_pods(snapshot: &Snapshot) -> u64 {
    let pods = snapshot.kubernetes().into_iter().flat_map(|(_, cluster)| &cluster.pods);
    let workload_pods = pods.filter(|pod| !pod.is_daemon_or_mirror());
    workload_pods.fold(0, |sum, pod| sum ^ fingerprint(&(&pod.uid, &pod.node, pod.terminating)))
}

fn simulate(text: &str) -> Audit {
    let scenario = load_scenario(text, Path::new("day.yaml")).unwrap_or_else(|problems| panic!("{problems}"));
    let length = scenario.end;
    let mut simulation = Simulation::unchecked(scenario).without_statistics();
    simulation.published = Some(Vec::new());
    simulation.snapshots = Some(Vec::new());
    simulation.keeps_empty_plan_snapshots = true;
    let end = simulation.env.now + length;

    let mut audit = Audit::default();
    let mut pods_by_time = BTreeMap::new();
    while simulation.env.now < end {
        simulation.run_until(simulation.env.now + SLICE).expect("no plan fails");
        for snapshot in simulation.snapshots.replace(Vec::new()).into_iter().flatten() {
            pods_by_time.insert(snapshot.now, fingerprint_of_pods(&snapshot));
        }
        for (_, plan) in simulation.published.replace(Vec::new()).into_iter().flatten() {
            if let Some(&pods) = pods_by_time.get(&plan.report.at) {
                audit.follow(&plan, pods);
            }
        }
    }
    audit
}

/// Simulates a day with a changing load and a steady one for each seed.
fn check_days(seeds: std::ops::Range<u64>) {
    let checked_drains = AtomicUsize::new(0);
    let failures = failures_on_all_cores(&Vec::from_iter(seeds.clone()), |&seed| {
        let mut failures = Vec::new();
        for (kind, text) in
            [("app day", app_days::scenario(seed)), ("steady day", bad_days::steady::scenario(seed))]
        {
            let audit = simulate(&text);
            checked_drains.fetch_add(audit.checked_drains, Ordering::Relaxed);
            failures.extend(audit.failures.iter().map(|failure| format!("{kind} {seed}: {failure}")));
        }
        failures
    });
    assert_eq!(failures, [""; 0]);
    assert!(checked_drains.into_inner() >= seeds.count(), "too few drains were announced");
}

#[test]
fn no_drain_begins_before_its_earliest_time_on_a_few_days() {
    check_days(0..3);
}

#[test]
#[ignore = "long tier: make test-days"]
fn no_drain_begins_before_its_earliest_time_on_40_days() {
    check_days(0..40);
}
