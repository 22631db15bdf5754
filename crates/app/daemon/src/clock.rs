//! Reads the wall clock, and converts between the time types of `ostler_model` and of the standard library.

use ostler_model::{Millis, Timestamp};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// The current wall-clock time.
pub(crate) fn now() -> Timestamp {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

/// Converts [`Millis`] to the [`Duration`] that timers take.
pub(crate) fn duration(span: Millis) -> Duration {
    Duration::from_millis(span.0)
}

/// The time from now until `at`, or zero if `at` is in the past.
pub(crate) fn time_until(at: Timestamp) -> Duration {
    duration(at.since(now()))
}

/// The microseconds that have passed since `start`, for timings in the log.
pub(crate) fn elapsed_micros(start: Instant) -> u64 {
    u64::try_from(start.elapsed().as_micros()).unwrap_or(u64::MAX)
}
