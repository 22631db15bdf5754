//! Names that others rely on: ours, and those of the autoscalers whose annotations we understand.

pub use ostler_model::kube::DRAIN_TAINT;

/// The [roster](ostler_drain::Roster) of a drain.
pub const DRAIN_PODS: &str = "ostler.dev/drain-pods";
/// The go-mark: pods are evicted from the node until this time (RFC 3339). Without it, a drain is still
/// being checked.
pub const EVICT_UNTIL: &str = "ostler.dev/evict-until";
/// The drain only saves money, so it leaves each app a ready replica, and goes on for as long as it makes progress.
pub const DRAIN_SAVING: &str = "ostler.dev/drain-saving";
/// The same for a node that is too old, outdated or above a maximum. Its value is `true` or [`GOES_FIRST`].
pub const DRAIN_RENEWAL: &str = "ostler.dev/drain-renewal";
/// The node's pool has `drain_first`.
pub const GOES_FIRST: &str = "first";
/// When Ostler took the node out of load balancers (RFC 3339).
pub const EXCLUDED_AT: &str = "ostler.dev/excluded-at";
/// When pods began to be evicted (RFC 3339).
pub const DRAIN_BEGAN: &str = "ostler.dev/drain-began";
/// Cloud load balancers send no traffic to a node with this label, whatever its value.
pub const NO_LOAD_BALANCERS: &str = "node.kubernetes.io/exclude-from-external-load-balancers";
/// Its value if Ostler has set it.
pub const OURS: &str = "ostler";
/// Why the node is drained, for people.
pub const DRAIN_REASON: &str = "ostler.dev/drain-reason";
/// The pool that a node belongs to.
pub const POOL_LABEL: &str = "ostler.dev/pool";

/// In a Deployment's pod template: the unique id of the pod whose successor Ostler has started last.
pub const MOVED_FROM: &str = "ostler.dev/moved-from";
/// A ReplicaSet that shrinks deletes the pods with the lowest number here first.
pub const DELETION_COST: &str = "controller.kubernetes.io/pod-deletion-cost";
/// The value that Ostler has given to [`DELETION_COST`]. Any other value there is somebody else's.
pub const OWN_DELETION_COST: &str = "ostler.dev/deletion-cost";

/// `true` in a Deployment's pod template: its only pod moves by starting its successor first.
pub(crate) const SURGE: &[&str] = &["ostler.dev/surge"];
/// Whether a pod may be evicted: `true`, `false`, `on-completion`.
pub(crate) const SAFE_TO_EVICT: &[&str] =
    &["ostler.dev/safe-to-evict", "cluster-autoscaler.kubernetes.io/safe-to-evict"];
/// `true` on a pod of a DaemonSet: it is evicted before its machine ends.
pub(crate) const EVICT_DAEMON: &[&str] =
    &["ostler.dev/enable-ds-eviction", "cluster-autoscaler.kubernetes.io/enable-ds-eviction"];
/// Names of volumes, divided by commas, that may be lost.
pub(crate) const SAFE_VOLUMES: &[&str] = &[
    "ostler.dev/safe-to-evict-local-volumes",
    "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes",
];
/// `true`, or for a pod a length of time from its start.
pub(crate) const DO_NOT_DISRUPT: &[&str] = &["ostler.dev/do-not-disrupt", "karpenter.sh/do-not-disrupt"];
/// The hours at which a pod may be evicted: `sat,sun 22:00-04:00`, in UTC unless a time zone follows.
pub(crate) const DISRUPTION_WINDOW: &[&str] = &["ostler.dev/disruption-window"];
/// For how long a pod that waits brings no node.
pub(crate) const SCALE_UP_DELAY: &[&str] =
    &["ostler.dev/pod-scale-up-delay", "cluster-autoscaler.kubernetes.io/pod-scale-up-delay"];
/// Why a pod that waits never brings a node, in the words of whoever says so.
pub(crate) const NO_SCALE_UP: &[&str] = &["ostler.dev/no-scale-up"];
/// The ProvisioningRequest that asked for the room of a pod.
pub(crate) const CONSUMES: &[&str] = &[
    "autoscaling.x-k8s.io/consume-provisioning-request",
    "cluster-autoscaler.kubernetes.io/consume-provisioning-request",
];
/// `true`: the node stays.
pub const SCALE_DOWN_DISABLED: &[&str] =
    &["ostler.dev/scale-down-disabled", "cluster-autoscaler.kubernetes.io/scale-down-disabled"];

/// Taints by which another autoscaler says that it is removing the node.
pub(crate) const REMOVED_BY_OTHERS: &[&str] = &["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];
/// Taints that every node may start with.
pub(crate) const STARTUP_TAINTS: &[&str] = &[
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/network-unavailable",
    "node.cloudprovider.kubernetes.io/uninitialized",
    "karpenter.sh/unregistered",
];
/// Taints whose key begins so are such too.
pub(crate) const STARTUP_PREFIXES: &[&str] = &[
    "startup-taint.cluster-autoscaler.kubernetes.io/",
    "ignore-taint.cluster-autoscaler.kubernetes.io/",
    "startup-taint.ostler.dev/",
];
