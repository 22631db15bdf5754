//! The wall clock, for providers that compare the current time with timestamps from their service.

use ostler_model::Timestamp;
use std::time::{SystemTime, UNIX_EPOCH};

/// The current time on this host's clock.
pub fn now() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
}
