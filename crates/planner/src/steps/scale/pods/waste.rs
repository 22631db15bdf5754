//! For how long each node has been unneeded. That time adds up while it is, and runs down again while it is needed. So a
//! short interruption only delays a removal, and a node that often earns its price stays.

use crate::memory::KubeMemory;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use ostler_model::{Millis, NodeId, Timestamp};

/// The time runs down so many times as fast as it adds up. At the same speed, simulated web days have more evictions for the
/// same bill.
const FADING: u64 = 4;

impl KubeMemory {
    /// The node has been unneeded for as long as from then until now. `usual` is the setting `unneeded` of its pool.
    pub(super) fn wastes_since(&self, node: &NodeId, now: Timestamp, usual: Millis) -> Option<Timestamp> {
        let end = self.waste_fades_at.get(node).filter(|&&end| end > now);
        // The clock may have been set back.
        let left =
            |end: &Timestamp| Millis(end.since(now).0.saturating_mul(FADING)).min(self.kept(node, usual));
        self.unneeded_since.get(node).copied().or_else(|| Some(now - left(end?)))
    }

    /// Exactly these nodes are unneeded now.
    pub(super) fn add_up_waste(
        &mut self,
        unneeded: &BTreeSet<NodeId>,
        now: Timestamp,
        usual: impl Fn(&NodeId) -> Millis,
    ) {
        let needed = self.unneeded_since.iter().filter(|(node, _)| !unneeded.contains(*node));
        let lasts = |node, since| Millis(now.since(since).min(self.kept(node, usual(node))).0 / FADING);
        let fading: Vec<_> = needed.map(|(node, &since)| (node.clone(), now + lasts(node, since))).collect();
        self.waste_fades_at.extend(fading);

        let since = |node: &NodeId| (node.clone(), self.wastes_since(node, now, usual(node)).unwrap_or(now));
        *self.unneeded_since = unneeded.iter().map(since).collect();
        self.waste_fades_at.retain(|node, end| *end > now && !unneeded.contains(node));
        self.long_waits.retain(|node, _| unneeded.contains(node) || self.waste_fades_at.contains_key(node));
    }

    /// The change that could remove this node has to wait for so long in all.
    pub(super) fn note_wait(&mut self, node: &NodeId, wait: Millis, usual: Millis) {
        if wait > usual {
            self.long_waits.insert(node.clone(), wait);
        } else {
            self.long_waits.remove(node);
        }
    }

    /// A node that is needed again keeps at most this much of its wait, so the same change is never due at once.
    fn kept(&self, node: &NodeId, usual: Millis) -> Millis {
        Millis(self.long_waits.get(node).unwrap_or(&usual).0 / 10 * 9)
    }

    /// The wait of this node begins anew.
    pub(super) fn forget_waste(&mut self, node: &NodeId) {
        self.unneeded_since.remove(node);
        self.used.remove(node);
        self.waste_fades_at.remove(node);
        self.long_waits.remove(node);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::Memory;

    const USUAL: Millis = Millis::secs(500);

    fn at(seconds: u64) -> Timestamp {
        Timestamp(seconds * 1000)
    }

    #[test]
    fn a_wait_runs_down_and_gains_nothing_from_a_clock_that_was_set_back() {
        let node = NodeId::new("node");
        let mut memory = Memory::default();
        memory.kube.add_up_waste(&[node.clone()].into(), at(10_000), |_| USUAL);
        memory.kube.add_up_waste(&BTreeSet::new(), at(10_400), |_| USUAL);

        memory.not_after(at(10_425));
        assert_eq!(memory.kube.wastes_since(&node, at(10_425), USUAL), Some(at(10_125)));
        assert_eq!(memory.kube.wastes_since(&node, at(10_500), USUAL), None);

        memory.not_after(at(5_000));
        assert_eq!(memory.kube.wastes_since(&node, at(5_000), USUAL), Some(at(4_550)));
    }

    #[test]
    fn a_long_wait_outlasts_an_interruption() {
        let node = NodeId::new("node");
        let mut kube = Memory::default().kube;
        kube.add_up_waste(&[node.clone()].into(), at(10_000), |_| USUAL);
        kube.note_wait(&node, Millis::secs(4_000), USUAL);

        kube.add_up_waste(&BTreeSet::new(), at(13_000), |_| USUAL);
        assert_eq!(kube.wastes_since(&node, at(13_100), USUAL), Some(at(10_500)));

        kube.add_up_waste(&BTreeSet::new(), at(13_750), |_| USUAL);
        assert_eq!(kube, Memory::default().kube);
    }
}
