//! Tests of replacements: cheaper nodes are launched first, and then the old ones are removed.

use super::check;
use expect_test::expect;

#[test]
fn several_nodes_for_a_cheaper_one() {
    check(
        "pool small cpu=2 mem=8 price=0.2
         pool large cpu=8 mem=32 price=0.4
         node n1 small
         node n2 small
         node n3 small
         pods 1 a cpu=1.8 mem=1 on=n1
         pods 1 b cpu=1.8 mem=1 on=n2
         pods 1 c cpu=1.8 mem=1 on=n3",
        &expect![[r#"
            replace n1 n2 n3 by large x1
            keep n1: replacement_coming, unneeded
            keep n2: replacement_coming, unneeded
            keep n3: replacement_coming, unneeded
        "#]],
    );
}

#[test]
fn a_saving_that_is_too_small_is_none() {
    check(
        "pool old cpu=4 mem=16 price=1
         pool new cpu=4 mem=16 price=0.86
         node n1 old
         pods 1 a cpu=3 mem=1 on=n1",
        &expect![[r#"
            keep n1: no_place pod a-00000,why alone
        "#]],
    );
}

/// With priorities, a preferred pool is not given up for a cheaper one.
#[test]
fn what_was_preferred_is_not_given_up_for_what_is_cheaper() {
    let world = |priority: u32| {
        format!(
            "policy expander=priority
             pool first cpu=4 mem=16 price=1 priority=5
             pool second cpu=4 mem=16 price=0.1 priority={priority}
             node n1 first
             pods 1 a cpu=3 mem=1 on=n1"
        )
    };
    check(
        &world(4),
        &expect![[r#"
            keep n1: no_place pod a-00000,why alone
        "#]],
    );
    check(
        &world(5),
        &expect![[r#"
            replace n1 by second x1
            keep n1: replacement_coming, unneeded
        "#]],
    );
}

#[test]
fn the_old_go_once_the_new_are_up() {
    check(
        "pool large cpu=16 mem=64 price=0.8
         pool small cpu=2 mem=8 price=0.1
         node n1 large replaced
         node n2 small coming replaces
         pods 1 job cpu=1 mem=1 on=n1",
        &expect![[r#"
            keep n1: replacement_coming, unneeded
            keep n2: coming
        "#]],
    );
    check(
        "pool large cpu=16 mem=64 price=0.8
         pool small cpu=2 mem=8 price=0.1
         node n1 large replaced
         node n2 small replaces
         pods 1 job cpu=1 mem=1 on=n1",
        &expect![[r#"
            remove n1 as underused
            keep n2: replacing
        "#]],
    );
}

/// Otherwise each small node that comes and goes would start the wait of the dear one anew.
#[test]
fn a_node_that_could_take_other_pods_is_replaced_unless_they_are_on_their_way() {
    let world = |waited: u32| {
        format!(
            "policy unneeded=900
             pool dear cpu=16 mem=64 price=2
             pool small cpu=4 mem=16 price=0.2
             node n1 dear unneeded=9000
             node n2 small unneeded={waited}
             pods 2 a cpu=4 mem=1 on=n1 age=9000
             pods 1 b cpu=0.1 mem=1 on=n2 age=9000"
        )
    };
    check(
        &world(100),
        &expect![[r#"
            replace n1 by small x2
            keep n1: replacement_coming, unneeded
            keep n2: not_long_enough, unneeded
        "#]],
    );
    check(
        &world(1000),
        &expect![[r#"
            remove n2 as underused
            keep n1: takes_pods
        "#]],
    );
}
