//! Tests of scale-down: an unneeded node is removed once its pods fit on other nodes.

use super::check;
use expect_test::expect;

#[test]
fn a_node_goes_only_strictly_under_the_threshold() {
    check(
        "policy no-consolidation
         pool small cpu=4 mem=16
         node n1 small
         node n2 small
         node n3 small
         pods 2 a cpu=1 mem=1 on=n1
         pods 1 b cpu=1.9 mem=1 on=n2
         pods 3 c cpu=0.7 mem=1 on=n3",
        &expect![[r#"
            remove n2 as underused
            keep n1: used percent 50
            keep n3: used percent 53
        "#]],
    );
}

#[test]
fn a_pod_does_not_fit_into_fragments() {
    check(
        "policy no-consolidation
         pool small cpu=4 mem=16
         node n1 small
         node n2 small
         node n3 small
         pods 1 a cpu=1.5 mem=1 on=n1
         pods 1 b cpu=3 mem=1 on=n2
         pods 1 c cpu=3 mem=1 on=n3",
        &expect![[r#"
            keep n1: no_place pod a-00000,why full
            keep n2: used percent 75
            keep n3: used percent 75
        "#]],
    );
}

#[test]
fn daemons_do_not_make_a_node_used() {
    check(
        "policy no-consolidation
         pool small cpu=4 mem=16
         node n1 small
         node n2 small
         daemon ds cpu=1.5 mem=1
         pods 1 ds cpu=1.5 mem=1 on=n1 of-node
         pods 1 ds cpu=1.5 mem=1 on=n2 of-node
         pods 1 a cpu=1 mem=1 on=n1
         pods 1 b cpu=1.3 mem=1 on=n2",
        &expect![[r#"
            remove n1 as underused
            keep n2: used percent 52
        "#]],
    );
}

#[test]
fn pods_that_may_not_move_keep_their_nodes() {
    check(
        "pool small cpu=4 mem=16
         node n1 small
         node n2 small
         node n3 small
         node n4 small
         node n5 small
         node n6 small
         node n7 small
         pods 1 bare cpu=0.1 mem=0.1 on=n1 bare
         pods 1 local cpu=0.1 mem=0.1 on=n2 local
         pods 1 job cpu=0.1 mem=0.1 on=n3 job
         pods 1 unsafe cpu=0.1 mem=0.1 on=n4 unsafe
         pods 1 guarded cpu=0.1 mem=0.1 on=n5
         budget guarded allowed=0
         pods 1 covered cpu=0.1 mem=0.1 on=n6
         budget covered allowed=1
         pods 1 twice cpu=0.1 mem=0.1 on=n7
         budget twice allowed=1
         budget twice allowed=2",
        &expect![[r#"
            remove n6 as underused
            keep n1: blocked pod bare-00000,by uncontrolled, unneeded
            keep n2: blocked pod local-00001,by local_storage, unneeded
            keep n3: blocked pod job-00002,by must_complete, unneeded
            keep n4: blocked pod unsafe-00003,by not_safe, unneeded
            keep n5: blocked pod guarded-00004,by budget, unneeded
            keep n7: blocked pod twice-00006,by budgets
        "#]],
    );
}

#[test]
fn time_annotations_and_failures_keep_a_node() {
    check(
        "policy unneeded=600
         pool small cpu=4 mem=16
         node n1 small unneeded=599
         node n2 small unneeded=600
         node n3 small held
         node n4 small failed
         node n5 small notready=1199",
        &expect![[r#"
            remove n2 as idle
            keep n1: not_long_enough, unneeded
            keep n3: held
            keep n4: drain_failed
            keep n5: not_long_enough, unneeded
        "#]],
    );
    check(
        "pool small cpu=4 mem=16
         node n1 small notready=1200",
        &expect![[r#"
            remove n1 as unready
        "#]],
    );
}

/// More than one, and more than a fifth of all.
#[test]
fn unready_nodes_stay_if_there_are_too_many() {
    check(
        "pool small cpu=4 mem=16
         node n1 small notready=1200
         node n2 small notready=1200
         node n3 small
         pods 4 web cpu=1 mem=1 on=n3",
        &expect![[r#"
            keep n1: too_many_unready
            keep n2: too_many_unready
            keep n3: no_place pod web-00000,why alone
        "#]],
    );
}

#[test]
fn a_pool_keeps_its_minimum() {
    check(
        "pool small cpu=4 mem=16 min=2
         node n1 small
         node n2 small
         node n3 small",
        &expect![[r#"
            remove n1 as idle
            keep n2: min
            keep n3: min
        "#]],
    );
}

#[test]
fn nothing_is_removed_while_a_pending_pod_could_run() {
    check(
        "pool small cpu=4 mem=16
         node n1 small
         node n2 small
         pods 1 run cpu=1 mem=1 on=n1
         pods 1 web cpu=3 mem=1",
        &expect![[r#"
            keep n1: needed_by_pending
            keep n2: pending_pod pod web-00001, unneeded
            1 pods to n1
        "#]],
    );
}

/// It fits on `n1` only, and the scheduler has had time enough for the second one.
#[test]
fn a_waiting_pod_keeps_only_nodes_that_it_could_use() {
    check(
        "pool small cpu=4 mem=16
         pool large cpu=8 mem=16
         node n1 large
         node n2 small
         pods 1 web cpu=6 mem=1
         pods 1 old cpu=1 mem=1 age=1000",
        &expect![[r#"
            remove n2 as idle
            keep n1: needed_by_pending
            1 pods to n1
            1 pods to n2
        "#]],
    );
}

#[test]
fn pods_that_fit_nowhere_do_not_stop_removals() {
    check(
        "pool small cpu=4 mem=16
         node n1 small
         pods 5 huge cpu=100 mem=1",
        &expect![[r#"
            remove n1 as idle
            no place for 5 of huge
              small: too_large resource cpu,asked 100,has 4
        "#]],
    );
}

#[test]
fn in_strict_mode_every_pending_pod_stops_removals() {
    check(
        "policy strict
         pool small cpu=4 mem=16
         node n1 small
         pods 5 huge cpu=100 mem=1",
        &expect![[r#"
            keep n1: pending_pod pod huge-00000, unneeded
            no place for 5 of huge
              small: too_large resource cpu,asked 100,has 4
        "#]],
    );
}

#[test]
fn nothing_is_removed_right_after_a_node_was_added() {
    check(
        "policy quiet=10
         pool small cpu=4 mem=16
         node n1 small",
        &expect![[r#"
            keep n1: quiet, unneeded
        "#]],
    );
}

#[test]
fn drains_have_a_budget_for_each_zone() {
    check(
        "policy drains=1 per=zone for=underused
         pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b
         node a1 a
         node a2 a
         node a3 a
         node b1 b
         node b2 b
         node keep b
         pods 1 x cpu=0.5 mem=1 on=a1
         pods 1 v cpu=0.5 mem=1 on=a2
         pods 1 w cpu=0.5 mem=1 on=b1
         pods 4 y cpu=0.6 mem=1 on=keep",
        &expect![[r#"
            remove a3 as idle
            remove b2 as idle
            remove a1 as underused
            remove b1 as underused
            keep a2: drain_budget, unneeded
            keep keep: takes_pods
        "#]],
    );
}

#[test]
fn a_budget_may_be_for_some_reasons_only() {
    check(
        "policy drains=0 for=outdated,unready
         pool small cpu=4 mem=16
         node n1 small outdated
         node n2 small
         node n3 small
         pods 1 x cpu=3 mem=1 on=n3",
        &expect![[r#"
            remove n2 as idle
            keep n1: drain_budget, unneeded
            keep n3: no_place pod x-00000,why alone
        "#]],
    );
}

#[test]
fn room_that_is_kept_free_stays() {
    check(
        "pool small cpu=4 mem=16
         node n1 small
         node n2 small
         pods 1 x cpu=1 mem=1 on=n1
         headroom 2 cpu=3 mem=1",
        &expect![[r#"
            keep n1: headroom
            keep n2: headroom
        "#]],
    );
}

#[test]
fn room_on_a_node_is_promised_once() {
    check(
        "pool small cpu=4 mem=16
         node n1 small
         node n2 small
         node n3 small
         pods 1 a cpu=1.5 mem=1 on=n1
         pods 1 b cpu=1.5 mem=1 on=n2
         pods 1 c cpu=2 mem=1 on=n3",
        &expect![[r#"
            remove n1 as underused
            keep n2: no_place pod b-00001,why full
            keep n3: takes_pods
        "#]],
    );
}

#[test]
fn a_drain_is_cancelled_if_the_pods_no_longer_fit_elsewhere() {
    check(
        "pool small cpu=4 mem=16 max=2
         node n1 small leaving=underused
         node n2 small
         pods 1 a cpu=1 mem=1 on=n1
         pods 4 b cpu=1 mem=1 on=n2",
        &expect![[r#"
            n1 is to stay
            keep n1: needed_by_pending
            keep n2: no_place pod b-00004,why taken_by_others
        "#]],
    );
}

#[test]
fn a_drain_is_cancelled_if_the_node_is_needed() {
    check(
        "pool small cpu=4 mem=16
         node n1 small leaving=idle
         pods 1 web cpu=1 mem=1",
        &expect![[r#"
            n1 is to stay
            keep n1: needed_by_pending
            1 pods to n1
        "#]],
    );
}

#[test]
fn machines_on_their_way_that_nothing_needs_are_withdrawn() {
    check(
        "pool small cpu=4 mem=16 min=1
         node n1 small coming
         node n2 small coming
         node n3 small",
        &expect![[r#"
            remove n1 as pending_idle
            remove n2 as pending_idle
            keep n3: min
        "#]],
    );
}

#[test]
fn nodes_above_the_maximum_go_once_their_pods_fit_elsewhere() {
    check(
        "policy unneeded=600
         pool small cpu=4 mem=16 max=1
         node n1 small
         node n2 small
         pods 2 a cpu=1 mem=1 on=n1
         pods 1 b cpu=1 mem=1 on=n2",
        &expect![[r#"
            remove n2 as max_per_pool
            keep n1: takes_pods
        "#]],
    );
}

#[test]
fn outdated_machines_are_replaced_before_they_go() {
    check(
        "pool small cpu=4 mem=16
         node n1 small outdated
         node n2 small
         pods 3 a cpu=1 mem=1 on=n1
         pods 3 b cpu=1 mem=1 on=n2",
        &expect![[r#"
            replace n1 by small x1
            keep n1: replacement_coming, unneeded
            keep n2: no_place pod b-00003,why short_lived
        "#]],
    );
}

#[test]
fn nothing_is_removed_with_scale_down_disabled() {
    check(
        "policy keep-all
         pool small cpu=4 mem=16
         node n1 small",
        &expect![[r#"
            keep n1: off
        "#]],
    );
}

/// A bound that pools share is kept like one of their own.
#[test]
fn nodes_above_a_shared_maximum_go_once_their_pods_fit_elsewhere() {
    check(
        "policy unneeded=600
         pool a cpu=4 mem=16 group=g groupmax=2
         pool b cpu=4 mem=16 group=g groupmax=2 min=1
         node a1 a
         node a2 a
         node b1 b
         pods 1 x cpu=1 mem=1 on=a1",
        &expect![[r#"
            remove a2 as max_per_pool
            keep a1: not_long_enough, unneeded
            keep b1: min
        "#]],
    );
}

/// Minimums that together are more than there may be cannot all be kept.
#[test]
fn the_total_maximum_wins_over_the_minimums() {
    check(
        "policy max=2
         pool a cpu=4 mem=16 min=2
         pool b cpu=4 mem=16 min=1
         node a1 a
         node a2 a
         node b1 b
         pods 1 x cpu=1 mem=1 on=a1
         pods 1 x cpu=1 mem=1 on=b1",
        &expect![[r#"
            remove a2 as max_total
            keep a1: min
            keep b1: min
        "#]],
    );
}

/// A node that has not been ready for too long does not count for the minimum: it is made up for, and may go.
#[test]
fn lost_nodes_do_not_count_toward_the_minimum() {
    check(
        "pool n cpu=4 mem=16 min=2 max=4
         node n1 n
         node n2 n notready=1200",
        &expect![[r#"
            launch n x1 for min
            remove n2 as unready
            keep n1: min
        "#]],
    );
    check(
        "pool n cpu=4 mem=16 min=2 max=2
         node n1 n
         node n2 n notready=1199",
        &expect![[r#"
            keep n1: min
            keep n2: min
        "#]],
    );
}

/// The clock of a node runs on while a job ends there.
#[test]
fn a_job_keeps_its_node_while_the_timer_runs() {
    check(
        "policy unneeded=600
         pool n cpu=4 mem=16
         node n1 n unneeded=700
         node n2 n
         pods 1 job cpu=1 mem=1 on=n1 job
         pods 1 web cpu=1 mem=1 on=n1
         pods 2 web cpu=1 mem=1 on=n2",
        &expect![[r#"
            keep n1: blocked pod job-00000,by must_complete, unneeded
            keep n2: takes_pods
        "#]],
    );
}

/// One that could be emptied only once it is gone, while a budget lets its pods go one after the other, would never be.
#[test]
fn a_node_is_not_drained_if_its_pods_fit_only_after_it_is_gone() {
    let text = "pool n cpu=4 mem=16
         node n1 n
         node n2 n
         node n3 n
         pods 2 web cpu=1 mem=1 spread=host:1 on=n1
         pods 2 web cpu=1 mem=1 spread=host:1 on=n2
         pods 2 web cpu=1 mem=1 spread=host:1 on=n3
         budget web allowed=1";
    check(
        text,
        &expect![[r#"
            keep n1: no_place pod web-00000,why spread
            keep n2: no_place pod web-00002,why spread
            keep n3: no_place pod web-00004,why spread
        "#]],
    );
    check(
        &text.replace("allowed=1", "allowed=2"),
        &expect![[r#"
            remove n1 as consolidated
            keep n2: takes_pods
            keep n3: takes_pods
        "#]],
    );
}

/// What may be lost keeps no node: it counts as no use, and needs no other place.
#[test]
fn expendable_pods_keep_no_node() {
    check(
        "pool n cpu=4 mem=16
         node n1 n
         node n2 n
         node n3 n
         pods 2 spare cpu=2 mem=1 priority=-100 on=n1
         pods 2 placeholder cpu=2 mem=1 priority=-10 on=n2
         pods 1 guarded cpu=2 mem=1 priority=-100 on=n3
         budget guarded allowed=0",
        &expect![[r#"
            remove n1 as underused
            keep n2: no_place pod placeholder-00003,why taken_by_others
            keep n3: blocked pod guarded-00004,by budget, unneeded
        "#]],
    );
}

/// The pods of `n2` fit on `n1`. Three pending pods are no backlog for three nodes, but four are.
#[test]
fn no_pod_is_evicted_while_the_scheduler_is_behind() {
    let with = |pending: u32| {
        format!(
            "pool small cpu=4 mem=16
             pool batch cpu=8 mem=16
             node n1 small
             node n2 small
             node n3 batch
             pods 2 api cpu=1 mem=1 on=n1 select.pool=small
             pods 1 web cpu=1 mem=1 on=n2 select.pool=small
             pods {pending} job cpu=1 mem=1 select.pool=batch"
        )
    };
    check(
        &with(3),
        &expect![[r#"
            remove n2 as underused
            keep n1: takes_pods
            keep n3: needed_by_pending
            3 pods to n3
        "#]],
    );
    check(
        &with(4),
        &expect![[r#"
            keep n1: takes_pods
            keep n2: awaits_turn cause underused, unneeded
            keep n3: needed_by_pending
            4 pods to n3
        "#]],
    );
}
