//! Kubernetes nodes that do not say which machine they run on, as after a join without `--provider-id`.

use crate::attempts::machines::planned_at;
use crate::draft::Draft;
use alloc::collections::BTreeSet;
use ostler_lifecycle::Instance;
use ostler_model::{Node, NodeId};

/// Returns a ready node that may run on the record's machine, although no node names that machine.
///
/// Such a node has the machine's id as its name, or has no provider id and appeared after the launch.
pub(super) fn possible_node<'a>(draft: &Draft<'a>, record: &Instance) -> Option<&'a Node> {
    let (state, _) = draft.snapshot.seen()?;
    let (_, cluster) = draft.snapshot.kubernetes()?;
    let machine = draft.members().machine(record)?;
    if draft.members().has_node(machine) {
        return None;
    }

    let ready = || cluster.nodes.iter().filter(|node| node.ready);
    if let Some(namesake) = ready().find(|node| node.id.as_str() == machine.id.as_str()) {
        return state.nodes.iter().find(|node| node.id == namesake.id);
    }

    // A provider may answer a launch only after the node has joined, so the record's first moment counts.
    let recorded_at = planned_at(record);
    let launched_at = machine.created_at.map_or(recorded_at, |at| at.min(recorded_at));
    let newer: BTreeSet<&NodeId> =
        ready().filter(|node| node.created_at >= launched_at).map(|node| &node.id).collect();

    let unnamed = state.nodes.iter().filter(|node| node.cloud.is_none() && !node.head);
    unnamed.filter(|node| newer.contains(&node.id)).min_by_key(|node| &node.id)
}
