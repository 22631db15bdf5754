//! Finds orphaned Kubernetes Node objects, whose machines no longer exist.
//!
//! Without a cloud controller manager, nothing deletes these objects, and they stay `NotReady` forever. Ostler warns
//! about them, and does not take them for a sign of an outage.
//!
//! A node is *released* when Ostler's record of its machine stops referring to it, for example at the machine's
//! termination. `Node::cloud` is the provider's id of a node's machine.

use crate::Subject;
use crate::draft::Draft;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode};
use ostler_model::{CloudId, NodeId, NodeStatus};

/// The most nodes that the warning lists by name.
const NAMED_NODES_MAX: usize = 10;

/// The unready nodes that Ostler managed, and whose machines are neither listed nor recorded.
pub(super) fn find<'a>(draft: &Draft<'a>) -> Vec<&'a KubeNode> {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return Vec::new() };
    let unready: BTreeMap<&NodeId, &KubeNode> =
        cluster.nodes.iter().filter(|node| !node.ready).map(|node| (&node.id, node)).collect();
    if unready.is_empty() {
        return Vec::new();
    }

    let machines = existing_machines(draft);
    let mut orphaned = Vec::new();
    for node in draft.snapshot.observed_nodes() {
        let Some(&object) = unready.get(&node.id) else { continue };
        let Some(machine) = &node.cloud else { continue };

        // Ostler managed the node if it was draining the node, has released it, or if the node has a pool's label and
        // was ready once (`is_lost`). The label alone is not enough: a booting node has one too, and its machine may
        // not be listed yet.
        let was_released = draft.memory.kube.nodes.get(&node.id).released_at.is_some();
        let was_managed = object.draining || was_released || (node.offering.is_some() && object.is_lost());
        if was_managed && !machines.contains(machine) {
            orphaned.push(object);
        }
    }
    orphaned
}

/// All machines that may exist. Besides the listed ones, these are the recorded ones, because a listing may have
/// failed, and those without proof of ownership, which have been removed from the listings.
fn existing_machines<'d>(draft: &'d Draft<'_>) -> BTreeSet<&'d CloudId> {
    let listed = draft.snapshot.listed_machines().map(|machine| &machine.id);
    let open_records = draft.snapshot.instances.iter().filter(|record| !record.state().name().is_final());
    let recorded = open_records.filter_map(|record| record.state().cloud_id());
    let unowned = draft.report.unowned.iter().map(|machine| &machine.cloud);
    listed.chain(recorded).chain(unowned).collect()
}

/// Remembers that Ostler managed a node whose record no longer refers to it. That is unnecessary for a drained node,
/// which keeps Ostler's taint.
pub(crate) fn remember_released_node(draft: &mut Draft<'_>, id: &NodeId) {
    // If the cluster could not be observed, the Node object may still exist, and its taints are unknown.
    let may_lack_taint = match draft.nodes.get(id) {
        Some(node) => node.status != NodeStatus::Drained,
        None => draft.snapshot.observed_state().is_none(),
    };
    if may_lack_taint && draft.snapshot.policy.kubernetes().is_some() {
        draft.memory.kube.nodes.update(id, |node| node.released_at = Some(draft.snapshot.now));
    }
}

/// Forgets the released nodes whose objects have been deleted, and warns about orphaned objects that remain.
pub(crate) fn prune_and_warn(draft: &mut Draft<'_>, cluster: &Cluster) {
    let node_memory = &mut draft.memory.kube.nodes;
    if node_memory.iter().any(|(_, node)| node.released_at.is_some()) {
        let existing: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
        node_memory.update_each(|id, node| {
            if !existing.contains(id) {
                node.released_at = None;
            }
        });
    }

    // A cloud controller manager deletes an unready Node within seconds, so warn only about older ones. `ready_since`
    // is the last change of the Ready condition, so here it is when the node became unready.
    let cutoff = draft.snapshot.now - draft.snapshot.policy.timeouts.node_missing;
    let left_over: BTreeSet<&NodeId> =
        find(draft).into_iter().filter(|node| node.ready_since <= cutoff).map(|node| &node.id).collect();
    if !left_over.is_empty() {
        let nodes = left_over.iter().take(NAMED_NODES_MAX).map(ToString::to_string).collect();
        draft.warn(Subject::Workload, Reason::NodesLeftOver { count: left_over.len() as u32, nodes });
    }
}
