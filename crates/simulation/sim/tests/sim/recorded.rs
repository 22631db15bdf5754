//! Tests that a recording can be converted into an anonymized scenario that reproduces it.

use expect_test::{Expect, expect};
use ostler_model::Millis;
use ostler_planner::Snapshot;
use ostler_sim::recorded::{History, export_scenario};
use ostler_sim::{Score, Simulation, load_scenario};
use std::path::Path;

/// Plays a scenario, and again what its recordings say.
fn check(text: &str, expected: Expect) {
    let (snapshots, first) = play(text);
    let history = History::from_passes(&snapshots.iter().collect::<Vec<_>>()).expect("the workload was seen");
    let again = export_scenario(&[history]);
    let (_, second) = play(&again);
    let score = |score: Score| format!("{} served, {} launched", score.served, score.machines);
    expected.assert_eq(&format!("{again}# first: {}\n# again: {}\n", score(first), score(second)));
}

fn play(text: &str) -> (Vec<Snapshot>, Score) {
    let scenario =
        load_scenario(text, Path::new("scenario.yaml")).unwrap_or_else(|all| panic!("{all}\n{text}"));
    let mut simulation = Simulation::new(scenario);
    simulation.snapshots = Some(Vec::new());
    simulation.run().unwrap_or_else(|broken| panic!("{broken}\n{text}"));
    let snapshots = simulation.snapshots.take().unwrap_or_default();
    (
        snapshots.iter().map(|snapshot| (**snapshot).clone()).collect(),
        Score::from_environment(&simulation.env),
    )
}

#[test]
fn a_ray_cluster() {
    check(
        "
end: 15min
providers: {secret-cloud: {boots: 30s}}
workloads:
  secret-project:
    kind: ray
    policy: {idle_timeout: 1min, upscaling_speed: 50.0}
    pools:
      secret-gpu: {provider: secret-cloud, resources: {CPU: 8, GPU: 1, secret-chip: 2}, labels: {team: secret}, max: 2, price: 3}
      small: {provider: secret-cloud, resources: {CPU: 4, memory: 16GiB}, min: 1, max: 8, price: 0.2, template: {boot: 20s}}
timeline:
  - {at: 30s, event: refuse, pool: secret-gpu, error: quota, lasts: 1min}
  - {at: 1min, event: tasks, count: 12, shape: {CPU: 1}, lasts: 3min}
  - {at: 1min, event: tasks, count: 1, shape: {CPU: 1, secret-chip: 1}, labels: {team: secret}, lasts: 2min}
  - {at: 6min, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 2}, lasts: 1min}
",
        expect![[r#"
            # What recordings show, written by `ostler sim --from`.
            end: 19min
            providers:
              provider-1: {}
            workloads:
              ray-1:
                kind: ray
                policy: {idle_timeout: 1min, upscaling_speed: 50.0}
                pools:
                  pool-1: {labels: {label-1: value-1}, max: 2, price: 3, provider: provider-1, resources: {CPU: 8, GPU: 1, resource-1: 2}, template: {boot: 49s}}
                  pool-2: {max: 8, min: 1, price: 0.2, provider: provider-1, resources: {CPU: 4, memory: 16Gi}, template: {boot: 49s}}
            timeline:
              - {at: 1min, event: refuse, pool: pool-1, error: quota, lasts: 32s}
              - {at: 61s, event: tasks, count: 4, shape: {CPU: 1}, lasts: 239s}
              - {at: 61s, event: tasks, count: 8, shape: {CPU: 1}, lasts: 188s}
              - {at: 61s, event: tasks, count: 1, shape: {CPU: 1, resource-1: 1}, labels: {label-1: value-1}, lasts: 177s}
              - {at: 6min, event: placement_group, strategy: STRICT_SPREAD, count: 2, shape: {CPU: 2}, lasts: 2min}
            # first: 14 served, 5 launched
            # again: 14 served, 4 launched
        "#]],
    );
}

/// The scenario that the recording of this one becomes, if the recording was made `later` than scenarios begin.
fn written_later(text: &str, later: Millis) -> String {
    let (snapshots, _) = play(text);
    let mut history =
        History::from_passes(&snapshots.iter().collect::<Vec<_>>()).expect("the workload was seen");
    history.start = history.start + later;
    export_scenario(&[history])
}

#[test]
fn a_schedule_opens_as_long_after_the_start_as_it_did_in_the_recording() {
    // A scenario begins on a Monday at 13:46:40. This recording begins two days and an hour later.
    let text = "
end: 5min
providers: {cloud: {}}
workloads:
  secret:
    kind: polars
    pools:
      secret:
        {provider: cloud, min: 1, max: 4, start_timeout: 7min,
         schedule: {secret: {min: 3, days: [wed], from: '15:50', lasts: 8h, time_zone: Europe/Berlin}}}
";
    let again = written_later(text, Millis::secs(49 * 3600));

    assert!(
        again.contains("schedule: {schedule-1: {days: [mon], from: 13:50, lasts: 8h, min: 3}}"),
        "{again}"
    );
    assert!(again.contains("start_timeout: 7min") && !again.contains("secret"), "{again}");
    assert_eq!(play(&again).1.machines, 3);
}

#[test]
fn a_schedule_that_applies_from_the_start_does_not_become_the_minimum() {
    let text = "
end: 10min
providers: {cloud: {}}
workloads: {w: {kind: polars, pools: {p: {provider: cloud, min: 1, max: 4, schedule: {day: {min: 3, from: '13:00', lasts: LASTS}}}}}}
timeline: [{at: 8min, event: query, workers: 4, lasts: 1min}]
";
    let closed_in_time = written_later(&text.replace("LASTS", "50min"), Millis(0));
    assert!(
        closed_in_time.contains("{max: 4, min: 1, ") && !closed_in_time.contains("`min`"),
        "{closed_in_time}"
    );

    let never_closed = written_later(&text.replace("LASTS", "8h"), Millis(0));
    assert!(never_closed.contains("{max: 4, provider: "), "{never_closed}");
    assert!(never_closed.contains("# Left out: the `min` of a pool"), "{never_closed}");
}

#[test]
fn the_settings_of_a_pool_with_requirements_reach_its_offerings() {
    let text = "
end: 5min
providers: {cloud: {}}
workloads:
  secret:
    kind: kubernetes
    repair: {conditions: [secret=True]}
    cost: {max_share: {node-restriction.kubernetes.io/secret: 50}}
    pools:
      secret:
        provider: cloud
        requirements: [{key: node.kubernetes.io/instance-type, operator: In, values: [m5.large, m5.xlarge]}]
        min: 1
        max: 4
        limits: {resources: {cpu: 8}}
        start_timeout: 7min
        schedule: {secret: {min: 2, from: '13:50', lasts: 8h}}
";
    let again = written_later(text, Millis(0));

    assert_eq!(again.matches("schedule-1").count(), 1, "{again}");
    assert_eq!(
        again.matches("start_timeout: 7min").count(),
        again.matches("provider: provider-1").count(),
        "{again}"
    );
    assert!(again.contains("# Left out: the `limits` of each pool with several offerings."), "{again}");
    assert!(again.contains("conditions: [condition-1=True]") && !again.contains("secret"), "{again}");
    assert_eq!(play(&again).1.machines, 2, "{again}");
}

#[test]
fn a_kubernetes_cluster() {
    check(
        "
end: 20min
providers: {secret-cloud: {boots: 30s}}
workloads:
  secret-project:
    kind: kubernetes
    scale_down: {unneeded: 1min, delay_after_add: 30s}
    pools:
      secret: {provider: secret-cloud, resources: {cpu: 4, memory: 16Gi}, taints: ['secret=yes:NoSchedule'], max: 5, price: 0.2}
      open: {provider: secret-cloud, resources: {cpu: 4, memory: 16Gi}, max: 5, price: 0.3}
timeline:
  - {at: 10s, event: pods, app: secret-shop, replicas: 3, requests: {cpu: 3}, tolerations: ['secret=yes:NoSchedule'], min_available: 1}
  - {at: 1min, event: pods, app: secret-web, replicas: 4, requests: {cpu: 500m}, spread: kubernetes.io/hostname}
  - {at: 8min, event: pods, app: secret-shop, replicas: 1}
",
        expect![[r#"
            # What recordings show, written by `ostler sim --from`.
            # Left out: `batch`, and of `drain` all but `timeout`, because recordings lack them.
            end: 25min
            providers:
              provider-1: {}
            workloads:
              kubernetes-1:
                kind: kubernetes
                scale_down: {delay_after_add: 30s, unneeded: 1min}
                pools:
                  pool-1: {max: 5, price: 0.2, provider: provider-1, resources: {cpu: 4, memory: 16Gi, pods: 110}, taints: [label-1=value-1:NoSchedule], template: {boot: 30s}}
                  pool-2: {max: 5, price: 0.3, provider: provider-1, resources: {cpu: 4, memory: 16Gi, pods: 110}, template: {boot: 30s}}
            timeline:
              - {at: 0s, event: apply, manifests: [{kind: Deployment, metadata: {name: app-1, namespace: default}, spec: {replicas: 0, template: {metadata: {labels: {label-2: value-2}}, spec: {containers: [{name: main}], tolerations: [{effect: NoSchedule, key: label-1, operator: Equal, value: value-1}]}}}}]}
              - {at: 0s, event: pods, app: app-1, replicas: 3, min_available: 3, requests: {cpu: 3}}
              - {at: 32s, event: pods, app: app-1, replicas: 3, min_available: 1}
              - {at: 50s, event: apply, manifests: [{kind: Deployment, metadata: {name: app-2, namespace: default}, spec: {replicas: 0, template: {metadata: {labels: {label-2: value-3}}, spec: {containers: [{name: main}], topologySpreadConstraints: [{labelSelector: {matchLabels: {label-2: value-3}}, maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}]}}}}]}
              - {at: 50s, event: pods, app: app-2, replicas: 4, requests: {cpu: 0.5}}
              - {at: 470s, event: pods, app: app-1, replicas: 1, min_available: 1}
            # first: 12 served, 7 launched
            # again: 12 served, 7 launched
        "#]],
    );
}

#[test]
fn a_polars_cluster() {
    check(
        "
end: 8min
providers: {secret-cloud: {boots: 5s}}
workloads: {secret: {kind: polars, pools: {secret: {provider: secret-cloud, max: 8}}}}
timeline: [{at: 10s, event: query, workers: 4, lasts: 1min}, {at: 4min, event: query, workers: 2, lasts: 1min}]
",
        expect![[r#"
            # What recordings show, written by `ostler sim --from`.
            end: 16min
            providers:
              provider-1: {}
            workloads:
              polars-1:
                kind: polars
                pools:
                  pool-1: {max: 8, provider: provider-1, template: {boot: 5s}}
            timeline:
              - {at: 0s, event: query, workers: 4, lasts: 127s}
              - {at: 230s, event: query, workers: 2, lasts: 127s}
            # first: 2 served, 6 launched
            # again: 2 served, 6 launched
        "#]],
    );
}

#[test]
fn growing_requests_do_not_add_up_and_a_cap_begins_when_it_was_set() {
    check(
        "
end: 8min
providers: {c: {boots: 5s}}
workloads: {w: {kind: polars, pools: {p: {provider: c, max: 20}}}}
timeline:
  - {at: 10s, event: query, workers: 3, lasts: 2min}
  - {at: 15s, event: query, workers: 2, lasts: 2min}
  - {at: 20s, event: query, workers: 2, lasts: 2min}
  - {at: 95s, event: operator, action: cap, pool: p, max: 2, lasts: 10min}
",
        expect![[r#"
            # What recordings show, written by `ostler sim --from`.
            end: 14min
            providers:
              provider-1: {}
            workloads:
              polars-1:
                kind: polars
                pools:
                  pool-1: {max: 20, provider: provider-1, template: {boot: 5s}}
            timeline:
              - {at: 0s, event: query, workers: 3, lasts: 187s}
              - {at: 5s, event: query, workers: 2, lasts: 182s}
              - {at: 10s, event: query, workers: 2, lasts: 177s}
              - {at: 85s, event: operator, action: cap, pool: pool-1, max: 2, lasts: 103s}
            # first: 3 served, 7 launched
            # again: 3 served, 7 launched
        "#]],
    );
}
