//! Detects a main loop that hangs. Leases are renewed on other threads, which check the heartbeat first, so that a hung
//! process loses its leadership and another replica can take over.

use ostler_engine::WorkloadSetup;
use ostler_model::Offering;
use ostler_planner::OfferingSource;
use parking_lot::Mutex;
use std::any::Any;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The main loop runs an iteration at least this often, even if nothing happens.
pub(crate) const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The main loop counts as hung after this long without a heartbeat. An iteration usually takes milliseconds. One that
/// chooses the shortlists of many pools takes longer, and beats once for each pool.
const HUNG_AFTER: Duration = Duration::from_secs(20);

/// The time of the main loop's latest iteration, or `None` before the first. All clones share the same value.
#[derive(Debug, Clone, Default)]
pub struct Heartbeat(Arc<Mutex<Option<Instant>>>);

impl Heartbeat {
    /// Records that the main loop is running now.
    pub(crate) fn beat(&self) {
        *self.0.lock() = Some(Instant::now());
    }

    /// Makes each pool of these workloads beat whenever the engine reads its offerings. New prices can change 200 pools
    /// at once, and on a busy host that must not cost the leadership.
    pub(crate) fn attach_to_pools(&self, setups: &mut [WorkloadSetup]) {
        for source in setups.iter_mut().flat_map(|setup| setup.sources.values_mut()) {
            *source = Arc::new(BeatingSource { source: source.clone(), heartbeat: self.clone() });
        }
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

/// The source of a pool's offerings, with a heartbeat for each time that they are built.
#[derive(Debug)]
struct BeatingSource {
    source: Arc<dyn OfferingSource>,
    heartbeat: Heartbeat,
}

impl OfferingSource for BeatingSource {
    fn offerings(&self) -> Vec<Offering> {
        self.heartbeat.beat();
        self.source.offerings()
    }

    fn has_same_offerings(&self, other: &dyn OfferingSource) -> bool {
        let other = (other as &dyn Any).downcast_ref::<Self>();
        other.is_some_and(|other| self.source.has_same_offerings(&*other.source))
    }
}
