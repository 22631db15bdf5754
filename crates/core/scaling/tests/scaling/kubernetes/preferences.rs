//! Preferred node affinity and soft topology spread.

use super::check;
use expect_test::expect;

#[test]
fn the_preferred_pool_grows_up_to_its_maximum() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b max=3
         pods 4 web cpu=3 prefer=b",
        &expect![[r#"
            launch a x1 for demand
            launch b x3 for demand
            1 pods to new a 0
            1 pods to new b 0
            1 pods to new b 1
            1 pods to new b 2
        "#]],
    );
}

#[test]
fn pods_with_constraints_get_their_preferred_pool_too() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b
         pods 2 web cpu=1 port=80 prefer=b",
        &expect![[r#"
            launch b x2 for demand
            1 pods to new b 0
            1 pods to new b 1
        "#]],
    );
}

#[test]
fn no_preference_buys_a_dearer_or_another_node() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b price=1.01
         pods 3 web cpu=1 prefer=b soft=zone:1",
        &expect![[r#"
            launch a x1 for demand
            3 pods to new a 0
        "#]],
    );
}

#[test]
fn a_new_node_goes_to_the_zone_with_fewer_replicas() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b
         node a1 a
         node b1 b
         pods 1 web cpu=3 soft=zone:1 on=a1
         pods 1 db cpu=3 on=b1
         pods 1 web cpu=3 soft=zone:1",
        &expect![[r#"
            launch b x1 for demand
            keep a1: no_place pod web-00000,why full
            keep b1: no_place pod db-00001,why full
            1 pods to new b 0
        "#]],
    );
}

#[test]
fn of_equal_nodes_the_preferred_one_stays() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool b cpu=4 mem=16 zone=b
         node a1 a
         node b1 b
         pods 1 web cpu=0.5 prefer=a on=a1
         pods 1 web cpu=0.5 prefer=a on=b1",
        &expect![[r#"
            remove b1 as underused
            keep a1: takes_pods
        "#]],
    );
}

#[test]
fn three_replicas_do_not_end_up_on_one_node() {
    check(
        "pool a cpu=4 mem=16 zone=a
         node n1 a
         node n2 a
         node n3 a
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2
         pods 1 web cpu=0.5 soft=host:1 on=n3",
        &expect![[r#"
            remove n1 as underused
            keep n2: spread pod web-00001
            keep n3: takes_pods
        "#]],
    );
}

#[test]
fn the_second_node_says_why_it_stays() {
    check(
        "pool a cpu=4 mem=16 zone=a
         node n1 a
         node n2 a
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2",
        &expect![[r#"
            keep n1: spread pod web-00000
            keep n2: spread pod web-00001
        "#]],
    );
}

#[test]
fn a_replica_moves_to_a_node_that_stays_anyway() {
    check(
        "pool a cpu=4 mem=16 zone=a
         node n1 a
         node n2 a
         node n3 a held
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2",
        &expect![[r#"
            remove n1 as underused
            keep n2: spread pod web-00001
            keep n3: held
        "#]],
    );
}

#[test]
fn a_large_node_is_not_kept_for_one_replica() {
    check(
        "pool a cpu=4 mem=16 zone=a
         pool large cpu=64 mem=256 price=16
         node n1 a held
         node n2 large
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2",
        &expect![[r#"
            replace n2 by a x1
            keep n1: held
            keep n2: replacement_coming, unneeded
        "#]],
    );
}

#[test]
fn a_soft_spread_holds_no_outdated_node() {
    check(
        "pool a cpu=4 mem=16 zone=a
         node n1 a
         node n2 a outdated
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2",
        &expect![[r#"
            remove n2 as outdated
            keep n1: takes_pods
        "#]],
    );
}

#[test]
fn a_soft_spread_holds_no_node_above_the_maximum() {
    check(
        "pool a cpu=4 mem=16 max=1
         node n1 a
         node n2 a
         pods 1 web cpu=0.5 soft=host:1 on=n1
         pods 1 web cpu=0.5 soft=host:1 on=n2",
        &expect![[r#"
            remove n1 as max_per_pool
            keep n2: takes_pods
        "#]],
    );
}
