//! The error codes of the KubeRay provider, and the conversion of Kubernetes API errors. `docs/reference/errors.md`
//! explains the codes to users.

use ostler_kube_client::{ErrorCause, KubeError};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;

/// The permissions that errors recommend. KubeRay grants them to the service account of the head pod.
const REQUIRED_PERMISSIONS: &str =
    "get and patch for rayclusters, and get, list and patch for pods, in the namespace of the RayCluster";

/// The connection settings are unusable, or two configured Ray clusters (workloads) use the same provider.
pub(crate) const CONNECTION: &str = "OSTLER-P501";
/// The RayCluster does not exist, or KubeRay is not installed.
pub(crate) const NO_CLUSTER: &str = "OSTLER-P502";
/// The API server rejected a request, or did not respond.
pub(crate) const REQUEST_FAILED: &str = "OSTLER-P503";
/// The RayCluster has no worker group with the pool's name.
pub(crate) const NO_GROUP: &str = "OSTLER-P504";
/// The worker group is suspended, has a scale gate, or is at `maxReplicas`.
pub(crate) const CANNOT_GROW: &str = "OSTLER-P505";
/// The operator did not create a pod.
pub(crate) const NOT_CREATED: &str = "OSTLER-P506";
/// A pod was not scheduled in time, or the node autoscaler will launch no node for it.
pub(crate) const NOT_SCHEDULED: &str = "OSTLER-P507";
/// Another Ostler process, which started later, now scales the RayCluster.
pub(crate) const TAKEN_OVER: &str = "OSTLER-P508";
/// The RayCluster annotation in which Ostler maps launches to pods cannot be parsed.
pub(crate) const DAMAGED_LEDGER: &str = "OSTLER-P509";
/// A later attempt has replaced the launch.
pub(crate) const LAUNCH_REPLACED: &str = "OSTLER-P510";
/// A launch or cancellation has not finished yet, and will be retried.
pub(crate) const STILL_WAITING: &str = "OSTLER-P511";

/// Creates an error with one of the codes of this module.
pub(crate) fn error(class: FailureClass, code: &'static str, message: impl Into<String>) -> ProviderError {
    ProviderError::new(class, code, message)
}

/// Converts the failure of an API request. `action` describes the request, for example "read the RayCluster".
pub(crate) fn from_kube_error(action: &str, cluster: &str, source: &kube::Error) -> ProviderError {
    let KubeError { cause, message } = KubeError::new(action, source, REQUIRED_PERMISSIONS);
    match cause {
        ErrorCause::NotFound => {
            let message = format!("{message}; check the name and namespace of RayCluster {cluster}");
            error(cause.class(), NO_CLUSTER, message)
        }
        ErrorCause::UnknownKind => {
            error(cause.class(), NO_CLUSTER, format!("{message} Install KubeRay first"))
        }
        _ => error(cause.class(), REQUEST_FAILED, message),
    }
}
