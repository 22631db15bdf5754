//! Tests of scale-down in clusters with headroom, which kube-scheduler does not see.

use super::apply::{apply, text};
use super::fixture::World;
use ostler_scaling::kubernetes::decide;
use ostler_scaling::kubernetes::types::CloseReason;

/// The pod of `old` fits on `busy`, but the scheduler prefers `spare`.
fn beside_a_spare(old: &str, close: bool) -> World {
    let mut world = World::of(&format!(
        "pool small cpu=4 mem=16 price=1
         pool dear cpu=4 mem=16 price=9
         node old {old}
         node busy small held
         node spare small
         pods 1 a cpu=1 mem=1 on=old
         pods 1 b cpu=2 mem=1 on=busy
         headroom 1 pool=small cpu=4 mem=1"
    ));
    world.policy.close = close;
    world
}

fn assert_decides(world: &World, line: &str) {
    let decided = text(world, &decide(&world.problem()));
    assert!(decided.contains(line), "{decided}");
}

#[test]
fn a_spare_node_is_closed_only_while_pods_move() {
    let world = beside_a_spare("small", true);
    let decision = decide(&world.problem());
    let closed: Vec<_> =
        decision.closed.iter().map(|&(one, why)| (&*world.machines[one].name, why)).collect();
    assert_decides(&world, "remove old");
    assert_eq!(closed, [("spare", CloseReason::Spare { rank: 3 })]);

    let next = decide(&apply(&world, &decision).problem());
    assert_eq!((next.launches, next.closed), (vec![], vec![]));
}

#[test]
fn a_node_stays_if_its_pods_would_take_headroom_that_costs_as_much() {
    assert_decides(&beside_a_spare("small", false), "keep old: headroom");
}

#[test]
fn a_node_is_removed_if_that_pays_for_new_headroom() {
    assert_decides(&beside_a_spare("dear", false), "remove old");
}

#[test]
fn headroom_on_other_nodes_does_not_keep_an_outdated_one() {
    assert_decides(&beside_a_spare("small outdated", false), "remove old as outdated");
}

#[test]
fn a_shape_that_fits_nowhere_does_not_spoil_the_order_of_the_others() {
    let world = World::of(
        "pool small cpu=4 mem=16
         node n1 small held
         node n2 small held
         pods 1 a cpu=1 mem=14 on=n1
         pods 1 b cpu=2 mem=1 on=n2
         headroom 1 cpu=2 mem=1
         headroom 1 cpu=3 mem=1
         headroom 1 cpu=9 mem=1",
    );
    assert_eq!(decide(&world.problem()).launches, []);
}
