//! Runs the `NodeGroupIncreaseSize` calls of Cluster Autoscaler's `externalgrpc` protocol in the background. Some
//! servers create the machines within the call, so it can outlast the reconciliation that starts it.

use crate::client::Client;
use crate::error::NO_RESPONSE;
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub(crate) type IncreaseResult = Result<(), ProviderError>;

/// Holds the result of one group's latest increase, once the call has finished.
#[derive(Debug, Default)]
pub(crate) struct IncreaseTracker(Mutex<Arc<OnceLock<IncreaseResult>>>);

impl IncreaseTracker {
    /// Increases the size of `group`, and waits for the client's normal timeout. After that, returns a transient error
    /// and lets the call continue in the background for up to `limit`, so that the group can be listed meanwhile.
    pub(crate) async fn call(
        &self,
        client: &Client,
        group: &str,
        by: i64,
        limit: Duration,
    ) -> IncreaseResult {
        let slot = Arc::new(OnceLock::new());
        *self.0.lock() = slot.clone();

        let slow_client = client.with_min_timeout(limit);
        let id = group.to_owned();
        let call = tokio::spawn(async move {
            let result = slow_client.increase(&id, by).await;
            slot.get_or_init(|| result).clone()
        });
        if let Ok(Ok(result)) = tokio::time::timeout(client.timeout(), call).await {
            return result;
        }

        let message =
            format!("group {group}: NodeGroupIncreaseSize has not answered yet. Ostler keeps waiting");
        Err(ProviderError::new(FailureClass::Transient, NO_RESPONSE, message))
    }

    /// The server's response to the latest increase. `None` if there was none, in which case the server may still be
    /// working.
    pub(crate) fn result(&self) -> Option<IncreaseResult> {
        match self.0.lock().get()? {
            Err(error) if error.code == NO_RESPONSE => None,
            result => Some(result.clone()),
        }
    }

    /// Discards the result, for an increase that has been rolled back in the state file.
    pub(crate) fn forget(&self) {
        *self.0.lock() = Arc::default();
    }
}
