//! `status` and `explain`, against an API that serves a fixed status.

use crate::fixture::STATUS;
use crate::harness::TestEnv;
use expect_test::expect;
use std::io::{BufRead, BufReader};
use std::process::Stdio;

#[test]
fn status_in_short() {
    TestEnv::serving(None).check("status", expect![[r#"
        Ostler 0.1.0, running for 2 h 5 min

        Problems
          batch: nothing is launched or removed: cannot observe the Ray cluster: 10.0.9.1:6379 does not answer (transient)
            [held_unobserved]
          provider spot: cannot list machines: the credentials have expired (denied)
          demo: no node type can take 3 pending requests now
          demo: node type gpu: backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)
          demo: node 09090909 belongs to a node type that is not configured

        Workload batch (ray), observed 2 s ago, planned 1 s ago

          NODE TYPE  MIN  MAX  NODES
          cpu        0    3    none

        Workload demo (ray), observed 0.4 s ago, planned 0.3 s ago
          6 nodes, CPU 23%, memory 8%, cost unknown, 16 pending requests

          DEMAND                                            COUNT  STATE
          {CPU: 1}                                          12     has capacity
          {CPU: 1, GPU: 1}                                  3      waiting for capacity
            gpu: backing off after a failure
            head: only for the head node
            cpu: no GPU
          STRICT_SPREAD placement group pg-7: 2 × {CPU: 2}  1      has capacity
          request_resources: 1 × {CPU: 4}                   1      has capacity

          NODE TYPE  MIN  MAX  NODES
          head       0    0    1 running
          cpu        1    5    1 queued, 1 requested, 2 running, 1 draining
          gpu        0    2    none

          NODE          TYPE       USED  STATUS
          node type head:
          010101010101  m5.large   0%    head node
          node type cpu:
          020202020202  m5.xlarge  88%   in use
          030303030303  m5.xlarge  0%    idle for less than the idle timeout
          050505050505  m5.xlarge  0%    draining for 8 s; idle for longer than the idle timeout
          i-0000002a-6  -          -     requested for 21 s; starting
          i-0000002a-7  -          -     queued for 1 s; waiting: at the limit of concurrent launches (1)
          node type old:
          090909090909  -          0%    not managed by Ostler

        PROVIDER  MACHINES  LISTED
        local     4         0.2 s ago
        spot      0         2 min ago
        --- exit 0
    "#]]);
}

#[test]
fn status_with_the_nodes() {
    TestEnv::serving(None).check("status -v", expect![[r#"
        Ostler 0.1.0, running for 2 h 5 min

        Problems
          batch: nothing is launched or removed: cannot observe the Ray cluster: 10.0.9.1:6379 does not answer (transient) [held_unobserved]
          provider spot: cannot list machines: the credentials have expired (denied)
          demo: no node type can take 3 pending requests now
          demo: node type gpu: backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)
          demo: node 09090909 belongs to a node type that is not configured

        Workload batch (ray), observed 2 s ago, planned 1 s ago

          NODE TYPE  MIN  MAX  NODES
          cpu        0    3    none

        Workload demo (ray), observed 0.4 s ago, planned 0.3 s ago
          6 nodes, CPU 23%, memory 8%, cost unknown, 16 pending requests
          Last planned launch: 3 nodes for 0.42 per hour, at most 0.6 % above the cheapest possible
          Session session_2026-09-21_10-13-20_1

          DEMAND                                            COUNT  STATE
          {CPU: 1}                                          12     has capacity
          {CPU: 1, GPU: 1}                                  3      waiting for capacity; gpu: backing off after a failure; head: only for the head node; cpu: no GPU
          STRICT_SPREAD placement group pg-7: 2 × {CPU: 2}  1      has capacity
          request_resources: 1 × {CPU: 4}                   1      has capacity

          NODE TYPE  MIN  MAX  NODES
          head       0    0    1 running
          cpu        1    5    1 queued, 1 requested, 2 running, 1 draining
          gpu        0    2    none

          NODE          TYPE       USED  STATUS
          node type head:
          010101010101  m5.large   0%    head node
          node type cpu:
          020202020202  m5.xlarge  88%   in use
          030303030303  m5.xlarge  0%    idle for less than the idle timeout
          050505050505  m5.xlarge  0%    draining for 8 s; idle for longer than the idle timeout
          i-0000002a-6  -          -     requested for 21 s; starting
          i-0000002a-7  -          -     queued for 1 s; waiting: at the limit of concurrent launches (1)
          node type old:
          090909090909  -          0%    not managed by Ostler

          ID            NODE TYPE  STATE      FOR        LAUNCHED FOR  MACHINE  NODE
          i-0000002a-1  head       running    2 h 3 min  -             m-1      01010101010101010101010101010101010101010101010101010101
          i-0000002a-2  cpu        running    1 h        min           m-2      02020202020202020202020202020202020202020202020202020202
          i-0000002a-3  cpu        running    10 min     demand        m-3      03030303030303030303030303030303030303030303030303030303
          i-0000002a-5  cpu        draining   8 s        demand        m-5      05050505050505050505050505050505050505050505050505050505
          i-0000002a-6  cpu        requested  21 s       gang          -        -
          i-0000002a-7  cpu        queued     1 s        demand        -        -

          NODE                                                             NODE TYPE  STATUS    IDLE       ADDRESS   USED                                ACTIVITY
          01010101010101010101010101010101010101010101010101010101 (head)  head       running   -          10.0.0.1  CPU 0 of 2, memory 0B of 4GiB       the head
          02020202020202020202020202020202020202020202020202020202         cpu        running   -          10.0.0.2  CPU 3.5 of 4, memory 4GiB of 16GiB  Busy workers on node.
          03030303030303030303030303030303030303030303030303030303         cpu        idle      2 min 5 s  10.0.0.3  CPU 0 of 4, memory 0B of 16GiB      -
          05050505050505050505050505050505050505050505050505050505         cpu        draining  -          10.0.0.5  CPU 0 of 4, memory 0B of 16GiB      -
          09090909090909090909090909090909090909090909090909090909         old        idle      15 min     10.0.0.9  CPU 0 of 1                          -

        PROVIDER  MACHINES  LISTED
        local     4         0.2 s ago
        spot      0         2 min ago
        --- exit 0
    "#]]);
}

#[test]
fn status_for_programs_is_the_document() {
    let output = TestEnv::serving(None).command("status --format json").output().expect("it runs");
    let (shown, fixture): (serde_json::Value, serde_json::Value) =
        (serde_json::from_slice(&output.stdout).expect("JSON"), serde_json::from_str(STATUS).expect("JSON"));
    assert!(shown == fixture && output.status.success());
}

#[test]
fn status_again_and_again() {
    let test_env = TestEnv::serving(None);
    let mut child =
        test_env.command("status --watch --format json").stdout(Stdio::piped()).spawn().expect("it runs");
    let mut lines = BufReader::new(child.stdout.take().expect("a pipe")).lines();
    for _ in 0..2 {
        let line = lines.next().expect("a picture").expect("text");
        assert!(line.starts_with("{\"format\":1,"), "{line}");
    }
    // The reader goes away: that is the end, and no error.
    drop(lines);
    assert_eq!(child.wait().expect("it ends").code(), Some(0));
}

#[test]
fn nobody_answers() {
    TestEnv::new().check("status", expect![[r#"
        --- stderr
        error: cannot reach Ostler at API: io: Connection refused (os error 111). Is `ostler run` running? `--api` sets another address, and `--context` or `-n` finds an Ostler in a Kubernetes cluster [OSTLER-U002]
        --- exit 3
    "#]]);
    TestEnv::new().check("explain cpu", expect![[r#"
        --- stderr
        error: cannot reach Ostler at API: io: Connection refused (os error 111). Is `ostler run` running? `--api` sets another address, and `--context` or `-n` finds an Ostler in a Kubernetes cluster [OSTLER-U002]
        --- exit 3
    "#]]);
    TestEnv::new().check(
        "status --api https://127.0.0.1:1",
        expect![[r#"
        --- stderr
        error: https://127.0.0.1:1 is not a valid API address: --api expects `http://HOST:PORT` [OSTLER-U011]
        --- exit 3
    "#]],
    );
    TestEnv::new().check(
        "status --api nonsense",
        expect![[r#"
        --- stderr
        error: nonsense is not a valid API address: --api expects `http://HOST:PORT` [OSTLER-U011]
        --- exit 3
    "#]],
    );
}

#[test]
fn somebody_else_answers() {
    let test_env = TestEnv::serving(None);
    test_env.check(&format!("status --api {}/elsewhere", test_env.api()), expect![[r#"
        --- stderr
        error: the server at API/elsewhere is not Ostler, or another version of it: HTTP status 404. Check --api [OSTLER-U004]
        --- exit 3
    "#]]);
}

#[test]
fn the_token_must_be_right() {
    let test_env = TestEnv::serving(Some("s3cret"));
    test_env.check(
        "status",
        expect![[r#"
            --- stderr
            error: Ostler at API requires a valid token. Pass it with --token-file [OSTLER-U003]
            --- exit 3
        "#]],
    );
    std::fs::write(test_env.path().join("wrong"), "guess\n").expect("written");
    test_env.check(
        "status --token-file wrong",
        expect![[r#"
            --- stderr
            error: Ostler at API requires a valid token. Pass it with --token-file [OSTLER-U003]
            --- exit 3
        "#]],
    );
    test_env.check("status --token-file missing", expect![[r#"
        --- stderr
        error: cannot read missing: No such file or directory (os error 2). Check the path and its permissions [OSTLER-U001]
        --- exit 3
    "#]]);
    std::fs::write(test_env.path().join("right"), "s3cret\n").expect("written");
    let output = test_env.command("status --token-file right").output().expect("it runs");
    assert!(output.status.success());
}

#[test]
fn explain_demand_that_waits() {
    TestEnv::serving(None).check(
        "explain gpu --workload demo",
        expect![[r#"
            node type gpu of demo
              backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)

              each node   {CPU: 8, GPU: 1}
              minimum     0
              maximum     2
              cannot run  3 × {CPU: 1, GPU: 1}: backing off after a failure
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain demand:GPU",
        expect![[r#"
            demand {CPU: 1, GPU: 1} of demo
              waiting for capacity
              Reason: gpu: backing off after a failure; head: only for the head node; cpu: no GPU [infeasible]
                Ostler tries again after the backoff. Another pool that fits would take over at once.

              count  3
              gpu    backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)
            --- exit 0
        "#]],
    );
}

#[test]
fn explain_demand_that_has_a_place() {
    TestEnv::serving(None).check(
        "explain demand:{CPU:~1}",
        expect![[r#"
        demand {CPU: 1} of demo
          has capacity

          count     12
          starting  i-0000002a-6 (cpu), requested for 21 s: starting
          starting  i-0000002a-7 (cpu), queued for 1 s: waiting: at the limit of concurrent launches (1)
        --- exit 0
    "#]],
    );
}

#[test]
fn explain_demand_by_its_index() {
    TestEnv::serving(None).check(
        "explain 0",
        expect![[r#"
        demand {CPU: 1} of demo
          has capacity

          count     12
          starting  i-0000002a-6 (cpu), requested for 21 s: starting
          starting  i-0000002a-7 (cpu), queued for 1 s: waiting: at the limit of concurrent launches (1)

        demand STRICT_SPREAD placement group pg-7: 2 × {CPU: 2} of demo
          has capacity

          count     1
          starting  i-0000002a-6 (cpu), requested for 21 s: starting
          starting  i-0000002a-7 (cpu), queued for 1 s: waiting: at the limit of concurrent launches (1)

        demand request_resources: 1 × {CPU: 4} of demo
          has capacity

          count     1
          starting  i-0000002a-6 (cpu), requested for 21 s: starting
          starting  i-0000002a-7 (cpu), queued for 1 s: waiting: at the limit of concurrent launches (1)
        --- exit 0
    "#]],
    );
}

#[test]
fn explain_machines() {
    // By its id, by the beginning of its node's id, by its address, by the provider's id.
    TestEnv::serving(None).check(
        "explain i-0000002a-2",
        expect![[r#"
            node i-0000002a-2 of demo
              running for 1 h
              Reason: in use [kept]
                It can be removed once its tasks and actors have ended, its objects are released and the idle timeout has passed.

              node type     cpu
              launched      to reach the minimum
              machine       m-2
              node          02020202020202020202020202020202020202020202020202020202
              node status   running
              address       10.0.0.2
              machine type  m5.xlarge
              used          CPU 3.5 of 4, memory 4GiB of 16GiB
              activity      Busy workers on node.
              details       /var/log/ostler/m-2.log
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain node:0303",
        expect![[r#"
            node i-0000002a-3 of demo
              running for 10 min
              Reason: idle for less than the idle timeout [kept]
                It is removed sooner with a shorter idle timeout.

              node type     cpu
              launched      for pending tasks and actors
              machine       m-3
              node          03030303030303030303030303030303030303030303030303030303
              node status   idle
              idle for      2 min 5 s
              address       10.0.0.3
              machine type  m5.xlarge
              used          CPU 0 of 4, memory 0B of 16GiB
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain 10.0.0.5",
        expect![[r#"
            node i-0000002a-5 of demo
              draining for 8 s
              Reason: idle for longer than the idle timeout [removed_idle]

              node type     cpu
              launched      for pending tasks and actors
              machine       m-5
              node          05050505050505050505050505050505050505050505050505050505
              node status   draining
              address       10.0.0.5
              machine type  m5.xlarge
              used          CPU 0 of 4, memory 0B of 16GiB
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain i-0000002a-7",
        expect![[r#"
            node i-0000002a-7 of demo
              queued for 1 s
              Reason: waiting: at the limit of concurrent launches (1) [held_concurrent]
                Raise `max_concurrent_launches` if the provider can handle more.

              node type  cpu
              launched   for pending tasks and actors
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain 10.0.0.9",
        expect![[r#"
            node 09090909090909090909090909090909090909090909090909090909 of demo
              not managed by Ostler, which never removes it

              node         09090909090909090909090909090909090909090909090909090909
              node status  idle
              idle for     15 min
              address      10.0.0.9
              used         CPU 0 of 1
            --- exit 0
        "#]],
    );
}

#[test]
fn explain_pools_workloads_and_providers() {
    TestEnv::serving(None).check(
        "explain pool:cpu --workload demo",
        expect![[r#"
            node type cpu of demo
              1 queued, 1 requested, 2 running, 1 draining

              each node     {CPU: 4}
              minimum       1
              maximum       5
              i-0000002a-2  running for 1 h: in use
              i-0000002a-3  running for 10 min: idle for less than the idle timeout
              i-0000002a-5  draining for 8 s: idle for longer than the idle timeout
              i-0000002a-6  requested for 21 s: starting
              i-0000002a-7  queued for 1 s: waiting: at the limit of concurrent launches (1)
              cannot run    3 × {CPU: 1, GPU: 1}: no GPU
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain batch",
        expect![[r#"
            workload batch
              nothing is launched or removed
              Reason: cannot observe the Ray cluster: 10.0.9.1:6379 does not answer (transient) [held_unobserved]
                Is it running? Are the address and the token right?

              kind      ray
              observed  2 s ago
              planned   1 s ago
              nodes     0
              machines  0
            --- exit 0
        "#]],
    );
    TestEnv::serving(None).check(
        "explain spot",
        expect![[r#"
            provider spot
              nothing is launched or removed there
              Reason: cannot list machines: the credentials have expired (denied) [held_provider_failure]
                The message names the cause.

              last listed  2 min ago
              machines     0
            --- exit 0
        "#]],
    );
}

#[test]
fn explain_for_programs() {
    TestEnv::serving(None).check(
        "explain pool:gpu --format json",
        expect![[r#"
            [
              {
                "kind": "pool",
                "name": "gpu",
                "workload": "demo",
                "summary": "backing off for 25 s: no p3.2xlarge left in zone a (out_of_capacity)",
                "reasons": [],
                "facts": [
                  {
                    "name": "each node",
                    "value": "{CPU: 8, GPU: 1}"
                  },
                  {
                    "name": "minimum",
                    "value": "0"
                  },
                  {
                    "name": "maximum",
                    "value": "2"
                  },
                  {
                    "name": "cannot run",
                    "value": "3 × {CPU: 1, GPU: 1}: backing off after a failure"
                  }
                ],
                "journal": []
              }
            ]
            --- exit 0
        "#]],
    );
}

#[test]
fn explain_what_is_not_there() {
    TestEnv::serving(None).check(
        "explain tpu",
        expect![[r#"
            --- stderr
            warning: it may exist without Ostler knowing. Workload batch cannot be observed: 10.0.9.1:6379 does not answer (transient)
            nothing found for `tpu`. `ostler status -v` lists all names [OSTLER-U010]
            --- exit 1
        "#]],
    );
    TestEnv::serving(None).check("explain cpu --store missing.db", expect![[r#"
        --- stderr
        error: cannot open the store missing.db: there is no such store. Check that its directory can be written [OSTLER-S001]
        --- exit 3
    "#]]);
}
