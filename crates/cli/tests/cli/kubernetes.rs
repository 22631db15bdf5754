//! The output of `status` and `explain` for a Kubernetes cluster.

use crate::harness::TestEnv;
use expect_test::expect;
use ostler_console::{Counters, ReadModel};
use ostler_wire::Status;
use std::sync::Arc;

/// One cluster: a node that works, one that boots for four pods, and two pods that bring none.
#[derive(Debug)]
struct Cluster;

impl ReadModel for Cluster {
    fn status(&self) -> Status {
        serde_json::from_str(include_str!("../data/kubernetes.json")).expect("the fixture is a status")
    }

    fn counters(&self) -> Counters {
        Counters::default()
    }

    fn readiness(&self) -> Result<(), String> {
        Ok(())
    }
}

fn check(command: &str, expected: expect_test::Expect) {
    TestEnv::serving_model(Arc::new(Cluster), None).check(command, expected);
}

#[test]
fn status() {
    check(
        "status",
        expect![[r#"
            Ostler 0.1.0, running for 6 s

            Workload demo (kubernetes), observed 0.2 s ago, planned 0.2 s ago
              2 nodes, CPU 15%, memory 3%, cost unknown, 6 pending pods

              DEMAND           COUNT  STATE
              pending pods     4      has capacity
              default/gated-0  1      ignored; scheduling gates: example.com/quota
              default/spare-0  1      ignored; its priority -20 is below `expendable_below: -10`

              NODE POOL  MIN  MAX  NODES
              large      0    6    1 allocated
              small      0    6    1 running

              NODE                    USED  STATUS
              node pool large:
              large-12ddd3b54ed64248  0%    allocated for 2 s; starting
              node pool small:
              small-24a3cda73ba3a586  75%   75% utilized, which reaches the threshold, and consolidation is off

            PROVIDER  MACHINES  LISTED
            sim       2         1 s ago
            --- exit 0
        "#]],
    );
}

#[test]
fn explain_pods_that_bring_no_node() {
    check(
        "explain gated",
        expect![[r#"
            pod default/gated-0 of demo
              pending, and Ostler launches no node for it
              Reason: scheduling gates: example.com/quota [pod_ignored]

              created  5 s ago
            --- exit 0
        "#]],
    );
    check(
        "explain spare-0",
        expect![[r#"
            pod default/spare-0 of demo
              pending, and Ostler launches no node for it
              Reason: its priority -20 is below `expendable_below: -10` [pod_ignored]

              created  5 s ago
            --- exit 0
        "#]],
    );
}

/// Which node was launched for it, and does it keep that node?
#[test]
fn explain_pods_with_a_node() {
    check(
        "explain web-0",
        expect![[r#"
            pod default/web-0 of demo
              runs on node small-24a3cda73ba3a586

              created         5 s ago
              node            i-c96dbfe0-2 of pool small, running for 2 s
              node launched   for pending pods
              keeps the node  no, but the node stays: 75% utilized, which reaches the threshold, and consolidation is off
            --- exit 0
        "#]],
    );
    check(
        "explain pod:default/web-7",
        expect![[r#"
        pod default/web-7 of demo
          pending, a new node of pool large is starting for it

          created       5 s ago
          i-c96dbfe0-5  allocated for 2 s: starting
        --- exit 0
    "#]],
    );
}
