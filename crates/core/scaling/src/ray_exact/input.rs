//! The input of the `ray-exact` policy: a cluster in the form in which Ray's scheduler receives it. Amounts are `f64`,
//! as in Ray's protobuf messages. As in Ray, a *pending* node is one that is still starting.

use alloc::vec::Vec;

/// Resource names with their amounts: CPUs, GPUs, bytes, or units of a custom resource. Each name occurs once.
///
/// A node type's resources must be in the order of the configuration, because Ray sums up the score in that order.
pub type Amounts<'a> = Vec<(&'a str, f64)>;

/// Everything that one decision depends on, apart from [`Memory`](super::Memory).
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Input<'a> {
    /// The node types in the order of the configuration, which breaks ties. Their names are distinct.
    pub node_types: Vec<NodeType<'a>>,
    /// The name of the head's node type. That type may have one node more than its `max_workers`.
    pub head_node_type: &'a str,
    /// The maximum number of nodes including the head, which is the cluster's `max_workers + 1`. `None` means no
    /// limit. A value of 0 prevents launches for demand, but terminates nothing.
    pub max_nodes: Option<u64>,
    /// The seconds after which an idle node is terminated. `None` means never.
    pub idle_timeout_s: Option<f64>,
    /// The timeout for pending nodes that nothing needs. `None` means that they are never terminated as idle.
    pub pending_idle: Option<PendingIdle>,
    /// Whether to keep nodes whose launch configuration differs from that of their type. Ray's default is `true`.
    pub disable_launch_config_check: bool,
    /// Whether the launch configuration of pending nodes is known. In Ray it is not, so with the check enabled Ray
    /// terminates every pending node as outdated.
    pub knows_launch_config: bool,
    /// Whether GPU nodes are the last choice for demand that requests no GPU. This is Ray's
    /// `AUTOSCALER_CONSERVE_GPU_NODES`, which is `true` by default.
    pub conserve_gpu_nodes: bool,
    /// The running and pending instances, oldest first.
    pub instances: Vec<Instance<'a>>,
    /// The requests of pending tasks and actors.
    pub requests: Vec<Request<'a>>,
    /// The pending placement groups. Each is placed completely or not at all.
    pub gangs: Vec<Gang<'a>>,
    /// The cluster resource constraint: what `request_resources` asks the cluster to be able to hold. It may be empty.
    pub constraint: Vec<Request<'a>>,
    /// By node type, a score from 0 to 1 for how likely the provider is to have capacity. It is compared after
    /// `priority`. The default is 1.
    pub availabilities: Vec<(&'a str, f64)>,
    /// By node type, a score that drops to 0 when an allocation times out, and recovers to 1 over time. It is compared
    /// before `priority`. The default is 1.
    pub recoverable_availabilities: Vec<(&'a str, f64)>,
}

impl Input<'_> {
    /// The maximum number of nodes of a type: its `max_workers`, plus one if it is the head's type.
    pub fn max_nodes_of(&self, node_type: &NodeType<'_>) -> u64 {
        node_type.max_workers.saturating_add(u64::from(node_type.name == self.head_node_type))
    }
}

/// The idle timeout for nodes that are not running yet, and the current time.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PendingIdle {
    /// A pending node that has been unneeded for longer than this many seconds is terminated.
    pub timeout_s: f64,
    /// The current time in seconds, on a monotonic clock.
    pub now_s: f64,
}

/// An entry of `available_node_types` in Ray's cluster configuration.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct NodeType<'a> {
    pub name: &'a str,
    /// The resources of one node.
    pub resources: Amounts<'a>,
    /// The labels of each node, as pairs of a key and a value.
    pub labels: Vec<(&'a str, &'a str)>,
    pub min_workers: u64,
    pub max_workers: u64,
    /// Overrides [`Input::idle_timeout_s`].
    pub idle_timeout_s: Option<f64>,
    /// Among node types with equal scores, the higher priority wins.
    pub priority: i64,
    /// The hash of the type's current launch configuration. If it is empty, no node of the type counts as outdated.
    pub launch_config_hash: &'a str,
}

/// The statuses of an instance that Ray's scheduler distinguishes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum InstanceStatus {
    /// Ray's `QUEUED`.
    Queued,
    /// Ray's `REQUESTED`.
    Requested,
    /// Ray's `ALLOCATED`.
    Allocated,
    /// Ray's `RAY_INSTALLING`.
    Installing,
    /// Ray's `RAY_RUNNING`.
    Running,
    /// Ray's `RAY_STOP_REQUESTED`. The scheduler treats the instance as an empty node.
    StopRequested,
    /// Any other status. The scheduler ignores the instance.
    Other,
}

/// The role of a node in its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeKind {
    /// The node that runs the GCS. It is never terminated.
    Head,
    Worker,
}

/// An instance as Ray's instance manager records it.
#[derive(Debug, Clone, PartialEq)]
pub struct Instance<'a> {
    /// The name of the instance's node type, which may no longer be configured.
    pub node_type: &'a str,
    pub status: InstanceStatus,
    pub kind: NodeKind,
    /// The hash of the configuration that the instance was launched with. It is read only for running instances,
    /// unless [`Input::knows_launch_config`] is set.
    pub launch_config_hash: &'a str,
    /// Whether the instance has a Ray node id. Instances without one are terminated first.
    pub has_ray_node_id: bool,
    /// The instance's node as the GCS reports it. It is read only for running instances.
    pub node: Option<Node<'a>>,
}

/// A node as the GCS reports it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Node<'a> {
    /// The milliseconds since the node last had work, or 0 if it is busy.
    pub idle_ms: i64,
    /// The node's capacity.
    pub total: Amounts<'a>,
    /// The free part of `total`. A resource that is used up may be missing.
    pub available: Amounts<'a>,
    pub labels: Vec<(&'a str, &'a str)>,
    /// The labels of the placement groups on the node. They override `labels`.
    pub dynamic_labels: Vec<(&'a str, &'a str)>,
}

/// A number of identical resource requests, each of which must fit on a single node.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Request<'a> {
    /// What one request needs.
    pub resources: Amounts<'a>,
    pub count: u64,
    /// Alternative label selectors, in order of preference. An empty list allows any node.
    pub selectors: Vec<Selector<'a>>,
    /// Whether the requests must share a node with the other bundles of their placement group, or must not.
    pub placement: Vec<PlacementConstraint<'a>>,
}

/// Constraints that must all hold for the labels of a node. An empty selector matches every node.
pub type Selector<'a> = Vec<LabelConstraint<'a>>;

/// A constraint on the value of one label.
#[derive(Debug, Clone, PartialEq)]
pub struct LabelConstraint<'a> {
    pub key: &'a str,
    pub operator: Operator,
    pub values: Vec<&'a str>,
}

/// How a label's value is compared with the values of a constraint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Operator {
    /// The node has the label, with one of the values.
    In,
    /// The node lacks the label, or has it with another value.
    NotIn,
    /// An operator that Ray does not know. It matches no node.
    Unknown,
}

/// A placement constraint. Its two fields are the key and the value of a label that identifies the placement group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlacementConstraint<'a> {
    /// All bundles must be on one node (`STRICT_PACK`).
    Affinity(&'a str, &'a str),
    /// Each bundle must be on a different node (`STRICT_SPREAD`).
    AntiAffinity(&'a str, &'a str),
}

/// A placement group, which Ray's autoscaler calls a gang resource request.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Gang<'a> {
    /// The bundles. If the message has bundle selectors, these are from the first, because Ray tries no fallback.
    pub bundles: Vec<Request<'a>>,
    /// Whether the message also has the bundles in its legacy field `requests`. Ray sorts gangs by that field alone,
    /// so a gang without it comes last.
    pub in_requests_field: bool,
}
