//! Tests for renamed and removed pools, with assertions that the files in `scenarios/scaling` cannot express.

use ostler_model::{Millis, Price};
use ostler_planner::{Snapshot, plan};
use ostler_sim::{Simulation, load_scenario};
use std::path::Path;

const RAY: (&str, &str, &str) =
    ("ray", "resources: {CPU: 4},", "tasks, count: 2, shape: {CPU: 4}, lasts: 2h");
const POLARS: (&str, &str, &str) = ("polars", "", "query, workers: 2, lasts: 2h");
const KUBERNETES: (&str, &str, &str) = (
    "kubernetes",
    "resources: {cpu: 4, memory: 8Gi},",
    "pods, app: batch, replicas: 2, requests: {cpu: 3}, job: true",
);

/// Two busy machines at 1 an hour, ten minutes after the start. Their pool was renamed after five.
fn renamed((kind, size, work): (&str, &str, &str)) -> Simulation {
    let text = format!(
        "
end: 10min
providers: {{cloud: {{boots: 10s}}}}
workloads:
  main:
    kind: {kind}
    limits: {{per_hour: 2, per_month: 1000}}
    pools:
      old: {{provider: cloud, {size} price: 1, max: 4}}
timeline:
  - {{at: 0s, event: {work}}}
  - {{at: 5min, event: remove_pool, pool: old, rename: new}}
"
    );
    let scenario = load_scenario(&text, Path::new("scenario")).unwrap_or_else(|errors| panic!("{errors}"));
    let mut simulation = Simulation::new(scenario);
    simulation.snapshots = Some(Vec::new());
    simulation.run().unwrap_or_else(|broken| panic!("{kind}: {broken}"));
    simulation
}

fn spending_rate(snapshot: &Snapshot) -> Option<Price> {
    plan(snapshot).memory.as_ref().unwrap_or(&snapshot.memory).spending.map(|spending| spending.rate)
}

#[test]
fn the_bill_and_the_month_go_on_counting() {
    for workload in [RAY, POLARS, KUBERNETES] {
        let world = renamed(workload).env;
        assert!(world.totals.machine_ms > Millis::secs(1000).0, "{}", workload.0);
        assert_eq!(world.totals.cost_ms, u128::from(world.totals.machine_ms) * 1_000_000, "{}", workload.0);
        let spending = world.workloads.values().next().and_then(|site| site.memory.spending);
        assert_eq!(spending.map(|spending| spending.rate), Some(Price(2_000_000)), "{}", workload.0);
    }
}

/// Earlier releases did not store the pools of Ray and Polars.
#[test]
fn a_pool_that_the_store_does_not_know_counts_like_its_successor() {
    for workload in [RAY, POLARS, KUBERNETES] {
        let last = renamed(workload).snapshots.and_then(|mut all| all.pop()).expect("a snapshot");
        let mut snapshot = (*last).clone();
        snapshot.memory.known_offerings.clear();
        let offering = snapshot.offerings.last_mut().expect("a pool");
        offering.rename("new");
        offering.min = 1;
        assert_eq!(spending_rate(&snapshot), Some(Price(2_000_000)), "{}", workload.0);
        let launches =
            |snapshot: &Snapshot| plan(snapshot).steps.iter().any(|step| step.offering.as_str() == "new");
        assert!(!launches(&snapshot), "{}", workload.0);
        snapshot.policy.limits.as_mut().expect("limits").per_hour = Some(Price(3_000_000));
        assert!(launches(&snapshot) || workload == POLARS, "{}", workload.0);
    }
}
