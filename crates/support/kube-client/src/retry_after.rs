//! Makes the API server's `Retry-After` header available to the callers of kube, whose errors have no headers.

use http::header::RETRY_AFTER;
use http::response::Parts;
use serde_json::{Value, json};
use std::time::Duration;

/// An API server requests delays of a few seconds. A much longer one is a proxy's mistake, and must not stop all
/// scaling.
const DELAY_MAX: Duration = Duration::from_secs(60);

/// The delay that the server has requested before a retry, capped at one minute.
pub fn retry_after(error: &kube::Error) -> Option<Duration> {
    let kube::Error::Api(status) = error else { return None };
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()).min(DELAY_MAX))
}

/// Returns the body of an error response with its `Retry-After` header copied into `details.retryAfterSeconds`. `None`
/// if the response is a success or has no such header.
pub(crate) fn embed_retry_after(head: &Parts, body: &[u8]) -> Option<Vec<u8>> {
    if head.status.is_success() {
        return None;
    }
    let seconds: u32 = head.headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;

    let mut status = match serde_json::from_slice::<Value>(body) {
        Ok(status) if status["kind"] == "Status" => status,
        // An overloaded API server responds in plain text.
        _ => json!({"code": head.status.as_u16(), "message": String::from_utf8_lossy(body).trim()}),
    };
    if !status["details"].is_object() {
        status["details"] = json!({});
    }
    status["details"]["retryAfterSeconds"] = seconds.into();
    serde_json::to_vec(&status).ok()
}
