//! Tests of ProvisioningRequests.

use super::check;
use expect_test::expect;
use ostler_model::{LimitKind, OfferingIx};
use ostler_scaling::kubernetes::decide;
use ostler_scaling::limits::WeightedLimit;

#[test]
fn a_request_gets_all_of_its_nodes_or_none() {
    check(
        "pool a cpu=4 mem=16 max=3
         request scale_up count=4 cpu=3
         request scale_up count=2 cpu=3",
        &expect![[r#"
            launch a x2 for headroom
            request: impossible
            request: launching
        "#]],
    );
}

/// Each pool has room for the request on its own, but the limit is for both.
#[test]
fn a_request_above_a_spending_limit_gets_no_node() {
    let world = super::fixture::World::of(
        "pool a cpu=4 mem=16 max=2
         pool b cpu=4 mem=16 max=2
         request scale_up count=4 cpu=3",
    );
    let launched = |left: i128| {
        let mut problem = world.problem();
        problem.weighted_limits = vec![WeightedLimit {
            limit: LimitKind::PerHour,
            remaining: left,
            first_offering: OfferingIx(0),
            per_machine: [1, 1].into(),
        }];
        decide(&problem).launches.iter().map(|launch| launch.count).sum::<u64>()
    };
    assert_eq!((launched(3), launched(4)), (0, 4));
}

#[test]
fn only_a_request_that_an_empty_cluster_could_not_hold_is_impossible() {
    check(
        "pool a cpu=4 mem=16 max=2
         request scale_up count=1 cpu=5
         request scale_up count=2 cpu=3
         request scale_up count=2 cpu=3",
        &expect![[r#"
            launch a x2 for headroom
            request: impossible
            request: launching
            request: no_capacity
        "#]],
    );
}

#[test]
fn a_request_is_not_provisioned_before_its_last_node_is_up() {
    check(
        "pool a cpu=4 mem=16 max=3
         node n1 a
         node n2 a coming
         request scale_up count=2 cpu=3",
        &expect![[r#"
            keep n1: headroom
            keep n2: coming
            request: launching
        "#]],
    );
}

#[test]
fn room_is_promised_once_and_a_check_launches_nothing() {
    check(
        "pool a cpu=4 mem=16 max=3
         node n1 a
         request check_capacity count=1 cpu=3
         request check_capacity count=1 cpu=3",
        &expect![[r#"
            keep n1: headroom
            request: provisioned
            request: no_capacity
        "#]],
    );
}

#[test]
fn a_booking_keeps_its_node_until_it_expires() {
    check(
        "pool a cpu=4 mem=16 max=3
         node n1 a
         node n2 a
         request booked count=1 cpu=3
         request expired count=1 cpu=3",
        &expect![[r#"
            remove n1 as idle
            keep n2: headroom
            request: provisioned
            request: expired
        "#]],
    );
}
