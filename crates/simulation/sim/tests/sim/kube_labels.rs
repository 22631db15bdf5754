//! Tests for the labels that Ostler assumes for the nodes of a pool that has never had a node.

use ostler_model::kube::{DaemonSetTemplate, PodSpec};
use ostler_model::{Quantity, SpecIx};
use ostler_planner::plan;
use ostler_sim::{Simulation, load_scenario};
use std::path::Path;
use std::sync::Arc;

const EMPTY_POOLS: &str = "
end: 10min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  web:
    kind: kubernetes
    pools:
      windows: {provider: cloud, resources: {cpu: 4}, labels: {kubernetes.io/os: windows}, max: 4, price: 0.05}
      arm: {provider: cloud, resources: {cpu: 4}, instance_type: m7g.xlarge, max: 4, price: 0.1}
      plain: {provider: cloud, resources: {cpu: 4}, max: 4, price: 0.2}
      named: {provider: cloud, resources: {cpu: 4}, instance_type: m7i.xlarge, max: 4, price: 0.3}
timeline:
  - {at: 0s, event: pods, app: app, replicas: 1, requests: {cpu: 3}, node_selector: {SELECTOR}}
expect:
  machines: {POOL: 1}
  waiting: 0
";

fn simulation(selector: &str, pool: &str) -> Simulation {
    let text = EMPTY_POOLS.replace("SELECTOR", selector).replace("POOL", pool);
    Simulation::new(load_scenario(&text, Path::new("scenario")).unwrap_or_else(|errors| panic!("{errors}")))
}

#[test]
fn pods_that_select_them_get_a_node_from_an_empty_pool() {
    for (selector, pool) in [
        ("kubernetes.io/os: linux", "arm"),
        ("kubernetes.io/os: windows", "windows"),
        ("beta.kubernetes.io/os: linux, kubernetes.io/arch: amd64", "plain"),
        ("kubernetes.io/arch: arm64", "arm"),
        ("node.kubernetes.io/instance-type: m7i.xlarge", "named"),
    ] {
        let mut simulation = simulation(selector, pool);
        simulation.run().expect("no promise is broken");
        assert_eq!(simulation.unmet_expectations(), [""; 0], "{selector}");
    }
}

#[test]
fn a_daemon_set_that_selects_them_takes_room_on_the_first_node() {
    let mut simulation = simulation("kubernetes.io/os: linux", "arm");
    simulation.snapshots = Some(Vec::new());
    simulation.run().expect("no promise is broken");
    let first = simulation.snapshots.into_iter().flatten().find(|snapshot| !plan(snapshot).steps.is_empty());
    let mut snapshot = Arc::unwrap_or_clone(first.expect("a launch"));
    assert!(plan(&snapshot).report.unplaced.is_empty());

    let state = snapshot.state.as_mut().and_then(|state| state.result.as_mut().ok()).expect("an observation");
    let cluster = Arc::make_mut(state.cluster.as_mut().expect("Kubernetes"));
    let node_selector = [("kubernetes.io/os".into(), "linux".into())].into();
    let requests = [("cpu", Quantity::units(2))].into_iter().collect();
    cluster
        .daemon_sets
        .push(DaemonSetTemplate { name: "agent".into(), spec: SpecIx::from(cluster.specs.len()) });
    cluster.specs.push(PodSpec { node_selector, requests, ..cluster.specs[0].clone() });
    assert_eq!(plan(&snapshot).report.unplaced.len(), 1, "the pod does not fit beside the DaemonSet");
}
