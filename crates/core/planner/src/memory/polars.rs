//! The planner's state for a Polars cluster: the last accepted and the last refused request of its scheduler.

use ostler_model::{InstanceId, OfferingId, Target, Timestamp};

/// The part of the planner's memory that only Polars workloads use.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PolarsMemory {
    /// The last accepted request for a number of workers. `None` before the first.
    pub target: Option<Target>,
    /// Until the first request: the number of workers that already existed. The scheduler relies on that number, so
    /// Ostler maintains it.
    pub initial_workers: Option<u32>,
    /// The last refused request, if it came after `target`.
    pub refused: Option<RefusedRequest>,
}

/// A scale-down request that was refused because it might have terminated a worker on its own list of workers to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedRequest {
    pub at: Timestamp,
    /// The requested number of workers.
    pub amount: u32,
    /// How many workers the request listed to keep.
    pub kept: usize,
    /// The offering (kind of machine) that would have had to shrink.
    pub offering: OfferingId,
    /// A worker to keep that Ostler does not know. `None` if the cause was a provider that cannot choose which machine
    /// it terminates.
    pub unknown: Option<InstanceId>,
}

impl RefusedRequest {
    pub(crate) fn equals_except_time(&self, other: &Self) -> bool {
        Self { at: self.at, ..other.clone() } == *self
    }
}
