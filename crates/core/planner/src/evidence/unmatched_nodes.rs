//! Protects machines whose Kubernetes node has no provider id, as after a join without `--provider-id`.
//!
//! Ostler cannot match such a node to its machine, so the machine looks as if it had never joined. It must not be
//! terminated for that, because pods may be running on it.

use crate::attempts::machines::planned_at;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_lifecycle::Instance;
use ostler_model::{Node, NodeId};

/// Returns a ready node that may run on the record's machine, although no node reports that machine's id. The record is
/// Ostler's stored state of the machine.
///
/// The node either has the machine's id as its name, or has no provider id and was created after the launch. The result
/// is `None` outside Kubernetes, and for a machine that its provider does not list.
pub(super) fn possible_node<'a>(draft: &Draft<'a>, record: &Instance) -> Option<&'a Node> {
    let (state, _) = draft.snapshot.observed_state()?;
    let (_, cluster) = draft.snapshot.kubernetes()?;
    let machine = draft.members().machine(record)?;
    if draft.members().has_node(machine) {
        return None;
    }

    let ready_nodes = cluster.nodes.iter().filter(|node| node.ready);
    if let Some(same_name) = ready_nodes.clone().find(|node| node.id.as_str() == machine.id.as_str()) {
        return state.nodes.iter().find(|node| node.id == same_name.id);
    }

    // A provider may answer a launch only after the node has joined, so the launch counts from the record's creation.
    let recorded_at = planned_at(record);
    let launched_at = machine.created_at.map_or(recorded_at, |created_at| created_at.min(recorded_at));
    let created_since_launch: BTreeSet<&NodeId> =
        ready_nodes.filter(|node| node.created_at >= launched_at).map(|node| &node.id).collect();

    state
        .nodes
        .iter()
        .filter(|node| node.cloud.is_none() && !node.head && created_since_launch.contains(&node.id))
        .min_by_key(|node| &node.id)
}
