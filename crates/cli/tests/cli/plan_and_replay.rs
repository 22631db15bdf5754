//! `plan` and `replay` on saved plan snapshots.

use crate::harness::TestEnv;
use expect_test::expect;
use ostler_model::{
    Demand, Labels, Node, NodeStatus, Observed, Offering, Policy, Pool, Quantity, RayPolicy, Resources,
    Shape, Task, Timestamp, WorkloadState,
};
use ostler_planner::{Memory, Snapshot, plan};
use ostler_wire::{Recording, RecordingBase};
use std::collections::BTreeMap;

const NOW: Timestamp = Timestamp(1_790_000_000_000);

fn resources(amounts: &[(&str, i64)]) -> Resources {
    amounts.iter().map(|&(name, amount)| (name, Quantity::units(amount))).collect()
}

fn pool(id: &str, max: u32, amounts: &[(&str, i64)]) -> Offering {
    Offering {
        resources: resources(amounts),
        max,
        launch_hash: "h".to_owned(),
        ..Offering::from_plain_pool(Pool::new(id.into(), "demo".into(), "local".into()))
    }
}

fn head() -> Node {
    Node {
        id: "0101".into(),
        cloud: None,
        offering: Some("head".into()),
        head: true,
        status: NodeStatus::Running,
        idle: ostler_model::Millis(0),
        total: resources(&[("CPU", 1)]),
        available: Resources::default(),
        labels: Labels::new(),
        address: "10.0.0.1".to_owned(),
        instance_type: String::new(),
        activity: Vec::new(),
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}

/// A cluster with a busy head, and tasks that wait for such resources.
fn snapshot(tasks: &[(&[(&str, i64)], u64)]) -> Snapshot {
    let task = |&(amounts, count): &(&[(&str, i64)], u64)| Task {
        shape: Shape { resources: resources(amounts), selectors: Vec::new() },
        count,
    };
    let state = WorkloadState {
        version: 1,
        session: "s1".to_owned(),
        nodes: vec![head()].into(),
        demand: Demand { tasks: tasks.iter().map(task).collect(), ..Demand::default() },
        ..WorkloadState::default()
    };
    Snapshot {
        now: NOW,
        workload: "demo".into(),
        policy: Policy::from(RayPolicy { head_pool: Some("head".into()), ..RayPolicy::default() }),
        offerings: vec![
            pool("head", 0, &[("CPU", 1)]),
            pool("small", 4, &[("CPU", 1)]),
            pool("large", 4, &[("CPU", 4)]),
        ],
        state: Some(Observed { at: NOW, result: Ok(state) }),
        listings: BTreeMap::from([("local".into(), Observed { at: NOW, result: Ok(Vec::new()) })]),
        reports: Vec::new(),
        instances: Vec::new(),
        memory: Memory { seed: 42, session: "s1".to_owned(), ..Memory::default() },
        last_search: None,
    }
}

/// Two right recordings: nothing to do, and two waiting tasks of which one is too large for any pool.
fn recorded(test_env: &TestEnv) {
    let quiet = snapshot(&[]);
    let grow = snapshot(&[(&[("CPU", 3)], 1), (&[("GPU", 1)], 2)]);
    for (name, snapshot) in [("demo-1.json", quiet), ("demo-2.json", grow)] {
        let planned = plan(&snapshot);
        write(test_env, name, &Recording::new(snapshot, Some(planned)).to_text());
    }
}

fn write(test_env: &TestEnv, name: &str, text: &str) {
    std::fs::write(test_env.path().join(name), text).expect("written");
}

#[test]
fn a_plan_in_words() {
    let test_env = TestEnv::new();
    recorded(&test_env);
    test_env.check("plan demo-2.json", expect![[r#"
        Plan for demo at 2026-09-21T14:13:20Z

        Steps
          ID            POOL   EVENT             REASON
          i-0000002a-1  large  created           new node for pending tasks and actors [launch_demand]
          i-0000002a-1  large  launch_requested  launching [launch_turn]

        Notes
          ABOUT            SEVERITY  MESSAGE
          demand {GPU: 1}  warning   does not fit any node type; head: only for the head node; small, large: no GPU [infeasible]

        Demand without capacity
          DEMAND    COUNT  REASON
          {GPU: 1}  2      does not fit any node type; head: only for the head node; small, large: no GPU

        Nodes after this plan
          ID            POOL   STATE      REASON
          i-0000002a-1  large  requested
        --- exit 0
    "#]]);
    test_env.check(
        "plan demo-1.json",
        expect![[r#"
            Plan for demo at 2026-09-21T14:13:20Z
            No changes.
            --- exit 0
        "#]],
    );
    test_env.check(
        "plan demo-2.json --diff",
        expect![[r#"
            The plans are identical.
            --- exit 0
        "#]],
    );
}

#[test]
fn a_plan_for_programs_is_the_recorded_one_byte_for_byte() {
    let test_env = TestEnv::new();
    recorded(&test_env);
    let text = std::fs::read_to_string(test_env.path().join("demo-2.json")).expect("it is there");
    let recording = Recording::from_text(&text).expect("a recording");
    let output = test_env.command("plan demo-2.json --format json").output().expect("it runs");
    let expected = Recording::plan_text(&recording.plan.expect("it was planned"));
    assert!(String::from_utf8_lossy(&output.stdout) == expected && output.status.success());
}

#[test]
fn a_delta_replays_beside_its_base_and_names_a_missing_one() {
    let test_env = TestEnv::new();
    recorded(&test_env);
    let read = |name: &str| std::fs::read_to_string(test_env.path().join(name)).expect("it is there");
    let plan = || test_env.command("plan demo-2.json --format json").output().expect("it runs");
    let from_whole = plan();

    let base = RecordingBase::new("demo-1.json".to_owned(), read("demo-1.json"));
    write(&test_env, "demo-2.json", &base.delta_to(&read("demo-2.json")).to_text());
    assert_eq!(plan(), from_whole);
    assert!(test_env.command("replay .").output().expect("it runs").status.success());

    std::fs::remove_file(test_env.path().join("demo-1.json")).expect("it is removed");
    let error = String::from_utf8_lossy(&plan().stderr).into_owned();
    assert!(error.contains("demo-1.json, which is missing"), "{error}");
}

#[test]
fn a_plan_that_differs_from_the_recorded_one() {
    let test_env = TestEnv::new();
    let (recorded, now) = (snapshot(&[(&[("CPU", 1)], 2)]), snapshot(&[(&[("CPU", 3)], 2)]));
    write(&test_env, "other.json", &Recording::new(now.clone(), Some(plan(&recorded))).to_text());
    test_env.check(
        "plan other.json --diff",
        expect![[r#"
            Steps
            - i-0000002a-1  small  created  new node for pending tasks and actors [launch_demand]
            - i-0000002a-2  small  created  new node for pending tasks and actors [launch_demand]
            - i-0000002a-1  small  launch_requested  launching [launch_turn]
            + i-0000002a-1  large  created  new node for pending tasks and actors [launch_demand]
            + i-0000002a-2  large  created  new node for pending tasks and actors [launch_demand]
            + i-0000002a-1  large  launch_requested  launching [launch_turn]
            Nodes after this plan
            - i-0000002a-1  small  requested
            - i-0000002a-2  small  queued  waiting: its node type grows by at most 1 at a time [held_speed]
            + i-0000002a-1  large  requested
            + i-0000002a-2  large  queued  waiting: its node type grows by at most 1 at a time [held_speed]
            --- exit 1
        "#]],
    );
    test_env.check(
        "plan other.json --diff --format json",
        expect![[r#"
            {
              "same": false,
              "differences": [
                {
                  "section": "Steps",
                  "removed": [
                    "i-0000002a-1  small  created  new node for pending tasks and actors [launch_demand]",
                    "i-0000002a-2  small  created  new node for pending tasks and actors [launch_demand]",
                    "i-0000002a-1  small  launch_requested  launching [launch_turn]"
                  ],
                  "added": [
                    "i-0000002a-1  large  created  new node for pending tasks and actors [launch_demand]",
                    "i-0000002a-2  large  created  new node for pending tasks and actors [launch_demand]",
                    "i-0000002a-1  large  launch_requested  launching [launch_turn]"
                  ]
                },
                {
                  "section": "Nodes after this plan",
                  "removed": [
                    "i-0000002a-1  small  requested",
                    "i-0000002a-2  small  queued  waiting: its node type grows by at most 1 at a time [held_speed]"
                  ],
                  "added": [
                    "i-0000002a-1  large  requested",
                    "i-0000002a-2  large  queued  waiting: its node type grows by at most 1 at a time [held_speed]"
                  ]
                }
              ]
            }
            --- exit 1
        "#]],
    );
    test_env.check(
        "replay other.json",
        expect![[r#"
            other.json differs
            Steps
            - i-0000002a-1  small  created  new node for pending tasks and actors [launch_demand]
            - i-0000002a-2  small  created  new node for pending tasks and actors [launch_demand]
            - i-0000002a-1  small  launch_requested  launching [launch_turn]
            + i-0000002a-1  large  created  new node for pending tasks and actors [launch_demand]
            + i-0000002a-2  large  created  new node for pending tasks and actors [launch_demand]
            + i-0000002a-1  large  launch_requested  launching [launch_turn]
            Nodes after this plan
            - i-0000002a-1  small  requested
            - i-0000002a-2  small  queued  waiting: its node type grows by at most 1 at a time [held_speed]
            + i-0000002a-1  large  requested
            + i-0000002a-2  large  queued  waiting: its node type grows by at most 1 at a time [held_speed]

            1 plans compared, 1 differ
            launches: 2 recorded, 2 now
            removals: 0 recorded, 0 now
            --- exit 1
        "#]],
    );
    write(&test_env, "failed.json", &Recording::new(now, None).to_text());
    test_env.check("plan failed.json --diff", expect![[r#"
        --- stderr
        error: failed.json has no plan to compare with, because planning failed when it was recorded. Use --policy to compare two policies [OSTLER-U007]
        --- exit 3
    "#]]);
    test_env.check(
        "replay failed.json",
        expect![[r#"
            failed.json: planning failed when this was recorded, and works now
            1 plans compared, 0 differ
            launches: 0 recorded, 2 now
            removals: 0 recorded, 0 now
            --- exit 0
        "#]],
    );
}

#[test]
fn another_policy() {
    let test_env = TestEnv::new();
    recorded(&test_env);
    test_env.check("plan demo-2.json --diff --policy ray-exact", expect![[r#"
        Notes
        - demand {GPU: 1}  warning  does not fit any node type; head: only for the head node; small, large: no GPU [infeasible]
        + demand {GPU: 1}  warning  does not fit any node type; head, small, large: no GPU [infeasible]
        Demand without capacity
        - {GPU: 1}  2  does not fit any node type; head: only for the head node; small, large: no GPU
        + {GPU: 1}  2  does not fit any node type; head, small, large: no GPU
        --- exit 1
    "#]]);
    test_env.check("replay . --policy ray-exact", expect![[r#"
        demo-2.json differs
        Notes
        - demand {GPU: 1}  warning  does not fit any node type; head: only for the head node; small, large: no GPU [infeasible]
        + demand {GPU: 1}  warning  does not fit any node type; head, small, large: no GPU [infeasible]
        Demand without capacity
        - {GPU: 1}  2  does not fit any node type; head: only for the head node; small, large: no GPU
        + {GPU: 1}  2  does not fit any node type; head, small, large: no GPU

        2 plans compared, 1 differ
        launches: 1 recorded, 1 now
        removals: 0 recorded, 0 now
        --- exit 1
    "#]]);
}

#[test]
fn a_directory_planned_again() {
    let test_env = TestEnv::new();
    test_env.check(
        "replay .",
        expect![[r#"
            --- stderr
            error: no recordings in .: `ostler run --record DIR` creates them, and `ostler record DIR` for savings [OSTLER-U008]
            --- exit 3
        "#]],
    );
    recorded(&test_env);
    test_env.check(
        "replay .",
        expect![[r#"
            2 plans compared, 0 differ
            launches: 1 recorded, 1 now
            removals: 0 recorded, 0 now
            --- exit 0
        "#]],
    );
    write(&test_env, "demo-3.json", "{\"format\": 1");
    write(&test_env, "demo-4.json", "{\"format\": 7}");
    test_env.check("replay .", expect![[r#"
        2 plans compared, 0 differ, 2 plan snapshots unreadable
        launches: 1 recorded, 1 now
        removals: 0 recorded, 0 now
        --- stderr
        error: ./demo-3.json: the recording cannot be read: EOF while parsing an object at line 1 column 12. Was it written by Ostler, and is it complete? [OSTLER-W001]
        error: ./demo-4.json: the recording has format 7, this Ostler reads format 1. Use the Ostler that wrote it [OSTLER-W002]
        --- exit 3
    "#]]);
    test_env.check("replay . --format json", expect![[r#"
        {"file":"demo-1.json","same":true,"launches":[0,0],"removals":[0,0],"differences":[]}
        {"file":"demo-2.json","same":true,"launches":[1,1],"removals":[0,0],"differences":[]}
        --- stderr
        error: ./demo-3.json: the recording cannot be read: EOF while parsing an object at line 1 column 12. Was it written by Ostler, and is it complete? [OSTLER-W001]
        error: ./demo-4.json: the recording has format 7, this Ostler reads format 1. Use the Ostler that wrote it [OSTLER-W002]
        --- exit 3
    "#]]);
    test_env.check("plan demo-3.json", expect![[r#"
        --- stderr
        error: demo-3.json: the recording cannot be read: EOF while parsing an object at line 1 column 12. Was it written by Ostler, and is it complete? [OSTLER-W001]
        --- exit 3
    "#]]);
    test_env.check("plan missing.json", expect![[r#"
        --- stderr
        error: cannot read missing.json: No such file or directory (os error 2). Check the path and its permissions [OSTLER-U001]
        --- exit 3
    "#]]);
}
