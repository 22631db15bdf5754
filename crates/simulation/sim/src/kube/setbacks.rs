//! Nodes that are not like the others of their pool, and an API server that denies Ostler's writes.

use super::VirtualKube;
use super::nodes::Member;
use ostler_config::scenario::OddNodes;
use ostler_model::{FailureClass, NodeId, Timestamp};
use ostler_workload::WorkloadError;

impl VirtualKube {
    pub(super) fn order_odd_nodes(&mut self, order: &OddNodes) {
        if !order.running {
            return self.odd_nodes.push(order.clone());
        }
        let mut members: Vec<&mut Member> = self.members.values_mut().collect();
        members
            .retain(|member| crate::cluster::concerns(order, &member.made_of) && member.ready_at.is_some());
        members.sort_by_key(|member| member.ready_at);
        for member in members.into_iter().take(order.count as usize) {
            member.make_odd(order);
        }
    }

    /// Fails while writes are denied, and counts that.
    pub(super) fn admit_write(&mut self, now: Timestamp, node: &NodeId) -> Result<(), WorkloadError> {
        if now >= self.denies_until {
            return Ok(());
        }
        self.denied.entry(node.clone()).or_insert((now, 0)).1 += 1;
        Err(WorkloadError::new(FailureClass::Denied, "sim.denied", "an admission rule denies this"))
    }

    /// Does a pod run on this node?
    pub(crate) fn has_pods(&self, node: &NodeId) -> bool {
        self.pods.values().any(|pod| pod.node.as_ref() == Some(node))
    }
}

impl Member {
    pub(super) fn make_odd(&mut self, order: &OddNodes) {
        self.allocatable.overwrite(&order.resources.0);
        self.allocatable.drop_zeros();

        let declared = self.made_of.node.iter().flat_map(|node| node.taints.clone());
        self.habits.taints.get_or_insert_with(|| declared.collect()).extend(order.taints.clone());
    }
}
