//! The output of `status` and `explain` for Polars workloads, which are scaled to a number of workers.

use crate::harness::TestEnv;
use expect_test::expect;
use ostler_console::{Counters, ReadModel};
use ostler_wire::Status;
use std::sync::Arc;

/// Four clusters: one that asked for more than it can have, one whose provider chooses its victims, one that has
/// never asked, and one whose scheduler asks for no more.
#[derive(Debug)]
struct Clusters;

impl ReadModel for Clusters {
    fn status(&self) -> Status {
        serde_json::from_str(include_str!("../data/polars.json")).expect("the fixture is a status")
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

fn test_env() -> TestEnv {
    TestEnv::serving_model(Arc::new(Clusters), None)
}

#[test]
fn status() {
    test_env().check("status", expect![[r#"
        Ostler 0.1.0, running for 2 h 5 min

        Problems
          analytics: pool spot: its workers fail during startup; backing off for 9 s
          analytics: pool steady: backing off for 4 s: 4 of 4 instances are in use (quota)

        Workload analytics (polars), observed 0.4 s ago, planned 0.3 s ago
          4 workers, cost unknown
          The scheduler requested 12 workers 2 s ago: target 10 (minimum 1, maximum 10), 2 ready, 6 cannot be launched now

          POOL    MIN  MAX  WORKERS
          spot    0    6    1 running
          steady  1    4    1 queued, 1 allocated, 1 running, 1 terminating

          WORKER        STATUS
          pool spot:
          i-0000002a-1  the scheduler asked to keep it
          pool steady:
          i-0000002a-2  terminating for 2 s; the scheduler asked to delete it
          i-0000002a-3  counts toward the target
          i-0000002a-4  allocated for 20 s; starting
          i-0000002a-5  queued for 1 s; waiting: the maximum is reached until other workers are terminated

        Workload group (polars), observed 0.4 s ago, planned 0.3 s ago
          2 workers, cost unknown
          The scheduler requested 2 workers 1 min ago: target 2 (minimum 0, maximum 8), 2 ready

          POOL   MIN  MAX  WORKERS
          fleet  0    8    2 running

          WORKER         STATUS
          i-0000002a-21  the scheduler asked to keep it
          i-0000002a-22  kept because its provider cannot be reached

        Workload new (polars), observed 0.4 s ago, planned 0.3 s ago
          0 workers
          The scheduler has not requested any workers yet: target 0 (minimum 0, maximum 8), 0 ready

          POOL    MIN  MAX  WORKERS
          worker  0    8    none

        Workload quiet (polars), observed 0.4 s ago, planned 0.3 s ago
          1 worker, cost unknown
          The scheduler requested 1 worker 15 min ago: target 1 (minimum 0, maximum 8), 1 ready

          POOL    MIN  MAX  WORKERS
          worker  0    8    1 running

          WORKER         STATUS
          i-0000002a-11  counts toward the target

        PROVIDER  MACHINES  LISTED
        cloud     7         0.2 s ago
        --- exit 0
    "#]]);
}

/// What was asked for last, what was clamped and protected, and why it is not there yet: a pool whose workers crash,
/// a pool whose quota is used up.
#[test]
fn a_cluster_that_cannot_have_what_it_asked_for() {
    test_env().check(
        "explain workload:analytics",
        expect![[r#"
            workload analytics
              observed and planned as usual

              kind          polars
              observed      0.4 s ago
              planned       0.3 s ago
              nodes         2
              machines      5
              last request  12 workers, 1 s ago (request 7)
              limited to    10 workers
              to keep       i-0000002a-1
              to delete     i-0000002a-2
              target        10 workers, 2 ready
              limits        minimum 1, maximum 10
              missing       6 workers cannot be launched at the moment
            --- exit 0
        "#]],
    );
    test_env().check(
        "explain pool:spot",
        expect![[r#"
            pool spot of analytics
              its workers fail during startup; backing off for 9 s

              minimum       0
              maximum       6
              last request  12 workers, 1 s ago (request 7)
              limited to    10 workers
              to keep       i-0000002a-1
              to delete     i-0000002a-2
              target        10 workers, 2 ready
              limits        minimum 1, maximum 10
              missing       6 workers cannot be launched at the moment
              i-0000002a-1  running for 1 h: the scheduler asked to keep it
            --- exit 0
        "#]],
    );
    test_env().check(
        "explain pool:steady",
        expect![[r#"
        pool steady of analytics
          backing off for 4 s: 4 of 4 instances are in use (quota)

          minimum       1
          maximum       4
          last request  12 workers, 1 s ago (request 7)
          limited to    10 workers
          to keep       i-0000002a-1
          to delete     i-0000002a-2
          target        10 workers, 2 ready
          limits        minimum 1, maximum 10
          missing       6 workers cannot be launched at the moment
          i-0000002a-2  terminating for 2 s: the scheduler asked to delete it
          i-0000002a-3  running for 10 min: counts toward the target
          i-0000002a-4  allocated for 20 s: starting
          i-0000002a-5  queued for 1 s: waiting: the maximum is reached until other workers are terminated
        --- exit 0
    "#]],
    );
}

/// Why one worker is kept, goes, stays, is not ready, or waits.
#[test]
fn workers() {
    for (worker, why) in [
        ("i-0000002a-1", "the scheduler asked to keep it"),
        ("i-0000002a-2", "the scheduler asked to delete it"),
        ("i-0000002a-3", "counts toward the target"),
        ("i-0000002a-4", "starting"),
        ("i-0000002a-5", "until other workers are terminated"),
    ] {
        let output = test_env().command(&format!("explain {worker}")).output().expect("it runs");
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(text.contains(why), "{worker}: no {why:?} in {text}");
    }
    test_env().check(
        "explain i-0000002a-1",
        expect![[r#"
            worker i-0000002a-1 of analytics
              running for 1 h
              Reason: the scheduler asked to keep it [kept]
                It can be removed once the scheduler requests fewer workers and does not keep this one.

              pool         spot
              launched     requested by the scheduler
              machine      m-1
              node         i-0000002a-1
              node status  running
              address      10.0.0.1
            --- exit 0
        "#]],
    );
}

#[test]
fn a_cluster_whose_provider_chooses_itself() {
    test_env().check("explain workload:group", expect![[r#"
        workload group
          observed and planned as usual

          kind             polars
          observed         0.4 s ago
          planned          0.3 s ago
          nodes            2
          machines         2
          last request     2 workers, 59 s ago (request 3)
          to keep          i-0000002a-21
          refused request  1 worker, 4 s ago: 1 worker must be kept, and the provider of pool fleet cannot choose which workers it terminates
          target           2 workers, 2 ready
          limits           minimum 0, maximum 8
        --- exit 0
    "#]]);
}

/// The autoscaler does not guess: as long as nobody asks for more there is nothing more.
#[test]
fn a_scheduler_that_does_not_ask() {
    test_env().check(
        "explain workload:new",
        expect![[r#"
            workload new
              observed and planned as usual

              kind          polars
              observed      0.4 s ago
              planned       0.3 s ago
              nodes         0
              machines      0
              last request  none yet, so existing workers stay
              target        0 workers, 0 ready
              limits        minimum 0, maximum 8
            --- exit 0
        "#]],
    );
    test_env().check(
        "explain pool:worker --workload quiet",
        expect![[r#"
            pool worker of quiet
              1 running

              minimum        0
              maximum        8
              last request   1 worker, 14 min 59 s ago (request 1)
              target         1 worker, 1 ready
              limits         minimum 0, maximum 8
              i-0000002a-11  running for 15 min: counts toward the target
            --- exit 0
        "#]],
    );
}
