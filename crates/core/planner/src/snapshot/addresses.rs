//! Nodes that do not say which machine they run on. Their addresses can match them to a machine of ours, or spare one.
//! An address never proves ownership, because addresses repeat across networks.

use crate::snapshot::Snapshot;
use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use ostler_model::{CloudId, CloudInstance, CloudPhase, Node, NodeStatus, OfferingId};

/// Gives each Ray node without `RAY_CLOUD_INSTANCE_ID` the id of the one machine that has its address.
pub(crate) fn match_nodes(mut snapshot: Cow<'_, Snapshot>) -> Cow<'_, Snapshot> {
    let matches = matches(&snapshot);
    if !matches.is_empty()
        && let Some(Ok(state)) = snapshot.to_mut().state.as_mut().map(|observed| &mut observed.result)
    {
        let nodes = Arc::make_mut(&mut state.nodes);
        for (n, cloud, offering) in matches {
            nodes[n].cloud = Some(cloud);
            nodes[n].pool.get_or_insert(offering);
        }
    }
    snapshot
}

/// The index of each node that can be matched, with its machine.
fn matches(snapshot: &Snapshot) -> Vec<(usize, CloudId, OfferingId)> {
    let is_unnamed = |node: &Node| node.cloud.is_none() && !node.head;
    let nodes = nodes(snapshot);
    if snapshot.policy.ray().is_none() || !nodes.iter().any(is_unnamed) {
        return Vec::new();
    }
    let records = snapshot
        .instances
        .iter()
        .filter_map(|one| Some((one.state().node()?, (one.state().cloud()?, one.offering()))));
    let records: BTreeMap<_, _> = records.collect();
    let named: BTreeSet<&CloudId> = nodes.iter().filter_map(|node| node.cloud.as_ref()).collect();
    let mut at: BTreeMap<&str, Vec<&CloudInstance>> = BTreeMap::new();
    for machine in machines(snapshot).filter(|machine| !machine.address.is_empty()) {
        at.entry(&machine.address).or_default().push(machine);
    }
    // Nodes on the head's host share its address, so there it says nothing about their machines.
    for head in nodes.iter().filter(|node| node.head) {
        at.remove(head.address.as_str());
    }
    let by_address = |node: &Node| match at.get(node.address.as_str())?.as_slice() {
        // A dead node may be from an earlier machine with the same address.
        [only] if is_live(node) && only.phase == CloudPhase::Running && !named.contains(&only.id) => {
            Some((&only.id, &only.pool))
        }
        _ => None,
    };
    let unnamed = nodes.iter().enumerate().filter(|(_, node)| is_unnamed(node));
    let matched = unnamed
        .filter_map(|(n, node)| Some((n, records.get(&node.id).copied().or_else(|| by_address(node))?)));
    matched.map(|(n, (cloud, offering))| (n, cloud.clone(), offering.clone())).collect()
}

/// Machines that have the address of a live node which is not known to run elsewhere, each with such a node. A worker
/// comes before the head.
pub(crate) fn occupied(snapshot: &Snapshot) -> BTreeMap<(&CloudId, &OfferingId), &Node> {
    let listed: BTreeSet<&CloudId> = machines(snapshot).map(|machine| &machine.id).collect();
    let may_be_anywhere = |node: &&Node| match &node.cloud {
        // Every machine of a cluster on one host has this address.
        _ if node.head => !matches!(node.address.as_str(), "127.0.0.1" | "::1"),
        Some(cloud) => !listed.contains(cloud),
        None => true,
    };
    let live = nodes(snapshot).iter().filter(|node| is_live(node) && !node.address.is_empty());
    let mut live: Vec<&Node> = live.filter(may_be_anywhere).collect();
    live.sort_by_key(|node| (!node.head, &node.id));
    let at: BTreeMap<&str, &Node> = live.into_iter().map(|node| (node.address.as_str(), node)).collect();
    machines(snapshot)
        .filter_map(|one| Some(((&one.id, &one.pool), *at.get(one.address.as_str())?)))
        .collect()
}

const fn is_live(node: &Node) -> bool {
    !matches!(node.status, NodeStatus::Dead | NodeStatus::Drained)
}

fn nodes(snapshot: &Snapshot) -> &[Node] {
    snapshot.seen().map_or(&[], |(state, _)| state.nodes.as_slice())
}

fn machines(snapshot: &Snapshot) -> impl Iterator<Item = &CloudInstance> {
    snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten())
}
