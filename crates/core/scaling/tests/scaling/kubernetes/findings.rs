//! Tests of the decisions between two searches for savings, which start from the findings of the last search.

use super::apply;
use super::fixture::World;
use expect_test::{Expect, expect};
use ostler_scaling::kubernetes::types::ScalingInput;
use ostler_scaling::kubernetes::{decide, decide_and_count};

const POOLS: &str = "pool small cpu=2 mem=8 price=0.2
                     pool large cpu=8 mem=32 price=0.4";

/// Searches the cluster `searched`, and then decides for the cluster `present` with those findings.
fn check(searched: &str, present: &str, expected: &Expect) {
    let findings = decide(&World::of(&format!("{POOLS}\n{searched}")).problem()).findings;
    let world = World::of(&format!("{POOLS}\n{present}"));
    let decision = decide(&ScalingInput { findings: Some(&findings), ..world.problem() });
    expected.assert_eq(&apply::text(&world, &decision));
}

/// Two full small nodes cost as much as one large node, and three cost more.
const TWO_SMALL: &str = "node n1 small
                         node n2 small
                         pods 1 a cpu=1.8 mem=1 on=n1
                         pods 1 b cpu=1.8 mem=1 on=n2";

fn three_small() -> String {
    format!("{TWO_SMALL}\nnode n3 small\npods 1 c cpu=1.8 mem=1 on=n3")
}

#[test]
fn a_later_plan_launches_the_chosen_replacement() {
    check(
        &three_small(),
        &three_small(),
        &expect![[r#"
        replace n1 n2 n3 by large x1
        keep n1: replacement_coming, unneeded
        keep n2: replacement_coming, unneeded
        keep n3: replacement_coming, unneeded
    "#]],
    );
}

#[test]
fn a_chosen_replacement_is_dropped_if_it_no_longer_saves_money() {
    check(
        &three_small(),
        TWO_SMALL,
        &expect![[r#"
        keep n1: no_place pod a-00000,why full
        keep n2: no_place pod b-00001,why full
    "#]],
    );
}

#[test]
fn a_chosen_replacement_is_dropped_if_its_pods_have_room_by_now() {
    let with_room = format!("{}\nnode n4 large\npods 1 d cpu=6 mem=1 on=n4", three_small());
    check(
        &three_small(),
        &with_room,
        &expect![[r#"
        keep n1: not_looked_at
        keep n2: not_looked_at
        keep n3: not_looked_at
        keep n4: no_place pod d-00003,why full
    "#]],
    );
}

#[test]
fn a_new_replacement_waits_for_the_next_search() {
    check(
        TWO_SMALL,
        &three_small(),
        &expect![[r#"
        keep n1: no_place pod a-00000,why full
        keep n2: no_place pod b-00001,why full
        keep n3: no_place pod c-00002,why full
    "#]],
    );
}

#[test]
fn only_a_search_chooses_a_node_with_pods() {
    check(
        "node n1 small
         pods 1 a cpu=1.2 mem=1 on=n1",
        "node n1 small
         node n2 small
         pods 1 a cpu=1.2 mem=1 on=n1
         pods 1 b cpu=0.5 mem=1 on=n2",
        &expect![[r#"
            keep n1: no_place pod a-00000,why alone
            keep n2: not_looked_at
        "#]],
    );
}

#[test]
fn a_node_that_the_search_could_remove_is_kept_if_the_room_is_gone() {
    check(
        "node n1 small
         node n2 small
         pods 1 a cpu=0.5 mem=1 on=n1
         pods 1 b cpu=1.2 mem=1 on=n2",
        "node n1 small
         node n2 small
         pods 1 a cpu=0.5 mem=1 on=n1
         pods 1 b cpu=1.9 mem=1 on=n2",
        &expect![[r#"
            keep n1: no_place pod a-00000,why full
            keep n2: no_place pod b-00001,why full
        "#]],
    );
}

#[test]
fn empty_and_outdated_nodes_do_not_wait_for_a_search() {
    check(
        "node n1 small
         node n2 small
         pods 1 a cpu=1.8 mem=1 on=n1
         pods 1 b cpu=1.8 mem=1 on=n2",
        "node n1 small outdated
         node n2 small
         node n3 small
         pods 1 a cpu=1.8 mem=1 on=n1",
        &expect![[r#"
            remove n1 as outdated
            remove n2 as idle
            keep n3: takes_pods
        "#]],
    );
}

#[test]
fn nodes_that_wait_for_their_replacement_cost_no_simulation() {
    let mut text = format!("{POOLS}\npolicy unneeded=600");
    for n in 0..40 {
        text += &format!("\nnode n{n} small\npods 1 app{n} cpu=1.8 mem=1 on=n{n} apart=host");
    }
    text += "\npool tiny cpu=2 mem=2 price=0.1";
    let world = World::of(&text);

    let (search, checks_in_search) = decide_and_count(&world.problem());
    let (plan, checks_in_plan) =
        decide_and_count(&ScalingInput { findings: Some(&search.findings), ..world.problem() });
    assert_eq!(plan.unneeded.len(), 40);
    assert_eq!(plan.removal_waits, search.removal_waits);
    assert!(checks_in_plan * 40 < checks_in_search, "{checks_in_plan} and {checks_in_search}");
}
