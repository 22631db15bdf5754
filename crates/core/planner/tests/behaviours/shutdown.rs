//! `ostler down` removes every machine that Ostler launched.

use super::{acts, check, rounds};
use expect_test::expect;

/// One machine in each state, demand that waits, and a minimum.
const RAY: &str = "
    pool a min=2 max=9
    inst busy a running
    inst idle a running idle=5
    inst leaving a draining
    inst asked a drain_requested
    inst coming a allocated
    inst launching a requested
    inst waiting a queued
    machine foreign a
    task 3 CPU=1
";

#[test]
fn nodes_are_drained_first() {
    check(
        &format!("policy shutdown=30\n{RAY}"),
        expect![[r#"
        new8: new allocated in a [machine_adopted]
        busy: running -> drain_requested for shutdown [removed_shutdown]
        idle: running -> drain_requested for shutdown [removed_shutdown]
        coming: allocated -> terminating for shutdown [removed_shutdown]
        launching: requested -> queued [removed_shutdown]
        launching: queued -> terminated for shutdown [removed_shutdown]
        waiting: queued -> terminated for shutdown [removed_shutdown]
    "#]],
    );
    acts(
        "policy shutdown=30\npool a\ninst i1 a running",
        expect![[r#"
        i1: drain n-i1 for shutdown within 30 s
    "#]],
    );
}

#[test]
fn machines_are_terminated_after_the_deadline() {
    check(
        &format!("policy shutdown=0\n{RAY}"),
        expect![[r#"
        new8: new allocated in a [machine_adopted]
        busy: running -> terminating for shutdown [removed_shutdown]
        idle: running -> terminating for shutdown [removed_shutdown]
        leaving: draining -> terminating for idle [removed_shutdown]
        asked: drain_requested -> running [removed_shutdown]
        asked: running -> terminating for shutdown [removed_shutdown]
        coming: allocated -> terminating for shutdown [removed_shutdown]
        launching: requested -> queued [removed_shutdown]
        launching: queued -> terminated for shutdown [removed_shutdown]
        waiting: queued -> terminated for shutdown [removed_shutdown]
    "#]],
    );
}

#[test]
fn a_workload_that_is_gone_does_not_keep_its_machines() {
    let gone = "pool a\ninst i1 a running\nunobserved";
    check(
        &format!("policy shutdown=30\n{gone}"),
        expect![[r#"
            warning: workload: cannot observe the Ray cluster: no (transient) [held_unobserved]
            hold: cannot observe the Ray cluster: no (transient)
        "#]],
    );
    check(
        &format!("policy shutdown=0\n{gone}"),
        expect![[r#"
        i1: running -> terminating for shutdown [removed_shutdown]
    "#]],
    );
    let headless = "no head\npool a\ninst i1 a running";
    check(
        &format!("policy shutdown=30\n{headless}"),
        expect![[r#"
            warning: workload: the Ray cluster has no running head node [held_no_head]
            hold: the Ray cluster has no running head node
        "#]],
    );
    check(
        &format!("policy shutdown=0\n{headless}"),
        expect![[r#"
        i1: running -> terminating for shutdown [removed_shutdown]
    "#]],
    );
}

#[test]
fn polars_workers_that_run_a_query_have_until_the_deadline() {
    let workers = "
        pool a
        inst i1 a running
        inst i2 a running
        inst i3 a requested
        wish 3 keep=i1
    ";
    check(
        &format!("policy target shutdown=30\n{workers}"),
        expect![[r#"
        i2: running -> terminating for shutdown [removed_shutdown]
        i3: requested -> queued [removed_shutdown]
        i3: queued -> terminated for shutdown [removed_shutdown]
    "#]],
    );
    check(
        &format!("policy target shutdown=0\n{workers}"),
        expect![[r#"
        i1: running -> terminating for shutdown [removed_shutdown]
        i2: running -> terminating for shutdown [removed_shutdown]
        i3: requested -> queued [removed_shutdown]
        i3: queued -> terminated for shutdown [removed_shutdown]
    "#]],
    );
}

#[test]
fn nothing_comes_back() {
    rounds(
        "
        policy shutdown=30
        pool a min=2
        inst i1 a running
        task 5 CPU=1
        ",
        4,
        expect![[r#"
            round 1
              i1: running -> drain_requested for shutdown [removed_shutdown]
            round 2
              i1: drain_requested -> draining for shutdown [node_draining]
            round 3
              i1: draining -> drained for shutdown [node_drained]
              i1: drained -> terminating for shutdown [machine_left_over]
            round 4
              i1: terminating -> terminated for shutdown [removed_shutdown]
        "#]],
    );
}
