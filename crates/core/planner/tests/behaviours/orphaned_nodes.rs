//! Node objects that outlive their machines, in a cluster without a cloud controller manager.

use crate::scenario::{changed, cluster};
use ostler_model::Millis;

fn lose_nodes(snapshot: &mut ostler_planner::Snapshot) {
    let now = snapshot.now;
    for node in &mut cluster(snapshot).nodes {
        node.ready = false;
        node.created_at = ostler_model::Timestamp(0);
        node.ready_since = now - Millis::secs(60);
    }
}

/// Do these nodes count as an outage, if they and the node of one more machine are not ready?
fn is_outage(nodes: &str) -> bool {
    let text = format!("policy kubernetes\npool a cpu=4 pods=10\ninst i1 a running\n{nodes}");
    let plan = changed(&text, |snapshot| {
        lose_nodes(snapshot);
    });
    plan.memory.is_some_and(|memory| memory.kube.partition.is_some())
}

#[test]
fn the_nodes_of_machines_that_ostler_has_terminated_are_no_outage() {
    assert!(!is_outage("node drained - draining cloud=gone-1\nnode labelled a cloud=gone-2"));
}

#[test]
fn nodes_whose_machines_may_exist_still_count() {
    assert!(is_outage("inst i2 a running"));
    assert!(is_outage("node foreign - cloud=theirs"));
    assert!(is_outage("node unmatched a"));
}

#[test]
fn a_node_whose_machine_has_vanished_is_remembered_and_named() {
    expect_left_over(lose_nodes);
}

/// Such a node looks like one that is still booting.
#[test]
fn a_node_that_was_powered_off_in_its_first_minute_is_named_too() {
    expect_left_over(|snapshot| {
        lose_nodes(snapshot);
        for node in &mut cluster(snapshot).nodes {
            node.created_at = node.ready_since - Millis::secs(55);
        }
    });
}

fn expect_left_over(lose_nodes: fn(&mut ostler_planner::Snapshot)) {
    let pool = "policy kubernetes\npool a cpu=4 pods=10";
    let mut left_over = None;
    let first = changed(&format!("{pool}\ninst i1 a running"), |snapshot| {
        lose_nodes(snapshot);
        snapshot.listings.values_mut().for_each(|listing| listing.result = Ok(Vec::new()));
        let node = &snapshot.state.as_ref().unwrap().result.as_ref().unwrap().nodes[0];
        left_over = Some(node.id.to_string());
    });

    let name = left_over.unwrap();
    let next = changed(&format!("{pool}\nnode {name} - cloud=gone"), |snapshot| {
        lose_nodes(snapshot);
        snapshot.memory = first.memory.clone().unwrap();
    });
    let warnings: Vec<_> = next.report.warnings.into_iter().map(|note| note.reason).collect();
    assert_eq!(warnings, [ostler_planner::Reason::NodesLeftOver { count: 1, nodes: vec![name] }]);
}

#[test]
fn a_young_node_that_was_handed_back_is_no_failed_launch() {
    let after_its_machine_left = |node: &str| {
        let record = "policy kubernetes\npool a cpu=4 pods=10\ninst i1 a running age=5 unlisted lost";
        let plan = changed(&format!("{record}\n{node} label:karpenter.sh/nodepool=a"), |_| {});
        (plan.steps[0].reason.code(), plan.memory.is_some_and(|memory| memory.attempts != Default::default()))
    };

    assert_eq!(after_its_machine_left("node n-i1 - cloud=aws:///i-1"), ("handed_back", false));
    assert_eq!(after_its_machine_left("node n-i1 a cloud=c-i1"), ("machine_vanished", true));
}
