//! Exponential backoff for failed writes. Each object has its own, so a rejected object does not delay the others.

use ostler_model::{Backoff, Millis};
use std::collections::BTreeMap;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Writes are retried slowly, because a missing permission or an admission rule stays until somebody fixes it.
const BACKOFF: Backoff = Backoff { initial: Millis::secs(5), max: Millis::secs(120) };

/// The backoff of each object whose last write has failed.
#[derive(Debug)]
pub(crate) struct Retries<K>(BTreeMap<K, Retry>);

#[derive(Debug)]
struct Retry {
    consecutive_failures: u32,
    due_at: Instant,
}

impl<K> Default for Retries<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Retries<K> {
    /// Whether the object may be written now.
    pub(crate) fn is_due(&self, key: &K) -> bool {
        self.0.get(key).is_none_or(|retry| retry.due_at <= Instant::now())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Records the outcome of a write. A success clears the object's backoff, and a failure doubles it.
    pub(crate) fn record(&mut self, key: K, has_succeeded: bool) {
        if has_succeeded {
            self.reset(&key);
        } else {
            self.record_failure(key);
        }
    }

    /// Starts or doubles the object's backoff.
    pub(crate) fn record_failure(&mut self, key: K) {
        let previous_failures = self.0.get(&key).map_or(0, |retry| retry.consecutive_failures);
        let consecutive_failures = previous_failures.saturating_add(1);
        let due_at = Instant::now() + BACKOFF.duration_after(consecutive_failures);
        self.0.insert(key, Retry { consecutive_failures, due_at });
    }

    /// Ends the object's backoff, if it has one.
    pub(crate) fn reset(&mut self, key: &K) {
        self.0.remove(key);
    }

    /// Forgets the objects that no longer need a write.
    pub(crate) fn retain(&mut self, needs_a_write: impl Fn(&K) -> bool) {
        self.0.retain(|key, _| needs_a_write(key));
    }

    /// Waits until `wakeup` is notified or a retry is due.
    pub(crate) async fn wait(&self, wakeup: &Notify) {
        match self.0.values().map(|retry| retry.due_at).min() {
            Some(due_at) => {
                let _ = tokio::time::timeout_at(due_at, wakeup.notified()).await;
            }
            None => wakeup.notified().await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_object_waits_longer_after_each_failure_and_holds_up_no_other() {
        let mut retries = Retries::default();
        let mut waits = Vec::new();
        for _ in 0..7 {
            let failed_at = Instant::now();
            retries.record("refused", false);
            assert!(!retries.is_due(&"refused") && retries.is_due(&"other"));

            retries.wait(&Notify::new()).await;
            assert!(retries.is_due(&"refused"));
            waits.push(failed_at.elapsed().as_secs());
        }
        assert_eq!(waits, [5, 10, 20, 40, 80, 120, 120]);

        retries.record("refused", true);
        assert!(retries.is_empty());
    }
}
