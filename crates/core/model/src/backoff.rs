//! Exponential backoff for retries.

use crate::time::Millis;
use core::time::Duration;

/// A delay that doubles with each consecutive failure, up to a maximum.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Backoff {
    /// The delay after the first failure.
    pub initial: Millis,
    pub max: Millis,
}

impl Backoff {
    /// The delay after this many consecutive failures. It is zero if there were none.
    pub fn delay_after(self, failures: u32) -> Millis {
        let Some(doublings) = failures.checked_sub(1) else { return Millis(0) };
        Millis(self.initial.0.saturating_mul(2_u64.saturating_pow(doublings))).min(self.max)
    }

    /// [`Self::delay_after`] as a [`Duration`], for timers.
    pub fn duration_after(self, failures: u32) -> Duration {
        Duration::from_millis(self.delay_after(failures).0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_doubles_up_to_the_longest() {
        let backoff = Backoff { initial: Millis::secs(5), max: Millis::secs(60) };
        let waits = [0, 1, 2, 3, 4, 5, 70, u32::MAX].map(|failures| backoff.delay_after(failures));
        assert_eq!(waits, [0, 5, 10, 20, 40, 60, 60, 60].map(Millis::secs));
    }
}
