//! `request_resources`, outdated launch configurations and idle nodes (rows 14 to 18 of
//! `docs/internals/ray-behaviours.md`).

use super::check;
use expect_test::expect;

// Ray launches all of a constraint or nothing; ours launches what can be had of it, and says what cannot.
#[test]
fn b14_resource_constrains() {
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 min=2
        floor 2 CPU=1
        ",
        expect![[r#"
              new1: new queued in a [launch_min]
              new2: new queued in a [launch_min]
              new1: queued -> requested [launch_turn]
              new2: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 min=2
        pool g GPU=1
        floor 2 CPU=1 + 1 GPU=1
        ",
        expect![[r#"
              new1: new queued in a [launch_min]
              new2: new queued in a [launch_min]
              new3: new queued in g [launch_floor]
              new1: queued -> requested [launch_turn]
              new2: queued -> requested [launch_turn]
              new3: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool a CPU=1 min=1
        pool g GPU=1
        floor 2 CPU=1 + 1 TPU=1
        ",
        expect![[r#"
            new1: new queued in a [launch_min]
            new1: queued -> requested [launch_turn]
            warning: request_resources: 2 × {CPU: 1} + 1 × {TPU: 1}: does not fit any node type; a: cannot meet the placement strategy; g, head: no CPU [infeasible]
            unplaced floor: 1 x request_resources: 2 × {CPU: 1} + 1 × {TPU: 1}
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 min=1
        pool g GPU=1
        floor 2 CPU=1 + 1 TPU=1
        ",
        expect![[r#"
            new1: new queued in a [launch_min]
            new2: new queued in a [launch_floor]
            new1: queued -> requested [launch_turn]
            new2: queued -> requested [launch_turn]
            warning: request_resources: 2 × {CPU: 1} + 1 × {TPU: 1}: does not fit any node type; a, g: no TPU; head: only for the head node [infeasible]
            unplaced floor: 1 x request_resources: 2 × {CPU: 1} + 1 × {TPU: 1}
        "#]],
    );
}

#[test]
fn b15_outdated_nodes() {
    check(
        "
        policy concurrent=100 speed=10000
        policy replace_outdated
        pool a CPU=1 min=2 hash=h2
        inst i1 a running hash=h1 idle=1
        inst i2 a running hash=h2 idle=1
        ",
        expect![[r#"
            i1: running -> drain_requested for outdated [removed_outdated]
            new3: new queued in a [launch_min]
            new3: queued -> requested [launch_turn]
            i2: running stays, idle for less than the idle timeout
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy replace_outdated
        pool a CPU=1 min=2 hash=h2
        inst i1 a running hash=h1 idle=1
        inst i2 a running hash=h2 idle=1
        ",
        expect![[r#"
            i1: running -> drain_requested for outdated [removed_outdated]
            new3: new queued in a [launch_min]
            new3: queued -> requested [launch_turn]
            i2: running stays, idle for less than the idle timeout
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        policy
        pool a CPU=1 min=2 hash=h2
        inst i1 a running hash=h1 idle=1
        inst i2 a running hash=h2 idle=1
        ",
        expect![[r#"
            i1: running stays, idle for less than the idle timeout
            i2: running stays, idle for less than the idle timeout
        "#]],
    );
}

// Strictly longer than the timeout.
#[test]
fn b16_idle_termination() {
    check(
        "
        policy idle=4
        pool a CPU=1
        head idle=900
        inst i1 a running idle=5
        ",
        expect![[r#"
              i1: running -> drain_requested for idle [removed_idle]
        "#]],
    );
    check(
        "
        policy idle=5
        pool a CPU=1
        head idle=900
        inst i1 a running idle=5
        ",
        expect![[r#"
            i1: running stays, idle for less than the idle timeout
        "#]],
    );
    check(
        "
        policy idle=6
        pool a CPU=1
        head idle=900
        inst i1 a running idle=5
        ",
        expect![[r#"
            i1: running stays, idle for less than the idle timeout
        "#]],
    );
    check(
        "
        policy idle=4
        pool a CPU=1
        inst i1 a running idle=5
        floor 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for request_resources
        "#]],
    );
    check(
        "
        policy idle=4
        pool a CPU=1
        inst i1 a running idle=5
        task 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        policy idle=4
        pool a CPU=1
        inst i1 a running idle=5
        gang g STRICT_PACK 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy idle=4
        pool a CPU=1
        inst i1 a running idle=5
        ",
        expect![[r#"
              i1: running -> drain_requested for idle [removed_idle]
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy idle=4
        pool a CPU=1
        inst i1 a running idle=5
        floor 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for request_resources
        "#]],
    );
    check(
        "
        policy never_idle
        pool a CPU=1
        inst i1 a running idle=5000000
        ",
        expect![[r#"
              i1: running stays, no idle timeout is set
        "#]],
    );
}

#[test]
fn b17_idle_termination_with_min_worker() {
    check(
        "
        pool a CPU=1 min=0
        inst i1 a running idle=301
        ",
        expect![[r#"
              i1: running -> drain_requested for idle [removed_idle]
        "#]],
    );
    check(
        "
        pool a CPU=1 min=1
        inst i1 a running idle=301
        ",
        expect![[r#"
            i1: running stays, needed for the minimum of its node type
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool a CPU=1 min=1
        inst i1 a running idle=301
        ",
        expect![[r#"
            i1: running stays, needed for the minimum of its node type
        "#]],
    );
    check(
        "
        pool a CPU=1 min=1
        inst i1 a running idle=301
        inst i2 a running idle=400
        inst i3 a running
        ",
        expect![[r#"
            i2: running -> drain_requested for idle [removed_idle]
            i1: running -> drain_requested for idle [removed_idle]
            i3: running stays, in use
        "#]],
    );
}

#[test]
fn b18_idle_termination_with_node_type_idle_timeout() {
    check(
        "
        policy idle=300
        pool a CPU=1 idle=4
        pool b CPU=1
        inst i1 a running idle=5
        inst i2 b running idle=5
        ",
        expect![[r#"
            i1: running -> drain_requested for idle [removed_idle]
            i2: running stays, idle for less than the idle timeout
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy idle=300
        pool a CPU=1 idle=4
        pool b CPU=1
        inst i1 a running idle=5
        inst i2 b running idle=5
        ",
        expect![[r#"
            i1: running -> drain_requested for idle [removed_idle]
            i2: running stays, idle for less than the idle timeout
        "#]],
    );
}
