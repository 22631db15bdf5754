//! Many identical requests, and nodes that are still starting (rows 33 to 37 of `docs/internals/ray-behaviours.md`).

use super::{check, check_both};
use expect_test::expect;

#[test]
fn b33_infeasible_shape_caching() {
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool a CPU=1 max=1
        inst i1 a running idle=1
        task 1000 CPU=1
        ",
        expect![[r#"
            warning: {CPU: 1}: waiting for capacity; a: at its maximum of 1 node; head: no CPU [infeasible]
            unplaced demand: 999 x {CPU: 1}
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 max=1
        inst i1 a running idle=1
        task 1000 CPU=1
        ",
        expect![[r#"
            warning: {CPU: 1}: waiting for capacity; a: at its maximum of 1 node; head: only for the head node [infeasible]
            unplaced demand: 999 x {CPU: 1}
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
}

#[test]
fn b35_identical_node_state_caching() {
    check_both(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 max=100
        inst i0 a allocated
        inst i1 a allocated
        inst i2 a allocated
        inst i3 a allocated
        inst i4 a allocated
        task 1 CPU=1
        ",
        expect![[r#"
            i0: allocated stays, needed for pending tasks or actors
            i1: allocated stays, starting
            i2: allocated stays, starting
            i3: allocated stays, starting
            i4: allocated stays, starting
        "#]],
    );
}

// Ray keeps one time for each node, ours one for each pool. What was asked for and is not there yet is called back once it is there.
#[test]
fn b36_pending_idle_timeout() {
    check(
        "
        policy pending_idle=30
        pool a CPU=1
        memory unneeded=a:-30
        inst q1 a queued for=demand
        inst q2 a requested
        inst q3 a allocated
        inst q4 a installing
        ",
        expect![[r#"
            q1: queued waiting: its node type grows by at most 1 at a time [held_speed]
            q2: requested stays, starting
            q3: allocated stays, starting
            q4: installing stays, starting
        "#]],
    );
    check(
        "
        policy pending_idle=30
        pool a CPU=1
        memory unneeded=a:-31
        inst q1 a queued for=demand
        inst q2 a requested
        inst q3 a allocated
        inst q4 a installing
        ",
        expect![[r#"
            q1: queued -> terminated for pending_idle [removed_pending_idle]
            q3: allocated -> terminating for pending_idle [removed_pending_idle]
            q4: installing -> terminating for pending_idle [removed_pending_idle]
            q2: requested stays, starting
        "#]],
    );
    check(
        "
        policy pending_idle=30
        pool a CPU=1
        inst q3 a allocated
        ",
        expect![[r#"
            q3: allocated stays, starting
        "#]],
    );
    check(
        "
        policy pending_idle=30
        pool a CPU=1 min=1
        memory unneeded=a:-31
        inst q3 a allocated
        inst q4 a installing
        ",
        expect![[r#"
            q3: allocated -> terminating for pending_idle [removed_pending_idle]
            q4: installing stays, starting
        "#]],
    );
    check(
        "
        policy pending_idle=30
        pool a CPU=1
        memory unneeded=a:-31
        inst q3 a allocated
        task 1 CPU=1
        ",
        expect![[r#"
            q3: allocated stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy pending_idle=30
        pool a CPU=1
        memory unneeded=a:-31
        inst q1 a queued
        inst q3 a allocated
        inst q4 a installing
        ",
        expect![[r#"
              q1: queued -> terminated for pending_idle [removed_pending_idle]
              q3: allocated -> terminating for pending_idle [removed_pending_idle]
              q4: installing -> terminating for pending_idle [removed_pending_idle]
        "#]],
    );
}

#[test]
fn b37_running_without_a_ray_node_is_skipped() {
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool a CPU=1
        inst i1 a running lost
        task 1 CPU=1
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            i1: running stays, kept because its provider cannot be reached
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1
        inst i1 a running lost
        task 1 CPU=1
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            warning: i1: i1 is recorded as running, but the cluster does not list its node [bad_record]
            i1: running stays, kept because its provider cannot be reached
        "#]],
    );
}

#[test]
fn a_launch_that_nothing_needs_is_withdrawn_once_its_provider_has_cancelled_it() {
    let plan = |rest: &str| {
        let text = format!(
            "policy pending_idle=30\npool a CPU=1 min=1\nmemory unneeded=a:-31\ninst q1 a requested\ninst q2 a requested\n{rest}"
        );
        crate::scenario::changed(&text, |_| {})
    };

    assert_eq!(plan("").report.unneeded_launches, ["q2".into()]);
    assert!(plan("").changed.is_empty());
    assert!(plan("task 2 CPU=1").report.unneeded_launches.is_empty());
    assert_eq!(plan("report q2 cancelled").changed[0].state().name().code(), "terminated");
}
