//! The record of one disruption of a Kubernetes cluster.

use ostler_model::{EndCause, InstanceId, NodeId, OfferingId, Price, Timestamp, WorkloadId};
use serde::{Deserialize, Serialize};

/// Nodes that Ostler drained for one reason, with their pods and what replaced them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disruption {
    /// The name that the cluster has in the configuration.
    pub workload: WorkloadId,
    /// When the first drain began.
    pub began_at: Timestamp,
    /// Why the nodes were drained.
    pub reason: EndCause,
    /// The first one was drained first.
    pub nodes: Vec<DisruptedNode>,
    /// The machines that were launched for their pods.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub replacements: Vec<Replacement>,
    /// How much less an hour was expected to cost, in millionths. Only if saving was the motive, and the prices are known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saving: Option<Price>,
}

/// A node of a disruption.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptedNode {
    /// Its name in Kubernetes.
    pub name: NodeId,
    /// The id of its machine's record.
    pub instance: InstanceId,
    /// Its pool, or `POOL/OFFERING`.
    pub offering: OfferingId,
    /// What came of it.
    pub outcome: NodeOutcome,
    /// When its drain began.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drained_at: Option<Timestamp>,
    /// The pods that had to leave it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pods: Vec<DisruptedPod>,
}

/// How far the removal of a node has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeOutcome {
    /// Other nodes of the disruption are drained before it.
    Waiting,
    /// Its pods are being evicted.
    Draining,
    /// It is gone.
    Removed,
    /// Its drain was cancelled, or never began.
    Kept,
}

/// A pod of a drained node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptedPod {
    /// `NAMESPACE/NAME`.
    pub name: String,
    /// Its controller, as `KIND/NAME`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<String>,
    /// When the API server accepted its eviction. A pod may also leave by itself, and a crash may lose this time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evicted_at: Option<Timestamp>,
}

/// A machine that was launched for the pods of a disruption.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replacement {
    /// The id of its record.
    pub instance: InstanceId,
    /// Its pool, or `POOL/OFFERING`.
    pub offering: OfferingId,
    /// Its name in Kubernetes, once it has joined.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
}

impl Disruption {
    /// Whether it can still change.
    pub fn is_open(&self) -> bool {
        self.nodes.iter().any(|node| matches!(node.outcome, NodeOutcome::Waiting | NodeOutcome::Draining))
    }

    /// The number of its nodes and pods.
    pub fn size(&self) -> usize {
        self.nodes.iter().map(|node| 1 + node.pods.len()).sum()
    }

    /// Tells it from all others.
    pub fn key(&self) -> (Timestamp, Option<InstanceId>) {
        (self.began_at, self.nodes.first().map(|node| node.instance.clone()))
    }
}
