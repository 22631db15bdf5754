//! For how long each node has been unneeded. That time adds up while it is, and runs down again while it is needed. So a
//! short interruption only delays a removal, and a node that often earns its price stays.

use crate::memory::KubeMemory;
use alloc::collections::BTreeSet;
use ostler_model::{Millis, NodeId, Timestamp};

/// The time runs down so many times as fast as it adds up. At the same speed, simulated web days have more evictions for the
/// same bill.
const FADING: u64 = 4;

/// A node that is needed again keeps at most this much of its wait, so it never goes the moment that it is unneeded.
pub(super) const fn kept_of(wait: Millis) -> Millis {
    Millis(wait.0 / 10 * 9)
}

impl KubeMemory {
    /// The node has been unneeded for as long as from then until now. `kept` also holds after the clock was set back.
    pub(super) fn wastes_since(&self, node: &NodeId, now: Timestamp, kept: Millis) -> Option<Timestamp> {
        let end = self.waste_fades_at.get(node).filter(|&&end| end > now);
        let fading = end.map(|end| now - Millis(end.since(now).0.saturating_mul(FADING)).min(kept));
        self.unneeded_since.get(node).copied().or(fading)
    }

    /// Exactly these nodes are unneeded now. Each of the others keeps at most what `longest` says of it.
    pub(super) fn add_up_waste(
        &mut self,
        unneeded: &BTreeSet<NodeId>,
        now: Timestamp,
        longest: impl Fn(&NodeId) -> Millis,
    ) {
        let needed = self.unneeded_since.iter().filter(|(node, _)| !unneeded.contains(*node));
        let lasts = |node, since| Millis(now.since(since).min(longest(node)).0 / FADING);
        let fading = needed.map(|(node, &since)| (node.clone(), now + lasts(node, since)));
        self.waste_fades_at.extend(fading);
        let since =
            |node: &NodeId| (node.clone(), self.wastes_since(node, now, longest(node)).unwrap_or(now));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;

    const KEPT: Millis = Millis::secs(500);

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    #[test]
    fn a_wait_runs_down_and_gains_nothing_from_a_clock_that_was_set_back() {
        let node = NodeId::new("node");
        let mut memory = Memory::default();
        memory.kube.add_up_waste(&[node.clone()].into(), at(10_000), |_| KEPT);
        memory.kube.add_up_waste(&BTreeSet::new(), at(10_400), |_| KEPT);

        memory.not_after(at(10_425));
        assert_eq!(memory.kube.wastes_since(&node, at(10_425), KEPT), Some(at(10_125)));
        assert_eq!(memory.kube.wastes_since(&node, at(10_500), KEPT), None);

        memory.not_after(at(5_000));
        assert_eq!(memory.kube.wastes_since(&node, at(5_000), KEPT), Some(at(4_500)));
    }
}
