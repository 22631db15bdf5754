//! What the errors of the API server mean for this workload.

use ostler_kube_client::{Cause, KubeError};
use ostler_workload::WorkloadError;

/// Why the API server did not do `what`.
pub(crate) fn explain(what: &str, error: &kube::Error) -> WorkloadError {
    translate(KubeError::new(what, error, "the permissions in deploy/rbac.yaml"))
}

pub(crate) fn translate(error: KubeError) -> WorkloadError {
    let code = match error.cause {
        Cause::Config => "kubernetes.config",
        Cause::Credentials => "kubernetes.auth",
        Cause::Permission => "kubernetes.forbidden",
        Cause::Throttled => "kubernetes.throttled",
        Cause::Quota | Cause::UnknownKind | Cause::NotFound | Cause::Rejected => "kubernetes.refused",
        Cause::Unreachable => "kubernetes.unreachable",
    };
    WorkloadError::new(error.cause.class(), code, error.message)
}
