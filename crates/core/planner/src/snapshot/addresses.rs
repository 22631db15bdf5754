//! Uses IP addresses to relate nodes that report no machine id to the machines that providers list. In the code,
//! `cloud` is the provider's id of a machine. It is unique together with the machine's offering (its kind of machine).
//!
//! An address can match a node to a machine that Ostler already manages, and can protect a machine from termination.
//! It never proves ownership, because the same address can occur in several networks.

use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{CloudId, CloudInstance, CloudPhase, Node, NodeStatus, OfferingId};

/// Fills in the machine id of each Ray worker that was started without `RAY_CLOUD_INSTANCE_ID`, if it can be inferred.
pub(crate) fn match_nodes(mut snapshot: Cow<'_, Snapshot>) -> Cow<'_, Snapshot> {
    let matches = find_matches(&snapshot);
    if !matches.is_empty()
        && let Some(Ok(state)) = snapshot.to_mut().state.as_mut().map(|observed| &mut observed.result)
    {
        let nodes = Arc::make_mut(&mut state.nodes);
        for NodeMatch { node_index, cloud, offering } in matches {
            nodes[node_index].cloud = Some(cloud);
            nodes[node_index].offering.get_or_insert(offering);
        }
    }
    snapshot
}

/// A node, and the machine on which it was found to run.
struct NodeMatch {
    node_index: usize,
    cloud: CloudId,
    offering: OfferingId,
}

/// Finds the machines of the Ray workers that report no machine id.
fn find_matches(snapshot: &Snapshot) -> Vec<NodeMatch> {
    let lacks_machine_id = |node: &Node| node.cloud.is_none() && !node.head;
    let nodes = snapshot.observed_nodes();
    if snapshot.policy.ray().is_none() || !nodes.iter().any(lacks_machine_id) {
        return Vec::new();
    }

    let recorded_machines: BTreeMap<_, _> = snapshot
        .instances
        .iter()
        .filter_map(|record| Some((record.state().node()?, (record.state().cloud_id()?, record.offering()))))
        .collect();
    let machines_with_node: BTreeSet<&CloudId> =
        nodes.iter().filter_map(|node| node.cloud.as_ref()).collect();
    let mut machines_by_address: BTreeMap<&str, Vec<&CloudInstance>> = BTreeMap::new();
    for machine in snapshot.listed_machines().filter(|machine| !machine.address.is_empty()) {
        machines_by_address.entry(&machine.address).or_default().push(machine);
    }
    // All nodes on the head's host share its address, so that address identifies no machine.
    for head in nodes.iter().filter(|node| node.head) {
        machines_by_address.remove(head.address.as_str());
    }

    let mut matches = Vec::new();
    for (node_index, node) in nodes.iter().enumerate().filter(|(_, node)| lacks_machine_id(node)) {
        if let Some(&(cloud, offering)) = recorded_machines.get(&node.id) {
            // The node was matched in an earlier plan.
            matches.push(NodeMatch { node_index, cloud: cloud.clone(), offering: offering.clone() });
        } else if let Some([machine]) = machines_by_address.get(node.address.as_str()).map(Vec::as_slice)
            // A dead node may have run on an earlier machine with the same address.
            && is_live(node)
            && machine.phase == CloudPhase::Running
            && !machines_with_node.contains(&machine.id)
        {
            matches.push(NodeMatch {
                node_index,
                cloud: machine.id.clone(),
                offering: machine.offering.clone(),
            });
        }
    }
    matches
}

/// Maps each machine to a live node that may run on it: one that has the machine's address, and is not known to run on
/// another machine. If there are several, a worker is preferred to the head.
pub(crate) fn possible_occupants(snapshot: &Snapshot) -> BTreeMap<(&CloudId, &OfferingId), &Node> {
    let listed: BTreeSet<&CloudId> = snapshot.listed_machines().map(|machine| &machine.id).collect();
    let mut candidates: Vec<&Node> = snapshot
        .observed_nodes()
        .iter()
        .filter(|node| is_live(node) && !node.address.is_empty() && may_run_on_any_machine(node, &listed))
        .collect();

    // The last node with an address wins, so sort the head first.
    candidates.sort_by_key(|node| (!node.head, &node.id));
    let nodes_by_address: BTreeMap<&str, &Node> =
        candidates.into_iter().map(|node| (node.address.as_str(), node)).collect();
    snapshot
        .listed_machines()
        .filter_map(|machine| {
            Some(((&machine.id, &machine.offering), *nodes_by_address.get(machine.address.as_str())?))
        })
        .collect()
}

/// Whether the node's address is the only hint as to which of the `listed` machines it runs on. That is so for a worker
/// that names none of them, and for a head whose address is not the loopback one.
fn may_run_on_any_machine(node: &Node, listed: &BTreeSet<&CloudId>) -> bool {
    if node.head {
        // In a cluster on a single host, every machine has the loopback address.
        return !matches!(node.address.as_str(), "127.0.0.1" | "::1");
    }
    node.cloud.as_ref().is_none_or(|cloud| !listed.contains(cloud))
}

const fn is_live(node: &Node) -> bool {
    !matches!(node.status, NodeStatus::Dead | NodeStatus::Drained)
}
