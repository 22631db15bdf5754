//! Pods that move without being noticed: Ray workers, which leave when they are asked, and lone replicas, whose successor starts first.
//!
//! The autoscaler of the workers and that of the nodes may be two processes, so they talk through the annotations below.

use serde::{Deserialize, Serialize};

/// From the workers' autoscaler: [`BUSY`] or [`IDLE`]. It also says that the pod leaves when it is asked.
pub const WORKER: &str = "ostler.dev/worker";
/// The worker may have tasks, actors or objects.
pub const BUSY: &str = "busy";
/// It has had none for a while.
pub const IDLE: &str = "idle";
/// From the workers' autoscaler: `true` while a busy worker has actors or bundles of a placement group.
pub const STATEFUL: &str = "ostler.dev/stateful";
/// The annotations and values that keep Karpenter and Cluster Autoscaler away from a pod's node.
pub const MARKS: [(&str, &str); 2] =
    [("karpenter.sh/do-not-disrupt", "true"), ("cluster-autoscaler.kubernetes.io/safe-to-evict", "false")];
/// From the workers' autoscaler: which of the [`MARKS`] it has set, divided by commas. All others are the user's.
pub const OWN_MARKS: &str = "ostler.dev/marks";
/// From the nodes' autoscaler: why the worker is asked to leave its node.
pub const LEAVE: &str = "ostler.dev/leave";
/// From the nodes' autoscaler: when the node's machine is taken away (RFC 3339).
pub const LEAVE_BY: &str = "ostler.dev/leave-by";
/// From the nodes' autoscaler: why it launches no node for this pending worker.
pub const NO_NODE: &str = "ostler.dev/no-node";
/// From the nodes' autoscaler: which node it launches for this pending worker.
pub const NODE_COMING: &str = "ostler.dev/node-coming";

/// Has the workers' autoscaler set this annotation? A user who changes its value makes it their own.
pub fn is_own_mark(own_marks: &str, key: &str, value: &str) -> bool {
    MARKS.contains(&(key, value)) && own_marks.split(',').any(|own| own == key)
}

/// A Ray worker that has the annotation [`WORKER`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Worker {
    pub is_busy: bool,
    /// It has been asked to leave, so it takes no new work, and its autoscaler replaces it.
    pub is_leaving: bool,
    /// It has the annotation [`STATEFUL`].
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_stateful: bool,
}

/// Whether the successor of a Deployment's only pod can be started while that pod runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Surge {
    Possible,
    Impossible,
    /// It has been started.
    Begun,
}
