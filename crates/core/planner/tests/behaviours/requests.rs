//! Single resource requests (rows 8 to 13 of `docs/internals/ray-behaviours.md`).

use super::{check, check_both, impossible};
use expect_test::expect;

#[test]
fn b8_single_resources() {
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1
        task 1 CPU=1
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1
        task 3 CPU=1
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new2: new queued in a [launch_demand]
              new3: new queued in a [launch_demand]
              new1: queued -> requested [launch_turn]
              new2: queued -> requested [launch_turn]
              new3: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a running idle=1
        task 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a running free:CPU=0.9
        task 1 CPU=1
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            i1: running stays, in use
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a requested
        task 1 CPU=1
        ",
        expect![[r#"
            i1: requested stays, needed for pending tasks or actors
        "#]],
    );
}

// The head is a node as well.
#[test]
fn b9_implicit_resources() {
    check(
        "
        pool a CPU=1
        task 2 node:__internal_implicit_resource_x=1
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a running free:CPU=0
        task 2 node:__internal_implicit_resource_x=1
        ",
        expect![[r#"
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool a CPU=1
        task 2 node:__internal_implicit_resource_x=1
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
}

#[test]
fn b10_max_worker_num_enforce_with_resource_requests() {
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy max=2
        pool a CPU=1
        inst i1 a running free:CPU=0
        task 3 CPU=1
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            warning: {CPU: 1}: waiting for capacity; a: the cluster is at its maximum (`max_workers: 2`); head: no CPU [infeasible]
            unplaced demand: 2 x {CPU: 1}
            i1: running stays, in use
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        policy max=2
        pool a CPU=1
        inst i1 a running free:CPU=0
        task 3 CPU=1
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            warning: {CPU: 1}: waiting for capacity; a: the cluster is at its maximum (`max_workers: 2`); head: only for the head node [infeasible]
            unplaced demand: 2 x {CPU: 1}
            i1: running stays, in use
        "#]],
    );
}

#[test]
fn b11_multi_requests_fittable() {
    check_both(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 GPU=1 max=1
        pool b CPU=3 max=1
        task 3 CPU=1
        task 1 CPU=1 GPU=1
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new2: new queued in b [launch_demand]
              new1: queued -> requested [launch_turn]
              new2: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 GPU=1 max=1
        task 1 CPU=0.5 GPU=0.5
        task 1 CPU=0.5 GPU=0.5
        ",
        expect![[r#"
              new1: new queued in a [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool a CPU=1 GPU=1 max=0
        inst i1 a running free:CPU=0.9 free:GPU=1
        task 1 CPU=1
        task 1 GPU=1
        ",
        expect![[r#"
            i1: running -> drain_requested for max_per_pool [removed_max_per_pool]
            warning: {CPU: 1}: waiting for capacity; a: at its maximum of 0 nodes; head: only for the head node [infeasible]
            warning: {GPU: 1}: waiting for capacity; a: at its maximum of 0 nodes; head: only for the head node [infeasible]
            unplaced demand: 1 x {CPU: 1}
            unplaced demand: 1 x {GPU: 1}
        "#]],
    );
}

#[test]
fn b12_multi_node_types_score() {
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool big CPU=10
        pool gpu CPU=5 GPU=1
        pool mid CPU=5
        task 1 CPU=1
        ",
        expect![[r#"
              new1: new queued in mid [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool big CPU=10
        pool gpu CPU=5 GPU=1
        pool mid CPU=5
        task 1 CPU=2
        ",
        expect![[r#"
              new1: new queued in mid [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
}

// Where GPUs are not spared, the node with a custom resource that nobody asks for is the last choice.
#[test]
fn b13_multi_node_types_score_with_gpu() {
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        pool gpu CPU=2 GPU=1
        pool xxx CPU=2 XXX=2
        task 1 CPU=2
        ",
        expect![[r#"
              new1: new queued in xxx [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        pool gpu CPU=2 GPU=1
        pool xxx CPU=2 XXX=2
        task 1 CPU=2
        ",
        expect![[r#"
            new1: new queued in xxx [launch_demand]
            new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy ray-exact concurrent=100 speed=10000
        policy spend_gpu
        pool gpu CPU=2 GPU=1
        pool xxx CPU=2 XXX=2
        task 1 CPU=2
        ",
        expect![[r#"
              new1: new queued in gpu [launch_demand]
              new1: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        policy concurrent=100 speed=10000
        policy spend_gpu
        pool gpu CPU=2 GPU=1
        pool xxx CPU=2 XXX=2
        task 1 CPU=2
        ",
        expect![[r#"
            new1: new queued in gpu [launch_demand]
            new1: queued -> requested [launch_turn]
        "#]],
    );
}

// What has to wait runs later; only the third could run nowhere, and the fourth on no single node.
#[test]
fn only_what_no_node_could_ever_run_is_impossible() {
    let snapshot = "
        policy max=1
        pool a CPU=4 max=1
        pool refused GPU=8
        memory refusal=refused:-5:2
        inst i1 a running free:CPU=0
        task 3 CPU=4
        task 2 GPU=8
        task 1 CPU=64
        task 1 CPU=4 GPU=1
        task 1 CPU=1 node:10.0.0.1=0.01
        gang g1 STRICT_SPREAD 3 CPU=4
        gang g2 STRICT_PACK 3 CPU=4
        floor 9 CPU=4
        ";
    assert_eq!(
        impossible(snapshot),
        ["STRICT_PACK placement group g2: 3 × {CPU: 4}", "{CPU: 4, GPU: 1}", "{CPU: 64}"]
    );
}
