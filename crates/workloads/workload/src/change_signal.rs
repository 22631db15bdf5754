//! How a workload says between two looks that something has changed.

use tokio::sync::Notify;

/// Wakes the poller of a workload. Signals sent while nobody waits count as one.
#[derive(Debug, Default)]
pub struct ChangeSignal(Notify);

impl ChangeSignal {
    /// The workload should be looked at now.
    pub fn send(&self) {
        self.0.notify_one();
    }

    /// Waits for a signal.
    pub async fn wait(&self) {
        self.0.notified().await;
    }
}
