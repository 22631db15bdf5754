//! What the planner remembers about the requests of a Polars scheduler.

use ostler_model::{InstanceId, OfferingId, Target, Timestamp};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PolarsMemory {
    /// The last accepted request for a number of workers.
    pub target: Option<Target>,
    /// Without a request: the workers that there were, which the scheduler counts on.
    pub found: Option<u32>,
    /// A later request that was refused.
    pub refused: Option<RefusedRequest>,
}

/// A request that was refused because workers to keep might have been removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedRequest {
    pub at: Timestamp,
    /// How many workers were asked for.
    pub amount: u32,
    /// How many were protected.
    pub kept: usize,
    pub offering: OfferingId,
    /// A worker to keep that Ostler does not know. `None`: the provider cannot choose which worker it terminates.
    pub unknown: Option<InstanceId>,
}

impl RefusedRequest {
    /// Are they equal except for the time?
    pub(crate) fn is_like(&self, other: &Self) -> bool {
        Self { at: self.at, ..other.clone() } == *self
    }
}
