//! The error type of all provider calls.

use ostler_model::access::READ_ONLY;
use ostler_model::{Failure, FailureClass, FailureScope};

/// A provider call that was rejected, or whose outcome is unknown ([`FailureClass::Transient`]).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} [{code}]")]
pub struct ProviderError {
    /// The kind of failure, which determines how the caller reacts.
    pub class: FailureClass,
    /// What is wrong, where, and how to fix it. Shown to users, so it must not contain secrets.
    pub message: String,
    /// The stable error code, such as `OSTLER-P001`.
    pub code: &'static str,
    /// Which other launches would fail for the same reason, see [`with_scope`](Self::with_scope).
    pub scope: Option<Box<FailureScope>>,
}

impl ProviderError {
    /// Creates an error without a scope.
    pub fn new(class: FailureClass, code: &'static str, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), code, scope: None }
    }

    /// The error that a read-only client returns for a mutating `call`.
    pub fn read_only(call: &str) -> Self {
        Self::new(FailureClass::Permanent, "OSTLER-P004", format!("{call}: {READ_ONLY}"))
    }

    /// Records that a launch failure applies to a whole zone, capacity type, machine type or quota. Ostler then
    /// launches nothing in that scope until a single launch, made to test whether the failure is over, has succeeded.
    #[must_use]
    pub fn with_scope(self, scope: FailureScope) -> Self {
        Self { scope: Some(Box::new(scope)), ..self }
    }
}

impl From<ProviderError> for Failure {
    fn from(error: ProviderError) -> Self {
        Self { class: error.class, message: error.to_string(), scope: error.scope }
    }
}
