//! Observations that are out of date or incomplete, or that show machines and nodes which Ostler does not manage.

use super::{check, rounds};
use expect_test::expect;

#[test]
fn an_old_listing_ends_no_newer_machine() {
    check(
        "
        listing p at=-10
        pool a CPU=1
        inst i1 a allocated age=5 unlisted
        inst i2 a running age=20 unlisted
        ",
        expect![[r#"
            i2: running -> terminated for vanished [machine_vanished]
            i1: allocated stays, starting
        "#]],
    );
}

// The workload refused the drain after it was looked at.
#[test]
fn an_old_observation_drains_no_newer_node() {
    check(
        "
        look at=-2
        pool a CPU=1
        inst i1 a drain_requested age=1 idle=400
        report i1 rejected
        ",
        expect![[r#"
              i1: drain_requested -> running [drain_rejected]
        "#]],
    );
    check(
        "
        look at=-2
        timeouts node_missing=0
        pool a CPU=1
        inst i1 a running age=1 lost
        ",
        expect![[r#"
            warning: i1: i1 is recorded as running, but the cluster does not list its node [bad_record]
            i1: running stays, kept because its provider cannot be reached
        "#]],
    );
}

#[test]
fn machines_are_adopted_after_the_store_was_lost() {
    check(
        "
        pool a CPU=1
        machine c1 a for=lost-1.1
        machine c2 a for=lost-2.1
        node n1 a cloud=c1 idle=900
        task 1 CPU=1
        ",
        expect![[r#"
              new1: new allocated in a [machine_adopted]
              new2: new allocated in a [machine_adopted]
              new1: allocated -> running [node_joined]
        "#]],
    );
}

#[test]
fn a_late_machine_replaces_the_queued_launch() {
    check(
        "
        policy concurrent=0
        pool a CPU=1
        inst i1 a queued attempt=2
        machine c1 a for=i1.1
        task 1 CPU=1
        ",
        expect![[r#"
              new2: new allocated in a [machine_adopted]
              i1: queued -> terminated for pending_idle [machine_appeared_late]
        "#]],
    );
}

// The workload may take a while to notice.
#[test]
fn nodes_that_are_about_to_go_are_no_capacity() {
    check(
        "
        pool a CPU=1
        inst i1 a terminating
        node n-i1 a cloud=c-i1 idle=400
        task 1 CPU=1
        ",
        expect![[r#"
              new2: new queued in a [launch_demand]
              new2: queued -> requested [launch_turn]
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a terminated unlisted
        node n-i1 a cloud=c-i1 idle=400
        task 1 CPU=1
        ",
        expect![[r#"
              new2: new queued in a [launch_demand]
              new2: queued -> requested [launch_turn]
        "#]],
    );
}

#[test]
fn an_unmanaged_node_counts_as_capacity_and_stays() {
    check(
        "
        pool a CPU=1 min=1
        node n9 a idle=900
        inst i1 a running idle=900
        ",
        expect![[r#"
              i1: running -> drain_requested for idle [removed_idle]
        "#]],
    );
    check(
        "
        policy max=1
        pool a CPU=1
        node n9 a idle=900
        node n8 - idle=900 CPU=1
        inst i1 a running
        task 3 CPU=1
        ",
        expect![[r#"
            i1: running -> drain_requested for max_total [removed_max_total]
            warning: {CPU: 1}: waiting for capacity; a: the cluster is at its maximum (`max_workers: 1`); head: only for the head node [infeasible]
            unplaced demand: 1 x {CPU: 1}
        "#]],
    );
}

#[test]
fn without_a_head_pool_the_maximum_counts_all_workers() {
    check(
        "
        policy no_head_pool max=2
        no head
        pool a CPU=1
        task 3 CPU=1
        ",
        expect![[r#"
            new1: new queued in a [launch_demand]
            new2: new queued in a [launch_demand]
            new1: queued -> requested [launch_turn]
            warning: {CPU: 1}: waiting for capacity; a: the cluster is at its maximum (`max_workers: 2`); head: no CPU [infeasible]
            unplaced demand: 1 x {CPU: 1}
            new2: queued waiting: its node type grows by at most 1 at a time [held_speed]
        "#]],
    );
}

#[test]
fn a_replaced_control_plane_is_reported_once() {
    check(
        "
        session s2
        pool a CPU=1
        inst i1 a running
        ",
        expect![[r#"
            warning: workload: the Ray cluster was restarted: s2 [session_changed]
            i1: running stays, in use
        "#]],
    );
}

#[test]
fn an_unreadable_record_is_reported() {
    check(
        "
        skipped node 3: no id
        pool a CPU=1
        task 1 CPU=1
        ",
        expect![[r#"
            new1: new queued in a [launch_demand]
            new1: queued -> requested [launch_turn]
            warning: node 3: no id: skipped, cannot be read: node 3: no id [unreadable]
        "#]],
    );
}

#[test]
fn a_node_that_drains_before_it_was_observed_up_is_drained() {
    rounds(
        "
        pool a CPU=1
        inst i1 a allocated
        node n1 a cloud=c-i1 draining
        ",
        3,
        expect![[r#"
            round 1
              i1: allocated -> running [node_joined]
              i1: running -> draining for node_draining [node_draining]
            round 2
              i1: draining -> drained for node_draining [node_drained]
              i1: drained -> terminating for node_draining [machine_left_over]
            round 3
              i1: terminating -> terminated for node_draining [removed]
        "#]],
    );
}

// The record follows the one that came first in the order of names; the other is capacity.
#[test]
fn two_nodes_on_one_machine() {
    check(
        "
        pool a CPU=1
        inst i1 a allocated
        node n1 a cloud=c-i1 idle=0
        node n2 a cloud=c-i1 idle=0
        task 2 CPU=1
        ",
        expect![[r#"
              i1: allocated -> running [node_joined]
        "#]],
    );
}

// Both end with the machine.
#[test]
fn a_machine_stays_for_the_busier_of_its_nodes() {
    check(
        "
        pool a CPU=1
        inst i1 a running idle=900
        node n2 a cloud=c-i1
        ",
        expect![[r#"
            i1: running stays, in use
        "#]],
    );
    check(
        "
        pool a CPU=1
        inst i1 a drain_requested dead
        node n2 a cloud=c-i1
        ",
        expect![[r#"
            i1: drain_requested -> drained for idle [node_drained]
            new2: new allocated in a [machine_adopted]
            new2: allocated -> running [node_joined]
            i1: drained -> terminated for idle [machine_owned_by_other]
        "#]],
    );
    // Idle since before the drain of the other one: it was not started again after it.
    check(
        "
        pool a CPU=1
        inst i1 a drain_requested dead
        node n2 a cloud=c-i1 idle=800
        ",
        expect![[r#"
            i1: drain_requested -> drained for idle [node_drained]
            new2: new allocated in a [machine_adopted]
            new2: allocated -> running [node_joined]
            i1: drained -> terminated for idle [machine_owned_by_other]
        "#]],
    );
}

#[test]
fn final_records_are_forgotten_after_half_an_hour() {
    check(
        "
        pool a CPU=1
        inst i1 a terminated unlisted age=1800
        inst i2 a terminated unlisted age=1801
        inst i3 a allocation_failed age=1801
        ",
        expect![[r#"
              i2: forgotten
              i3: forgotten
        "#]],
    );
}

// Ids are unique within a provider.
#[test]
fn two_providers_may_use_the_same_ids() {
    check(
        "
        pool a CPU=1 provider=p
        pool b CPU=1 provider=q
        inst i1 a running cloud=1 unlisted
        inst i2 b running cloud=1
        inst i3 a allocated cloud=2
        inst i4 b allocated cloud=2
        node n3 a cloud=2
        node n4 b cloud=2
        inst i5 a drained cloud=3
        inst i6 b running cloud=3
        machine 4 a
        machine 4 b
        ",
        expect![[r#"
            i1: running -> terminated for vanished [machine_vanished]
            new7: new allocated in a [machine_adopted]
            new8: new allocated in b [machine_adopted]
            i3: allocated -> running [node_joined]
            i4: allocated -> running [node_joined]
            i5: drained -> terminating for idle [machine_left_over]
            i2: running stays, in use
            i6: running stays, in use
        "#]],
    );
}

// The launch was withdrawn, and its machine came all the same.
#[test]
fn an_unneeded_late_machine_is_adopted_and_terminated() {
    rounds(
        "
        pool a CPU=1 max=0
        machine c1 a for=withdrawn.1
        ",
        3,
        expect![[r#"
            round 1
              new1: new allocated in a [machine_adopted]
              new1: allocated -> terminating for max_per_pool [removed_max_per_pool]
            round 2
              new1: terminating -> terminated for max_per_pool [removed_max_per_pool]
            round 3
              nothing
        "#]],
    );
}
