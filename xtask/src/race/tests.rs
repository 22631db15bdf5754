//! Small scenarios, planned and verified.

use super::load::Scenario;
use super::{run, units, verify};
use expect_test::{Expect, expect};

fn check(name: &str, expected: &Expect) {
    let path = format!("tests/scenarios/{name}.json");
    let text = std::fs::read_to_string(&path).expect("the scenario is there");
    let scenario = Scenario::of(&text).expect("it is one");
    let outcome = run::run(&scenario, None);
    let plan = serde_json::to_string(&outcome.plan).expect("plans can be written");
    let verdict = verify::check(&text, &plan).expect("both files can be read");
    assert_eq!(verdict.faults, Vec::<String>::new());
    // Both sides count on their own.
    assert_eq!((verdict.left, verdict.new_nodes), (outcome.left, outcome.plan.new_nodes.len()));
    assert_eq!(verdict.price * 100, outcome.price as i64);
    assert_eq!(verdict.after * 100, outcome.after as i64);
    let line = format!(
        "{} new for {:.4}, {} removed, {:.4} after, {} left",
        verdict.new_nodes,
        units(outcome.price),
        verdict.removed,
        units(outcome.after),
        verdict.left
    );
    expected.assert_eq(&line);
}

#[test]
fn growth() {
    check("up-XS-5", &expect!["6 new for 6.7740, 0 removed, 14.3205 after, 0 left"]);
    check("up-XS-50", &expect!["4 new for 0.5796, 0 removed, 3.9163 after, 0 left"]);
    check("up-S-5", &expect!["74 new for 48.6476, 0 removed, 101.1167 after, 0 left"]);
}

#[test]
fn growth_with_pods_that_must_lie_evenly() {
    check("up-XS-5-spread-s4", &expect!["47 new for 10.4925, 0 removed, 17.6411 after, 0 left"]);
}

#[test]
fn the_bound_counts_with_maximums() {
    let text = std::fs::read_to_string("tests/scenarios/up-S-5.json").expect("the scenario is there");
    let mut file: serde_json::Value = serde_json::from_str(&text).unwrap();
    file["apps"]
        .as_array_mut()
        .unwrap()
        .iter_mut()
        .for_each(|app| app["node_selector"] = serde_json::json!({}));
    let (_, unlimited) = super::checked(&file.to_string()).unwrap();
    // The type with the best value for money.
    file["types"][1]["max"] = 40.into();
    let (price, bound) = super::checked(&file.to_string()).unwrap();
    assert!(unlimited < bound && price < bound * 1.01, "{unlimited} {bound} {price}");
}

#[test]
fn shrinking_to_the_end() {
    check("down-50-5", &expect!["0 new for 0.0000, 39 removed, 9.6694 after, 0 left"]);
}

#[test]
fn the_verifier_sees_what_is_wrong() {
    let text = std::fs::read_to_string("tests/scenarios/up-XS-5.json").expect("the scenario is there");
    let outcome = run::run(&Scenario::of(&text).expect("it is one"), None);
    let faults = |change: &dyn Fn(&mut super::Plan)| {
        let mut plan = outcome.plan.clone();
        change(&mut plan);
        let plan = serde_json::to_string(&plan).expect("plans can be written");
        verify::check(&text, &plan).expect("both files can be read").faults.len()
    };
    assert_eq!(faults(&|_| ()), 0);
    assert_eq!(faults(&|plan| plan.bound += plan.bound / 100), 1);
    let inflate = |plan: &mut super::Plan| {
        plan.bound *= 2;
        plan.proof.iter_mut().for_each(|(_, value)| *value *= 2);
    };
    assert_eq!(faults(&inflate), 1);
    // Everything on one node; a node that is gone; a pod that lost its place.
    assert!(faults(&|plan| plan.pods.iter_mut().for_each(|node| *node = 0)) > 0);
    assert!(faults(&|plan| plan.removed.push(0)) > 0);
    assert!(faults(&|plan| *plan.pods.last_mut().expect("a pod") = -1) > 0);
}
