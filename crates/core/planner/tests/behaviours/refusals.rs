//! Refused launches that affect more than the requested pool, and how a pool recovers from its back-off.

use super::{check, warnings};
use expect_test::expect;

#[test]
fn a_zone_without_capacity_closes_all_of_its_pools_and_the_demand_moves_on() {
    check(
        "
        policy speed=1000
        pool a1 CPU=4 label:zone=a
        pool a2 CPU=4 label:zone=a
        pool b CPU=4 label:zone=b provider=q
        inst i1 a1 requested
        inst i2 a2 queued
        report i1 failed=out_of_capacity label:zone=a
        task 2 CPU=4
        ",
        expect![[r#"
            i1: requested -> allocation_failed [launch_refused]
            i2: queued -> terminated for pool_refused [removed_pool_refused]
            new3: new queued in b [launch_demand]
            new4: new queued in b [launch_demand]
            new3: queued -> requested [launch_turn]
            new4: queued -> requested [launch_turn]
            pool a1: backs off for 30 s
            pool a2: backs off for 30 s
        "#]],
    );
}

#[test]
fn a_quota_closes_the_provider_until_the_time_that_it_names() {
    check(
        "
        policy target
        pool a
        pool b
        pool c provider=q
        inst i1 a requested
        report i1 failed=quota quota=vCPUs until=600
        wish 2
        ",
        expect![[r#"
            i1: requested -> allocation_failed [launch_refused]
            new2: new queued in c [launch_target]
            new3: new queued in c [launch_target]
            new2: queued -> requested [launch_turn]
            new3: queued -> requested [launch_turn]
            pool a: backs off for 10 min
            pool b: backs off for 10 min
            pool head: backs off for 10 min
        "#]],
    );
}

#[test]
fn a_single_launch_shows_whether_the_pool_is_back() {
    let text = "
        policy speed=1000
        pool a CPU=1
        memory refusal=a:-60:2
        task 3 CPU=1
        ";
    check(
        text,
        expect![[r#"
        new1: new queued in a [launch_demand]
        new2: new queued in a [launch_demand]
        new3: new queued in a [launch_demand]
        new1: queued -> requested [launch_turn]
        new2: queued waiting: a trial launch is checking whether its node type is available again [held_probe]
        new3: queued waiting: a trial launch is checking whether its node type is available again [held_probe]
    "#]],
    );
    assert_eq!(warnings(text), [""; 0]);
    check(
        "
        policy speed=1000
        pool a CPU=1
        memory refusal=a:-70:2
        inst i1 a requested age=5
        inst i2 a queued age=5
        machine c-i1 a for=i1.1
        task 2 CPU=1
        ",
        expect![[r#"
            i1: requested -> allocated [machine_appeared]
            i2: queued -> requested [launch_turn]
        "#]],
    );
}
