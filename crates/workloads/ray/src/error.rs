//! Converts gRPC errors from Ray's GCS into [`WorkloadError`]s, with a failure class and a message for the operator.

use crate::config::Config;
use ostler_model::FailureClass;
use ostler_workload::WorkloadError;
use std::time::Duration;
use tonic::{Code, Status};

pub(crate) fn transient(code: &'static str, message: impl Into<String>) -> WorkloadError {
    WorkloadError::new(FailureClass::Transient, code, message)
}

pub(crate) fn denied(code: &'static str, message: impl Into<String>) -> WorkloadError {
    WorkloadError::new(FailureClass::Denied, code, message)
}

pub(crate) fn permanent(code: &'static str, message: impl Into<String>) -> WorkloadError {
    WorkloadError::new(FailureClass::Permanent, code, message)
}

/// Whether the GCS rejected the request's cluster id, which means that it was restarted or replaced.
pub(crate) fn is_wrong_cluster(status: &Status) -> bool {
    status.code() == Code::Unauthenticated && status.message().contains("WrongClusterID")
}

/// Whether the error may be caused by the connection, so that reconnecting can help.
pub(crate) fn is_connection_error(status: &Status) -> bool {
    use Code::{Cancelled, DeadlineExceeded, Internal, Unavailable, Unknown};
    matches!(status.code(), Unavailable | DeadlineExceeded | Internal | Unknown | Cancelled)
}

pub(crate) fn timed_out(address: &str, call: &str, limit: Duration) -> WorkloadError {
    transient("ray.timeout", format!("Ray's GCS at {address} did not answer {call} within {limit:?}"))
}

/// Classifies the error status of the gRPC method `call`, and describes it.
pub(crate) fn error_from_status(config: &Config, call: &str, status: &Status) -> WorkloadError {
    let address = &config.address;
    let detail = status.message();
    match status.code() {
        _ if is_wrong_cluster(status) => transient(
            "ray.restarted",
            format!("the cluster id of Ray's GCS at {address} keeps changing ({call})"),
        ),
        Code::Unauthenticated | Code::PermissionDenied => denied(
            "ray.auth",
            format!(
                "Ray's GCS at {address} rejected the token ({detail}). {}, see docs/guides/ray.md",
                config.token.remedy()
            ),
        ),
        Code::ResourceExhausted => WorkloadError::new(
            FailureClass::Throttled,
            "ray.exhausted",
            format!("Ray's GCS at {address} cannot handle {call}: {detail}"),
        ),
        Code::Unimplemented => permanent(
            "ray.unsupported",
            format!("the server at {address} does not support {call}. Is it the GCS of Ray 2.48 or newer?"),
        ),
        _ if is_connection_error(status) => transient(
            "ray.unreachable",
            format!("Ray's GCS at {address} cannot be reached ({call}: {})", root_cause(status)),
        ),
        code => permanent(
            "ray.protocol",
            format!("Ray's GCS at {address} answered {call} with {code:?}: {detail}"),
        ),
    }
}

/// The message of the innermost error, such as "Connection refused". The status itself only says "transport error".
fn root_cause(status: &Status) -> String {
    let mut innermost: Option<&dyn std::error::Error> = std::error::Error::source(status);
    while let Some(deeper) = innermost.and_then(|error| error.source()) {
        innermost = Some(deeper);
    }
    innermost.map_or_else(|| status.message().to_owned(), ToString::to_string)
}
