//! How all scaling policies refer to a machine, and the stages of a machine's lifecycle that they distinguish.

use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

/// The index of a machine in a policy's input. Every list with one entry for each machine is indexed by it.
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

/// The stage of a machine's lifecycle. Earlier stages compare as less.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Stage {
    /// The launch is decided, but has not been sent to the provider.
    Queued,
    /// The launch has been sent, but the provider does not list the machine yet.
    Requested,
    /// The machine exists, but its node is not running yet.
    Allocated,
    /// The workload's software is being installed on the machine.
    Installing,
    /// The Kubernetes node is ready, but may still gain labels or lose taints before it matches what its pool declares.
    Settling,
    /// The node is running. A Kubernetes node that is no longer ready stays in this stage, but receives no pods.
    Running,
    /// The workload has been asked to drain the node.
    DrainRequested,
    /// The node accepts no new work, and its current work is finishing or being evicted.
    Draining,
    /// The machine is being terminated. Nothing is placed on it, but it still counts toward the limits.
    Terminating,
}

impl Stage {
    /// Whether the machine is still starting, and is expected to become a node with the resources and labels that its
    /// pool declares.
    pub const fn is_starting(self) -> bool {
        matches!(self, Self::Queued | Self::Requested | Self::Allocated | Self::Installing | Self::Settling)
    }

    /// Whether a drain has been requested or is in progress, so that the node still exists.
    pub const fn is_draining(self) -> bool {
        matches!(self, Self::DrainRequested | Self::Draining)
    }

    /// Whether the machine is draining or being terminated.
    pub const fn is_leaving(self) -> bool {
        matches!(self, Self::DrainRequested | Self::Draining | Self::Terminating)
    }
}
