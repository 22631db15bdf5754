//! Matches Kubernetes nodes to their machines by node name, if the node itself does not identify its machine.
//!
//! For example, Karpenter copies the annotation with a NodeClaim's name to the node only once, so a node that registers
//! again has lost it. The provider still reports which node each machine has joined as, and this module uses that to
//! fill in the node's machine id before planning.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{CloudId, Node};
use ostler_planner::Snapshot;

/// Sets [`Node::cloud`] of each unmatched node to the machine that has joined under the node's name, if there is one.
/// That field is the provider's id of the node's machine.
pub(crate) fn match_nodes_to_machines(snapshot: &mut Snapshot) {
    let Some(observation) = &mut snapshot.state else { return };
    let Ok(state) = &mut observation.result else { return };
    if state.cluster.is_none() || !state.nodes.iter().any(is_unmatched) {
        return;
    }

    // Node names repeat across clusters, so a name is weak evidence. A machine whose id is a `providerID` is matched
    // only by that id, and never by name.
    let matched: BTreeSet<&CloudId> = state.nodes.iter().filter_map(|node| node.cloud.as_ref()).collect();
    let machines = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let machine_by_node_name: BTreeMap<&str, &CloudId> = machines
        .filter(|machine| !is_provider_id(&machine.id) && !matched.contains(&machine.id))
        .filter_map(|machine| Some((machine.joined_as.as_deref()?, &machine.id)))
        .collect();

    // The list of nodes is shared with the session, so it is copied only if a match is found.
    for index in 0..state.nodes.len() {
        let node = &state.nodes[index];
        if is_unmatched(node)
            && let Some(&machine) = machine_by_node_name.get(node.id.as_str())
        {
            let nodes: &mut Vec<Node> = Arc::make_mut(&mut state.nodes);
            nodes[index].cloud = Some(machine.clone());
        }
    }
}

/// Whether the node has the label of one of Ostler's pools, but no machine id other than its `providerID`.
fn is_unmatched(node: &Node) -> bool {
    node.offering.is_some() && node.cloud.as_ref().is_none_or(is_provider_id)
}

/// Whether the id has the form of a Kubernetes `spec.providerID`, such as `aws:///eu-west-1a/i-0abc`.
fn is_provider_id(id: &CloudId) -> bool {
    id.as_str().contains("://")
}
