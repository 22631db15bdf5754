//! The time, for providers that compare it with what others report.

use ostler_model::Timestamp;
use std::time::{SystemTime, UNIX_EPOCH};

/// The time by this host's clock.
pub fn now() -> Timestamp {
    let since_1970 = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    Timestamp(u64::try_from(since_1970.as_millis()).unwrap_or(u64::MAX))
}
