//! Counters of evictions and pod wait times, for metrics. No decision depends on them.

use crate::time::Millis;

/// Totals since Ostler connected to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct PodCounts {
    /// Evictions that the API server accepted.
    pub evicted: u64,
    /// Evictions that the API server refused.
    pub evictions_refused: u64,
    /// A histogram of how long unschedulable pods waited until they ran, with the upper bounds [`Self::WAIT_SECONDS`].
    /// The buckets are not cumulative, and the last one counts all longer waits.
    pub waits: [u64; Self::WAIT_SECONDS.len() + 1],
    /// The sum of all waits in `waits`.
    pub waited: Millis,
}

impl PodCounts {
    /// The upper bounds of the histogram's buckets. The first suits a pod whose node was already starting, and the last
    /// a pod whose launch has timed out twice.
    pub const WAIT_SECONDS: [u32; 10] = [5, 15, 30, 60, 90, 120, 180, 300, 600, 1800];

    /// Records that a pod has started running after this wait.
    pub fn add_wait(&mut self, wait: Millis) {
        self.waits[Self::WAIT_SECONDS.partition_point(|&bound| Millis::secs(bound.into()) < wait)] += 1;
        self.waited = Millis(self.waited.0.saturating_add(wait.0));
    }
}
