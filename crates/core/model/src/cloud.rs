//! Machines as a provider lists them. As in Ray's autoscaler, a machine is also called a cloud instance.

use crate::id::{CloudId, InstanceId, OfferingId, WorkloadId};
use crate::node::NodeKind;
use crate::time::Timestamp;
use alloc::string::String;
use serde::{Deserialize, Serialize};

/// The prefix of the tags that Ostler reserves for itself. Users cannot set tags with this prefix.
pub const TAG_PREFIX: &str = "ostler-";

/// A machine in a provider's listing, with the values of Ostler's tags.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloudInstance {
    pub id: CloudId,
    /// The workload that the machine is tagged with.
    pub workload: WorkloadId,
    /// The offering (the kind of machine within a pool) that the machine is tagged with.
    #[serde(rename = "pool")]
    pub offering: OfferingId,
    /// The id of Ostler's record of the machine, and the number of the launch attempt, from the machine's tags. `None`
    /// if Ostler did not launch the machine, such as a head node that a person started.
    pub launched_for: Option<(InstanceId, u32)>,
    pub kind: NodeKind,
    pub phase: CloudPhase,
    /// When the machine was created, if the provider reports that.
    pub created_at: Option<Timestamp>,
    /// The machine's network address.
    pub address: String,
    /// Set once the provider has announced that it will reclaim the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<TerminationNotice>,
    /// Machines with the same slice can only be terminated together, such as the hosts of a TPU slice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slice: Option<String>,
    /// Whether the machine is in a group that the configuration names, such as an Auto Scaling group. Membership is
    /// proof that the machine belongs to this cluster.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub in_named_group: bool,
    /// The name of the machine's node according to the provider, such as Cluster API's `nodeRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined_as: Option<String>,
    /// Why the provider would refuse to terminate the machine at present, such as a rollout of its group.
    #[serde(rename = "cannot_end", default, skip_serializing_if = "Option::is_none")]
    pub termination_blocker: Option<String>,
    /// Why the provider considers the machine's Kubernetes node outdated, such as a new image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outdated: Option<String>,
}

/// A provider's notice that it will terminate a machine, for a spot interruption, maintenance or a job's time limit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TerminationNotice {
    /// When the machine will be terminated, if the provider reports that.
    pub at: Option<Timestamp>,
    /// The reason for display, such as `spot interruption`.
    pub reason: String,
    /// Whether the termination is only requested, and will not be enforced. Ostler defers a request while the node has
    /// actors or placement group bundles.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_request: bool,
}

/// The lifecycle phase of a machine according to its provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CloudPhase {
    /// The launch is waiting in the provider's queue. A long wait does not count as a failure.
    Queued,
    /// The launch was accepted, and the machine is not up yet.
    Pending,
    Running,
    /// The machine is shutting down.
    Stopping,
}
