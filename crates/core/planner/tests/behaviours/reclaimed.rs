//! Machines that their provider will take away: replaced first if there is time, then drained.

use super::{acts, check, rounds};
use expect_test::expect;

#[test]
fn a_busy_ray_node_is_replaced_before_it_is_drained() {
    check(
        "
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=3600
        ",
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
            i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
        "#]],
    );
    check(
        "
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=3600
        inst i2 a running idle=5 age=50
        memory announced=i1:-90
        ",
        expect![[r#"
            i1: running -> drain_requested for reclaimed [removed_reclaimed]
            warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
            i2: running stays, needed for pending tasks or actors
        "#]],
    );
}

#[test]
fn with_little_time_left_the_drain_does_not_wait() {
    let text = "
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=120
        ";
    check(
        text,
        expect![[r#"
        new2: new queued in a [launch_demand]
        new2: queued -> requested [launch_turn]
        i1: running -> drain_requested for reclaimed [removed_reclaimed]
        warning: record i1: its provider will take the machine away in 2 min: spot interruption [end_announced]
    "#]],
    );
    acts(
        text,
        expect![[r#"
        i1: drain n-i1 for reclaimed within 2 min
        new2: launch with token new2.1, attempt 1
    "#]],
    );
}

#[test]
fn new_demand_goes_elsewhere() {
    check(
        "
        pool a CPU=4
        inst i1 a running idle=5 ends=soon
        inst i2 a allocated ends=soon
        task 1 CPU=4
        ",
        expect![[r#"
            new3: new queued in a [launch_demand]
            new3: queued -> requested [launch_turn]
            warning: record i1: its machine may be taken away at any time: spot interruption [end_announced]
            warning: record i2: its machine may be taken away at any time: spot interruption [end_announced]
            i1: running its machine may be taken away at any time: spot interruption [end_announced]
            i2: allocated its machine may be taken away at any time: spot interruption [end_announced]
        "#]],
    );
}

#[test]
fn minimums_and_request_resources_get_another_node() {
    check(
        "
        pool a CPU=4 min=1
        pool b CPU=8 max=1
        inst i1 a running idle=5 ends=3600
        inst i2 b running idle=5 ends=3600
        floor 1 CPU=8
        ",
        expect![[r#"
            new3: new queued in a [launch_min]
            new4: new queued in b [launch_floor]
            new3: queued -> requested [launch_turn]
            warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
            warning: record i2: its provider will take the machine away in 1 h: spot interruption [end_announced]
            i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
            i2: running its provider will take the machine away in 1 h: spot interruption [end_announced]
            new4: queued waiting: the maximum is reached until other nodes are terminated [held_room]
        "#]],
    );
}

#[test]
fn what_nothing_needs_goes_at_once() {
    check(
        "
        pool a CPU=4
        inst i1 a running idle=5 ends=86400
        ",
        expect![[r#"
            i1: running -> drain_requested for reclaimed [removed_reclaimed]
            warning: record i1: its provider will take the machine away in 24 h: spot interruption [end_announced]
        "#]],
    );
}

#[test]
fn while_nothing_else_can_be_had_the_node_works_on() {
    check(
        "
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=3600
        memory refusal=a:-5:1 announced=i1:-60
        ",
        expect![[r#"
            warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
            pool a: backs off for 25 s
            i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
        "#]],
    );
}

#[test]
fn the_whole_life_of_a_replacement() {
    rounds(
        "
        pool a CPU=4 min=1
        inst i1 a running idle=5 ends=3600
        ",
        6,
        expect![[r#"
            round 1
              new2: new queued in a [launch_min]
              new2: queued -> requested [launch_turn]
              warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
              i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
            round 2
              new2: requested -> allocated [machine_appeared]
              i1: running its provider will take the machine away in 3595 s: spot interruption [end_announced]
            round 3
              new2: allocated -> running [node_joined]
              i1: running -> drain_requested for reclaimed [removed_reclaimed]
            round 4
              i1: drain_requested -> draining for reclaimed [node_draining]
              new2: running stays, idle for less than the idle timeout
            round 5
              i1: draining -> drained for reclaimed [node_drained]
              i1: drained -> terminating for reclaimed [machine_left_over]
              new2: running stays, idle for less than the idle timeout
            round 6
              i1: terminating -> terminated for reclaimed [removed_reclaimed]
              new2: running stays, idle for less than the idle timeout
        "#]],
    );
}

#[test]
fn rays_exact_decisions_know_of_no_announced_end() {
    check(
        "
        policy ray-exact
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=120
        ",
        expect![[r#"
            i1: running stays, in use
        "#]],
    );
}

#[test]
fn a_polars_worker_stays_until_the_scheduler_lets_it_go() {
    let world = "
        policy target
        pool a
        inst i1 a running ends=600
        inst i2 a running age=50
        memory announced=i1:-60
        ";
    check(
        &format!("{world}\nwish 2 at=-90"),
        expect![[r#"
        new3: new queued in a [launch_target]
        new3: queued -> requested [launch_turn]
        warning: record i1: its provider will take the machine away in 10 min: spot interruption [end_announced]
        i1: running its provider will take the machine away in 10 min: spot interruption [end_announced]
        i2: running stays, counts toward the target
    "#]],
    );
    check(
        &format!("{world}\ninst i3 a running age=20\nwish 2 keep=i1 at=-5"),
        expect![[r#"
        warning: record i1: its provider will take the machine away in 10 min: spot interruption [end_announced]
        i1: running its provider will take the machine away in 10 min: spot interruption [end_announced]
        i2: running stays, counts toward the target
        i3: running stays, counts toward the target
    "#]],
    );
    check(
        &format!("{world}\ninst i3 a running age=20\nwish 2 at=-90"),
        expect![[r#"
        warning: record i1: its provider will take the machine away in 10 min: spot interruption [end_announced]
        i1: running its provider will take the machine away in 10 min: spot interruption [end_announced]
        i2: running stays, counts toward the target
        i3: running stays, counts toward the target
    "#]],
    );
    check(
        &format!("{world}\ninst i3 a running age=20\nwish 2 keep=i2 at=-5"),
        expect![[r#"
        i1: running -> terminating for reclaimed [removed_reclaimed]
        warning: record i1: its provider will take the machine away in 10 min: spot interruption [end_announced]
        i2: running stays, the scheduler asked to keep it
        i3: running stays, counts toward the target
    "#]],
    );
}

#[test]
fn a_polars_worker_goes_at_the_end_whoever_wants_to_keep_it() {
    check(
        "
        policy target
        pool a
        inst i1 a running ends=0
        memory announced=i1:-120
        wish 1 keep=i1
        ",
        expect![[r#"
            new2: new queued in a [launch_target]
            new2: queued -> requested [launch_turn]
            i1: running -> terminating for reclaimed [removed_reclaimed]
            warning: record i1: its machine may be taken away at any time: spot interruption [end_announced]
        "#]],
    );
}

#[test]
fn pods_of_a_kubernetes_node_get_a_place_before_it_is_drained() {
    let world = "
        policy kubernetes
        pool a cpu=4 pods=110
        inst i1 a running ends=3600
        pod web-1 cpu=3 on=n-i1
        ";
    check(
        world,
        expect![[r#"
        new2: new queued in a [launch_demand]
        new2: queued -> requested [launch_turn]
        warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
        i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
    "#]],
    );
    check(
        &format!("{world}\ninst i2 a running age=50\nmemory announced=i1:-90"),
        expect![[r#"
        i1: running -> drain_requested for reclaimed [removed_reclaimed]
        warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
    "#]],
    );
    check(
        &world.replace("3600", "120"),
        expect![[r#"
            new2: new queued in a [launch_demand]
            new2: queued -> requested [launch_turn]
            warning: record i1: its provider will take the machine away in 2 min: spot interruption [end_announced]
            i1: running its provider will take the machine away in 2 min: spot interruption [end_announced]
        "#]],
    );
    check(
        &world.replace("pods=110", "pods=110 min=1").replace("pod web-1 cpu=3 on=n-i1", ""),
        expect![[r#"
        new2: new queued in a [launch_min]
        new2: queued -> requested [launch_turn]
        warning: record i1: its provider will take the machine away in 1 h: spot interruption [end_announced]
        i1: running its provider will take the machine away in 1 h: spot interruption [end_announced]
    "#]],
    );
}

/// The drain evicts nobody there, and each task that starts before it would be lost.
#[test]
fn a_node_with_only_ray_workers_is_drained_at_the_notice() {
    let world = "
        policy kubernetes
        pool a cpu=4 pods=110
        inst i1 a running ends=120
        pod worker-1 cpu=3 on=n-i1 busy_worker
        ";
    check(
        world,
        expect![[r#"
        new2: new queued in a [launch_demand]
        new2: queued -> requested [launch_turn]
        i1: running -> drain_requested for reclaimed [removed_reclaimed]
        warning: record i1: its provider will take the machine away in 2 min: spot interruption [end_announced]
    "#]],
    );
}

#[test]
fn a_grace_period_above_the_timeout_of_drains_is_kept() {
    use crate::scenario::{changed, cluster};
    use ostler_lifecycle::Event;
    use ostler_model::Millis;

    let world = "
        policy kubernetes
        pool a cpu=4 pods=110 max=1
        inst i1 a running ends=1210
        pod db-0 cpu=3 on=n-i1
        ";
    let plan = changed(world, |snapshot| cluster(snapshot).pods[0].eviction.grace = Millis::secs(1200));
    let deadline = plan.steps.iter().find_map(|step| match step.event {
        Some(Event::DrainRequested { deadline, .. }) => deadline,
        _ => None,
    });
    assert_eq!(deadline, Some(plan.report.at + Millis::secs(1210)), "{:?}", plan.steps);
}

#[test]
fn a_request_waits_for_actors_and_bundles_but_a_notice_does_not() {
    let world = "
        pool a CPU=4
        inst i1 a running free:CPU=1 ends=120
        ";
    for (is_request, is_stateful, goes) in [(true, true, false), (true, false, true), (false, true, true)] {
        let plan = crate::scenario::changed(world, |snapshot| {
            let machines =
                snapshot.listings.values_mut().flat_map(|listing| listing.result.iter_mut().flatten());
            machines
                .filter_map(|machine| machine.notice.as_mut())
                .for_each(|notice| notice.is_request = is_request);

            let state = snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("a state");
            std::sync::Arc::make_mut(&mut state.nodes)
                .iter_mut()
                .for_each(|node| node.is_stateful = is_stateful);
        });
        let is_drained = plan.steps.iter().any(|step| step.reason.code() == "removed_reclaimed");
        assert_eq!((is_drained, plan.steps.is_empty()), (goes, !goes), "{plan:?}");
    }
}
