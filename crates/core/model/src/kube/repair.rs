//! When a node that is Ready counts as broken, and how many may be before Ostler stops replacing them.

use crate::time::Millis;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use serde::{Deserialize, Serialize};

/// The settings for broken nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RepairPolicy {
    /// A node is broken if it offers fewer devices than it once did.
    pub devices: bool,
    /// A node is broken if it has one of these conditions, each written as `TYPE=STATUS`.
    pub conditions: BTreeSet<Arc<str>>,
    /// For how long it must have been broken before it is replaced.
    pub after: Millis,
    /// If several nodes and more than this percentage are broken, none of them is replaced.
    pub max_broken_percent: u32,
}

impl Default for RepairPolicy {
    /// An upgrade of a driver takes its devices away for some minutes.
    fn default() -> Self {
        Self { devices: true, conditions: BTreeSet::new(), after: Millis::secs(600), max_broken_percent: 20 }
    }
}

impl RepairPolicy {
    /// Do so many broken nodes point to a common cause, which new nodes would have too?
    pub const fn is_too_many(&self, broken: usize, nodes: usize) -> bool {
        broken > 1 && broken * 100 > self.max_broken_percent as usize * nodes
    }
}
