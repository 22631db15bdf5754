//! The harness for scenario tests, which give a snapshot as text and compare its plan as text.
//!
//! `read` and `print` define the two formats. Three properties are checked after every scenario: the audit finds no
//! violation, the order of the snapshot's lists does not change the plan, and planning again after the plan was applied
//! changes nothing.

mod kube;
mod print;
mod read;
mod simulate;

use expect_test::Expect;
use ostler_model::{Millis, ScaleRequest};
use ostler_planner::{Action, Plan, ScaleRefusal, Snapshot, SnapshotView, Vocabulary, plan};
use ostler_testkit::Dice;
use std::sync::Arc;

/// Plans one snapshot.
pub(crate) fn check(text: &str, expect: Expect) {
    let snapshot = read::snapshot(text);
    let plan = planned(&snapshot);
    expect.assert_eq(&print::plan(&snapshot, &plan));
}

/// Plans one snapshot under the policies `ray` and `ray-exact`, which must agree.
pub(crate) fn check_both(text: &str, expect: Expect) {
    let printed = |text: &str| {
        let snapshot = read::snapshot(text);
        print::plan(&snapshot, &planned(&snapshot))
    };
    let exact = match text.split_once("policy ") {
        Some((before, settings)) => format!("{before}policy ray-exact {settings}"),
        None => format!("policy ray-exact\n{text}"),
    };

    let plan = printed(text);
    expect.assert_eq(&plan);
    assert_eq!(printed(&exact), plan, "ray-exact plans differently");
}

/// Plans a snapshot that has been changed in ways for which the text has no words. Only the audit judges the plan, because
/// a Kubernetes pool is remembered one plan after its first launch.
pub(crate) fn changed(text: &str, change: impl FnOnce(&mut Snapshot)) -> Plan {
    let mut snapshot = read::snapshot(text);
    change(&mut snapshot);
    let plan = plan(&snapshot);
    let findings = ostler_audit::check(&snapshot, &plan);
    assert!(findings.is_empty(), "the audit found {findings:?} in\n{}", print::plan(&snapshot, &plan));
    plan
}

/// The Kubernetes cluster of a snapshot.
pub(crate) fn cluster(snapshot: &mut Snapshot) -> &mut ostler_model::kube::Cluster {
    let state = snapshot.state.as_mut().and_then(|observed| observed.result.as_mut().ok());
    Arc::make_mut(state.and_then(|state| state.cluster.as_mut()).expect("a cluster"))
}

/// What the records call for once the plan is committed.
pub(crate) fn acts(text: &str, expect: Expect) {
    let mut snapshot = read::snapshot(text);
    let plan = planned(&snapshot);
    simulate::apply(&mut snapshot, &plan);
    expect.assert_eq(&print::acts(&snapshot.instances));
}

/// How many queued launches the plan lets through.
pub(crate) fn launched(text: &str) -> usize {
    let plan = plan(&read::snapshot(text));
    plan.steps.iter().filter(|step| step.reason == ostler_planner::Reason::LaunchTurn).count()
}

/// Demand that no node could ever run.
pub(crate) fn impossible(text: &str) -> Vec<String> {
    let report = planned(&read::snapshot(text)).report;
    report.unplaced.into_iter().filter(|left| left.impossible).map(|left| left.demand).collect()
}

/// The answer to somebody who asks for so many workers and names some to keep.
pub(crate) fn asks(text: &str, amount: u32, keep: &[&str]) -> Result<(), ScaleRefusal> {
    let keep = keep.iter().map(|&name| name.into()).collect();
    status(&read::snapshot(text))
        .handle_scale_request(&ScaleRequest { amount, keep, ..ScaleRequest::default() })
        .response
}

/// The plan after an operator's actions, or why one of them is refused.
pub(crate) fn after(text: &str, actions: &[Action]) -> Result<Plan, &'static str> {
    let mut snapshot = read::snapshot(text);
    for action in actions {
        let plan = status(&snapshot).plan_action(action)?;
        simulate::apply(&mut snapshot, &plan);
    }
    snapshot.offerings = snapshot.memory.overrides.capped(snapshot.offerings.clone());
    Ok(planned(&snapshot))
}

/// Plans, lets an operator act, and plans again after so many seconds in which nothing has changed.
pub(crate) fn later(text: &str, seconds: u64, actions: &[Action]) -> Plan {
    let mut snapshot = read::snapshot(text);
    let first = planned(&snapshot);
    simulate::apply(&mut snapshot, &first);
    for action in actions {
        let plan = status(&snapshot).plan_action(action).expect("the action is possible");
        simulate::apply(&mut snapshot, &plan);
    }
    let now = snapshot.now + Millis::secs(seconds);
    snapshot.now = now;
    snapshot.state.iter_mut().for_each(|state| state.at = now);
    snapshot.listings.values_mut().for_each(|listing| listing.at = now);
    planned(&snapshot)
}

fn status(snapshot: &Snapshot) -> SnapshotView<'_> {
    SnapshotView {
        now: snapshot.now,
        workload: &snapshot.workload,
        policy: &snapshot.policy,
        offerings: &snapshot.offerings,
        memory: &snapshot.memory,
        instances: snapshot.instances.iter().collect(),
        listings: &snapshot.listings,
        state: snapshot.state.as_ref(),
    }
}

/// What somebody should look at.
pub(crate) fn warnings(text: &str) -> Vec<String> {
    let report = planned(&read::snapshot(text)).report;
    report.warnings.into_iter().map(|note| note.reason.text(Vocabulary::Ray, read::NOW)).collect()
}

/// Plans one snapshot, and then another one with what was remembered of the first: the codes of its steps.
pub(crate) fn then(first: &str, second: &str) -> Vec<&'static str> {
    let mut snapshot = read::snapshot(second);
    let mut memory = planned(&read::snapshot(first)).memory.expect("something is remembered");
    memory.serial = snapshot.memory.serial;
    memory.attempts = snapshot.memory.attempts;
    snapshot.memory = memory;
    planned(&snapshot).steps.iter().map(|step| step.reason.code()).collect()
}

/// Plans `rounds` times, five seconds apart, in a world that does what it is asked at once.
pub(crate) fn rounds(text: &str, rounds: usize, expect: Expect) {
    let mut snapshot = read::snapshot(text);
    let mut found = String::new();
    for round in 1..=rounds {
        let plan = planned(&snapshot);
        let plan_in_words = print::plan(&snapshot, &plan).replace('\n', "\n  ");
        found += &format!("round {round}\n  {}\n", plan_in_words.trim_end());
        simulate::go_on(&mut snapshot, &plan);
    }
    expect.assert_eq(&found);
}

/// The plan, after the laws were seen to hold.
fn planned(snapshot: &Snapshot) -> Plan {
    let plan = plan(snapshot);
    let findings = ostler_audit::check(snapshot, &plan);
    assert!(findings.is_empty(), "the audit found {findings:?} in\n{}", print::plan(snapshot, &plan));
    let bytes = bytes(&plan);
    for seed in 1..=5 {
        let shuffled = ostler_planner::plan(&shuffled(snapshot, seed));
        assert_eq!(bytes, self::bytes(&shuffled), "another order gave\n{}", print::plan(snapshot, &shuffled));
    }
    let mut applied = snapshot.clone();
    simulate::apply(&mut applied, &plan);
    let again = ostler_planner::plan(&applied);
    // Ray gives demand to machines that it ends in the same breath, so its way may find more unplaced afterwards.
    let exact = snapshot.policy.is_ray_exact();
    assert!(
        again.is_empty() || (exact && again.changed.is_empty()),
        "a second plan changes\n{}after\n{}{:?}\n{:?}",
        print::plan(&applied, &again),
        print::plan(snapshot, &plan),
        applied.memory,
        again.memory
    );
    plan
}

/// The plan as it is stored. Where a demand stands in the list that it came in is all that may follow the order.
fn bytes(plan: &Plan) -> String {
    let mut plan = plan.clone();
    plan.report.unplaced.iter_mut().for_each(|demand| demand.index = 0);
    serde_json::to_string(&plan).expect("a plan is JSON")
}

/// The same snapshot with every list in another order, but those whose order is said to matter: the pools', and
/// for Ray's own decisions the demand's.
fn shuffled(snapshot: &Snapshot, seed: u64) -> Snapshot {
    let mut dice = Dice(seed);
    let mut snapshot = snapshot.clone();
    shuffle(&mut snapshot.instances, &mut dice);
    shuffle(&mut snapshot.reports, &mut dice);
    for look in snapshot.listings.values_mut() {
        look.result.iter_mut().for_each(|machines| shuffle(machines, &mut dice));
    }
    if let Some(Ok(state)) = snapshot.state.as_mut().map(|look| &mut look.result) {
        shuffle(Arc::make_mut(&mut state.nodes).as_mut_slice(), &mut dice);
        if !snapshot.policy.is_ray_exact() {
            shuffle(&mut state.demand.tasks, &mut dice);
            shuffle(&mut state.demand.gangs, &mut dice);
        }
        shuffle(&mut state.skipped, &mut dice);
    }
    snapshot
}

fn shuffle<T>(list: &mut [T], dice: &mut Dice) {
    for n in (1..list.len()).rev() {
        list.swap(n, dice.below(n as u64 + 1) as usize);
    }
}
