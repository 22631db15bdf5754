//! Kubernetes nodes that do not name their machine, although their provider knows which node the machine has.
//!
//! Karpenter copies the annotation with a NodeClaim's name to the node only once. A node that registers again has lost it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{CloudId, Node};
use ostler_planner::Snapshot;

/// Gives each such node the id of the machine that has joined under its name.
pub(crate) fn name_machines(snapshot: &mut Snapshot) {
    let Some(Ok(state)) = snapshot.state.as_mut().map(|observed| &mut observed.result) else { return };
    if state.cluster.is_none() || !state.nodes.iter().any(is_unnamed) {
        return;
    }
    let named: BTreeSet<&CloudId> = state.nodes.iter().filter_map(|node| node.cloud.as_ref()).collect();
    let machines = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    // Names repeat across clusters, so a machine that is known by its `providerID` is only ever matched by that.
    let joined: BTreeMap<&str, &CloudId> = machines
        .filter(|machine| !is_provider_id(&machine.id) && !named.contains(&machine.id))
        .filter_map(|machine| Some((machine.joined_as.as_deref()?, &machine.id)))
        .collect();
    let unnamed = state.nodes.iter().enumerate().filter(|(_, node)| is_unnamed(node));
    let found: Vec<(usize, &CloudId)> =
        unnamed.filter_map(|(n, node)| Some((n, *joined.get(node.id.as_str())?))).collect();
    for (n, machine) in found {
        Arc::make_mut(&mut state.nodes)[n].cloud = Some(machine.clone());
    }
}

/// It has the label of one of Ostler's pools, and only the id that its cloud gave it.
fn is_unnamed(node: &Node) -> bool {
    node.pool.is_some() && node.cloud.as_ref().is_none_or(is_provider_id)
}

fn is_provider_id(id: &CloudId) -> bool {
    id.as_str().contains("://")
}
