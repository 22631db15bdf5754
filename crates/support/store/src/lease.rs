//! Decides when the lease of a leader on another host expires, even if that host's clock is ahead. The leader is
//! the one Ostler process that may write to a shared store.

use ostler_model::{Millis, Timestamp};

/// Tracks the renewals of a lease that a process on another host holds.
#[derive(Debug, Clone, Copy, Default)]
pub struct ForeignLease {
    last_renewal: Option<Renewal>,
}

/// The most recent renewal that this process has seen.
#[derive(Debug, Clone, Copy)]
struct Renewal {
    /// The expiry time that the holder wrote, by the holder's clock.
    until: Timestamp,
    /// When this process first read that expiry time, by the local clock.
    observed_at: Timestamp,
}

impl ForeignLease {
    /// Records the lease's stored expiry time `until`, and returns when the lease expires by the local clock.
    ///
    /// The holder's clock may be ahead by days. A lease that has not been renewed for a whole `ttl` has therefore
    /// expired, even if `until` is still in the future. If the holder's clock is behind, its lease expires early, and
    /// the store then rejects its commits by their fencing token.
    pub fn observe_expiry(&mut self, until: Timestamp, ttl: Millis, now: Timestamp) -> Timestamp {
        let renewal = match self.last_renewal {
            Some(renewal) if renewal.until == until => renewal,
            _ => Renewal { until, observed_at: now },
        };
        self.last_renewal = Some(renewal);
        until.min(renewal.observed_at + ttl)
    }
}
