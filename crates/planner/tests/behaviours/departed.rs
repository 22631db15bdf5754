//! Node objects that outlive their machines, in a cluster without a cloud controller.

use crate::scenario::{changed, cluster};
use ostler_model::Millis;

/// Do these nodes count as an outage, if they and the node of one more machine are not ready?
fn is_outage(nodes: &str) -> bool {
    let text = format!("policy kubernetes\npool a cpu=4 pods=10\ninst i1 a running\n{nodes}");
    let plan = changed(&text, |snapshot| {
        for node in &mut cluster(snapshot).nodes {
            node.ready = false;
            node.ready_since = node.created_at + Millis::secs(3000);
        }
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
