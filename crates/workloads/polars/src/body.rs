//! Reads the bodies of scale requests, with limits on their size, duration and concurrency, so that slow or oversized
//! requests cannot exhaust memory.

use crate::problem;
use axum::body::{Body, Bytes, HttpBody};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use ostler_http::Problem;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// How many bodies may be read concurrently. Each can take up to `max_bytes` of memory.
const CONCURRENT_READS_MAX: usize = 32;
/// The timeout for reading a whole body. A Polars scheduler times out after five seconds too.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Reads request bodies within the limits. Clones share the concurrency limit.
#[derive(Debug, Clone)]
pub(crate) struct BodyReader {
    max_bytes: usize,
    permits: Arc<Semaphore>,
}

impl BodyReader {
    pub(crate) fn new(max_bytes: usize) -> Self {
        Self { max_bytes, permits: Arc::new(Semaphore::new(CONCURRENT_READS_MAX)) }
    }

    /// Reads a whole body into memory. If too many reads are in progress, it fails immediately instead of queueing.
    pub(crate) async fn read(&self, body: Body) -> Result<Bytes, Problem> {
        let Ok(_permit) = self.permits.try_acquire() else { return Err(problem::overloaded()) };

        // Check the declared length first, so that a client that waits for `100 Continue` need not send the body.
        if body.size_hint().lower() > self.max_bytes as u64 {
            return Err(problem::too_large(self.max_bytes));
        }

        match timeout(READ_TIMEOUT, Limited::new(body, self.max_bytes).collect()).await {
            Ok(Ok(body)) => Ok(body.to_bytes()),
            Ok(Err(error)) if error.is::<LengthLimitError>() => Err(problem::too_large(self.max_bytes)),
            Ok(Err(error)) => Err(problem::malformed(&error)),
            Err(_) => Err(problem::too_slow()),
        }
    }
}
