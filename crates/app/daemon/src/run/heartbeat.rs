//! Does the main loop still turn? Leases are renewed elsewhere, and one that hangs must not keep its leadership.

use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The loop beats at least this often, whether or not anything happens.
pub(crate) const BEAT_EVERY: Duration = Duration::from_secs(1);
/// Without a beat for this long it hangs. One turn takes milliseconds, and two seconds at most.
const HANGS_AFTER: Duration = Duration::from_secs(20);

/// When the loop has turned last. A clone is the same.
#[derive(Debug, Clone, Default)]
pub struct Heartbeat(Arc<Mutex<Option<Instant>>>);

impl Heartbeat {
    pub(crate) fn beat(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Of a loop that hangs.
    #[cfg(test)]
    pub(crate) fn of_a_loop_that_hangs() -> Self {
        Self(Arc::new(Mutex::new(Instant::now().checked_sub(HANGS_AFTER))))
    }

    /// For how long the loop has hung; `None` if it turns or has not begun.
    pub(crate) fn hangs_for(&self) -> Option<Duration> {
        let last = *self.0.lock();
        last.map(|last| last.elapsed()).filter(|still| *still >= HANGS_AFTER)
    }
}
