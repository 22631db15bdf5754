//! A budget sets the pace of a renewal also for pods that the scheduler packs less tightly than planned.

use ostler_sim::{Simulation, load_scenario};
use std::path::Path;

const MIXED: &str = "
end: 30min
speed: {poll: 10s}
providers: {cloud: {boots: 60s, stops: 30s}}
workloads:
  prod:
    kind: kubernetes
    replace_outdated: true
    scale_down: {budgets: {some: {nodes: 30%}}}
    pools: {general: {provider: cloud, resources: {cpu: 7800m, memory: 32Gi}, price: 0.4, max: 100}}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 60, requests: {cpu: 500m}}
  - {at: 0s, event: pods, app: b, replicas: 50, requests: {cpu: 1500m}}
  - {at: 0s, event: pods, app: c, replicas: 30, requests: {cpu: 3}}
  - {at: 0s, event: pods, app: d, replicas: 10, requests: {cpu: 5}}
  - {at: 5min, event: outdate, pool: general}
";

#[test]
fn forty_nodes_with_mixed_pods_are_renewed_in_25_minutes() {
    let mut simulation =
        Simulation::new(load_scenario(MIXED, Path::new("scenario")).expect("it is in order"));
    simulation.run().expect("every invariant holds");

    let site = simulation.env.workloads.values().next().expect("a workload");
    let machines = site.records.values().filter(|record| record.state().cloud_id().is_some());
    let (new, old): (Vec<_>, Vec<_>) =
        machines.partition(|record| record.launch_hash() == site.setup.offerings[0].launch_hash);
    assert!(new.len() > 30 && old.is_empty(), "{} new and {} old nodes", new.len(), old.len());
}
