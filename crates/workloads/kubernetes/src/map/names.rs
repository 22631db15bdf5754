//! The annotations, labels and taints that Ostler reads and writes, including those of Cluster Autoscaler and
//! Karpenter.
//!
//! Where a constant lists several annotations, they are synonyms, and the first one that an object has takes
//! precedence.

pub use ostler_model::kube::DRAIN_TAINT;

/// Node annotation: the pods that a drain evicts, in the text form of [`ostler_drain::Roster`].
pub const DRAIN_PODS: &str = "ostler.dev/drain-pods";
/// Node annotation: the drain's deadline (RFC 3339). Evictions begin only once it is set. A node that has the drain
/// taint without it is still being checked.
pub const EVICT_UNTIL: &str = "ostler.dev/evict-until";
/// Node annotation: the drain is a consolidation, whose only purpose is to save money. It keeps a ready replica of each
/// app, and its deadline is extended for as long as it makes progress.
pub const DRAIN_SAVING: &str = "ostler.dev/drain-saving";
/// Node annotation: the node is drained because it is expired, outdated or above a maximum. The rules are those of
/// [`DRAIN_SAVING`]. The value is `true` or [`DRAIN_FIRST`].
pub const DRAIN_RENEWAL: &str = "ostler.dev/drain-renewal";
/// The value of [`DRAIN_RENEWAL`] if the node's pool has the setting `drain_first`, with which a pool at its limit
/// drains a node before it launches the replacement.
pub const DRAIN_FIRST: &str = "first";
/// Node annotation: when Ostler excluded the node from load balancers (RFC 3339).
pub const EXCLUDED_AT: &str = "ostler.dev/excluded-at";
/// Node annotation: when the drain's evictions were allowed to begin (RFC 3339).
pub const DRAIN_BEGAN: &str = "ostler.dev/drain-began";
/// Node label: cloud load balancers send no traffic to the node, whatever the value.
pub const NO_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// The value of [`NO_LOAD_BALANCERS`] if Ostler has set the label, and must therefore remove it when a drain is
/// cancelled.
pub const SET_BY_OSTLER: &str = "ostler";
/// Node annotation: a human-readable reason for the drain.
pub const DRAIN_REASON: &str = "ostler.dev/drain-reason";
/// Node label: the offering (pool and kind of machine) from which the node's machine was launched.
pub const POOL_LABEL: &str = "ostler.dev/pool";

/// Annotation in a Deployment's pod template: the UID of the last pod for which Ostler has started a replacement.
pub const MOVED_FROM: &str = "ostler.dev/moved-from";
/// Pod annotation: a ReplicaSet that scales down deletes the pods with the lowest value first.
pub const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// Pod annotation: the value that Ostler has given to [`DELETION_COST`]. If they differ, somebody else has set the
/// cost.
pub const OWN_DELETION_COST: &str = "ostler.dev/deletion-cost";

/// Pod annotation: if `true`, the only pod of a Deployment is moved by starting its replacement first.
pub(crate) const SURGE: &[&str] = &["ostler.dev/surge"];
/// Pod annotation: whether the pod may be evicted. The value is `true`, `false` or `on-completion`.
pub(crate) const SAFE_TO_EVICT: &[&str] =
    &["ostler.dev/safe-to-evict", "cluster-autoscaler.kubernetes.io/safe-to-evict"];
/// Pod annotation: if `true`, the pod counts as a DaemonSet pod, whatever its owner is.
pub(crate) const DAEMON_SET_POD: &[&str] = &["cluster-autoscaler.kubernetes.io/daemonset-pod"];
/// Pod annotation: if `true`, this DaemonSet pod is evicted before its machine is terminated.
pub(crate) const EVICT_DAEMON_SET_POD: &[&str] =
    &["ostler.dev/enable-ds-eviction", "cluster-autoscaler.kubernetes.io/enable-ds-eviction"];
/// Pod annotation: the comma-separated names of the local volumes whose data may be lost in an eviction.
pub(crate) const SAFE_VOLUMES: &[&str] = &[
    "ostler.dev/safe-to-evict-local-volumes",
    "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes",
];
/// Pod or node annotation: `true` forbids voluntary disruption. On a pod, the value can also be a duration from its
/// start.
pub(crate) const DO_NOT_DISRUPT: &[&str] = &["ostler.dev/do-not-disrupt", "karpenter.sh/do-not-disrupt"];
/// Pod annotation: when the pod may be evicted, such as `sat,sun 22:00-04:00`. Times are UTC unless a time zone
/// follows.
pub(crate) const DISRUPTION_WINDOW: &[&str] = &["ostler.dev/disruption-window"];
/// Pod annotation: how long after its creation a pending pod may first trigger a scale-up.
pub(crate) const SCALE_UP_DELAY: &[&str] =
    &["ostler.dev/pod-scale-up-delay", "cluster-autoscaler.kubernetes.io/pod-scale-up-delay"];
/// Pod annotation: the pod never triggers a scale-up. The value is a reason to show to users.
pub(crate) const NO_SCALE_UP: &[&str] = &["ostler.dev/no-scale-up"];
/// Pod annotation: the name of the ProvisioningRequest whose capacity the pod consumes.
pub(crate) const CONSUME_PROVISIONING_REQUEST: &[&str] = &[
    "autoscaling.x-k8s.io/consume-provisioning-request",
    "cluster-autoscaler.kubernetes.io/consume-provisioning-request",
];
/// Node annotation: if `true`, the node is not scaled down.
pub const SCALE_DOWN_DISABLED: &[&str] =
    &["ostler.dev/scale-down-disabled", "cluster-autoscaler.kubernetes.io/scale-down-disabled"];

/// The taints with which another autoscaler marks a node that it is removing.
pub(crate) const REMOVED_BY_OTHERS: &[&str] = &["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];
/// The taints that any node may have while it starts.
pub(crate) const STARTUP_TAINTS: &[&str] = &[
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/network-unavailable",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "karpenter.sh/unregistered",
];
/// The key prefixes of further startup taints.
pub(crate) const STARTUP_PREFIXES: &[&str] = &[
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
    "startup-taint.ostler.dev/",
];
