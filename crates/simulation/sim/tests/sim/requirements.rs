//! Pools with `requirements`, at prices that change.

use ostler_planner::{Reason, Subject};
use ostler_sim::{Score, Simulation, load_scenario};
use std::collections::BTreeMap;
use std::path::Path;

const SPOT: &str = "{key: karpenter.sh/capacity-type, operator: In, values: [spot]}";
const XLARGE: &str =
    "{key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge, m7i.xlarge]}";

/// The machines at the end by offering, and the score. The scenario's own `expect` must hold.
fn play(text: &str) -> (String, Score) {
    let scenario = load_scenario(text, Path::new("day.yaml")).unwrap_or_else(|problems| panic!("{problems}"));
    let mut simulation = Simulation::new(scenario);
    simulation.run().unwrap_or_else(|broken| panic!("{broken}"));
    assert_eq!(simulation.unmet_expectations(), [""; 0]);
    let mut machines: BTreeMap<&str, u32> = BTreeMap::new();
    for machine in simulation.env.workloads.values().flat_map(|site| &site.machines) {
        *machines.entry(machine.offering.as_str()).or_default() += 1;
    }
    (format!("{machines:?}"), Score::from_environment(&simulation.env))
}

/// One pod runs on m6i, then m7i gets this price, and a second pod comes.
fn after_a_price_of(price: f64) -> (String, Score) {
    play(&format!(
        r#"
end: 30min
speed: {{poll: 10s}}
providers: {{cloud: {{}}}}
workloads:
  web:
    kind: kubernetes
    replace_outdated: true
    scale_down: {{unneeded: 1min}}
    pools:
      p:
        provider: cloud
        max: 9
        requirements: [{SPOT}, {XLARGE}]
        template: {{node_class: {{group: karpenter.k8s.aws, kind: EC2NodeClass, name: default}}}}
timeline:
  - {{at: 0s, event: prices, table: "m6i.xlarge 0.050 spot\nm7i.xlarge 0.070 spot"}}
  - {{at: 10s, event: pods, app: first, replicas: 1, requests: {{cpu: 3, memory: 8Gi}}}}
  - {{at: 2min, event: prices, table: "m6i.xlarge 0.050 spot\nm7i.xlarge {price} spot"}}
  - {{at: 3min, event: prices}}
  - {{at: 4min, event: pods, app: second, replicas: 1, requests: {{cpu: 3, memory: 8Gi}}}}
expect: {{machines: {{p: 2}}, waiting: 0}}
"#
    ))
}

#[test]
fn a_new_price_changes_the_next_launch_and_moves_pods_only_for_the_least_saving() {
    let (machines, score) = after_a_price_of(0.046);
    assert_eq!((&*machines, score.evictions), (r#"{"p/m6i.xlarge-spot": 1, "p/m7i.xlarge-spot": 1}"#, 0));
    let (machines, score) = after_a_price_of(0.02);
    assert_eq!((&*machines, score.evictions), (r#"{"p/m7i.xlarge-spot": 2}"#, 1));
}

#[test]
fn the_offerings_of_ray_and_polars_share_their_maximum() {
    let demands = [
        ("ray", "tasks, count: 400, shape: {CPU: 1}, lasts: 1h"),
        ("ray", "request_resources, count: 400, shape: {CPU: 1}"),
        ("polars", "query, workers: 9, lasts: 1h"),
    ];
    for (kind, demand) in demands {
        play(&format!(
            "
end: 2min
providers: {{cloud: {{}}}}
workloads: {{w: {{kind: {kind}, pools: {{p: {{provider: cloud, max: 3, requirements: [{XLARGE}]}}}}}}}}
timeline: [{{at: 10s, event: {demand}}}]
expect: {{machines: {{p: 3}}, launched: 3}}
"
        ));
    }
}

#[test]
fn a_budget_with_labels_holds_only_its_own_nodes() {
    let pool = |name: &str| {
        format!("{name}: {{provider: cloud, max: 1, resources: {{cpu: 4}}, labels: {{team: {name}}}}}")
    };
    play(&format!(
        "
end: 5min
providers: {{cloud: {{}}}}
workloads:
  web:
    kind: kubernetes
    scale_down: {{budgets: {{freeze: {{nodes: 0, labels: {{team: red}}}}}}}}
    pools: {{{}, {}}}
timeline:
  - {{at: 10s, event: pods, app: a, replicas: 2, requests: {{cpu: 3}}}}
  - {{at: 1min, event: pods, app: a, replicas: 0}}
expect: {{machines: {{red: 1, blue: 0}}}}
",
        pool("red"),
        pool("blue")
    ));
}

#[test]
fn a_cap_on_a_pool_holds_for_all_of_its_offerings() {
    let demands = [
        ("ray", "tasks, count: 40, shape: {CPU: 1}, lasts: 1h"),
        ("kubernetes", "pods, app: a, replicas: 9, requests: {cpu: 3}"),
    ];
    for (kind, demand) in demands {
        play(&format!(
            "
end: 2min
providers: {{cloud: {{}}}}
workloads: {{w: {{kind: {kind}, pools: {{p: {{provider: cloud, max: 9, requirements: [{XLARGE}]}}}}}}}}
timeline:
  - {{at: 5s, event: operator, action: cap, pool: p, max: 2, lasts: 1h}}
  - {{at: 10s, event: {demand}}}
expect: {{machines: {{p: 2}}, launched: 2}}
"
        ));
    }
}

/// The plan leaves out most of these hundreds of offerings, but none that a pod needs.
#[test]
fn among_all_types_each_pod_gets_one_that_suits_it() {
    let (machines, _) = play(
        "
end: 1min
speed: {poll: 5s}
providers: {cloud: {}}
workloads: {web: {kind: kubernetes, pools: {p: {provider: cloud, max: 9, requirements: []}}}}
timeline:
  - {at: 5s, event: pods, app: intel, replicas: 1, requests: {cpu: 15, memory: 1Gi}, node_selector: {kubernetes.io/arch: amd64}}
  - {at: 20s, event: pods, app: gpu, replicas: 1, requests: {cpu: 3, nvidia.com/gpu: 1}, node_selector: {karpenter.k8s.aws/instance-gpu-name: l4}}
  - {at: 35s, event: pods, app: large, replicas: 1, requests: {cpu: 3, memory: 900Gi}}
expect: {machines: {p: 3}, waiting: 0}
",
    );
    let types = ["c6a.4xlarge", "g6.xlarge", "x2gd.16xlarge"];
    assert!(types.iter().all(|name| machines.contains(name)), "{machines}");
}

#[test]
fn a_report_has_one_row_for_the_pool_and_explains_a_selector() {
    let text = "
end: 5min
providers: {cloud: {}}
workloads: {web: {kind: kubernetes, pools: {p: {provider: cloud, max: 2, requirements: []}}}}
timeline:
  - {at: 0s, event: pods, app: a, replicas: 1, node_selector: {node.kubernetes.io/instance-type: c6i.large}}
  - {at: 0s, event: pods, app: b, replicas: 1, node_selector: {node.kubernetes.io/instance-type: m7i.large}}
  - {at: 0s, event: pods, app: c, replicas: 1, node_selector: {karpenter.k8s.aws/instance-family: m7ii}}
";
    let mut simulation = Simulation::new(load_scenario(text, Path::new("day.yaml")).expect("a scenario"));
    simulation.run().expect("no broken promise");
    let report = &simulation.plans.values().next().expect("a plan").report;

    let rows: Vec<_> = report.pools.iter().map(|row| (row.pool.as_str(), report.max_of(row))).collect();
    assert_eq!(rows, [("p", 2), ("p/c6i.large-on-demand", 1), ("p/m7i.large-on-demand", 1)]);
    assert_eq!(report.states_of(&report.pools[0]).into_values().sum::<u32>(), 2);

    let why = format!("{:?}", report.unplaced[0].why[0]);
    assert!(why.contains("instance-family") && why.contains("m7ii"), "{why}");
}

#[test]
fn nodes_that_differ_in_several_offerings_are_one_problem_of_their_pool() {
    let text = format!(
        "
end: 10min
providers: {{cloud: {{}}}}
machines: {{p/m6i.xlarge-spot: 1, p/m7i.xlarge-spot: 1}}
workloads:
  w:
    kind: kubernetes
    scale_down: {{enabled: false}}
    pools: {{p: {{provider: cloud, max: 9, requirements: [{SPOT}, {XLARGE}], template: {{taints: ['odd:NoSchedule']}}}}}}
timeline: []
"
    );
    let scenario =
        load_scenario(&text, Path::new("day.yaml")).unwrap_or_else(|problems| panic!("{problems}"));
    let mut simulation = Simulation::new(scenario);
    simulation.run().unwrap_or_else(|broken| panic!("{broken}"));

    let report = &simulation.plans["w"].report;
    let problems = report.warnings.iter().filter(|note| matches!(note.reason, Reason::NodesDiffer { .. }));
    assert_eq!(Vec::from_iter(problems.map(|note| &note.subject)), [&Subject::Pool("p".into())]);
}
