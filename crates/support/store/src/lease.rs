//! The lease of a leader on another host, whose clock may be wrong.

use ostler_model::{Millis, Timestamp};

/// What was seen of it: when it ends by that host's clock, and since when it has been so by ours.
#[derive(Debug, Clone, Copy, Default)]
pub struct ForeignLease(Option<(Timestamp, Timestamp)>);

impl ForeignLease {
    /// When it ends by our clock. Theirs may be wrong by days, so a lease that has not been renewed for its whole
    /// length (`ttl`) has ended, whatever it says.
    pub fn ends(&mut self, until: Timestamp, ttl: Millis, now: Timestamp) -> Timestamp {
        let known = self.0.filter(|(seen, _)| *seen == until);
        let (_, since) = *self.0.insert(known.unwrap_or((until, now)));
        until.min(since + ttl)
    }
}
