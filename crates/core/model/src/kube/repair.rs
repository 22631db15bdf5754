//! The settings for node repair: when a `Ready` node counts as broken, and when Ostler stops replacing broken nodes.

use crate::time::Millis;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

/// The settings for broken nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairPolicy {
    /// Whether a node is broken if it offers fewer devices, such as GPUs, than it once did.
    pub devices: bool,
    /// A node is broken if it has one of these conditions, each written as `TYPE=STATUS`.
    pub conditions: BTreeSet<Arc<str>>,
    /// How long a node must have been broken before it is replaced.
    pub after: Millis,
    /// If at least two nodes, and more than this percentage of all nodes, are broken, no broken node is replaced.
    pub max_broken_percent: u32,
}

impl Default for RepairPolicy {
    /// The default waits ten minutes, because a driver upgrade removes a node's devices for several minutes.
    fn default() -> Self {
        Self { devices: true, conditions: BTreeSet::new(), after: Millis::secs(600), max_broken_percent: 20 }
    }
}

impl RepairPolicy {
    /// Whether so many nodes are broken that a common cause is likely, which would affect new nodes too.
    pub const fn is_too_many(&self, broken: usize, nodes: usize) -> bool {
        broken > 1 && broken * 100 > self.max_broken_percent as usize * nodes
    }
}
