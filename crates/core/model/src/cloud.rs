//! A machine as its provider lists it.

use crate::id::{CloudId, InstanceId, OfferingId, WorkloadId};
use crate::node::NodeKind;
use crate::time::Timestamp;
use alloc::string::String;
use serde::{Deserialize, Serialize};

/// Tags with this prefix are Ostler's own; users cannot set them.
pub const TAG_PREFIX: &str = "ostler-";

/// A machine with Ostler's tags.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CloudInstance {
    /// The provider's id.
    pub id: CloudId,
    /// The workload whose machine it is (a tag).
    pub workload: WorkloadId,
    /// The pool that it was launched for (a tag).
    pub pool: OfferingId,
    /// The record and the attempt that it was launched for (tags). `None` if Ostler did not launch it, such as a head
    /// node that a person started.
    pub launched_for: Option<(InstanceId, u32)>,
    /// Head or worker.
    pub kind: NodeKind,
    /// How far it is.
    pub phase: CloudPhase,
    /// When the provider made it, if it says so.
    pub created_at: Option<Timestamp>,
    /// Address, for people.
    pub address: String,
    /// Set once the provider has announced that it will take the machine away.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<EndNotice>,
    /// Machines with the same slice can only end together, such as the hosts of a TPU slice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slice: Option<String>,
    /// The provider found it in a group that the configuration names, such as an Auto Scaling group. That proves whose it is.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub in_named_group: bool,
    /// The name of the node that the provider has seen it join as, such as Cluster API's `nodeRef`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined_as: Option<String>,
    /// Why the provider would refuse to terminate it at present, such as a rollout of its group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cannot_end: Option<String>,
    /// Why the provider wants its Kubernetes node renewed, such as a new image.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outdated: Option<String>,
}

/// A provider's announcement that a machine will end: a spot interruption, maintenance, the time limit of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct EndNotice {
    /// When the machine ends, if the provider says so.
    pub at: Option<Timestamp>,
    /// Why, for people, e.g. `spot interruption`.
    pub reason: String,
    /// Nothing takes the machine away: somebody only asks for it. That waits while its node has actors or bundles.
    #[serde(default, skip_serializing_if = "core::ops::Not::not")]
    pub is_request: bool,
}

/// How far a machine is, to its provider.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CloudPhase {
    /// Accepted, and waits for its turn. That is no failure, however long it takes.
    Queued,
    /// Accepted, not up yet.
    Pending,
    /// Up.
    Running,
    /// Going away.
    Stopping,
}
