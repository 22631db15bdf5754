//! When a write that has failed is tried again. Each object has its own wait, so one that is refused holds up no other.

use ostler_model::{Backoff, Millis};
use std::collections::BTreeMap;
use tokio::sync::Notify;
use tokio::time::Instant;

/// A missing permission or an admission rule stays until somebody changes it.
const BACKOFF: Backoff = Backoff { first: Millis::secs(5), most: Millis::secs(120) };

/// The objects whose last write has failed.
#[derive(Debug)]
pub(crate) struct Retries<K>(BTreeMap<K, Retry>);

#[derive(Debug)]
struct Retry {
    failures: u32,
    at: Instant,
}

impl<K> Default for Retries<K> {
    fn default() -> Self {
        Self(BTreeMap::new())
    }
}

impl<K: Ord> Retries<K> {
    /// May the object be written now?
    pub(crate) fn is_due(&self, key: &K) -> bool {
        self.0.get(key).is_none_or(|retry| retry.at <= Instant::now())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A success ends the object's wait, and a failure doubles it.
    pub(crate) fn note(&mut self, key: K, has_succeeded: bool) {
        let before = self.0.remove(&key).map_or(0, |retry| retry.failures);
        if !has_succeeded {
            let failures = before.saturating_add(1);
            self.0.insert(key, Retry { failures, at: Instant::now() + BACKOFF.pause(failures) });
        }
    }

    /// Forgets the objects that no longer need a write.
    pub(crate) fn retain(&mut self, needs_a_write: impl Fn(&K) -> bool) {
        self.0.retain(|key, _| needs_a_write(key));
    }

    /// Waits until there is news, or until a write is due again.
    pub(crate) async fn wait(&self, news: &Notify) {
        match self.0.values().map(|retry| retry.at).min() {
            Some(at) => drop(tokio::time::timeout_at(at, news.notified()).await),
            None => news.notified().await,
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
            retries.note("refused", false);
            assert!(!retries.is_due(&"refused") && retries.is_due(&"other"));

            retries.wait(&Notify::new()).await;
            assert!(retries.is_due(&"refused"));
            waits.push(failed_at.elapsed().as_secs());
        }
        assert_eq!(waits, [5, 10, 20, 40, 80, 120, 120]);

        retries.note("refused", true);
        assert!(retries.is_empty());
    }
}
