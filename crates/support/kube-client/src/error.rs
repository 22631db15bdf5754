//! Classifies the errors of Kubernetes API requests, and turns them into messages that tell the user what to do.

use kube::Error;
use kube::client::AuthError;
use ostler_model::FailureClass;
use std::io;
use std::time::Duration;

/// The maximum length of a message from the API server, which can otherwise contain whole objects.
const MESSAGE_CHARS_MAX: usize = 1000;

/// A failed Kubernetes operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct KubeError {
    pub cause: ErrorCause,
    /// One sentence for users that says what has failed, why, and what to do.
    pub message: String,
}

/// Why a Kubernetes operation has failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorCause {
    /// The kubeconfig or the service account cannot be used.
    Config,
    /// The credentials are not accepted.
    Credentials,
    /// RBAC does not allow the request.
    Permission,
    /// A ResourceQuota is used up.
    Quota,
    /// The API server does not know this kind of object: a CustomResourceDefinition is missing.
    UnknownKind,
    /// The object or its namespace does not exist.
    NotFound,
    /// The object is invalid, or an admission controller rejected it.
    Rejected,
    /// The API server is rate-limiting requests.
    Throttled,
    /// There was no response, an internal error, or a conflict with another writer. A retry may succeed.
    Unreachable,
}

impl ErrorCause {
    fn from_error(error: &Error) -> Self {
        let Error::Api(status) = error else { return Self::Unreachable };
        match status.code {
            401 => Self::Credentials,
            403 if status.message.contains("exceeded quota") => Self::Quota,
            // Admission controllers also respond with 403, but unlike RBAC they do not name the user.
            403 if status.message.contains("is forbidden: ") && !status.message.contains("User \"") => {
                Self::Rejected
            }
            403 => Self::Permission,
            // A 404 for a missing object names that object. A 404 for an unknown kind does not.
            404 if status.reason == "NotFound"
                && status.details.as_ref().is_some_and(|details| !details.name.is_empty()) =>
            {
                Self::NotFound
            }
            404 => Self::UnknownKind,
            429 => Self::Throttled,
            400 | 405 | 422 => Self::Rejected,
            _ => Self::Unreachable,
        }
    }

    /// The failure class, which determines whether and when the caller retries.
    pub fn class(self) -> FailureClass {
        match self {
            Self::Credentials | Self::Permission => FailureClass::Denied,
            Self::Quota => FailureClass::Quota,
            Self::Throttled => FailureClass::Throttled,
            Self::Unreachable => FailureClass::Transient,
            Self::Config | Self::UnknownKind | Self::NotFound | Self::Rejected => FailureClass::Permanent,
        }
    }
}

impl KubeError {
    /// Describes a failed request. `action` completes "cannot …", as in "list the pods of node a". `permissions`
    /// completes "grant Ostler …", as in "the permissions in deploy/rbac.yaml".
    pub fn new(action: &str, error: &Error, permissions: &str) -> Self {
        let cause = ErrorCause::from_error(error);
        let advice = match cause {
            ErrorCause::Credentials => "; has the token or certificate expired?".to_owned(),
            ErrorCause::Permission => format!("; grant Ostler {permissions}"),
            ErrorCause::UnknownKind => {
                "; the cluster does not know this kind of object: is its CRD installed?".to_owned()
            }
            _ => String::new(),
        };
        Self { cause, message: format!("cannot {action}: {}{advice}", error_message(error)) }
    }
}

/// A request that got no HTTP response. The message names the server, the cause, and what to check.
#[derive(Debug, thiserror::Error)]
#[error("the request to the API server at {route} failed: {cause}; {remedy}")]
pub(crate) struct TransportError {
    /// The server's address, and its proxy if there is one.
    route: String,
    cause: String,
    remedy: Remedy,
}

/// What the user should check after a [`TransportError`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum Remedy {
    #[error("check the address, and that routes, firewalls and network policies let Ostler reach it")]
    Network,
    #[error("check the certificate authority and the client certificate")]
    Certificates,
    #[error("check the kubeconfig's credential plug-in, or log in again")]
    Login,
}

impl TransportError {
    pub(crate) fn from_error(route: &str, error: &Error) -> Self {
        let remedy = if is_caused_by::<AuthError>(error) {
            Remedy::Login
        } else if is_tls_failure(error) {
            Remedy::Certificates
        } else {
            Remedy::Network
        };
        Self { route: route.to_owned(), cause: error_message(error), remedy }
    }

    pub(crate) fn timed_out(route: &str, deadline: Duration) -> Self {
        let cause = format!("no answer within {} s", deadline.as_secs());
        Self { route: route.to_owned(), cause, remedy: Remedy::Network }
    }
}

/// Whether a request has failed on the network. An HTTP error, a TLS failure or a failed login does not count.
pub fn is_network_error(error: &Error) -> bool {
    let Error::Service(inner) = error else { return false };
    inner.downcast_ref::<TransportError>().is_some_and(|error| error.remedy == Remedy::Network)
}

/// Returns whether TLS failed, as it does when either side rejects the other's certificate.
pub(crate) fn is_tls_failure(error: &Error) -> bool {
    is_caused_by::<rustls::Error>(error)
}

fn is_caused_by<E: std::error::Error + 'static>(error: &(dyn std::error::Error + 'static)) -> bool {
    // The `source` of an IO error skips the error that it wraps.
    if let Some(wrapped) = error.downcast_ref::<io::Error>().and_then(io::Error::get_ref) {
        return is_caused_by::<E>(wrapped);
    }
    error.is::<E>() || error.source().is_some_and(is_caused_by::<E>)
}

/// The HTTP status code of the API server's response, or `None` if the error is not such a response.
pub fn status_code(error: &Error) -> Option<u16> {
    match error {
        Error::Api(status) => Some(status.code),
        _ => None,
    }
}

/// The API server's error message, or the reason why there was no response.
pub fn error_message(error: &Error) -> String {
    match error {
        Error::Api(status) => status.message.chars().take(MESSAGE_CHARS_MAX).collect(),
        Error::Service(inner) => error_chain(&**inner),
        _ => error_chain(error),
    }
}

/// Formats an error with its sources. A source is skipped if the text already contains it, as it does for many errors.
pub(crate) fn error_chain(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut source = error.source();
    while let Some(inner) = source {
        let inner_text = inner.to_string();
        if !text.contains(&inner_text) {
            text = format!("{text}: {inner_text}");
        }
        source = inner.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use kube::core::Status;

    fn error(code: u16, reason: &str, message: &str) -> Error {
        Error::Api(Box::new(Status::failure(message, reason).with_code(code)))
    }

    #[test]
    fn errors_are_classified() {
        let quota = r#"pods "a" is forbidden: exceeded quota: small, requested: pods=1, used: pods=2, limited: pods=2"#;
        let rbac = r#"pods is forbidden: User "ostler" cannot list resource "pods" in API group "" at the cluster scope"#;
        let policy = r#"pods "a" is forbidden: violates PodSecurity "restricted:latest""#;
        let gone = r#"{"code": 404, "reason": "NotFound", "message": "gone", "details": {"name": "a"}}"#;
        let gone: Status = serde_json::from_str(gone).expect("a status");
        let cases = [
            (error(403, "Forbidden", quota), ErrorCause::Quota, FailureClass::Quota),
            (error(403, "Forbidden", rbac), ErrorCause::Permission, FailureClass::Denied),
            (error(403, "Forbidden", policy), ErrorCause::Rejected, FailureClass::Permanent),
            (Error::Api(Box::new(gone)), ErrorCause::NotFound, FailureClass::Permanent),
            (error(404, "", "404 page not found"), ErrorCause::UnknownKind, FailureClass::Permanent),
            (error(500, "", "etcd is busy"), ErrorCause::Unreachable, FailureClass::Transient),
        ];
        for (error, cause, class) in cases {
            let explained = KubeError::new("list the pods", &error, "these rights");
            assert_eq!((explained.cause, explained.cause.class()), (cause, class), "{explained}");
            let asks_for_permissions = explained.message.ends_with("grant Ostler these rights");
            assert_eq!(asks_for_permissions, cause == ErrorCause::Permission, "{explained}");
        }
    }
}
