//! Cost settings, from the configuration file to the machines and the report.

use expect_test::{Expect, expect};
use ostler_planner::Vocabulary;
use ostler_sim::{Simulation, load_scenario};
use std::collections::BTreeMap;
use std::path::Path;

/// Plays four pods that each need a small node, or a large one together.
fn check(cost: &str, small: &str, expected: &Expect) {
    let text = format!(
        "
end: 45s
providers: {{cloud: {{boots: 5s}}}}
workloads:
  web:
    kind: kubernetes
    cost: {{{cost}}}
    pools:
      small: {{provider: cloud, resources: {{cpu: 4, memory: 16Gi}}, max: 4, {small}}}
      large: {{provider: cloud, resources: {{cpu: 16, memory: 64Gi}}, max: 4, price: 0.5}}
timeline:
  - {{at: 10s, event: pods, app: shop, replicas: 4, requests: {{cpu: 3, memory: 1Gi}}}}
"
    );
    let mut simulation = match load_scenario(&text, Path::new("cost.yaml")) {
        Ok(scenario) => Simulation::new(scenario),
        Err(problems) => return expected.assert_eq(problems.to_string().lines().next().unwrap()),
    };
    simulation.run().unwrap_or_else(|broken| panic!("{broken}"));
    let report = &simulation.plans.values().next().expect("there is a plan").report;
    let mut pools: BTreeMap<&str, u32> = BTreeMap::new();
    report.instances.iter().for_each(|one| *pools.entry(one.offering.as_str()).or_default() += 1);
    let last = report.last_launch.expect("the launch is remembered");
    expected.assert_eq(&format!("{pools:?} {}", last.text(Vocabulary::Kubernetes)));
}

#[test]
fn a_cost_per_node_favors_large_nodes() {
    check(
        "per_node: 0.03",
        "price: 0.1",
        &expect![[r#"{"small": 4} Last planned launch: 4 nodes for 0.52 per hour, the cheapest possible"#]],
    );
    check(
        "per_node: 0.04",
        "price: 0.1",
        &expect![[r#"{"large": 1} Last planned launch: 1 node for 0.54 per hour, the cheapest possible"#]],
    );
}

#[test]
fn spot_nodes_cost_their_risk() {
    check(
        "per_interruption: 73",
        "price: 0.1, interruption_rate: 20",
        &expect![[r#"{"small": 4} Last planned launch: 4 nodes for 0.48 per hour, the cheapest possible"#]],
    );
    check(
        "per_interruption: 73",
        "price: 0.1, interruption_rate: 30",
        &expect![[r#"{"large": 1} Last planned launch: 1 node for 0.5 per hour, the cheapest possible"#]],
    );
}

#[test]
fn prepaid_nodes_come_first() {
    check(
        "",
        "price: 9, prepaid: true",
        &expect![[r#"{"small": 4} Last planned launch: 4 nodes for 0 per hour, the cheapest possible"#]],
    );
}

#[test]
fn boot_time_matters_for_short_lives() {
    check(
        "lifetime: 1h",
        "price: 0.1, boot_time: 3min",
        &expect![[r#"{"small": 4} Last planned launch: 4 nodes for 0.42 per hour, the cheapest possible"#]],
    );
    check(
        "lifetime: 5min",
        "price: 0.1, boot_time: 3min",
        &expect![[r#"{"large": 1} Last planned launch: 1 node for 0.5 per hour, the cheapest possible"#]],
    );
}

#[test]
fn bad_input_is_explained() {
    check(
        "",
        "price: 0",
        &expect![[
            r#"{"small": 4} Last planned launch: 4 nodes for 0 per hour, no lower bound proven (not optimized: a pool has no price)"#
        ]],
    );
    check(
        "",
        "price: -1",
        &expect!["error: `workloads.web.pools.small.price` must be between 0 and 1000000000 [OSTLER-C014]"],
    );
    check(
        "max_share: {zone: 101}",
        "price: 0.1",
        &expect!["error: `workloads.web.cost.max_share.zone` must be between 1 and 100 [OSTLER-C014]"],
    );
}
