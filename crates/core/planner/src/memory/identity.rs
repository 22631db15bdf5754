//! What the planner remembers about which cluster its machines belong to.

use alloc::collections::BTreeSet;
use ostler_model::whereabouts::{Head, Vantage};
use ostler_model::{CloudId, InstanceId};

/// Which cluster the machines on record belong to, and for which of them that is not known.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Identity {
    /// From where their cluster was last seen. Stores of release 0.2.0 and earlier do not say.
    pub vantage: Option<Vantage>,
    /// Where its head was. Ray only.
    pub head: Option<Head>,
    /// The last observation showed a cluster that may be another one.
    pub disputed: bool,
    /// The serial number of the newest record when the session last changed.
    pub session_since: u64,
    /// Ostler has moved on to what may be another cluster, and none of its machines has had a node there yet.
    pub awaits_a_node: bool,
    /// The seed of the machines that were launched for the former cluster. A listing may have missed one that is still there.
    pub former_seed: Option<u32>,
    /// Records of machines that have no node, and that nothing ties to this cluster.
    pub unconfirmed: BTreeSet<InstanceId>,
    /// Machines on record that an operator has adopted.
    pub adopted: BTreeSet<CloudId>,
    /// Records whose machines were waiting for an operator in the last plan. `ostler adopt` reads this while Ostler is
    /// stopped.
    pub held: BTreeSet<InstanceId>,
}

impl Identity {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
