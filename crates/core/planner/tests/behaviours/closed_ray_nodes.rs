//! Ray nodes that are closed instead of drained. The scenarios in `scenarios/ray` cover whole days; these tests cover
//! what the simulator lacks, such as stored results and owners.

use crate::scenario::changed;
use ostler_lifecycle::Event;
use ostler_model::{Closing, ClosingState, Millis, RemovalCause, Resources, WorkloadPolicy};
use ostler_planner::{Plan, Snapshot, Underused};
use std::sync::Arc;

/// Lets Ostler close every worker. The nodes in `closed` already are, and those in `holding` hold results.
fn support_closing(snapshot: &mut Snapshot, closed: &[&str], holding: &[&str]) {
    let state = snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("a state");
    for node in Arc::make_mut(&mut state.nodes).iter_mut().filter(|node| !node.head) {
        node.closing = Some(Closing {
            state: if closed.contains(&node.id.as_str()) { ClosingState::Closed } else { ClosingState::Open },
            holds_results: holding.contains(&node.id.as_str()),
            refills: 0,
            largest_work: Some(Resources::default()),
        });
    }
}

/// Turns `consolidate` on, with a node that has been underused for a minute. The timer is in the stored form of 0.6.0.
fn consolidate(snapshot: &mut Snapshot, node: &str) {
    let WorkloadPolicy::Ray(ray) = &mut snapshot.policy.workload else { panic!("not Ray") };
    ray.consolidate = true;
    let stored = serde_json::json!({"since": snapshot.now - Millis::secs(60), "peak": {}});
    let underused: Underused = serde_json::from_value(stored).expect("the stored form opens");
    snapshot.memory.ray.underused.insert(node.into(), underused);
}

fn closed(plan: &Plan) -> Vec<&str> {
    plan.report.closed_nodes.iter().map(|node| node.as_str()).collect()
}

/// The cause of each drain that the plan requests, and whether it has a deadline.
fn drains(plan: &Plan) -> Vec<(RemovalCause, bool)> {
    let mut drains = Vec::new();
    for step in &plan.steps {
        if let Some(Event::DrainRequested { cause, deadline, .. }) = step.event {
            drains.push((cause, deadline.is_some()));
        }
    }
    drains
}

const TWO_UNDERUSED: &str = "
    pool a CPU=4
    inst i1 a running free:CPU=3
    inst i2 a running free:CPU=3
    ";

#[test]
fn an_underused_node_is_closed_and_not_drained() {
    let plan = changed(TWO_UNDERUSED, |snapshot| {
        support_closing(snapshot, &[], &[]);
        consolidate(snapshot, "n-i2");
    });
    assert_eq!((closed(&plan), drains(&plan)), (vec!["n-i2"], vec![]));
}

/// Ray also reports a task as pending while its worker process starts.
#[test]
fn pending_work_reopens_a_node_only_if_the_open_ones_are_full() {
    for (count, expected) in [(1, vec!["n-i2"]), (7, vec![])] {
        let text = format!(
            "pool a CPU=8\ninst i1 a running free:CPU=6\ninst i2 a running free:CPU=4\ntask {count} CPU=1"
        );
        let plan = changed(&text, |snapshot| {
            support_closing(snapshot, &["n-i2"], &[]);
            consolidate(snapshot, "n-i2");
            snapshot.memory.ray.underused.values_mut().for_each(|period| period.is_closed = true);
        });
        assert_eq!((closed(&plan), plan.steps.len()), (expected, 0), "{count} tasks");
    }
}

#[test]
fn the_idle_timeout_of_a_closed_node_counts_from_when_it_became_underused() {
    for (timeout, idle, is_drained) in [(50, 5, true), (70, 5, false), (50, 1, false)] {
        let text = format!(
            "policy idle={timeout}\npool a CPU=4\ninst i1 a running free:CPU=3\ninst i2 a running idle={idle}"
        );
        let plan = changed(&text, |snapshot| {
            support_closing(snapshot, &["n-i2"], &[]);
            consolidate(snapshot, "n-i2");
        });
        let expected = if is_drained { vec![(RemovalCause::Idle, false)] } else { vec![] };
        assert_eq!(drains(&plan), expected, "a timeout of {timeout} s, idle for {idle} s");
    }
}

#[test]
fn a_pause_or_an_old_ray_leaves_no_node_closed() {
    let paused = changed(TWO_UNDERUSED, |snapshot| {
        support_closing(snapshot, &["n-i2"], &[]);
        consolidate(snapshot, "n-i2");
        snapshot.memory.overrides.paused = true;
    });
    let old_ray = changed(TWO_UNDERUSED, |snapshot| consolidate(snapshot, "n-i2"));
    for plan in [paused, old_ray] {
        assert_eq!((closed(&plan), drains(&plan)), (vec![], vec![]));
    }
}

#[test]
fn a_node_with_a_driver_or_an_actor_is_not_closed() {
    let plan = changed(TWO_UNDERUSED, |snapshot| {
        support_closing(snapshot, &[], &[]);
        consolidate(snapshot, "n-i2");
        let state = snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("a state");
        for closing in Arc::make_mut(&mut state.nodes).iter_mut().filter_map(|node| node.closing.as_mut()) {
            closing.largest_work = None;
        }
    });
    assert_eq!(closed(&plan), [""; 0]);
}

#[test]
fn an_idle_node_stays_while_a_worker_owns_something() {
    let text = "policy idle=60\npool a CPU=4\ninst i1 a running idle=100";
    let plan = |holding| changed(text, |snapshot| support_closing(snapshot, &["n-i1"], holding));
    assert_eq!(drains(&plan(&["n-i1"])), []);
    assert_eq!(drains(&plan(&[])), [(RemovalCause::Idle, false)]);
}

#[test]
fn a_node_above_the_maximum_is_drained_only_when_nothing_would_be_lost() {
    for (node, holding, is_drained) in [
        ("free:CPU=1", &[][..], false),
        ("idle=1", &[], false),
        ("idle=5", &["n-i1"], false),
        ("idle=5", &[], true),
    ] {
        let text = format!("pool a CPU=4 max=0\ninst i1 a running {node}");
        let plan = changed(&text, |snapshot| support_closing(snapshot, &["n-i1"], holding));
        let expected = if is_drained { vec![(RemovalCause::MaxPerPool, false)] } else { vec![] };
        assert_eq!((closed(&plan), drains(&plan)), (vec!["n-i1"], expected), "{node} {holding:?}");
    }
}

#[test]
fn another_node_is_closed_in_place_of_one_that_holds_the_queue() {
    for (max, refills, expected, is_overdue) in
        [(1, 3, &["n-i1"][..], false), (1, 10, &["n-i2"], false), (0, 10, &["n-i1", "n-i2"], true)]
    {
        let text = format!(
            "pool a CPU=4 max={max}\ninst i1 a running free:CPU=0\ninst i2 a running free:CPU=0\ntask 50 CPU=1"
        );
        let plan = changed(&text, |snapshot| {
            support_closing(snapshot, &["n-i1"], &[]);
            let state = snapshot.state.as_mut().and_then(|look| look.result.as_mut().ok()).expect("a state");
            for node in Arc::make_mut(&mut state.nodes).iter_mut().filter(|node| node.is_closed()) {
                node.closing.as_mut().expect("a closed node").refills = refills;
            }
        });
        let has_warning =
            plan.report.warnings.iter().any(|warning| warning.reason.code() == "overdue_with_queue");
        assert_eq!((&closed(&plan)[..], drains(&plan), has_warning), (expected, vec![], is_overdue));
    }
}

#[test]
fn ray_exact_drains_a_busy_node_above_the_maximum() {
    let text = "policy ray-exact\npool a CPU=4 max=0\ninst i1 a running free:CPU=1";
    let plan = changed(text, |snapshot| support_closing(snapshot, &[], &[]));
    assert_eq!((closed(&plan), drains(&plan)), (vec![], vec![(RemovalCause::MaxPerPool, true)]));
}

#[test]
fn a_request_to_leave_closes_the_node_but_a_notice_drains_it() {
    for is_request in [true, false] {
        let plan = changed("pool a CPU=4\ninst i1 a running free:CPU=1 ends=120", |snapshot| {
            support_closing(snapshot, &[], &[]);
            for machine in
                snapshot.listings.values_mut().flat_map(|listing| listing.result.iter_mut().flatten())
            {
                if let Some(notice) = &mut machine.notice {
                    notice.is_request = is_request;
                }
            }
        });
        let expected =
            if is_request { (vec!["n-i1"], vec![]) } else { (vec![], vec![(RemovalCause::Reclaimed, true)]) };
        assert_eq!((closed(&plan), drains(&plan)), expected);
    }
}

#[test]
fn a_renewal_at_the_maximum_keeps_one_node_open() {
    let text = "
        policy replace_outdated
        pool a CPU=4 max=2 hash=new
        inst i1 a running free:CPU=1 hash=old
        inst i2 a running free:CPU=1 hash=old
        ";
    let plan = changed(text, |snapshot| support_closing(snapshot, &[], &[]));
    assert_eq!(closed(&plan), ["n-i1"]);
    assert_eq!(plan.report.warnings[0].reason.code(), "overdue_without_room");
}

#[test]
fn a_kept_result_on_an_outdated_node_does_not_block_a_placement_group() {
    let text = "
        policy replace_outdated
        pool a CPU=4 max=2 hash=new
        inst i1 a running free:CPU=4 hash=old
        inst i2 a running idle=5 hash=new
        ";
    let plan = |text: &str| changed(text, |snapshot| support_closing(snapshot, &["n-i1"], &["n-i1"]));
    assert_eq!(closed(&plan(text)), ["n-i1"]);
    assert_eq!(closed(&plan(&format!("{text}gang g1 PACK 2 CPU=4"))), [""; 0]);
}

#[test]
fn a_consolidation_that_release_0_6_began_ends_without_a_deadline() {
    let text = "pool a CPU=4\ninst i1 a draining cause=consolidated age=7200 free:CPU=1";
    let plan = changed(text, |snapshot| support_closing(snapshot, &[], &[]));
    assert_eq!((closed(&plan), &plan.steps, &plan.notes), (vec![], &vec![], &vec![]));
}
