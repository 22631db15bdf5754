//! The error type of calls to a [`Workload`](crate::Workload).

use ostler_model::{Failure, FailureClass};

/// A failed call to a workload. The message contains no secrets, so it can be logged.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} [{code}]")]
pub struct WorkloadError {
    /// The kind of failure, which determines whether and when the call is retried.
    pub class: FailureClass,
    /// A human-readable description of the failure and its remedy.
    pub message: String,
    /// A stable error code, such as `ray.auth`.
    pub code: &'static str,
}

impl WorkloadError {
    /// Creates an error.
    pub fn new(class: FailureClass, code: &'static str, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), code }
    }

    /// Creates the permanent error for an operation that this kind of workload does not support.
    pub fn unsupported(message: impl Into<String>) -> Self {
        Self::new(FailureClass::Permanent, "workload.unsupported", message)
    }
}

impl From<WorkloadError> for Failure {
    fn from(error: WorkloadError) -> Self {
        Self::new(error.class, error.to_string())
    }
}
