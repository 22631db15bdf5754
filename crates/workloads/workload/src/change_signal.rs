//! Lets a workload trigger its next poll ahead of schedule, when it detects a change by itself.

use tokio::sync::Notify;

/// Wakes the task that polls a workload. Signals that are sent while the task is busy are coalesced into one.
#[derive(Debug, Default)]
pub struct ChangeSignal(Notify);

impl ChangeSignal {
    /// Requests an immediate poll.
    pub fn send(&self) {
        self.0.notify_one();
    }

    /// Waits for a signal.
    pub async fn wait(&self) {
        self.0.notified().await;
    }
}
