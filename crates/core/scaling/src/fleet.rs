//! What the policies have in common about machines.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

/// The place of a machine in the list of a question. All lists with an entry for each machine are indexed by it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MachineIx(pub usize);

impl<T> Index<MachineIx> for Vec<T> {
    type Output = T;
    fn index(&self, machine: MachineIx) -> &T {
        &self[machine.0]
    }
}

impl<T> IndexMut<MachineIx> for Vec<T> {
    fn index_mut(&mut self, machine: MachineIx) -> &mut T {
        &mut self[machine.0]
    }
}

/// How far a machine is, in the order of its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// Not requested from the provider yet.
    Queued,
    /// Requested; the provider does not list it yet.
    Requested,
    /// Exists; its node is not up yet.
    Allocated,
    /// Being prepared.
    Installing,
    /// Its Kubernetes node is ready, but may still get the labels and lose the taints that make it like its offering.
    Settling,
    /// Its node is up. A Kubernetes node that is no longer ready is up too, and takes no pods.
    Up,
    /// The workload was asked to drain it.
    DrainRequested,
    /// Takes no more work; what runs on it is leaving.
    Draining,
    /// Takes no part in placement. It still counts toward the limits.
    Ending,
}

impl Stage {
    /// On its way: it will be a node like any other of its offering.
    pub const fn is_coming(self) -> bool {
        matches!(self, Self::Queued | Self::Requested | Self::Allocated | Self::Installing | Self::Settling)
    }

    /// Drains, and its node is still there.
    pub const fn is_leaving(self) -> bool {
        matches!(self, Self::DrainRequested | Self::Draining)
    }
}
