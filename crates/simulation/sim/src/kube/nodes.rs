//! Adds and removes the nodes of the simulated Kubernetes cluster as their machines start and stop.
//!
//! When a node disappears with pods on it, this file also decides whether Ostler is to blame for that lost work.

use super::SimKube;
use super::evictions::has_deadline;
use crate::cluster::{LostWork, running_ids, take_node_fault};
use ostler_config::scenario::MachineBehaviour;
use ostler_model::kube::HOSTNAME;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Labels, Millis, NodeId, Offering, Quantity, RemovalCause, Resources,
    Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// The node of a machine that Ostler manages.
#[derive(Debug, Clone)]
pub(super) struct ManagedNode {
    pub(super) id: NodeId,
    /// The node's kind of machine (its offering), as it was configured when the node was created.
    pub(super) offering: Offering,
    pub(super) behaviour: MachineBehaviour,
    pub(super) labels: Labels,
    pub(super) allocatable: Resources,
    /// When the Node object was created.
    pub(super) registered_at: Timestamp,
    /// When the node first becomes ready, or `None` if it never does.
    pub(super) ready_at: Option<Timestamp>,
    /// The indexes of the DaemonSets that have a pod on this node.
    pub(super) daemon_sets: Vec<usize>,
    /// The last time at which Ostler was allowed to remove the node without a drain, as when it is unreachable for
    /// long.
    pub(super) removal_allowed_at: Option<Timestamp>,
}

/// How long after `removal_allowed_at` the machine may be terminated without the lost pods counting against Ostler.
const REMOVAL_GRACE_PERIOD: Millis = Millis::secs(120);

impl ManagedNode {
    pub(super) fn is_ready(&self, now: Timestamp) -> bool {
        self.ready_at.is_some_and(|at| at <= now)
    }
}

impl SimKube {
    /// The name of a machine's node, or `None` if the node has never been ready.
    pub(crate) fn node_of(&self, now: Timestamp, machine: &CloudId) -> Option<String> {
        self.managed_nodes
            .get(machine)
            .filter(|managed| managed.is_ready(now))
            .map(|managed| managed.id.to_string())
    }

    pub(super) fn has_managed_node(&self, id: &NodeId) -> bool {
        self.managed_nodes.values().any(|node| node.id == *id)
    }

    /// Sets a node's allocatable amount of a resource.
    pub fn set_allocatable(&mut self, node: &NodeId, resource: &str, amount: Quantity) {
        for managed in self.managed_nodes.values_mut().filter(|managed| managed.id == *node) {
            managed.allocatable.0.insert(resource.into(), amount);
        }
    }

    /// Whether any node has the drain taint.
    pub fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    /// Removes the nodes whose machine no longer runs, together with their pods, and records the lost work.
    pub(super) fn remove_lost_nodes(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) {
        let running: BTreeSet<&CloudId> = running_ids(machines).collect();
        let gone: Vec<CloudId> =
            self.managed_nodes.keys().filter(|id| !running.contains(id)).cloned().collect();
        for machine in gone {
            let Some(node) = self.managed_nodes.remove(&machine) else { continue };
            let was_drained =
                self.draining.remove(&node.id).is_some_and(|drain| drain.audit.was_seen_drained);
            self.unreachable_nodes.remove(&node.id);
            let was_deleted = self.deleted_nodes.remove(&node.id).is_some();
            let lost_pods = self.remove_pods_on(&node.id) as u64;

            // The pods of a drained node were checked when Ostler observed it as drained. Ostler cannot prevent a pod
            // from arriving after that.
            if lost_pods == 0 || was_drained {
                continue;
            }

            // Ostler is not to blame if it was allowed to skip the drain. A deleted node cannot be drained either, so a
            // removal with a deadline terminates its machine with the pods.
            let was_allowed = node.removal_allowed_at.is_some_and(|at| now.since(at) < REMOVAL_GRACE_PERIOD);
            let is_excused = |cause| was_allowed || (was_deleted && has_deadline(cause));
            let ostler_cause = match terminated.get(&machine) {
                Some(&cause) if is_excused(cause) => None,
                cause => cause.copied(),
            };
            self.lost_work.push(LostWork { at: now, node: node.id, count: lost_pods, ostler_cause });
        }

        // Also drop the pods of any unmanaged node that has been removed.
        let unmanaged: BTreeSet<&NodeId> = self.unmanaged_nodes.iter().map(|node| &node.id).collect();
        let managed: BTreeSet<&NodeId> = self.managed_nodes.values().map(|node| &node.id).collect();
        let exists = |node: &NodeId| unmanaged.contains(node) || managed.contains(node);
        self.pods.retain(|_, pod| pod.node.as_ref().is_none_or(exists));
    }

    /// Registers a node for each running machine that has none.
    pub(super) fn add_new_nodes(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            let Some((offering, behaviour)) = self.offerings.get(&machine.offering) else { continue };
            if self.managed_nodes.contains_key(&machine.id) {
                continue;
            }

            let ready_at = if behaviour.never_ready {
                None
            } else if self.never_ready > 0 {
                self.never_ready -= 1;
                None
            } else {
                Some(now + behaviour.boot)
            };

            let id = node_name(&machine.id);
            let known_labels = self.known_labels.get(&offering.id).cloned();
            let mut labels = known_labels.unwrap_or_else(|| ostler_model::kube::node_labels(offering));
            labels.insert(HOSTNAME.into(), id.as_str().into());

            let mut allocatable = offering.resources.clone();
            allocatable.overwrite(&behaviour.allocatable);
            allocatable.drop_zeros();

            let mut node = ManagedNode {
                id,
                labels,
                allocatable,
                offering: offering.clone(),
                behaviour: behaviour.clone(),
                registered_at: now,
                ready_at,
                daemon_sets: Vec::new(),
                removal_allowed_at: None,
            };
            if let Some(fault) = take_node_fault(&mut self.odd_nodes, offering) {
                node.apply_fault(fault);
            }
            self.managed_nodes.insert(machine.id.clone(), node);
        }
    }
}

pub(super) fn node_name(machine: &CloudId) -> NodeId {
    NodeId::new(format!("node-{}", machine.as_str().replace('/', "-")))
}
