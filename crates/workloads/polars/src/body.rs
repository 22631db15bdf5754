//! Reading the bodies of scale requests, with limits on their size, their time and their number.

use crate::problem;
use axum::body::{Body, Bytes, HttpBody};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use ostler_http::Problem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Bodies that are read at the same time, because each may take `max_bytes` of memory.
const READ_AT_ONCE: usize = 32;
/// For a whole body. The scheduler gives up after 5 s.
const DEADLINE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone)]
pub(crate) struct Bodies {
    max_bytes: usize,
    places: Arc<Semaphore>,
}

impl Bodies {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, places: Arc::new(Semaphore::new(READ_AT_ONCE)) }
    }

    pub(crate) async fn read(&self, body: Body) -> Result<Bytes, Problem> {
        let Ok(_place) = self.places.try_acquire() else { return Err(problem::overloaded()) };
        // A client that waits for `100 Continue` need not send a body that is too large.
        if body.size_hint().lower() > self.max_bytes as u64 {
            return Err(problem::too_large(self.max_bytes));
        }
        match timeout(DEADLINE, Limited::new(body, self.max_bytes).collect()).await {
            Ok(Ok(body)) => Ok(body.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(problem::too_large(self.max_bytes)),
            Ok(Err(error)) => Err(problem::malformed(&error)),
            Err(_) => Err(problem::too_slow()),
        }
    }
}
