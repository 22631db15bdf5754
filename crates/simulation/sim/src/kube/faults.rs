//! Two faults of the simulated Kubernetes cluster: nodes whose resources or taints differ from those that Ostler's
//! configuration declares for their kind of machine (their *offering*), and an API server that denies Ostler's writes.

use super::SimKube;
use super::nodes::ManagedNode;
use ostler_config::scenario::OddNodes;
use ostler_model::{FailureClass, NodeId, Timestamp};
use ostler_workload::WorkloadError;

/// Ostler's denied writes to one node.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DeniedWrites {
    pub(crate) first_at: Timestamp,
    pub(crate) count: u64,
}

impl SimKube {
    /// Applies a scenario's `odd_nodes` event, which gives `count` nodes other resources or taints. With `running`, it
    /// changes the oldest existing nodes, and otherwise future ones.
    pub(super) fn inject_node_fault(&mut self, fault: &OddNodes) {
        if !fault.running {
            self.odd_nodes.push(fault.clone());
            return;
        }

        let mut nodes: Vec<&mut ManagedNode> = self.managed_nodes.values_mut().collect();
        nodes.retain(|node| {
            crate::cluster::fault_applies_to(fault, &node.offering) && node.ready_at.is_some()
        });
        nodes.sort_by_key(|node| node.ready_at);
        for node in nodes.into_iter().take(fault.count as usize) {
            node.apply_fault(fault);
        }
    }

    /// Simulates admission control for a write to a node. While writes are denied, counts the attempt and fails.
    pub(super) fn admit_write(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        if now >= self.writes_denied_until {
            return Ok(());
        }
        self.denied_writes.entry(node.clone()).or_insert(DeniedWrites { first_at: now, count: 0 }).count += 1;
        Err(WorkloadError::new(FailureClass::Denied, "sim.denied", "an admission rule denies this"))
    }

    /// Whether the node has any pod other than DaemonSet pods and terminating ones.
    pub(crate) fn has_pods(&self, node: &NodeId) -> bool {
        self.pods.values().any(|pod| pod.node.as_ref() == Some(node))
    }
}

impl ManagedNode {
    /// Overrides the node's allocatable resources with those of the fault, and adds the fault's taints.
    pub(super) fn apply_fault(&mut self, fault: &OddNodes) {
        self.allocatable.overwrite(&fault.resources.0);
        self.allocatable.drop_zeros();

        let declared = self.offering.node.iter().flat_map(|template| template.taints.clone());
        self.behaviour.taints.get_or_insert_with(|| declared.collect()).extend(fault.taints.clone());
    }
}
