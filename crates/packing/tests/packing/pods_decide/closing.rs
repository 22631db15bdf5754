//! Nodes that should get no more pods, and consolidation that has not paid.

use super::apply::text;
use super::world::World;
use ostler_packing::pods::decide;
use ostler_packing::pods::problem::Problem;

/// The name and the number of taints of each closed node.
fn closed(world: &World) -> Vec<(&str, usize)> {
    let closed = decide(&world.problem()).closed.into_iter();
    closed.map(|(machine, why)| (&*world.machines[machine].name, why.taints().len())).collect()
}

const JOBS: &str = "policy unneeded=600
     pool small cpu=2 mem=8 price=1
     pool large cpu=20 mem=80 price=10
     node full large
     node half large
     node lonely large
     node protected large held
     node empty small
     node old small outdated
     pods 9 a cpu=2 mem=1 on=full job
     pods 5 b cpu=2 mem=1 on=half job
     pods 1 c cpu=2 mem=1 on=lonely unsafe
     pods 1 d cpu=2 mem=1 on=protected job
     pods 1 e cpu=2 mem=1 on=old job";

#[test]
fn nodes_that_should_go_are_closed_and_the_most_overpriced_most_firmly() {
    assert_eq!(closed(&World::of(JOBS)), [("half", 1), ("lonely", 3), ("empty", 1), ("old", 1)]);
}

#[test]
fn a_setting_turns_closing_off() {
    let mut world = World::of(JOBS);
    world.policy.close = false;
    assert_eq!(closed(&world), []);
}

#[test]
fn without_prices_no_node_is_overpriced() {
    let world = World::of(&JOBS.replace("price=10", "price=0").replace("price=1\n", "price=0\n"));
    assert_eq!(closed(&world), [("empty", 1), ("old", 1)]);
}

#[test]
fn after_a_consolidation_that_saved_nothing_only_empty_nodes_go() {
    let world = World::of(
        "pool n cpu=4 mem=16
         node n1 n
         node n2 n
         node n3 n
         pods 1 a cpu=1 mem=1 on=n1
         pods 2 b cpu=1 mem=1 on=n2",
    );
    let decision = decide(&Problem { stalled: true, ..world.problem() });
    assert_eq!(text(&world, &decision), "remove n3 as idle\nkeep n1: bounced\nkeep n2: used percent 50\n");
}

#[test]
fn a_growing_cluster_gets_a_larger_node_unless_its_pods_cannot_be_moved() {
    let launched = |growth: u64, kind: &str| {
        let mut cluster =
            "pool small cpu=1.8 mem=8 price=0.1\npool large cpu=7.8 mem=32 price=0.4\n".to_owned();
        (0..10)
            .for_each(|n| cluster += &format!("node n{n} large\npods 13 web cpu=0.6 mem=1 on=n{n} {kind}\n"));
        let world = World::of(&format!("{cluster}pods 1 web cpu=0.6 mem=1 {kind}"));
        let decision = decide(&Problem { growth: ostler_model::Price(growth), ..world.problem() });
        world.pools[decision.launches[0].pool].id.to_string()
    };
    assert_eq!(
        [launched(0, ""), launched(800_000, ""), launched(800_000, "job")],
        ["small", "large", "small"]
    );
}
