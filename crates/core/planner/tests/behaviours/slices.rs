//! Machines that can only be terminated together, such as the hosts of a TPU slice.

use super::check;
use expect_test::expect;

#[test]
fn an_idle_host_stays_while_another_one_of_its_slice_works() {
    check(
        "
        pool a CPU=1
        inst i1 a running idle=900 slice=x
        inst i2 a running free:CPU=0 slice=x
        inst i3 a running idle=900 slice=y
        inst i4 a running idle=900 slice=y
        ",
        expect![[r#"
            i3: running -> drain_requested for idle [removed_idle]
            i4: running -> drain_requested for idle [removed_idle]
            i1: running stays, in use
            i2: running stays, in use
        "#]],
    );
}

#[test]
fn a_host_that_is_needed_keeps_its_slice() {
    check(
        "
        pool a CPU=1
        inst i1 a running idle=900 slice=x
        inst i2 a running idle=900 slice=x
        task 1 CPU=1
        ",
        expect![[r#"
            i1: running stays, needed for pending tasks or actors
        "#]],
    );
}

#[test]
fn a_slice_goes_as_a_whole() {
    check(
        "
        pool a CPU=1 max=3
        inst i1 a running free:CPU=0 slice=x
        inst i2 a running free:CPU=0 slice=x
        inst i3 a running free:CPU=0 slice=y
        inst i4 a running free:CPU=0 slice=y
        ",
        expect![[r#"
            i1: running -> drain_requested for max_per_pool [removed_max_per_pool]
            i2: running -> drain_requested for max_per_pool [removed_max_per_pool]
            i3: running stays, in use
            i4: running stays, in use
        "#]],
    );
}

#[test]
fn each_request_for_the_head_of_a_slice_brings_all_of_its_hosts() {
    let launched = |rest: &str| {
        crate::scenario::launched(&format!(
            "policy hosts=2 concurrent=100 speed=10000\npool a TPU=4 TPU-v6e-8-head=1\n{rest}"
        ))
    };
    let half_started = "inst i1 a running idle=1 slice=x TPU=4\ninst i2 a allocated slice=x";

    assert_eq!(launched("task 3 TPU-v6e-8-head=1"), 6);
    assert_eq!(launched("gang g PACK 1 TPU-v6e-8-head=1"), 2);
    assert_eq!(launched("task 1 TPU-v6e-8-head=1 GPU=1"), 0);
    assert_eq!(launched(&format!("{half_started}\ntask 1 TPU-v6e-8-head=1")), 0);
    assert_eq!(launched(&format!("{half_started}\ntask 2 TPU-v6e-8-head=1")), 2);
}

/// The audit discards a plan that launches for tasks while only a placement group waits.
#[test]
fn all_hosts_of_a_reserved_slice_are_launched_for_the_placement_group() {
    let plan = crate::scenario::changed(
        "policy hosts=2\npool a TPU=4 TPU-v6e-8-head=1\ngang g PACK 1 TPU-v6e-8-head=1",
        |_| {},
    );
    let causes: Vec<_> = plan.changed.iter().map(|record| record.launch_cause()).collect();
    assert_eq!(causes, [Some(ostler_model::LaunchCause::Gang); 2]);
}
