//! How a provider fails.

use ostler_model::access::READ_ONLY;
use ostler_model::{Failure, FailureClass, Scope};

/// A call that was refused, or of which nobody knows what it did ([`FailureClass::Transient`]).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message} [{code}]")]
pub struct ProviderError {
    /// What kind of trouble it is, which decides what the caller does next.
    pub class: FailureClass,
    /// What is wrong, where, and what to do; for people, without secrets.
    pub message: String,
    /// Stable name of this trouble, e.g. `OSTLER-P001`.
    pub code: &'static str,
    /// What else is refused, see [`covering`](Self::covering).
    pub scope: Option<Box<Scope>>,
}

impl ProviderError {
    /// An error of this class.
    pub fn new(class: FailureClass, code: &'static str, message: impl Into<String>) -> Self {
        Self { class, message: message.into(), code, scope: None }
    }

    /// The answer of a read-only client to a `call` that would change something.
    pub fn read_only(call: &str) -> Self {
        Self::new(FailureClass::Permanent, "OSTLER-P004", format!("{call}: {READ_ONLY}"))
    }

    /// A refused launch that says what else would be refused: a zone, a capacity type, a machine type, a quota. Ostler then
    /// asks for nothing of that until a single launch has shown that it is available again.
    #[must_use]
    pub fn covering(self, scope: Scope) -> Self {
        Self { scope: Some(Box::new(scope)), ..self }
    }
}

impl From<ProviderError> for Failure {
    fn from(error: ProviderError) -> Self {
        Self { class: error.class, message: error.to_string(), scope: error.scope }
    }
}
