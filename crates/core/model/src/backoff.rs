//! How long to wait before something that has failed is tried again.

use crate::time::Millis;
use core::time::Duration;

/// A wait that doubles with each failure in a row.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The wait after the first failure.
    pub first: Millis,
    /// The longest wait.
    pub most: Millis,
}

impl Backoff {
    /// The wait after so many failures in a row. Without a failure there is none.
    pub fn after(self, failures: u32) -> Millis {
        let Some(doublings) = failures.checked_sub(1) else { return Millis(0) };
        Millis(self.first.0.saturating_mul(2_u64.saturating_pow(doublings))).min(self.most)
    }

    /// The same for a timer.
    pub fn pause(self, failures: u32) -> Duration {
        Duration::from_millis(self.after(failures).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_the_longest() {
        let backoff = Backoff { first: Millis::secs(5), most: Millis::secs(60) };
        let waits = [0, 1, 2, 3, 4, 5, 70, u32::MAX].map(|failures| backoff.after(failures));
        assert_eq!(waits, [0, 5, 10, 20, 40, 60, 60, 60].map(Millis::secs));
    }
}
