//! Node objects that have outlived their machines. Without a cloud controller, nothing deletes them.

use crate::snapshot::Snapshot;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use ostler_model::kube::KubeNode;
use ostler_model::{CloudId, Node, NodeId};

impl Snapshot {
    /// Returns the machine of each lost node that was Ostler's, if it is neither listed nor on record.
    /// Such a node is not ready because its machine has ended, so it is no sign of an outage.
    pub fn departed_machines(&self) -> Vec<&CloudId> {
        let (Some((state, _)), Some((_, cluster))) = (self.seen(), self.kubernetes()) else {
            return Vec::new();
        };
        let lost: BTreeMap<&NodeId, &KubeNode> =
            cluster.nodes.iter().filter(|node| node.is_lost()).map(|node| (&node.id, node)).collect();
        if lost.is_empty() {
            return Vec::new();
        }

        // While a listing fails, its machines are still on record.
        let listed = self.listings.values().flat_map(|listing| listing.result.iter().flatten());
        let open = self.instances.iter().filter(|record| !record.state().name().is_final());
        let existing: BTreeSet<&CloudId> = listed
            .map(|machine| &machine.id)
            .chain(open.filter_map(|record| record.state().cloud()))
            .collect();

        let was_ours =
            |node: &&Node| lost.get(&node.id).is_some_and(|lost| lost.draining || node.pool.is_some());
        let machines = state.nodes.iter().filter(was_ours).filter_map(|node| node.cloud.as_ref());
        machines.filter(|machine| !existing.contains(machine)).collect()
    }
}
