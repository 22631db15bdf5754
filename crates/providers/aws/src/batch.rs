//! Merges concurrent requests into one API call, because AWS limits the rate of calls.
//!
//! There is no background task. Each caller queues its request, and whichever caller gets the lock next makes the call
//! for everything that is queued.

use parking_lot::Mutex;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// A queue of requests that can share a call.
#[derive(Debug)]
pub(crate) struct Batch<Request, Response> {
    /// The requests that have not been sent, each with the channel for its response.
    waiting: Mutex<Vec<(Request, oneshot::Sender<Response>)>>,
    /// Held during a call, so that the requests for the next call accumulate meanwhile.
    call_lock: tokio::sync::Mutex<()>,
}

impl<Request, Response> Default for Batch<Request, Response> {
    fn default() -> Self {
        Self { waiting: Mutex::default(), call_lock: tokio::sync::Mutex::default() }
    }
}

impl<Request, Response> Batch<Request, Response> {
    /// Queues `request` and waits for its response. `call` gets at most `max_size` requests, and must return their
    /// responses in the same order. Returns `None` if the caller that made the shared call was dropped during it.
    pub(crate) async fn submit<F: Future<Output = Vec<Response>>>(
        &self,
        request: Request,
        max_size: usize,
        call: impl Fn(Vec<Request>) -> F,
    ) -> Option<Response> {
        let (sender, mut receiver) = oneshot::channel();
        self.waiting.lock().push((request, sender));
        loop {
            let _guard = self.call_lock.lock().await;
            // Another caller may have sent this request while this one waited for the lock.
            match receiver.try_recv() {
                Ok(response) => return Some(response),
                Err(TryRecvError::Closed) => return None,
                Err(TryRecvError::Empty) => {}
            }

            let (requests, senders): (Vec<_>, Vec<_>) = self.take_batch(max_size).into_iter().unzip();
            for (response, sender) in call(requests).await.into_iter().zip(senders) {
                // Sending fails if the request's caller has stopped waiting, which is harmless.
                let _ = sender.send(response);
            }
        }
    }

    /// Removes the oldest `max_size` requests from the queue.
    fn take_batch(&self, max_size: usize) -> Vec<(Request, oneshot::Sender<Response>)> {
        let mut waiting = self.waiting.lock();
        // Discard requests whose callers have stopped waiting, so that they are not carried out minutes later.
        waiting.retain(|(_, sender)| !sender.is_closed());
        let count = waiting.len().min(max_size);
        waiting.drain(..count).collect()
    }
}
