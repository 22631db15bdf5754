//! What happened to pods, for metrics. No decision depends on it.

use crate::time::Millis;

/// Counted since Ostler connected to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PodCounts {
    /// Evictions that the API server accepted.
    pub evicted: u64,
    /// Evictions that it refused.
    pub evictions_refused: u64,
    /// Unschedulable pods that came to run, by the first of [`Self::WAIT_SECONDS`] that their wait did not exceed. The last
    /// entry counts longer waits.
    pub waits: [u64; Self::WAIT_SECONDS.len() + 1],
    /// The sum of those waits.
    pub waited: Millis,
}

impl PodCounts {
    /// From a node that was already starting to one that timed out twice.
    pub const WAIT_SECONDS: [u32; 10] = [5, 15, 30, 60, 90, 120, 180, 300, 600, 1800];

    /// Counts a pod that runs after this wait.
    pub fn add_wait(&mut self, wait: Millis) {
        self.waits[Self::WAIT_SECONDS.partition_point(|&bound| Millis::secs(bound.into()) < wait)] += 1;
        self.waited = Millis(self.waited.0.saturating_add(wait.0));
    }
}
