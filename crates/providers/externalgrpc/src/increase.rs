//! Calls of `NodeGroupIncreaseSize`, which may outlast the pass that makes them.

use crate::client::Client;
use crate::error::{NO_ANSWER, refuse};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use parking_lot::Mutex;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

pub(crate) type Answer = Result<(), ProviderError>;

/// The latest increase of one group.
#[derive(Debug, Default)]
pub(crate) struct Increase(Mutex<Arc<OnceLock<Answer>>>);

impl Increase {
    /// Waits as long as for any other call. After that, the call goes on in the background until `limit`,
    /// so that the group can be listed meanwhile.
    pub(crate) async fn call(&self, client: &Client, group: &str, by: i64, limit: Duration) -> Answer {
        let slot = Arc::new(OnceLock::new());
        *self.0.lock() = slot.clone();

        let patient = client.waiting_at_least(limit);
        let id = group.to_owned();
        let call = tokio::spawn(async move {
            let answer = patient.increase(&id, by).await;
            slot.get_or_init(|| answer).clone()
        });
        if let Ok(Ok(answer)) = tokio::time::timeout(client.timeout(), call).await {
            return answer;
        }

        let text = format!("group {group}: NodeGroupIncreaseSize has not answered yet. Ostler keeps waiting");
        Err(refuse(FailureClass::Transient, NO_ANSWER, text))
    }

    /// What the server has answered. Without an answer, it may still be at work.
    pub(crate) fn answer(&self) -> Option<Answer> {
        match self.0.lock().get()? {
            Err(error) if error.code == NO_ANSWER => None,
            answer => Some(answer.clone()),
        }
    }

    /// Forgets the answer to a call whose record has been undone.
    pub(crate) fn forget(&self) {
        *self.0.lock() = Arc::default();
    }
}
