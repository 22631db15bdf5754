//! Tests of matching Kubernetes nodes to their machines by node name.

use crate::harness::{Loop, machine, node};
use ostler_model::{CloudInstance, Node, NodeStatus, WorkloadState};

/// The machine that the planner finds under the node `n`, if the provider says that `listed` has joined as that node.
fn machine_under(cloud: &str, pool: Option<&str>, listed: &str) -> String {
    let mut l = Loop::new(&["w/p"]);
    l.listed("p", vec![CloudInstance { joined_as: Some("n".into()), ..machine("w", listed, "i-1") }]);
    let nodes = vec![Node { offering: pool.map(Into::into), ..node("n", Some(cloud), NodeStatus::Running) }];
    let state =
        WorkloadState { nodes: nodes.into(), cluster: Some(Default::default()), ..Default::default() };
    l.seen("w", Ok(state), "a node");
    l.loaded("w", 0, vec![]);
    let state = l.planning["w"].state.as_ref().and_then(|observed| observed.result.as_ref().ok());
    state.expect("an observation").nodes[0].cloud.as_ref().expect("a machine").to_string()
}

#[test]
fn a_node_of_a_pool_is_matched_to_the_claim_that_has_joined_under_its_name() {
    assert_eq!(machine_under("aws:///a/1", Some("p"), "claim"), "claim");
}

#[test]
fn the_same_name_alone_matches_nothing() {
    assert_eq!(machine_under("aws:///a/1", None, "claim"), "aws:///a/1");
    assert_eq!(machine_under("another-claim", Some("p"), "claim"), "another-claim");
    assert_eq!(machine_under("aws:///a/1", Some("p"), "aws:///a/2"), "aws:///a/1");
}
