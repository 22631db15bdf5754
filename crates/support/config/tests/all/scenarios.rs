//! Scenario files: contradictions, changes from the command line, and workloads that are written as text again.

use expect_test::{Expect, expect};
use ostler_config::scenario::{
    Change, Scenario, Scoring, load_changed_scenario, load_scenario, write_workload,
};
use ostler_model::Offering;
use std::path::Path;

fn check(text: &str, changes: &[(&str, &str)], expected: Expect) {
    let change = |(path, value): &(&str, &str)| Change::new(path, value, None).expect("a value");
    let changes: Vec<Change> = changes.iter().map(change).collect();
    let loaded = load_changed_scenario(text, Path::new("s.yaml"), &changes);
    expected.assert_eq(&loaded.map_or_else(|all| all.to_string(), |scenario| pools(&scenario)));
}

fn pools(scenario: &Scenario) -> String {
    let offerings = scenario.workloads.iter().flat_map(|workload| &workload.offerings);
    offerings.map(|one| format!("{} at most {}\n", one.offering.id, one.offering.max)).collect()
}

const SMALL: &str = "
providers: {cloud: {}}
workloads: {train: {kind: ray, pools: {b: {provider: cloud, resources: {CPU: 1}, max: 1}, a: {provider: cloud, resources: {CPU: 1}, max: 2}}}}
";

#[test]
fn scoring_and_machines_can_be_changed() {
    let changes = [("scoring", "MostAllocated"), ("machines.a", "2")]
        .map(|(path, value)| Change::new(path, value, None).expect("a value"));
    let scenario = load_changed_scenario(SMALL, Path::new("s.yaml"), &changes).expect("a valid scenario");
    assert_eq!(scenario.scoring, Scoring::MostAllocated);
    assert_eq!(scenario.machines, [("a".into(), 2)].into());
}

#[test]
fn contradictions() {
    let timeline = "
end: 10min
speed: {call: 1s, call_max: 500ms}
timeline:
  - {at: -5s, event: tasks, shape: {CPU: 1}}
  - {at: 20min, event: tasks, shape: {CPU: 1}}
  - {at: 5min, event: tasks, shape: {CPU: 1}, until: 1min}
  - {at: 1min, event: bounds, pool: a, min: 3, max: 1}
expect:
  machines: {aa: 1}
  available: {web: 1}
";
    check(
        &format!("{SMALL}{timeline}"),
        &[],
        expect![[r#"
            error: `speed.call_max` is shorter than `call`, which is 1 s [OSTLER-C024]
             --> s.yaml:6:29
            6 | speed: {call: 1s, call_max: 500ms}
              |                             ^^^^^

            error: `timeline.at`: `-5s` is not a valid duration [OSTLER-C015]
             --> s.yaml:8:10
            8 |   - {at: -5s, event: tasks, shape: {CPU: 1}}
              |          ^^^
             hint: write a positive number and a unit, such as `30s`

            error: `timeline.at` is after the end of the scenario [OSTLER-C024]
             --> s.yaml:9:10
            9 |   - {at: 20min, event: tasks, shape: {CPU: 1}}
              |          ^^^^^
             hint: `end` is 10 min: raise it, or let this happen earlier

            error: `timeline.until` is before `at` [OSTLER-C024]
              --> s.yaml:10:54
            10 |   - {at: 5min, event: tasks, shape: {CPU: 1}, until: 1min}
               |                                                      ^^^^

            error: `timeline.until` has no meaning without `every` [OSTLER-C024]
              --> s.yaml:10:54
            10 |   - {at: 5min, event: tasks, shape: {CPU: 1}, until: 1min}
               |                                                      ^^^^
             hint: add `every`; how long something goes on is `lasts`

            error: `timeline.min` is 3, but `max` is only 1 [OSTLER-C020]
              --> s.yaml:11:45
            11 |   - {at: 1min, event: bounds, pool: a, min: 3, max: 1}
               |                                             ^

            error: `expect.machines`: there is no pool `aa` [OSTLER-C021]
              --> s.yaml:13:14
            13 |   machines: {aa: 1}
               |              ^^
             hint: did you mean `a`?

            error: `expect.available`: there is no app `web` [OSTLER-C021]
              --> s.yaml:14:15
            14 |   available: {web: 1}
               |               ^^^

            8 errors"#]],
    );
}

#[test]
fn other_settings_from_the_command_line() {
    // The order of pools decides ties, so it stays.
    check(
        SMALL,
        &[
            ("pools.b.max", "7"),
            ("workloads.train.pools.c", "{provider: cloud, resources: {CPU: 9}, max: 3}"),
        ],
        expect![[r#"
            b at most 7
            a at most 2
            c at most 3
        "#]],
    );
    check(
        SMALL,
        &[("policy.idle_timout", "1min"), ("pools.a.max", "many")],
        expect![[r#"
        error: unknown setting `workloads.train.policy.idle_timout` [OSTLER-C026]
         --> command line
         hint: did you mean `idle_timeout`?

        error: `workloads.train.pools.a.max` must be a whole number, not text [OSTLER-C026]
         --> command line

        2 errors"#]],
    );
}

const SETTINGS: &str = "
providers: {cloud: {}}
workloads:
  train:
    kind: ray
    shadow: true
    policy:
      {scoring: ray-exact, not_taken_after: 9s, max_workers: 9, idle_timeout: never, pending_idle_timeout: 90s, upscaling_speed: 2.5,
       max_concurrent_launches: 3, replace_outdated: true, conserve_gpu: false, availability_recovery: 1h,
       launch_backoff: 1500ms, launch_backoff_max: 1d, drain_grace: 1min,
       timeouts: {request: 1s, request_retries: 1, allocate: 2s, install: 3s, drain_request: 4s, terminate: 5s, node_missing: 6s, warn: 7s}}
    pools:
      z: {provider: cloud, resources: {CPU: 4, memory: 16GiB, chip: 0.5}, labels: {zone: 'yes'}, min: 1, max: 3, price: 0.25, priority: -1, idle_timeout: 1h, instance_type: m5}
      a: {provider: cloud, resources: {CPU: 1}, max: 3, idle_timeout: never, start_timeout: 7min,
          schedule: {office: {min: 2, days: [mon, fri], from: '08:30', lasts: 9h, time_zone: Europe/Berlin}}}
  tune:
    kind: ray
    consolidate: true
    headroom: auto
    max_spot_share: 50
    limits: {resources: {CPU: 64}, per_hour: 10, per_month: 900}
    policy: {launch_backoff: 30s}
    pools:
      g: {provider: cloud, resources: {CPU: 4, GPU: 1}, max: 3, price: 1, reserved: true, headroom: {count: 1, shape: {GPU: 1}}}
  web:
    kind: kubernetes
    buy_for_preferences: true
    repair: {devices: false, conditions: [KernelDeadlock=True], after: 1min, max_broken: 30}
    cost: {search: 1s, per_node: 0.01, per_interruption: 0.02, per_move: 0.03, lifetime: 2h, max_share: {zone: 50}}
    expander: priority
    max_nodes: 7
    schedulers: [mine]
    filters_off: [NodePorts]
    expendable_below: 3
    new_pod_delay: 1s
    node_settle: 2s
    not_taken_retry: 3s
    max_concurrent_launches: 4
    launch_backoff: 5s
    launch_backoff_max: 6s
    launch_timeout: 7s
    node_timeout: 8s
    terminate_timeout: 9s
    replace_outdated: true
    drain: {timeout: 10s}
    scale_down:
      {enabled: false, utilization_threshold: 1, unneeded: 2s, unready: 3s, max_unready: 4, ok_unready: 5, delay_after_add: 6s,
       delay_after_failure: 7s, consolidate: false, min_saving: 8, while_pending: strict, pending_hold: 9s, local_storage: true,
       uncontrolled: true, let_jobs_finish: false,
       budgets: {night: {nodes: 10%, per: zone, reasons: [empty], days: [mon], from: '22:30', lasts: 8h}, day: {nodes: 1}}}
    pools:
      n: {provider: cloud, resources: {cpu: 3900m, memory: 15Gi}, labels: {a: b}, taints: ['k=v:NoSchedule'], startup_taints: ['s:NoExecute'],
          attach_limits: {disk: 3}, headroom: {count: 2, shape: {cpu: 1}}, max: 3, price: 1,
          start_timeout: 3min, schedule: {day: {min: 1}}, limits: {resources: {cpu: 8, nodes: 2}}, capacity: {cpu: 4}}
  batch:
    kind: kubernetes
    scale_down: {empty: 5s, close: false, deletion_costs: false, move_cost: 1min, empty_dir: true}
    pools:
      b: {provider: cloud, resources: {cpu: 4}, max: 3, prepaid: true, interruption_rate: 5, boot_time: 1min, max_age: 1d,
          drain_first: true, renewal_room: 1, rollout_taints: [rollout], scale_down: {unneeded: 1min, consolidate: false, utilization_threshold: 9}}
  queries:
    kind: polars
    max_workers: 5
    max_concurrent_launches: 1
    launch_backoff: 2s
    launch_backoff_max: 3s
    launch_timeout: 4s
    terminate_timeout: 5s
    ready: {start_deadline: 6s, lost_after: 7s}
    pools: {w: {provider: cloud, resources: {CPU: 2}, max: 5, start_timeout: 1min, schedule: {day: {min: 2}}}}
";

/// Policies and pools of what is written are those that were.
#[test]
fn a_written_workload_reads_the_same() {
    let load =
        |text: &str| load_scenario(text, Path::new("s.yaml")).unwrap_or_else(|all| panic!("{all}\n{text}"));
    let first = load(SETTINGS);
    let offerings = |workload: &ostler_config::WorkloadConfig| -> Vec<Offering> {
        workload
            .offerings
            .iter()
            .map(|one| Offering { launch_hash: String::new(), ..one.offering.clone() })
            .collect()
    };
    let written = first.workloads.iter().map(|workload| {
        let offerings: Vec<_> = offerings(workload)
            .into_iter()
            .map(|offering| (offering, ostler_model::Millis::secs(9)))
            .collect();
        let written = write_workload(workload.id.as_str(), &workload.policy, &offerings);
        assert!(written.left_out.is_empty(), "{:?}", written.left_out);
        written.text
    });
    let text = format!("providers: {{cloud: {{}}}}\nworkloads:\n{}", written.collect::<String>());
    let again = load(&text);
    for (old, new) in first.workloads.iter().zip(&again.workloads) {
        assert_eq!(old.policy, new.policy, "{text}");
        assert_eq!(offerings(old), offerings(new), "{text}");
    }
    assert!(again.machine_behaviours.values().all(|habits| habits.boot == ostler_model::Millis::secs(9)));
}
