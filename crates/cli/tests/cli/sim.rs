//! `ostler sim` and `ostler replay --with`.

use crate::harness::TestEnv;
use expect_test::expect;
use ostler_model::Millis;
use ostler_sim::{START, Simulation, load_scenario};
use ostler_wire::Recording;
use std::path::Path;

pub(crate) const SPOT: &str = "# Ten tasks arrive while the cheap pool is sold out.
end: 10min
providers:
  cloud: {boots: 30s, stops: 10s}
workloads:
  train:
    kind: ray
    policy: {idle_timeout: 1min}
    pools:
      spot: {provider: cloud, resources: {CPU: 4}, max: 8, priority: 1, price: 0.05}
      on-demand: {provider: cloud, resources: {CPU: 4}, max: 8, price: 0.20}
timeline:
  - {at: 0s, event: refuse, pool: spot, lasts: 5min}
  - {at: 30s, event: tasks, count: 10, shape: {CPU: 1}, lasts: 2min}
expect:
  waiting: 0
  wait: 2min
  machines: {spot: 0, on-demand: 0}
";

fn test_env(files: &[(&str, &str)]) -> TestEnv {
    let test_env = TestEnv::new();
    for (name, text) in files {
        let path = test_env.path().join(name);
        std::fs::create_dir_all(path.parent().expect("a directory")).expect("a directory");
        std::fs::write(path, text).expect("written");
    }
    test_env
}

#[test]
fn a_timeline() {
    test_env(&[("spot.yaml", SPOT)]).check(
        "sim spot.yaml",
        expect![[r#"
              0:00:00  ● refuse: pool spot, lasts 5min
              0:00:30  ● tasks: count 10, shape {CPU: 1}, lasts 2min
              0:00:31    3 × spot: new node for pending tasks and actors
              0:00:31    1 × spot: launch failed: refused, as the scenario says [OSTLER-P002] (out_of_capacity)
              0:00:31    1 × on-demand: new node for pending tasks and actors
              0:00:31    2 × spot: launch failed: refused, as the scenario says [OSTLER-P002] (out_of_capacity)
              0:00:31    2 × on-demand: new node for pending tasks and actors
              0:01:03    3 × on-demand: node joined the cluster
              0:04:03    3 × on-demand removed: idle for longer than the idle timeout

            simulated  10 min
            requests   10 served, 0 waiting
            wait       median 32.4 s, p95 32.4 s, max 32.4 s, mean 32.4 s
            machines   3 launched, 669 machine-seconds, cost 0.0372
            failures   0 by Ostler, 0 by others
            in use     44 %

            1 passed, 0 failed
            --- exit 0
        "#]],
    );
}

#[test]
fn the_machines_that_remain_are_explained() {
    let pools = (0..12).map(|n| format!("p{n}: {{provider: cloud, resources: {{CPU: 1}}, min: 1, max: 3}}"));
    let pools = pools.collect::<Vec<_>>().join(", ").replacen("min: 1", "min: 3", 1);
    let scenario = format!(
        "end: 10min\nproviders: {{cloud: {{}}}}\nworkloads: {{train: {{kind: ray, pools: {{{pools}}}}}}}\ntimeline: []\n"
    );
    let test_env = test_env(&[("many.yaml", &scenario)]);
    let shown = test_env.shown(&test_env.command("sim many.yaml").output().expect("it runs"));
    let (_, remaining) = shown.split_once("\nremaining  ").expect(&shown);
    let lines: Vec<&str> = remaining.lines().map(str::trim).take_while(|line| !line.is_empty()).collect();
    assert!(lines[0].starts_with("3 × p0: ") && lines[0].contains("minimum"), "{shown}");
    assert_eq!(lines[10..], ["… and 2 more"], "{shown}");
}

#[test]
fn a_pod_is_told_that_another_autoscaler_scales_its_pool() {
    let scenario = "end: 5min
providers: {cloud: {}}
workloads: {prod: {kind: kubernetes, pools: {a: {provider: cloud, resources: {cpu: 4, memory: 16Gi}, max: 5}}}}
timeline:
  - {at: 0s, event: suspend, pool: a, lasts: 10min}
  - {at: 1min, event: pods, app: web, replicas: 1, requests: {cpu: 3}}
";
    let test_env = test_env(&[("suspended.yaml", scenario)]);
    let shown = test_env.shown(&test_env.command("sim suspended.yaml").output().expect("it runs"));
    assert!(shown.contains("a: another autoscaler scales this pool"), "{shown}");
}

#[test]
fn a_directory() {
    let wrong = SPOT.replace("wait: 2min", "wait: 1s").replace("machines: {spot: 0", "machines: {spot: 3");
    let broken = SPOT.replace("event: refuse", "event: refuze").replace("at: 30s", "at: -30s");
    let test_env = test_env(&[
        ("s/good.yaml", SPOT),
        ("s/more/wrong.yaml", &wrong),
        ("s/broken.yml", &broken),
        ("s/notes.md", ""),
    ]);
    test_env.check(
        "sim s",
        expect![[r#"
            FAILED  s/broken.yml
                    error: `timeline.event`: unknown event `refuze` [OSTLER-C016]
                      --> s/broken.yml:13:21
                    13 |   - {at: 0s, event: refuze, pool: spot, lasts: 5min}
                       |                     ^^^^^^
                     hint: did you mean `refuse`?

                    error: `timeline.at`: `-30s` is not a valid duration [OSTLER-C015]
                      --> s/broken.yml:14:10
                    14 |   - {at: -30s, event: tasks, count: 10, shape: {CPU: 1}, lasts: 2min}
                       |          ^^^^
                     hint: write a positive number and a unit, such as `30s`

                    2 errors
            passed  s/good.yaml
            FAILED  s/more/wrong.yaml
                    machines in pool spot: 0, expected 3
                    longest wait: 32.4 s, expected at most 1 s
            1 passed, 2 failed
            --- exit 1
        "#]],
    );
    test_env.check("sim s/good.yaml --format json", expect![[r#"
        {"file":"s/good.yaml","passed":true,"problems":[],"score":{"simulated":600000,"served":10,"waiting":0,"timed_out":0,"wait_mean":32400,"wait_p50":32400,"wait_p95":32400,"wait_max":32400,"machines":3,"machine_seconds":669,"cost":37190,"evictions":0,"utilization":44,"failures_by_us":0,"failures_by_world":0},"machines":{}}
        --- exit 0
    "#]]);
    test_env.check("sim missing.yaml", expect![[r#"
        --- stderr
        error: cannot read missing.yaml: No such file or directory (os error 2). Check the path and its permissions [OSTLER-U001]
        --- exit 3
    "#]]);
    std::fs::create_dir(test_env.path().join("empty")).expect("a directory");
    test_env.check(
        "sim empty",
        expect![[r#"
        --- stderr
        error: no scenarios (*.yaml) in empty [OSTLER-U014]
        --- exit 3
    "#]],
    );
}

#[test]
fn side_by_side() {
    let other = "
providers: {cloud: {type: kwok}}
workloads:
  train:
    kind: ray
    pools: {large: {provider: cloud, resources: {CPU: 16}, max: 2, price: 0.9}}
";
    let test_env = test_env(&[("spot.yaml", SPOT), ("other.yaml", other)]);
    let variants = "ray-exact,policy.idle_timeout=5min+pools.spot.max=0,other.yaml";
    test_env.check(&format!("sim spot.yaml --compare {variants} --chart c.svg"), expect![[r#"
        spot.yaml
          SETTINGS                                   COST    WAIT (MEAN)  WAIT (MEDIAN)  WAIT (95 %)  UNSERVED  LAUNCHED  REMOVED  IN USE
          ray-exact                                  0.0047  487.3 s      487.4 s        489.4 s      0         3         0        60 %
          policy.idle_timeout=5min+pools.spot.max=0  0.0772  32.2 s       32.2 s         32.2 s       0         3         3        21 %
          other.yaml                                 0.1158  32.2 s       32.2 s         32.2 s       0         1         1        16 %

        --- exit 0
    "#]]);
    let chart = std::fs::read_to_string(test_env.path().join("c.svg")).expect("a chart");
    assert!(chart.starts_with("<svg") && chart.contains("other.yaml"), "{chart}");
    test_env.check("sim spot.yaml --compare cheapest", expect![[r#"
        --- stderr
        error: invalid value 'cheapest' for '--compare <A,B,…>': `cheapest` is not a setting. Write SETTING=VALUE, a file, or one of ray, ray-exact, cost, least-waste, priority, most-pods

        For more information, try '--help'. [OSTLER-U000]
        --- exit 2
    "#]]);
    test_env.check(
        "sim spot.yaml --compare pools.spt.max=0",
        expect![[r#"
            --- stderr
            error: cannot set `pools.spt.max`: there is no pool `spt` [OSTLER-C026]
             --> command line
             hint: did you mean `spot`?

            1 error
            --- exit 3
        "#]],
    );
}

#[test]
fn what_does_not_apply() {
    let test_env = test_env(&[("spot.yaml", SPOT)]);
    test_env.check(
        "check spot.yaml",
        expect![[r#"
        error: this is a scenario [OSTLER-C010]
         --> spot.yaml:1:1
        1 | # Ten tasks arrive while the cheap pool is sold out.
          | ^
         hint: run it with `ostler sim`

        1 error
        --- exit 1
    "#]],
    );
    test_env.check(
        "sim spot.yaml --compare least-waste",
        expect![[r#"
            spot.yaml
              SETTINGS     COST    WAIT (MEAN)  WAIT (MEDIAN)  WAIT (95 %)  UNSERVED  LAUNCHED  REMOVED  IN USE
              baseline     0.0372  32.4 s       32.4 s         32.4 s       0         3         3        44 %
              least-waste  0.0372  32.4 s       32.4 s         32.4 s       0         3         3        44 %

            --- stderr
            warning: `least-waste` has no effect: spot.yaml has no workload of kind `kubernetes`
            --- exit 0
        "#]],
    );
}

/// A simulated cluster is recorded as earlier releases did: each pass that changes something, and the last one.
fn record(test_env: &TestEnv) {
    let scenario = load_scenario(SPOT, Path::new("spot.yaml")).expect("a scenario");
    let mut simulation = Simulation::new(scenario);
    simulation.snapshots = Some(Vec::new());
    simulation.run_until(START + Millis::secs(598)).expect("promises are kept");
    simulation.keeps_empty_plan_snapshots = true;
    simulation.run().expect("promises are kept");
    std::fs::create_dir(test_env.path().join("recorded")).expect("a directory");
    for snapshot in simulation.snapshots.iter().flatten() {
        let path = test_env.path().join(format!("recorded/train-{:013}.json", snapshot.now.0));
        std::fs::write(path, Recording::new((**snapshot).clone(), None).to_text()).expect("written");
    }
}

#[test]
fn what_was_recorded() {
    let other = "
providers: {aws: {type: kwok}}
workloads:
  other:
    kind: ray
    policy: {idle_timeout: 5min}
    pools: {on-demand: {provider: aws, resources: {CPU: 4}, max: 8, price: 0.20}}
";
    let test_env = test_env(&[("other.yaml", other)]);
    record(&test_env);
    test_env.check(
        "replay recorded --with other.yaml",
        expect![[r#"
            recorded
              SETTINGS     COST    WAIT (MEAN)  WAIT (MEDIAN)  WAIT (95 %)  UNSERVED  LAUNCHED  REMOVED  IN USE
              as recorded  0.0455  32.2 s       32.2 s         32.2 s       0         3         3        54 %
              other.yaml   0.0855  32 s         32 s           32 s         0         3         3        29 %

            --- stderr
            note: The recording has only plan snapshots, so whatever happened between them is missing
            --- exit 0
        "#]],
    );
    test_env.check("sim --from recorded", expect![[r#"
        # What recordings show, written by `ostler sim --from`.
        end: 20min
        providers:
          provider-1: {}
        workloads:
          ray-1:
            kind: ray
            policy: {idle_timeout: 1min}
            pools:
              pool-1: {max: 8, price: 0.05, priority: 1, provider: provider-1, resources: {CPU: 4}, template: {boot: 30s}}
              pool-2: {max: 8, price: 0.2, provider: provider-1, resources: {CPU: 4}, template: {boot: 30s}}
        timeline:
          - {at: 30s, event: refuse, pool: pool-1, error: out_of_capacity, lasts: 630s}
          - {at: 31s, event: tasks, count: 10, shape: {CPU: 1}, lasts: 3min}
        --- exit 0
    "#]]);
}

#[test]
fn a_query_that_polars_would_give_up_is_unserved() {
    let test_env = TestEnv::new();
    let scenario =
        "{end: 20min, providers: {c: {}}, timeline: [{at: 0s, event: query, workers: 1, lasts: 1min}],
        workloads: {w: {kind: polars, pools: {p: {provider: c, max: 1, template: {boot: 6min}}}}}}";
    std::fs::write(test_env.path().join("slow.yaml"), scenario).unwrap();
    test_env.check(
        "sim slow.yaml --compare pools.p.template.boot=1min,pools.p.template.boot=6min",
        expect![[r#"
            slow.yaml
              SETTINGS                    COST    WAIT (MEAN)  WAIT (MEDIAN)  WAIT (95 %)  UNSERVED  LAUNCHED  REMOVED  IN USE
              pools.p.template.boot=1min  0.0000  63.2 s       63.2 s         63.2 s       0         1         1        32 %
              pools.p.template.boot=6min  0.0000  607.4 s      607.4 s        607.4 s      1         2         2        8 %

            --- exit 0
        "#]],
    );
}

#[test]
fn more_tasks_than_memory_holds_are_refused() {
    let test_env = TestEnv::new();
    let scenario = "end: 10min
providers: {c: {}}
workloads: {w: {kind: ray, pools: {p: {provider: c, resources: {CPU: 4}, max: 10}}}}
timeline: [{at: 0s, event: tasks, count: 1000000, shape: {CPU: 1}, every: 1s}]";
    std::fs::write(test_env.path().join("many.yaml"), scenario).unwrap();
    test_env.check(
        "sim many.yaml",
        expect![[r#"
        FAILED  many.yaml
                error: `timeline` has more than 8000000 tasks in all [OSTLER-C014]
                 --> many.yaml:4:11
                4 | timeline: [{at: 0s, event: tasks, count: 1000000, shape: {CPU: 1}, every: 1s}]
                  |           ^
                 hint: use fewer and longer tasks, or an earlier `end`

                1 error
        0 passed, 1 failed
        --- exit 1
    "#]],
    );
}
