//! For how long each node has been unneeded. That time adds up while it is, and runs down again while it is needed. So a
//! short interruption only delays a removal, and a node that earns its price most of the time stays.

use crate::memory::KubeMemory;
use alloc::collections::BTreeSet;
use ostler_model::{Millis, NodeId, Timestamp};

impl KubeMemory {
    /// The node has been unneeded for as long as from then until now.
    pub(super) fn wastes_since(&self, node: &NodeId, now: Timestamp) -> Option<Timestamp> {
        let fading =
            || self.waste_fades_at.get(node).filter(|&&end| end > now).map(|&end| now - end.since(now));
        self.unneeded_since.get(node).copied().or_else(fading)
    }

    /// Exactly these nodes are unneeded now. Each of the others keeps at most what `longest` says of it.
    pub(super) fn add_up_waste(
        &mut self,
        unneeded: &BTreeSet<NodeId>,
        now: Timestamp,
        longest: impl Fn(&NodeId) -> Millis,
    ) {
        let needed = self.unneeded_since.iter().filter(|(node, _)| !unneeded.contains(*node));
        let fading = needed.map(|(node, &since)| (node.clone(), now + now.since(since).min(longest(node))));
        self.waste_fades_at.extend(fading);
        let since = |node: &NodeId| (node.clone(), self.wastes_since(node, now).unwrap_or(now));
        *self.unneeded_since = unneeded.iter().map(since).collect();
        self.waste_fades_at.retain(|node, end| *end > now && !unneeded.contains(node));
    }

    /// The wait of this node begins anew.
    pub(super) fn forget_waste(&mut self, node: &NodeId) {
        self.unneeded_since.remove(node);
        self.used.remove(node);
        self.waste_fades_at.remove(node);
    }
}
