//! The provider's error codes, and the classification of the errors that a Cluster Autoscaler `externalgrpc` server
//! reports.

use crate::proto::InstanceErrorInfo;
use ostler_model::FailureClass;
use ostler_provider::ProviderError;
use tonic::{Code, Status};

/// A setting or a pool's template is invalid.
pub(crate) const INVALID_CONFIG: &str = "OSTLER-P301";
/// The state file cannot be opened or parsed.
pub(crate) const STATE_UNUSABLE: &str = "OSTLER-P302";
/// Another Ostler holds the lock of the state file.
pub(crate) const STATE_LOCKED: &str = "OSTLER-P303";
/// The state file cannot be written.
pub(crate) const STATE_WRITE_FAILED: &str = "OSTLER-P304";
/// The server did not respond in time, so the outcome of the call is unknown.
pub(crate) const NO_RESPONSE: &str = "OSTLER-P305";
/// The server rejected a call, or does not have the group.
pub(crate) const REFUSED: &str = "OSTLER-P306";
/// The machine of a launch has not appeared yet.
pub(crate) const LAUNCH_PENDING: &str = "OSTLER-P307";
/// The cloud could not create a machine.
pub(crate) const CREATION_FAILED: &str = "OSTLER-P308";
/// The group is at its maximum size.
pub(crate) const GROUP_FULL: &str = "OSTLER-P309";
/// A launch was withdrawn because no machine appeared.
pub(crate) const LAUNCH_TIMED_OUT: &str = "OSTLER-P310";
/// A launch names a group that is not configured for its pool.
pub(crate) const GROUP_NOT_CONFIGURED: &str = "OSTLER-P311";
/// A response has too many bytes or machines.
pub(crate) const RESPONSE_TOO_LARGE: &str = "OSTLER-P312";
/// A machine is still listed long after the server accepted its deletion.
pub(crate) const DELETION_STUCK: &str = "OSTLER-P313";
/// A newer attempt has replaced a launch.
pub(crate) const LAUNCH_REPLACED: &str = "OSTLER-P314";

/// The most characters of a server's message that are quoted.
const TEXT_MAX: usize = 500;
/// Cluster Autoscaler's `OutOfResourcesErrorClass`, which covers both a lack of capacity and an exceeded quota.
const CLASS_OUT_OF_RESOURCES: i32 = 1;

/// Converts the gRPC status of a failed `call` to an error with advice for the user.
pub(crate) fn status_error(address: &str, call: &str, status: &Status) -> ProviderError {
    let message = sanitize(status.message());
    let (class, code, help) = match status.code() {
        Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled => (
            FailureClass::Transient,
            NO_RESPONSE,
            "is it running, and is the address right? Ostler keeps trying",
        ),
        Code::ResourceExhausted => (FailureClass::OutOfCapacity, REFUSED, "no capacity in this group"),
        Code::OutOfRange => (FailureClass::Quota, REFUSED, "raise the group's maximum on the server"),
        Code::PermissionDenied | Code::Unauthenticated => {
            (FailureClass::Denied, REFUSED, "check cert_file, key_file and their permissions on the server")
        }
        Code::InvalidArgument | Code::NotFound | Code::Unimplemented | Code::FailedPrecondition => {
            (FailureClass::Permanent, REFUSED, "check the group's name and the server's log")
        }
        _ => (FailureClass::Transient, REFUSED, "check the server's log; Ostler keeps trying"),
    };
    ProviderError::new(class, code, format!("{address}: {call}: {:?}: {message}; {help}", status.code()))
}

/// Classifies the error of a machine that could not be created. The class is never transient, since the outcome is
/// known.
pub(crate) fn classify_creation_error(info: &InstanceErrorInfo) -> FailureClass {
    let mentions = |word: &str| info.error_code.to_ascii_lowercase().contains(word);
    if mentions("quota") {
        FailureClass::Quota
    } else if info.instance_error_class == CLASS_OUT_OF_RESOURCES {
        FailureClass::OutOfCapacity
    } else if mentions("permission") || mentions("denied") || mentions("unauthorized") {
        FailureClass::Denied
    } else {
        FailureClass::Permanent
    }
}

/// Truncates text from the server and replaces its control characters, so that it fits into a one-line message.
pub(crate) fn sanitize(message: &str) -> String {
    message.chars().map(|c| if c.is_control() { ' ' } else { c }).take(TEXT_MAX).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_has_a_class() {
        use FailureClass::{Denied, OutOfCapacity, Permanent, Quota, Transient};
        for (code, class) in [
            (Code::Unavailable, Transient),
            (Code::DeadlineExceeded, Transient),
            (Code::Internal, Transient),
            (Code::Unknown, Transient),
            (Code::ResourceExhausted, OutOfCapacity),
            (Code::OutOfRange, Quota),
            (Code::PermissionDenied, Denied),
            (Code::Unauthenticated, Denied),
            (Code::InvalidArgument, Permanent),
            (Code::NotFound, Permanent),
            (Code::Unimplemented, Permanent),
        ] {
            let error = status_error("cloud:1", "NodeGroups", &Status::new(code, "so it is\n"));
            assert_eq!(error.class, class, "{error}");
            assert!(error.message.starts_with("cloud:1: NodeGroups: ") && !error.message.contains('\n'));
        }
        let long = status_error("cloud:1", "NodeGroups", &Status::internal("ä".repeat(100_000)));
        assert!(long.message.chars().count() < 700, "bounded");
    }

    #[test]
    fn a_failed_creation_has_a_class() {
        for (code, class, expected) in [
            ("STOCKOUT", 1, FailureClass::OutOfCapacity),
            ("QUOTA_EXCEEDED", 1, FailureClass::Quota),
            ("PERMISSIONS_ERROR", 99, FailureClass::Denied),
            ("BAD_IMAGE", 99, FailureClass::Permanent),
            ("odd", -3, FailureClass::Permanent),
        ] {
            let info = InstanceErrorInfo {
                error_code: code.into(),
                error_message: String::new(),
                instance_error_class: class,
            };
            assert_eq!(classify_creation_error(&info), expected, "{code}");
        }
    }
}
