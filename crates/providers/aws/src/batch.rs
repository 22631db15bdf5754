//! Requests that arrive together go out as one call, because AWS limits the number of calls.

use parking_lot::Mutex;
use tokio::sync::oneshot::{self, error::TryRecvError};

/// Requests of one kind, and where their answers go.
#[derive(Debug)]
pub(crate) struct Batch<Q, A> {
    waiting: Mutex<Vec<(Q, oneshot::Sender<A>)>>,
    /// There is one call at a time. Meanwhile, the requests for the next one gather.
    turn: tokio::sync::Mutex<()>,
}

impl<Q, A> Default for Batch<Q, A> {
    fn default() -> Self {
        Self { waiting: Mutex::default(), turn: tokio::sync::Mutex::default() }
    }
}

impl<Q, A> Batch<Q, A> {
    /// Has `call` answer the request, with up to `most` others. `None`: the call was given up by the one who made it for all.
    pub(crate) async fn ask<F: Future<Output = Vec<A>>>(
        &self,
        request: Q,
        most: usize,
        call: impl Fn(Vec<Q>) -> F,
    ) -> Option<A> {
        let (sender, mut answer) = oneshot::channel();
        self.waiting.lock().push((request, sender));
        loop {
            let _turn = self.turn.lock().await;
            match answer.try_recv() {
                Ok(answer) => return Some(answer),
                Err(TryRecvError::Closed) => return None,
                Err(TryRecvError::Empty) => {}
            }
            let (requests, senders): (Vec<_>, Vec<_>) = self.next(most).into_iter().unzip();
            for (answer, sender) in call(requests).await.into_iter().zip(senders) {
                let _ = sender.send(answer); // its caller may have stopped waiting
            }
        }
    }

    fn next(&self, most: usize) -> Vec<(Q, oneshot::Sender<A>)> {
        let mut waiting = self.waiting.lock();
        // What nobody waits for any more must not be done minutes later.
        waiting.retain(|(_, sender)| !sender.is_closed());
        let count = waiting.len().min(most);
        waiting.drain(..count).collect()
    }
}
