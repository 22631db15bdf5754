//! Scaling to the number of workers that a Polars scheduler has requested.

use super::{acts, asks, check, rounds};
use expect_test::expect;

#[test]
fn up_and_down_again() {
    rounds(
        "
        policy target
        pool a max=3
        wish 5
        ",
        2,
        expect![[r#"
            round 1
              new1: new queued in a [launch_target]
              new2: new queued in a [launch_target]
              new3: new queued in a [launch_target]
              new1: queued -> requested [launch_turn]
              new2: queued -> requested [launch_turn]
              new3: queued -> requested [launch_turn]
            round 2
              new1: requested -> allocated [machine_appeared]
              new2: requested -> allocated [machine_appeared]
              new3: requested -> allocated [machine_appeared]
        "#]],
    );
    check(
        "
        policy target
        pool a
        inst i1 a running
        inst i2 a running
        inst i3 a allocated
        inst i4 a requested
        inst i5 a queued
        wish 1
        ",
        expect![[r#"
            i2: running -> terminating for surplus [removed_surplus]
            i3: allocated -> terminating for surplus [removed_surplus]
            i5: queued -> terminated for surplus [removed_surplus]
            i1: running stays, counts toward the target
            i4: requested stays, starting
        "#]],
    );
}

#[test]
fn kept_workers_stay_and_listed_ones_are_replaced_after_they_went() {
    check(
        "
        policy target
        pool a max=3
        inst i1 a running
        inst i2 a running
        inst i3 a running
        wish 3 keep=i1 delete=i1,i2
        ",
        expect![[r#"
            i2: running -> terminating for asked [removed_asked]
            new4: new queued in a [launch_target]
            i1: running stays, the scheduler asked to keep it
            i3: running stays, counts toward the target
            new4: queued waiting: the maximum is reached until other workers are terminated [held_room]
        "#]],
    );
    check(
        "
        policy target
        pool a max=3
        inst i1 a running
        inst i2 a running
        inst i3 a running
        wish 0 keep=i1,i3
        ",
        expect![[r#"
            i2: running -> terminating for surplus [removed_surplus]
            i1: running stays, the scheduler asked to keep it
            i3: running stays, the scheduler asked to keep it
        "#]],
    );
}

/// The scheduler's last request says that a query runs there, which outweighs Ostler's own doubts.
#[test]
fn a_kept_worker_that_does_not_answer_stays() {
    check(
        "
        policy target
        timeouts node_missing=0 allocate=5
        pool a
        inst i1 a running lost
        inst i2 a running lost
        inst i3 a allocated
        inst i4 a allocated
        wish 4 keep=i1,i3
        ",
        expect![[r#"
            i4: allocated -> allocation_timed_out for never_joined [node_never_joined]
            new5: new queued in a [launch_target]
            i4: allocation_timed_out -> terminating for never_joined [machine_left_over]
            new5: queued -> requested [launch_turn]
            warning: record i1: not responding for 0 ms, but must be kept [kept_unready]
            warning: record i2: not responding for 0 ms, but must be kept [kept_unready]
            warning: record i3: not responding for 100 s, but must be kept [kept_unready]
            i1: running stays, the scheduler asked to keep it
            i2: running stays, counts toward the target
            i3: allocated stays, the scheduler asked to keep it
        "#]],
    );
}

#[test]
fn a_refused_pool_lets_the_others_go_first_and_a_quota_lowers_the_maximum() {
    check(
        "
        policy target
        pool spot max=4
        pool steady max=4
        inst i1 spot requested
        wish 3
        report i1 failed=out_of_capacity
        ",
        expect![[r#"
            i1: requested -> allocation_failed [launch_refused]
            new2: new queued in steady [launch_target]
            new3: new queued in steady [launch_target]
            new4: new queued in steady [launch_target]
            new2: queued -> requested [launch_turn]
            new3: queued -> requested [launch_turn]
            new4: queued -> requested [launch_turn]
            pool spot: backs off for 30 s
        "#]],
    );
    check(
        "
        policy target
        pool a max=8
        inst i1 a running
        inst i2 a requested
        wish 3
        report i2 failed=quota
        ",
        expect![[r#"
            i2: requested -> allocation_failed [launch_refused]
            pool a: backs off for 30 s
            i1: running stays, counts toward the target
        "#]],
    );
}

#[test]
fn a_pool_whose_workers_crash_at_startup_backs_off() {
    check(
        "
        policy target
        pool a
        inst i1 a allocated unlisted
        wish 1
        ",
        expect![[r#"
            i1: allocated -> terminated for vanished [machine_vanished]
            warning: workload: 1 worker cannot be launched at the moment [target_short]
            warning: pool a: its workers fail during startup; backing off for 30 s [pool_rests]
            pool a: backs off for 30 s
        "#]],
    );
}

/// A probe may catch a worker in the moment between its start and its end. That says nothing good of its pool: not
/// of itself, and not of those that ended before it.
#[test]
fn a_worker_that_was_ready_only_for_a_moment_counts_as_crashed() {
    check(
        "
        policy target
        pool a
        inst i1 a running age=3 unlisted lost
        wish 1
        ",
        expect![[r#"
            i1: running -> terminated for vanished [machine_vanished]
            warning: workload: 1 worker cannot be launched at the moment [target_short]
            warning: pool a: its workers fail during startup; backing off for 30 s [pool_rests]
            pool a: backs off for 30 s
        "#]],
    );
    check(
        "
        policy target
        pool a
        inst i1 a allocated unlisted
        inst i2 a running age=29
        wish 2
        ",
        expect![[r#"
            i1: allocated -> terminated for vanished [machine_vanished]
            warning: workload: 1 worker cannot be launched at the moment [target_short]
            warning: pool a: its workers fail during startup; backing off for 30 s [pool_rests]
            pool a: backs off for 30 s
            i2: running stays, counts toward the target
        "#]],
    );
    // It was up for as long as its pool would rest: its successor may come at once.
    check(
        "
        policy target
        pool a
        inst i1 a running age=30 unlisted lost
        wish 1
        ",
        expect![[r#"
            i1: running -> terminated for vanished [machine_vanished]
            new2: new queued in a [launch_target]
            new2: queued -> requested [launch_turn]
        "#]],
    );
}

#[test]
fn a_pool_that_backs_off_is_reported_once() {
    rounds(
        "
        policy target
        pool a
        inst i1 a allocated unlisted
        wish 1
        ",
        7,
        expect![[r#"
            round 1
              i1: allocated -> terminated for vanished [machine_vanished]
              warning: workload: 1 worker cannot be launched at the moment [target_short]
              warning: pool a: its workers fail during startup; backing off for 30 s [pool_rests]
              pool a: backs off for 30 s
            round 2
              pool a: backs off for 25 s
            round 3
              pool a: backs off for 20 s
            round 4
              pool a: backs off for 15 s
            round 5
              pool a: backs off for 10 s
            round 6
              pool a: backs off for 5 s
            round 7
              new2: new queued in a [launch_target]
              new2: queued -> requested [launch_turn]
        "#]],
    );
}

#[test]
fn a_provider_that_cannot_choose_ends_nothing_while_workers_are_protected() {
    check(
        "
        policy target blind=a
        pool a
        inst i1 a running
        inst i2 a running
        wish 1 keep=i1
        ",
        expect![[r#"
            info: workload: 1 worker too many: still in use, or the provider does not answer [target_held]
            i1: running stays, the scheduler asked to keep it
            i2: running stays, counts toward the target
        "#]],
    );
}

#[test]
fn a_provider_that_cannot_be_listed_holds_its_own() {
    check(
        "
        policy target
        pool a provider=p max=3
        pool b provider=q max=3
        inst i1 a running
        inst i2 b running
        listing p failed=transient
        wish 0
        ",
        expect![[r#"
            i2: running -> terminating for surplus [removed_surplus]
            error: provider p: cannot list machines: no (transient) [held_provider_failure]
            info: workload: 1 worker too many: still in use, or the provider does not answer [target_held]
            i1: running stays, kept because its provider cannot be reached
        "#]],
    );
    check(
        "
        policy target
        pool a provider=p max=3
        pool b provider=q max=3
        listing p failed=transient
        wish 2
        ",
        expect![[r#"
            new1: new queued in b [launch_target]
            new2: new queued in b [launch_target]
            new1: queued -> requested [launch_turn]
            new2: queued -> requested [launch_turn]
            error: provider p: cannot list machines: no (transient) [held_provider_failure]
        "#]],
    );
}

/// Nobody has asked yet: what runs stays, the minimum comes.
#[test]
fn before_the_first_request() {
    check(
        "
        policy target
        pool a min=2 max=3
        inst i1 a running
        ",
        expect![[r#"
            new2: new queued in a [launch_min]
            new2: queued -> requested [launch_turn]
            i1: running stays, counts toward the target
        "#]],
    );
}

/// A machine whose record was lost is adopted, and still goes by the name that it was started with.
#[test]
fn adopted_workers_keep_their_names() {
    check(
        "
        policy target
        pool a
        machine c7 a for=old.1
        machine c8 a for=older.1
        wish 0 keep=old
        ",
        expect![[r#"
            new1: new allocated in a [machine_adopted]
            new2: new allocated in a [machine_adopted]
            new2: allocated -> terminating for surplus [removed_surplus]
        "#]],
    );
}

/// If nobody knows which worker is to stay, it could be any of them.
#[test]
fn fewer_workers_are_refused_while_one_to_keep_is_unknown() {
    let two = "
        policy target
        pool a
        inst i1 a running cloud=aws:///eu-central-1a/i-0abc
        inst i2 a running
        ";
    let unknown = Err(ostler_planner::ScaleRefusal::UnknownWorker { name: "worker-a".into() });
    assert_eq!(asks(two, 1, &["worker-a"]), unknown);
    assert_eq!(asks(two, 2, &["worker-a"]), Ok(()), "none has to go");
    assert_eq!(asks(two, 1, &["i-0123abcd-7"]), Ok(()), "a worker that is gone");
    assert_eq!(asks(two, 1, &["i-0abc"]), Ok(()), "the id of its machine");
}

/// What was asked for last says nothing of a maximum that was lowered, or a pool that was taken out, since.
#[test]
fn ready_workers_stay_until_fewer_are_asked_for() {
    check(
        "
        policy target
        pool a max=1
        inst i1 a running
        inst i2 a running
        inst i3 gone running
        wish 3
        ",
        expect![[r#"
            info: workload: 2 workers too many: still in use, or the provider does not answer [target_held]
            i1: running stays, counts toward the target
            i2: running stays, counts toward the target
            i3: running stays, counts toward the target
        "#]],
    );
}

/// A worker gets its query as soon as it is up, which may be before Ostler knows of it.
#[test]
fn a_starting_worker_is_not_ended_after_the_last_request() {
    acts(
        "
        policy target
        pool a
        inst i1 a running
        inst i2 a allocated phase=pending
        wish 1 at=-60
        ",
        expect![[r#"
            nothing
        "#]],
    );
}
