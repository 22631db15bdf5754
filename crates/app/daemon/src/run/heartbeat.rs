//! Detects a main loop that hangs. Leases are renewed on other threads, which check the heartbeat first, so that a hung
//! process loses its leadership and another replica can take over.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The main loop runs an iteration at least this often, even if nothing happens.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The main loop counts as hung after this long without a heartbeat. An iteration takes milliseconds, and two seconds
/// at most.
const HUNG_AFTER: Duration = Duration::from_secs(20);

/// The time of the main loop's latest iteration, or `None` before the first. All clones share the same value.
#[derive(Debug, Clone, Default)]
pub struct Heartbeat(Arc<Mutex<Option<Instant>>>);

impl Heartbeat {
    /// Records that the main loop is running now.
    pub(crate) fn beat(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Creates the heartbeat of a main loop that already counts as hung.
    #[cfg(test)]
    pub(crate) fn hung() -> Self {
        Self(Arc::new(Mutex::new(Instant::now().checked_sub(HUNG_AFTER))))
    }

    /// How long the main loop has been hung. `None` if it is healthy, or has not started yet.
    pub(crate) fn hung_for(&self) -> Option<Duration> {
        let last_beat = *self.0.lock();
        let elapsed = last_beat?.elapsed();
        (elapsed >= HUNG_AFTER).then_some(elapsed)
    }
}
