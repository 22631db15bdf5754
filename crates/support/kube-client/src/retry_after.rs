//! How long an API server asks its clients to wait.

use http::header::RETRY_AFTER;
use http::response::Parts;
use serde_json::{Value, json};
use std::time::Duration;

/// An API server asks for seconds. A much longer wait is a proxy's mistake, and must not stop all scaling.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// Returns the wait that a refusal asks for.
pub fn retry_after(error: &kube::Error) -> Option<Duration> {
    let kube::Error::Api(status) = error else { return None };
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()).min(WAIT_MAX))
}

/// Returns a refusal's body with `Retry-After` written into it, because kube's errors have no headers.
pub(crate) fn keep_retry_after(head: &Parts, body: &[u8]) -> Option<Vec<u8>> {
    if head.status.is_success() {
        return None;
    }
    let seconds: u32 = head.headers.get(RETRY_AFTER)?.to_str().ok()?.parse().ok()?;

    let mut status = match serde_json::from_slice::<Value>(body) {
        Ok(status) if status["kind"] == "Status" => status,
        // An overloaded API server answers in plain text.
        _ => json!({"code": head.status.as_u16(), "message": String::from_utf8_lossy(body).trim()}),
    };
    if !status["details"].is_object() {
        status["details"] = json!({});
    }
    status["details"]["retryAfterSeconds"] = seconds.into();
    serde_json::to_vec(&status).ok()
}
