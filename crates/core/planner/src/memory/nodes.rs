//! One record for each Kubernetes node, with all that the planner remembers about it.

use super::UnneededTimer;
use alloc::collections::BTreeMap;
use ostler_model::{Millis, NodeId, Resources, Timestamp};
use ostler_scaling::kubernetes::overspend::Overspend;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeMemory {
    pub unneeded: Option<UnneededTimer>,
    pub overspend: Option<Overspend>,
    /// Since when Ostler has observed that the node is not ready.
    pub unready_since: Option<Timestamp>,
    /// Since when Ostler has observed that the node is ready but broken.
    pub broken_since: Option<Timestamp>,
    /// The most that the node has offered of each device.
    pub most_devices: Option<Resources>,
    /// When a drain of the node failed, until `delay_after_failure` has passed.
    pub drain_failed_at: Option<Timestamp>,
    /// How often drains have failed. This is kept for longer, so that the wait can grow.
    pub failed_drains: Option<FailedDrains>,
    /// When its record let go of it without a drain. Nothing on the Node object shows that it was Ostler's.
    pub released_at: Option<Timestamp>,
}

static NOTHING: NodeMemory = NodeMemory {
    unneeded: None,
    overspend: None,
    unready_since: None,
    broken_since: None,
    most_devices: None,
    drain_failed_at: None,
    failed_drains: None,
    released_at: None,
};

/// The records of all nodes. An empty record is dropped, so that equal memories compare as equal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Nodes(BTreeMap<NodeId, NodeMemory>);

impl Nodes {
    pub fn get(&self, id: &NodeId) -> &NodeMemory {
        self.0.get(id).unwrap_or(&NOTHING)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &NodeMemory)> {
        self.0.iter()
    }

    pub(crate) fn update(&mut self, id: &NodeId, change: impl FnOnce(&mut NodeMemory)) {
        let node = self.0.entry(id.clone()).or_insert_with(|| NOTHING.clone());
        change(node);
        if *node == NOTHING {
            self.0.remove(id);
        }
    }

    pub(crate) fn update_each(&mut self, mut change: impl FnMut(&NodeId, &mut NodeMemory)) {
        self.0.retain(|id, node| {
            change(id, node);
            *node != NOTHING
        });
    }

    /// Sets a field for these nodes, and clears it for all others.
    pub(crate) fn set_all<T>(
        &mut self,
        field: fn(&mut NodeMemory) -> &mut Option<T>,
        values: impl IntoIterator<Item = (NodeId, T)>,
    ) {
        self.update_each(|_, node| *field(node) = None);
        for (id, value) in values {
            self.update(&id, |node| *field(node) = Some(value));
        }
    }
}

/// The drains of a node that have failed in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailedDrains {
    /// When the last one failed.
    pub at: Timestamp,
    pub in_a_row: u32,
    /// How long the last one took.
    pub lasted: Millis,
    /// `drain.timeout` at that time.
    pub timeout: Millis,
    /// Pods that have to move were still on the node.
    pub had_pods: bool,
}
