//! The archived record of a disruption: Kubernetes nodes that were removed together, and the pods that had to leave.
//!
//! An *offering* is one kind of machine in a pool. An *instance record* is Ostler's stored state of one machine.

use ostler_model::{InstanceId, NodeId, OfferingId, Price, RemovalCause, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};

/// Nodes that were drained or lost for one reason, with their pods and what replaced them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disruption {
    /// The cluster's name in the configuration.
    pub workload: WorkloadId,
    /// When the first drain began, or when Ostler found that the node was gone.
    pub began_at: Timestamp,
    /// Why the nodes were removed.
    pub reason: RemovalCause,
    /// The affected nodes, beginning with the one that was drained first.
    pub nodes: Vec<DisruptedNode>,
    /// The machines that were launched for the evicted pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
    /// The expected hourly saving. Set only if the disruption was meant to save money, and the prices are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saving: Option<Price>,
}

/// One of the nodes that a disruption drains.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptedNode {
    /// The node's name in Kubernetes.
    pub name: NodeId,
    /// The id of the node's instance record.
    pub instance: InstanceId,
    /// The node's offering, as `POOL` or `POOL/OFFERING`.
    pub offering: OfferingId,
    /// The progress or result of the node's removal.
    pub outcome: NodeOutcome,
    /// When the node's drain began, if it has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_at: Option<Timestamp>,
    /// The provider's reason, if it has announced the end of the machine, such as `spot interruption`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notice: Option<String>,
    /// The pods that had to leave the node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<DisruptedPod>,
}

/// The progress or result of a node's removal.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeOutcome {
    /// The node waits until other nodes of the disruption have been drained.
    Waiting,
    /// The node's pods are being evicted.
    Draining,
    /// The node has been removed.
    Removed,
    /// The node's drain was cancelled, or never began.
    Kept,
}

/// A pod of a drained node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptedPod {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// The pod's controller, as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// When the API server accepted the eviction. `None` if the pod has not been evicted, left by itself, or Ostler
    /// crashed before it recorded the time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evicted_at: Option<Timestamp>,
    /// When Ostler found that the pod had left a node whose removal was not Ostler's choice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_at: Option<Timestamp>,
}

/// A machine that was launched for the pods of a disruption.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The id of the machine's instance record.
    pub instance: InstanceId,
    /// The machine's offering, as `POOL` or `POOL/OFFERING`.
    pub offering: OfferingId,
    /// The name of the machine's Kubernetes node, once it has joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
}

impl Disruption {
    /// Whether the disruption is still in progress.
    pub fn is_in_progress(&self) -> bool {
        self.nodes.iter().any(|node| matches!(node.outcome, NodeOutcome::Waiting | NodeOutcome::Draining))
    }

    /// The total number of nodes and pods, as an estimate of the space that the record takes.
    pub fn size(&self) -> usize {
        self.nodes.iter().map(|node| 1 + node.pods.len()).sum()
    }

    /// A unique key: the start time, and the instance of the first node.
    pub fn key(&self) -> (Timestamp, Option<InstanceId>) {
        (self.began_at, self.nodes.first().map(|node| node.instance.clone()))
    }
}
