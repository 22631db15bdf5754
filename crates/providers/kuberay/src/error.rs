//! The codes of this provider. `docs/reference/errors.md` explains them to users.

use ostler_kube_client::{Cause, KubeError};
use ostler_model::FailureClass;
use ostler_provider::ProviderError;

/// What the service account of the head pod needs, and gets from KubeRay.
const NEEDS: &str =
    "get and patch for rayclusters, and get, list and patch for pods, in the namespace of the RayCluster";

pub(crate) const CONNECTION: &str = "OSTLER-P501";
pub(crate) const NO_CLUSTER: &str = "OSTLER-P502";
pub(crate) const REQUEST: &str = "OSTLER-P503";
pub(crate) const NO_GROUP: &str = "OSTLER-P504";
pub(crate) const FULL: &str = "OSTLER-P505";
pub(crate) const NOT_CREATED: &str = "OSTLER-P506";
pub(crate) const NOT_SCHEDULED: &str = "OSTLER-P507";
pub(crate) const REPLACED: &str = "OSTLER-P508";
pub(crate) const LEDGER: &str = "OSTLER-P509";
pub(crate) const OVERTAKEN: &str = "OSTLER-P510";
pub(crate) const STILL_WAITING: &str = "OSTLER-P511";

pub(crate) fn error(class: FailureClass, code: &'static str, message: impl Into<String>) -> ProviderError {
    ProviderError::new(class, code, message)
}

/// Why the API server did not do `what`.
pub(crate) fn request(what: &str, cluster: &str, why: &kube::Error) -> ProviderError {
    let KubeError { cause, message } = KubeError::new(what, why, NEEDS);
    match cause {
        Cause::NotFound => {
            let message = format!("{message}; check the name and namespace of RayCluster {cluster}");
            error(cause.class(), NO_CLUSTER, message)
        }
        Cause::UnknownKind => error(cause.class(), NO_CLUSTER, format!("{message} Install KubeRay first")),
        _ => error(cause.class(), REQUEST, message),
    }
}
