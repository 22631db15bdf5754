//! The status that Ostler reports to a workload through [`Workload::publish`](crate::Workload::publish). Each workload
//! shows the parts that apply to it, for example in `ray status` or as Kubernetes Events.
//!
//! An offering is one kind of machine of a pool: an instance type, possibly with a zone and a capacity type.

use ostler_model::kube::ProvisioningStatus;
use ostler_model::{CloudId, Demand, InstanceId, NodeId, OfferingId, Timestamp};
use std::sync::Arc;

/// The result of the latest planning pass, as far as it concerns a workload and its users.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StatusUpdate {
    /// The [`ostler_model::WorkloadState::version`] of the observation that the plan is based on.
    pub workload_version: i64,
    /// Orders the updates. It must increase across restarts too, so a Unix time in milliseconds is suitable.
    pub generation: u64,
    /// Launches that have been requested from a provider.
    pub pending_launches: Vec<PendingLaunch>,
    /// Machines that exist and whose nodes are not up yet.
    pub pending_instances: Vec<PendingInstance>,
    /// Launches that have failed recently.
    pub failed_launches: Vec<FailedLaunch>,
    /// Demand that no configured pool can ever satisfy.
    pub infeasible: Demand,
    /// The maximum of each resource that a Ray cluster can scale up to. `None` if that is not known for certain.
    pub max_resources: Option<ostler_model::Resources>,
    /// The scaling events since the previous update, oldest first.
    pub events: Vec<Event>,
    /// Notices for pending Kubernetes pods. Every update repeats a notice while it applies; the workload shows it once.
    pub pods: Vec<PodNotice>,
    /// Notices for Kubernetes nodes. Every update repeats a notice while it applies; the workload shows it once.
    pub nodes: Vec<NodeNotice>,
    /// The scale-down taints that the node of each of Ostler's Kubernetes machines should have.
    pub scale_down_taints: Vec<ScaleDownTaints>,
    /// The order in which Kubernetes nodes should be emptied, from which the deletion costs of pods are derived.
    pub emptying_order: ostler_model::kube::deletion_costs::NodeOrder,
    /// The status of each ProvisioningRequest, by its UID.
    pub provisioning_requests: Vec<(String, ProvisioningStatus)>,
    /// The `HOST:PORT` of a previous Ray head's raylet. Later observations report whether that port is still open.
    pub former_head: Option<String>,
    /// Whether Ray nodes are consolidated, so that observations must report what runs on each node.
    pub consolidates_tasks: bool,
    /// Whether Ostler must decide exactly as Ray's autoscaler does, which removes idle nodes regardless of owners.
    pub is_ray_exact: bool,
    /// The Ray nodes that should be closed to new work. All others are reopened.
    pub closed_nodes: Vec<NodeId>,
    /// The whole status as human-readable text. It is empty if there is nothing to report.
    pub status_text: String,
}

/// The taints that steer new pods away from a Kubernetes node so that it can become empty. The manual calls a node
/// with these taints "closed", so they are also called closing taints. They may be decided before the node has joined.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScaleDownTaints {
    /// The provider's id of the machine.
    pub cloud: CloudId,
    /// The machine's node. `None` until it is known.
    pub node: Option<NodeId>,
    /// The keys of the taints. It is empty if the node is open to all pods.
    pub taints: &'static [&'static str],
}

/// A Kubernetes Event to record on a pending pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodNotice {
    /// The pod's namespace.
    pub namespace: Arc<str>,
    /// The pod's name.
    pub name: Arc<str>,
    /// The pod's UID.
    pub uid: Arc<str>,
    /// The `reason` of the Event.
    pub reason: PodNoticeReason,
    /// The `message` of the Event, for example why each pool was ruled out.
    pub text: String,
}

/// The reason of a [`PodNotice`]. The names are those of Cluster Autoscaler's Events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PodNoticeReason {
    /// Nodes are being launched for the pod.
    TriggeredScaleUp,
    /// No node is being launched for the pod.
    NotTriggerScaleUp,
}

/// A Kubernetes Event to record on a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeNotice {
    /// The node that the Event is about.
    pub node: NodeId,
    /// The `reason` of the Event.
    pub reason: NodeNoticeReason,
    /// The `message` of the Event.
    pub text: String,
}

/// The reason of a [`NodeNotice`]. The names are those of Cluster Autoscaler's Events.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeNoticeReason {
    /// The node is being removed.
    ScaleDown,
    /// The removal of the node was abandoned.
    ScaleDownFailed,
}

/// Machines of one offering that have been requested from the provider.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingLaunch {
    /// The offering that is being launched.
    pub offering: OfferingId,
    /// The provider's machine type.
    pub instance_type: String,
    /// The number of machines.
    pub count: u32,
    /// When the machines were requested.
    pub since: Timestamp,
}

/// A machine that exists and whose node is not up yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PendingInstance {
    /// Ostler's own id for the machine.
    pub instance: InstanceId,
    /// The offering that the machine was launched from.
    pub offering: OfferingId,
    /// The provider's machine type.
    pub instance_type: String,
    /// The machine's address. It is empty until one is assigned.
    pub address: String,
    /// A human-readable description of what the machine is waiting for.
    pub details: String,
}

/// Launches of one offering that failed for the same reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailedLaunch {
    /// The offering that could not be launched.
    pub offering: OfferingId,
    /// The provider's machine type.
    pub instance_type: String,
    /// The number of failed launches.
    pub count: u32,
    /// The human-readable reason.
    pub reason: String,
    /// When the first of the launches was requested.
    pub started: Timestamp,
    /// When the last of the launches failed.
    pub failed: Timestamp,
}

/// A scaling event, which the workload logs and shows to its users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    /// When the event occurred.
    pub at: Timestamp,
    /// The log level.
    pub severity: Severity,
    /// The message, as a single line.
    pub text: String,
}

/// The log level of an [`Event`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Normal operation.
    Info,
    /// Something may need an operator's attention.
    Warning,
    /// Something has failed.
    Error,
}
