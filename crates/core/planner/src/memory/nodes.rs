//! The planner's state for each Kubernetes node: its timers, its cost, and its failed drains.

use super::UnneededTimer;
use alloc::collections::BTreeMap;
use ostler_model::{Millis, NodeId, Resources, Timestamp};
use ostler_scaling::kubernetes::overspend::Overspend;

/// Everything that the planner remembers about one node. A field is `None` while its condition does not apply.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeMemory {
    /// For how long the node's pods could have run elsewhere, which makes it a candidate for removal.
    pub unneeded: Option<UnneededTimer>,
    /// How much more the node has cost than its pods need.
    pub overspend: Option<Overspend>,
    /// Since when Ostler has observed that the node is not Ready.
    pub unready_since: Option<Timestamp>,
    /// Since when Ostler has observed that the node is Ready but broken.
    pub broken_since: Option<Timestamp>,
    /// The highest count of each device that the node has had. A lower count means that the node is broken.
    pub peak_devices: Option<Resources>,
    /// When the node's last drain failed. Cleared after `delay_after_failure`.
    pub drain_failed_at: Option<Timestamp>,
    /// The node's consecutive failed drains. They are kept for longer than `drain_failed_at`, so that the backoff can
    /// grow.
    pub failed_drains: Option<FailedDrains>,
    /// When Ostler's record of the machine stopped referring to the node without a drain. The Node object then has no
    /// taint that shows that Ostler managed it, so this field identifies it if it is left behind.
    pub released_at: Option<Timestamp>,
}

static EMPTY: NodeMemory = NodeMemory {
    unneeded: None,
    overspend: None,
    unready_since: None,
    broken_since: None,
    peak_devices: None,
    drain_failed_at: None,
    failed_drains: None,
    released_at: None,
};

/// The state of all nodes. Empty entries are dropped, so that two memories with the same content compare as equal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Nodes(BTreeMap<NodeId, NodeMemory>);

impl Nodes {
    /// The node's entry, or an empty one if nothing is stored for it.
    pub fn get(&self, id: &NodeId) -> &NodeMemory {
        self.0.get(id).unwrap_or(&EMPTY)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &NodeMemory)> {
        self.0.iter()
    }

    /// Changes the entry of one node, creating it if necessary.
    pub(crate) fn update(&mut self, id: &NodeId, change: impl FnOnce(&mut NodeMemory)) {
        let node = self.0.entry(id.clone()).or_insert_with(|| EMPTY.clone());
        change(node);
        if *node == EMPTY {
            self.0.remove(id);
        }
    }

    /// Changes every stored entry.
    pub(crate) fn update_each(&mut self, mut change: impl FnMut(&NodeId, &mut NodeMemory)) {
        self.0.retain(|id, node| {
            change(id, node);
            *node != EMPTY
        });
    }

    /// Sets `field` to the given value for each node in `values`, and clears it for all other nodes.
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

/// The consecutive failed drains of one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FailedDrains {
    /// When the last drain failed.
    pub at: Timestamp,
    /// How many drains have failed in a row.
    pub in_a_row: u32,
    /// How long the last drain took to fail.
    pub lasted: Millis,
    /// The setting `drain.timeout` at the time of the last failure.
    pub timeout: Millis,
    /// Whether the node still had pods to evict when the last drain failed.
    pub had_pods: bool,
}
