//! Pods that can be moved without downtime: Ray workers, which leave their node on request, and the pods of
//! single-replica Deployments, whose replacement is started first (a surge).
//!
//! When Ray runs on Kubernetes, Ostler has two roles: the *worker autoscaler* scales Ray's worker pods, and the *node
//! autoscaler* scales the Kubernetes nodes. They may be separate processes, so they communicate through the pod
//! annotations that are defined here. See `docs/internals/adr/0021-two-layers-talk-through-pods.md`.

use serde::{Deserialize, Serialize};

/// Pod annotation that the worker autoscaler sets to [`BUSY`] or [`IDLE`]. Its presence also means that the pod honours
/// [`LEAVE`].
pub const WORKER: &str = "ostler.dev/worker";
/// The value of [`WORKER`] for a worker that may have tasks, actors or objects.
pub const BUSY: &str = "busy";
/// The value of [`WORKER`] for a worker that has had no tasks, actors or objects for a while.
pub const IDLE: &str = "idle";
/// Pod annotation that the worker autoscaler sets to `true` while a busy worker has actors or placement group bundles.
pub const STATEFUL: &str = "ostler.dev/stateful";
/// The annotations, with their values, that stop Karpenter and Cluster Autoscaler from removing a pod's node.
pub const DO_NOT_DISRUPT_ANNOTATIONS: [(&str, &str); 2] =
    [("karpenter.sh/do-not-disrupt", "true"), ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false")];
/// Pod annotation in which the worker autoscaler lists the keys of the [`DO_NOT_DISRUPT_ANNOTATIONS`] that it has
/// added, separated by commas. Any others were set by the user.
pub const MANAGED_ANNOTATIONS: &str = "ostler.dev/marks";
/// Pod annotation with which the node autoscaler requests that the worker leave its node. The value is the reason.
pub const LEAVE: &str = "ostler.dev/leave";
/// Pod annotation that the node autoscaler sets to the time at which the node's machine will be reclaimed (RFC 3339).
pub const LEAVE_BY: &str = "ostler.dev/leave-by";
/// Pod annotation that the node autoscaler sets on a pending worker, to the reason why no node is launched for it.
pub const NO_NODE: &str = "ostler.dev/no-node";
/// Pod annotation that the node autoscaler sets on a pending worker, to the node that is being launched for it.
pub const NODE_STARTING: &str = "ostler.dev/node-coming";

/// Whether the worker autoscaler set this annotation. `managed_keys` is the value of [`MANAGED_ANNOTATIONS`]. An
/// annotation whose value the user has changed counts as the user's.
pub fn is_managed_annotation(managed_keys: &str, key: &str, value: &str) -> bool {
    DO_NOT_DISRUPT_ANNOTATIONS.contains(&(key, value))
        && managed_keys.split(',').any(|managed| managed == key)
}

/// A Ray worker that has the annotation [`WORKER`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RayWorker {
    pub is_busy: bool,
    /// Whether the worker was requested to leave. It then accepts no new work, and the worker autoscaler replaces it.
    #[serde(rename = "is_leaving")]
    pub is_draining: bool,
    /// Whether the pod has the annotation [`STATEFUL`].
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_stateful: bool,
}

/// Whether the replacement of a Deployment's only pod can be started while that pod is still running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Surge {
    /// A drain can start the replacement.
    Possible,
    /// The replacement cannot be started first, or the pod's Deployment has not been read yet. The pod blocks drains,
    /// except those of machines that are being reclaimed.
    Impossible,
    /// The replacement has already been requested.
    Begun,
}
