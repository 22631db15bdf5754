//! Converts errors of the Kubernetes client to [`WorkloadError`]s with stable error codes.

use ostler_kube_client::{ErrorCause, KubeError};
use ostler_workload::WorkloadError;

/// Converts the error of a failed request. `action` completes the message "cannot …", as in "taint node a".
pub(crate) fn request_error(action: &str, error: &kube::Error) -> WorkloadError {
    to_workload_error(KubeError::new(action, error, "the permissions in deploy/rbac.yaml"))
}

/// Assigns the error code and the failure class that match the error's cause.
pub(crate) fn to_workload_error(error: KubeError) -> WorkloadError {
    let code = match error.cause {
        ErrorCause::Config => "kubernetes.config",
        ErrorCause::Credentials => "kubernetes.auth",
        ErrorCause::Permission => "kubernetes.forbidden",
        ErrorCause::Throttled => "kubernetes.throttled",
        ErrorCause::Quota | ErrorCause::UnknownKind | ErrorCause::NotFound | ErrorCause::Rejected => {
            "kubernetes.refused"
        }
        ErrorCause::Unreachable => "kubernetes.unreachable",
    };
    WorkloadError::new(error.cause.class(), code, error.message)
}
