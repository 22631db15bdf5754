//! Tests of closed nodes, which are tainted so that they get no more pods, and of consolidation that has not paid off.

use super::apply::text;
use super::fixture::World;
use ostler_scaling::kubernetes::decide;
use ostler_scaling::kubernetes::types::ScalingInput;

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
     node empty small unneeded=500
     node just-emptied small unneeded=100
     node old small outdated
     pods 9 a cpu=2 mem=1 on=full job
     pods 5 b cpu=2 mem=1 on=half job
     pods 1 c cpu=2 mem=1 on=lonely unsafe
     pods 1 d cpu=2 mem=1 on=protected job
     pods 1 e cpu=2 mem=1 on=old job";

#[test]
fn overpriced_and_outdated_nodes_are_closed() {
    assert_eq!(closed(&World::of(JOBS)), [("half", 1), ("lonely", 1), ("old", 3)]);
}

#[test]
fn an_unneeded_node_is_closed_once_its_wait_is_over() {
    let after = |seconds: u32| {
        World::of(&format!(
            "policy unneeded=600
             pool small cpu=2 mem=8 price=1
             node other small held
             node busy small unneeded={seconds}
             pods 1 a cpu=2 mem=1 on=busy job"
        ))
    };
    assert_eq!(closed(&after(599)), []);
    assert_eq!(closed(&after(600)), [("busy", 3)]);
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
    assert_eq!(closed(&world), [("old", 3)]);
}

#[test]
fn pods_that_were_moved_in_vain_keep_only_their_own_node() {
    let world = World::of(
        "pool n cpu=4 mem=16
         node n1 n
         node n2 n
         node n3 n
         pods 1 a cpu=1 mem=1 on=n1
         pods 2 b cpu=1 mem=1 on=n2",
    );
    let mut problem = world.problem();
    problem.machines[0].in_move_backoff = true;
    let decision = decide(&problem);
    assert_eq!(text(&world, &decision), "remove n3 as idle\nremove n2 as consolidated\nkeep n1: bounced\n");
}

/// Ten full nodes with a mix of two apps, and one more pod that the cheapest machine would fit exactly.
fn mixed(kind: &str) -> World {
    let mut cluster = "pool lean cpu=1.8 mem=2 price=0.08
        pool small cpu=1.8 mem=8 price=0.1
        pool large cpu=7.8 mem=32 price=0.4\n"
        .to_owned();
    for n in 0..10 {
        cluster += &format!("node n{n} large\npods 7 web cpu=0.6 mem=1 on=n{n} {kind}\n");
        cluster += &format!("pods 6 cache cpu=0.6 mem=4 on=n{n} {kind}\n");
    }
    World::of(&format!("{cluster}pods 1 web cpu=0.6 mem=1 {kind}"))
}

#[test]
fn a_new_node_suits_the_mix_of_the_cluster_unless_its_pods_are_jobs() {
    let launched = |world: World| {
        let decision = decide(&ScalingInput { is_growing: true, ..world.problem() });
        world.offerings[decision.launches[0].offering].id.to_string()
    };
    assert_eq!([launched(mixed("")), launched(mixed("job"))], ["large", "lean"]);
}

#[test]
fn the_emptiest_nodes_of_a_mix_are_closed_in_order() {
    let mut world = mixed("");
    world.cluster.pods.retain(|pod| pod.node.is_some());
    let on_n4 = world.cluster.pods.iter().position(|pod| pod.node == Some("n4".into())).expect("it has pods");
    world.cluster.pods.drain(on_n4..on_n4 + 2);
    assert_eq!(closed(&world), [("n0", 2), ("n1", 1), ("n4", 3)]);
}

#[test]
fn a_pinned_node_does_not_claim_the_room_of_one_that_can_be_removed() {
    let world = World::of(
        "pool n cpu=4 mem=16
         node pinned n unneeded=60
         node free n
         pods 1 a cpu=1 mem=1 on=pinned unsafe
         pods 1 b cpu=1 mem=1 on=free",
    );
    let said = text(&world, &decide(&world.problem()));
    assert!(said.starts_with("remove free as underused"), "{said}");
}
