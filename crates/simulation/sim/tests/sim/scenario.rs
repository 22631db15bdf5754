//! Tests for loading and running scenario files, and for the errors that invalid ones produce.

use expect_test::{Expect, expect};
use ostler_sim::{Score, Simulation, load_scenario};
use std::path::Path;

fn check(text: &str, expect: Expect) {
    let played = load_scenario(text, Path::new("scenario.yaml")).map(|scenario| {
        let mut simulation = Simulation::new(scenario);
        simulation
            .run()
            .map(|()| Score::from_environment(&simulation.env).to_string())
            .unwrap_or_else(|broken| broken.to_string())
    });
    expect.assert_eq(&played.unwrap_or_else(|problems| problems.to_string()));
}

#[test]
fn a_morning() {
    check(
        "
end: 10min
providers:
  cloud: {boots: 20s, stops: 5s}
workloads:
  train:
    kind: ray
    policy: {idle_timeout: 60s}
    pools:
      small: {provider: cloud, resources: {CPU: 4}, min: 1, max: 8, price: 0.2, template: {boot: 10s}}
      gpu: {provider: cloud, resources: {CPU: 8, GPU: 1}, labels: {zone: a}, max: 2, price: 3}
  web:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 30s}
    pools:
      nodes: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.2}
  queries:
    kind: polars
    pools:
      worker: {provider: cloud, max: 8}
timeline:
  - {at: 30s, event: tasks, count: 24, shape: {CPU: 1}, lasts: 40s}
  - {at: 60s, event: placement_group, strategy: STRICT_SPREAD, count: 3, shape: {CPU: 2}, lasts: 30s}
  - {at: 90s, event: tasks, count: 3, shape: {CPU: 2, GPU: 1}, labels: {zone: a}, lasts: 20s}
  - {at: 95s, event: kill, pool: small}
  - {at: 10s, event: pods, app: shop, replicas: 6, requests: {cpu: 1, memory: 1Gi}}
  - {at: 5min, event: pods, app: shop, replicas: 2}
  - {at: 20s, every: 2min, event: query, workers: 4, lasts: 30s}
",
        expect![[r#"
            simulated  10 min
            requests   40 served, 0 waiting
            wait       median 31.2 s, p95 31.2 s, max 31.2 s, mean 23.2 s
            machines   32 launched, 4914 machine-seconds, cost 0.3358
            failures   0 by Ostler, 1 by others
        "#]],
    );
}

#[test]
fn all_mistakes_at_once() {
    check(
        "
end: 10
providers: {cloud: {}}
workloads:
  train:
    kind: ray
    pools: {small: {provider: clod, resources: {CPU: 4}, max: 8}}
timeline:
  - {at: 30s, event: task}
  - {at: 30s, event: tasks, shape: {CPU: x}}
  - {event: kill, pool: small}
  - {at: 30s, event: kill, pool: smal}
  - {at: 30s, event: pods, app: shop, replicas: 1}
  - {at: 30s, event: outage, provider: clowd}
",
        expect![[r#"
            error: `end`: `10` has no unit [OSTLER-C015]
             --> scenario.yaml:2:6
            2 | end: 10
              |      ^^
             hint: write `10s` for seconds, or `10min` for minutes

            error: `workloads.train.pools.small.provider`: there is no provider `clod` [OSTLER-C022]
             --> scenario.yaml:7:31
            7 |     pools: {small: {provider: clod, resources: {CPU: 4}, max: 8}}
              |                               ^^^^
             hint: did you mean `cloud`?

            error: `timeline.event`: unknown event `task` [OSTLER-C016]
             --> scenario.yaml:9:22
            9 |   - {at: 30s, event: task}
              |                      ^^^^
             hint: did you mean `tasks`?

            error: `timeline.shape.CPU`: `x` is not a valid quantity [OSTLER-C015]
              --> scenario.yaml:10:42
            10 |   - {at: 30s, event: tasks, shape: {CPU: x}}
               |                                          ^
             hint: write a number with at most four decimals, `500m`, or for bytes `512Mi` or `8Gi`

            error: `timeline.at` is required [OSTLER-C012]
              --> scenario.yaml:11:5
            11 |   - {event: kill, pool: small}
               |     ^
             hint: Time since the start.

            error: `timeline.pool`: there is no pool `smal` [OSTLER-C021]
              --> scenario.yaml:12:34
            12 |   - {at: 30s, event: kill, pool: smal}
               |                                  ^^^^
             hint: did you mean `small`?

            error: `timeline`: there is no workload for this event [OSTLER-C016]
              --> scenario.yaml:13:5
            13 |   - {at: 30s, event: pods, app: shop, replicas: 1}
               |     ^

            error: `timeline.provider`: there is no provider `clowd` [OSTLER-C022]
              --> scenario.yaml:14:40
            14 |   - {at: 30s, event: outage, provider: clowd}
               |                                        ^^^^^
             hint: did you mean `cloud`?

            8 errors"#]],
    );
}

const CATALOGUE: &str = "
providers: {cloud: {}}
workloads:
  web:
    kind: kubernetes
    pools:
      general:
        provider: cloud
        max: 9
        requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [m6i.xlarge]}]
";

#[test]
fn initial_machines_need_an_offering_and_are_bounded() {
    check(
        &format!("{CATALOGUE}machines: {{general: 6000, general/m6i.xlarge-ondemand: 6000}}"),
        expect![[r#"
            error: `machines` has more than 10000 machines in all [OSTLER-C014]
              --> scenario.yaml:11:11
            11 | machines: {general: 6000, general/m6i.xlarge-ondemand: 6000}
               |           ^

            error: `machines.general`: pool `general` consists of offerings [OSTLER-C021]
              --> scenario.yaml:11:21
            11 | machines: {general: 6000, general/m6i.xlarge-ondemand: 6000}
               |                     ^^^^
             hint: name one of them, such as `general/m6i.xlarge-on-demand`

            error: `machines.general/m6i.xlarge-ondemand`: there is no pool or offering `general/m6i.xlarge-ondemand` [OSTLER-C021]
              --> scenario.yaml:11:56
            11 | machines: {general: 6000, general/m6i.xlarge-ondemand: 6000}
               |                                                        ^^^^
             hint: did you mean `general/m6i.xlarge-on-demand`?

            3 errors"#]],
    );
}

#[test]
fn an_initial_machine_is_billed_and_its_unused_network_interfaces_are_not_stranded() {
    let pod = "{at: 0s, event: pods, app: shop, replicas: 1, requests: {cpu: 3, memory: 11Gi}}";
    check(
        &format!("{CATALOGUE}machines: {{general/m6i.xlarge-on-demand: 1}}\ntimeline: [{pod}]"),
        expect![[r#"
            simulated  10 min
            requests   1 served, 0 waiting
            wait       median 980 ms, p95 980 ms, max 980 ms, mean 980 ms
            machines   0 launched, 600 machine-seconds, cost 0.0320
            floor      0.0254, which the machines cost 1.26 times
            spent on   pods 77.9 %, stranded 1.5 %, free 20.4 %, booting 0.2 %
            evictions  0
            failures   0 by Ostler, 0 by others
        "#]],
    );
}
