//! The planner's state for telling whether the observed cluster is the one that its machines belong to. If Ostler were
//! pointed at another cluster, its machines would seem to have no nodes, and must not be terminated for that. An
//! instance record is Ostler's stored state of one machine.

use alloc::collections::BTreeSet;
use ostler_model::location::{Head, ObserverLocation};
use ostler_model::{CloudId, InstanceId};

/// Identifies the cluster of the managed machines, and lists the machines whose cluster is uncertain.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Identity {
    /// The host on which Ostler ran when it last observed the cluster, and the endpoint that it used. `None` in stores
    /// of release 0.2.0 and earlier.
    pub observer: Option<ObserverLocation>,
    /// The cluster's head node. Ray only.
    pub head: Option<Head>,
    /// Whether the last observation showed what may be a different cluster.
    pub disputed: bool,
    /// The serial number of the newest instance record at the time when the control plane was last replaced, as by a
    /// restart of the Ray head. Machines up to this number were set up for the earlier one.
    pub last_serial_of_former_session: u64,
    /// Whether Ostler has switched to what may be a different cluster, and none of its machines has joined that one
    /// yet.
    pub awaits_first_node_after_switch: bool,
    /// The seed (the random part of record ids) of the machines that were launched for the previous cluster. It
    /// identifies one that still exists, but that a provider's listing had missed at the time of the switch.
    pub former_seed: Option<u32>,
    /// The instances that have no node, and for which there is no evidence that they belong to this cluster.
    pub unconfirmed: BTreeSet<InstanceId>,
    /// The machines with an instance record that an operator has declared to be this cluster's with `ostler adopt`, by
    /// the provider's id.
    pub adopted: BTreeSet<CloudId>,
    /// The instances that the last plan neither used nor terminated, because an operator must first confirm that they
    /// are this cluster's. `ostler adopt` reads this list while Ostler is stopped.
    pub held: BTreeSet<InstanceId>,
}

impl Identity {
    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
