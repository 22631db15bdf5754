//! The search for the cheapest plan, and its lower bound.

use super::fixture::World;
use super::{check, properties};
use expect_test::expect;
use ostler_model::{Millis, Price};
use ostler_scaling::kubernetes::decide;
use ostler_scaling::quote::{Caveat, Quote};
use ostler_testkit::Dice;
use std::fmt::Write;

/// Six pools, some of them scarce, and `apps` apps of up to `pods` pods.
fn market(seed: u64, apps: u64, pods: u64) -> World {
    let mut dice = Dice(seed);
    let mut roll = |sides| dice.below(sides);
    let mut text = String::from("pool plenty cpu=16 mem=64 price=0.95\n");
    for n in 0..5 {
        let (cpu, gib) = (4 << roll(3), 2 << roll(3));
        let limit = ["", "", "max=3", "group=few groupmax=5"][roll(4) as usize];
        let price = cpu * (200 + 30 * gib + roll(100));
        writeln!(text, "pool p{n} cpu={cpu} mem={} price=0.{price:04} {limit}", cpu * gib).unwrap();
    }
    for n in 0..apps {
        writeln!(text, "pods {} a{n} cpu={}.{} mem={}", 1 + roll(pods), roll(5), 1 + roll(9), 1 + roll(20))
            .unwrap();
    }
    World::of(&text)
}

fn quote(world: &World) -> Quote {
    let decision = decide(&world.problem());
    assert_eq!(decision.unplaced, []);
    decision.quote.expect("something is launched")
}

fn changed(world: &World, change: impl Fn(&mut World)) -> Quote {
    let mut world = world.clone();
    change(&mut world);
    quote(&world)
}

fn first_plan(world: &World) -> Quote {
    changed(world, |world| world.policy.cost.search = Millis(0))
}

/// The laws include that the order of pods and nodes changes nothing.
#[test]
fn the_search_comes_close_to_the_bound_and_keeps_the_laws() {
    let mut saved = 0;
    for seed in 0..4 {
        let world = market(seed, 8, 300);
        let (first, found) = (first_plan(&world), quote(&world));
        assert!(
            found.cost <= first.cost && found.cost.0 * 100 <= found.lower_bound.0 * 101,
            "seed {seed}: {found}"
        );
        saved += u32::from(found.cost < first.cost);
    }
    assert!(saved >= 3, "{saved}");
    let world = market(1, 6, 40);
    properties::hold(&world, &decide(&world.problem()));
}

/// A few pods get the cheapest plan, so the law is exact. For many, it holds within the gap that is reported.
fn never_costs_less(worsen: impl Fn(&mut World, usize)) {
    for (seed, pool) in (0..15).zip((1..6).cycle()) {
        let few = market(seed, 3, 2);
        assert_eq!(quote(&few).cost, quote(&few).lower_bound, "seed {seed}");
        for world in [few, market(seed, 6, 100)] {
            assert!(
                changed(&world, |world| worsen(world, pool)).cost >= quote(&world).lower_bound,
                "seed {seed}"
            );
        }
    }
}

#[test]
fn more_supply_never_costs_more() {
    never_costs_less(|world, pool| world.offerings[pool].max = 1);
}

#[test]
fn raising_a_price_never_lowers_the_total() {
    never_costs_less(|world, pool| world.offerings[pool].price += Price(3000));
}

#[test]
fn scaling_all_prices_scales_the_cost() {
    for (seed, factor) in (0..12).zip([3, 157, 1_000_000].into_iter().cycle()) {
        let world = market(seed, 6, 100);
        let scaled =
            changed(&world, |world| world.offerings.iter_mut().for_each(|pool| pool.price.0 *= factor));
        assert_eq!(scaled.cost, quote(&world).cost.times(factor), "seed {seed}");
    }
}

#[test]
fn with_bad_prices_the_first_plan_stands() {
    for (price, caveat) in [(0, Caveat::MissingPrice), (u64::MAX / 2000, Caveat::ImplausiblePrice)] {
        let mut world = market(1, 6, 100);
        world.offerings[1].price = Price(price);
        assert_eq!(
            quote(&world),
            Quote { lower_bound: Price::ZERO, caveat: Some(caveat), ..first_plan(&world) }
        );
    }
}

#[test]
fn too_many_shapes_get_the_first_plan_and_a_rough_bound() {
    let world = market(1, 500, 1);
    let found = quote(&world);
    assert_eq!((found.cost, found.caveat), (first_plan(&world).cost, Some(Caveat::TooLarge)));
    assert!(Price::ZERO < found.lower_bound && found.lower_bound < found.cost);
}

#[test]
fn without_offerings_there_is_nothing_to_quote() {
    let mut world = market(1, 6, 100);
    world.offerings.iter_mut().for_each(|pool| pool.unavailable = true);
    let decision = decide(&world.problem());
    assert_eq!((decision.quote, decision.unplaced.len()), (None, 6));
}

#[test]
fn quotes_in_words() {
    let world = market(1, 8, 300);
    let text = format!("{}\n{}\n{}\n", quote(&market(1, 3, 2)), quote(&world), first_plan(&world));
    expect![[r#"
        0.8688 per hour, the cheapest possible
        139.2504 per hour, at most 0.1 % above the cheapest possible
        147.7424 per hour, no lower bound proven (the search ran out of time)
    "#]]
    .assert_eq(&text);
}

const ZONES: &str = "policy zone-share=40
    pool a cpu=4 mem=16 price=0.1 zone=a
    pool b cpu=4 mem=16 price=0.2 zone=b
    pool c cpu=4 mem=16 price=0.3 zone=c";

/// The laws include that the dearer nodes are not replaced afterwards in circles.
#[test]
fn no_zone_exceeds_its_share() {
    check(
        &format!("{ZONES}\npods 10 web cpu=3 mem=1"),
        &expect![[r#"
        launch a x4 for demand
        launch b x4 for demand
        launch c x2 for demand
        1 pods to new a 0
        1 pods to new a 1
        1 pods to new a 2
        1 pods to new a 3
        1 pods to new b 0
        1 pods to new b 1
        1 pods to new b 2
        1 pods to new b 3
        1 pods to new c 0
        1 pods to new c 1
    "#]],
    );
}

#[test]
fn a_share_leaves_no_pod_pending() {
    check(
        &format!("{ZONES} closed\npods 10 web cpu=3 mem=1"),
        &expect![[r#"
        launch a x6 for demand
        launch b x4 for demand
        1 pods to new a 0
        1 pods to new a 1
        1 pods to new a 2
        1 pods to new a 3
        1 pods to new a 4
        1 pods to new a 5
        1 pods to new b 0
        1 pods to new b 1
        1 pods to new b 2
        1 pods to new b 3
    "#]],
    );
}

#[test]
fn a_replacement_keeps_the_shares() {
    let nodes = "node n1 a\nnode n2 b\npods 1 web cpu=3 mem=1 on=n1\npods 1 web cpu=3 mem=1 on=n2";
    check(
        &format!("{ZONES}\n{nodes}"),
        &expect![[r#"
            keep n1: no_place pod web-00000,why full
            keep n2: no_place pod web-00001,why full
        "#]],
    );
}

#[test]
fn a_replacement_must_pay_for_its_moves() {
    let world = "pool old cpu=4 mem=16 price=1
        pool new cpu=4 mem=16 price=0.5
        node n1 old
        pods 3 web cpu=1 mem=1 on=n1";
    check(
        &format!("{world}\npolicy move=0.11"),
        &expect![[r#"
        replace n1 by new x1
        keep n1: replacement_coming, unneeded
    "#]],
    );
    check(
        &format!("{world}\npolicy move=0.12"),
        &expect![[r#"
            keep n1: no_place pod web-00000,why alone
        "#]],
    );
    assert_eq!(quote(&World::of(world)).lower_bound, Price(500_000));
}

#[test]
fn a_removal_must_pay_for_its_moves() {
    let world = "pool a cpu=4 mem=16 price=1
        node n1 a
        node n2 a
        pods 1 web cpu=1 mem=1 on=n1
        pods 2 web cpu=1 mem=1 on=n2";
    check(
        &format!("{world}\npolicy move=0.9"),
        &expect![[r#"
            remove n1 as underused
            keep n2: takes_pods
        "#]],
    );
    check(
        &format!("{world}\npolicy move=1"),
        &expect![[r#"
        keep n1: moves_cost_more
        keep n2: moves_cost_more
    "#]],
    );
}

/// Full nodes of the wrong proportions. The cheapest plan sorts their pods into two pools, which no scheduler would do.
#[test]
fn a_replacement_does_not_count_on_a_perfect_scheduler() {
    let mut text = String::from(
        "pool memory cpu=16 mem=128 price=1
        pool general cpu=16 mem=64 price=0.75
        pool compute cpu=8 mem=16 price=0.25
        pool small cpu=2 mem=16 price=0.125\n",
    );
    for n in 0..12 {
        writeln!(text, "node n{n} memory").unwrap();
        writeln!(text, "pods 4 cache{n} cpu=1 mem=8 on=n{n}\npods 6 web{n} cpu=2 mem=4 on=n{n}").unwrap();
    }
    let world = World::of(&text);
    let problem = world.problem();
    let [replacement] = &decide(&problem).replacements[..] else { panic!("nothing is replaced") };
    let new: Price =
        replacement.add.iter().map(|&(offering, count)| problem.offerings[offering].price.times(count)).sum();
    assert!(replacement.remove.len() as u64 * 1_000_000 - new.0 >= 2_250_000, "{replacement:?}");
}
