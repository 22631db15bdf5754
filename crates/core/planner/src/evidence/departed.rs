//! Node objects that have outlived their machines. Without a cloud controller, nothing deletes them.

use crate::Subject;
use crate::draft::Draft;
use crate::reason::Reason;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;
use ostler_model::kube::{Cluster, KubeNode};
use ostler_model::{CloudId, NodeId, NodeStatus};

const NAMED_MAX: usize = 10;

/// The unready nodes that were Ostler's, and whose machines are neither listed nor on record. They are no sign of an outage.
pub(super) fn nodes<'a>(draft: &Draft<'a>) -> Vec<&'a KubeNode> {
    let (Some((state, _)), Some((_, cluster))) = (draft.snapshot.seen(), draft.snapshot.kubernetes()) else {
        return Vec::new();
    };
    let unready: BTreeMap<&NodeId, &KubeNode> =
        cluster.nodes.iter().filter(|node| !node.ready).map(|node| (&node.id, node)).collect();
    if unready.is_empty() {
        return Vec::new();
    }

    let machines = existing_machines(draft);
    let mut departed = Vec::new();
    for node in state.nodes.iter() {
        let (Some(&object), Some(machine)) = (unready.get(&node.id), &node.cloud) else { continue };
        let was_released = draft.memory.kube.nodes.get(&node.id).released_at.is_some();
        // A node that is still booting has its pool's label too, and its machine may not be listed yet.
        let was_ours = object.draining || was_released || node.pool.is_some() && object.is_lost();
        if was_ours && !machines.contains(machine) {
            departed.push(object);
        }
    }
    departed
}

/// While a listing fails, its machines are still on record. Those without proof of ownership are only in the report.
fn existing_machines<'d>(draft: &'d Draft<'_>) -> BTreeSet<&'d CloudId> {
    let listed = draft.snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    let open = draft.snapshot.instances.iter().filter(|record| !record.state().name().is_final());
    listed
        .map(|machine| &machine.id)
        .chain(open.filter_map(|record| record.state().cloud()))
        .chain(draft.report.unowned.iter().map(|machine| &machine.cloud))
        .collect()
}

/// A record has just let go of this node. A drained one needs no note, because it keeps its taint.
pub(crate) fn note_release(draft: &mut Draft<'_>, id: &NodeId) {
    let may_lack_taint = match draft.nodes.get(id) {
        Some(node) => node.status != NodeStatus::Drained,
        None => draft.snapshot.seen().is_none(),
    };
    if may_lack_taint && draft.snapshot.policy.kubernetes().is_some() {
        draft.memory.kube.nodes.update(id, |node| node.released_at = Some(draft.snapshot.now));
    }
}

/// Forgets the Node objects that have been deleted, and warns of the others.
pub(crate) fn review(draft: &mut Draft<'_>, cluster: &Cluster) {
    if draft.memory.kube.nodes.iter().any(|(_, node)| node.released_at.is_some()) {
        let listed: BTreeSet<&NodeId> = cluster.nodes.iter().map(|node| &node.id).collect();
        draft
            .memory
            .kube
            .nodes
            .update_each(|id, node| _ = node.released_at.take_if(|_| !listed.contains(id)));
    }

    // A cloud controller deletes a Node within seconds after it has stopped being ready.
    let deleted_by = draft.snapshot.now - draft.snapshot.policy.timeouts.node_missing;
    let left_over: BTreeSet<&NodeId> =
        nodes(draft).into_iter().filter(|node| node.ready_since <= deleted_by).map(|node| &node.id).collect();
    if !left_over.is_empty() {
        let nodes = left_over.iter().take(NAMED_MAX).map(ToString::to_string).collect();
        draft.warn(Subject::Workload, Reason::NodesLeftOver { count: left_over.len() as u32, nodes });
    }
}
