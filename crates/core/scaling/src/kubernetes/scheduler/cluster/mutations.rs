//! The methods that change a [`SimulatedCluster`], and the undo log that reverts them.

use super::node::{self, Node, PlacedPod};
use super::{NodeIx, SimulatedCluster};
use crate::kubernetes::scheduler::fit::taints;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use ostler_model::SpecIx;
use ostler_model::kube::KubeNode;

/// A state of a [`SimulatedCluster`] that [`SimulatedCluster::revert`] can restore. It holds the length of the undo
/// log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[must_use = "a checkpoint does nothing by itself"]
pub struct ClusterCheckpoint(usize);

/// An entry of the undo log.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Mutation {
    PodsPlaced {
        spec: SpecIx,
        node: NodeIx,
        count: u32,
    },
    PodUnplaced {
        pod: PlacedPod,
        node: NodeIx,
        /// The index that the pod had in [`Node::pods`].
        position: u32,
    },
    /// A node was appended to the list of nodes.
    NodeAdded,
    NodeRemoved(NodeIx),
    NodeRestored(NodeIx),
    /// Holds an index into [`SimulatedCluster::nominations`].
    NominationWithdrawn(u32),
}

impl<'a> SimulatedCluster<'a> {
    /// Records the current state for [`Self::revert`]. Nothing is copied.
    pub fn checkpoint(&self) -> ClusterCheckpoint {
        ClusterCheckpoint(self.undo_log.len())
    }

    /// Undoes all changes since the checkpoint, newest first. Later checkpoints become invalid.
    pub fn revert(&mut self, checkpoint: ClusterCheckpoint) {
        while self.undo_log.len() > checkpoint.0 {
            match self.undo_log.pop() {
                Some(Mutation::PodsPlaced { spec, node, count }) => self.pop_pods(spec, node, count),
                Some(Mutation::PodUnplaced { pod, node, position }) => {
                    self.update_counters(pod, node, 1);

                    // Invert the `swap_remove`, because `pop_pods` relies on the order of the list.
                    let pods = &mut self.nodes[node.index()].pods;
                    pods.push(pod);
                    let last = pods.len() - 1;
                    pods.swap(position as usize, last);
                }
                Some(Mutation::NodeAdded) => self.pop_node(),
                Some(Mutation::NodeRemoved(node)) => self.activate_node(node),
                Some(Mutation::NodeRestored(node)) => self.deactivate_node(node),
                Some(Mutation::NominationWithdrawn(index)) => {
                    let nomination = &mut self.nominations[index as usize];
                    nomination.active = true;
                    self.nodes[nomination.node.index()].nominations += 1;
                }
                None => break,
            }
        }
    }

    /// Puts a pod on a node without checking that it fits. Returns `false` if the node or the spec does not exist.
    pub fn place(&mut self, spec: SpecIx, node: NodeIx) -> bool {
        self.place_many(spec, node, 1)
    }

    /// Like [`Self::place`], for `count` pods of one spec.
    pub fn place_many(&mut self, spec: SpecIx, node: NodeIx, count: u32) -> bool {
        if !self.contains(node) || self.spec_infos.len() <= spec.index() {
            return false;
        }
        let pod = PlacedPod { spec, terminating: false };
        self.update_counters(pod, node, i64::from(count));
        self.nodes[node.index()].pods.extend(core::iter::repeat_n(pod, count as usize));
        self.undo_log.push(Mutation::PodsPlaced { spec, node, count });
        true
    }

    /// Takes one pod of this spec off a node. Returns `false` if the node has none. Terminating pods are never taken.
    pub fn unplace(&mut self, spec: SpecIx, node: NodeIx) -> bool {
        let terminating = false;
        self.unplace_pod(spec, node, terminating)
    }

    /// Like [`Self::unplace`], for a pod that is either terminating or not.
    pub(crate) fn unplace_pod(&mut self, spec: SpecIx, node: NodeIx, terminating: bool) -> bool {
        if !self.contains(node) {
            return false;
        }
        let wanted = PlacedPod { spec, terminating };
        let pods = &mut self.nodes[node.index()].pods;
        let Some(position) = pods.iter().rposition(|&pod| pod == wanted) else { return false };
        pods.swap_remove(position);
        self.update_counters(wanted, node, -1);
        self.undo_log.push(Mutation::PodUnplaced { pod: wanted, node, position: position as u32 });
        true
    }

    /// Adds a hypothetical node with the DaemonSet pods that would run on it. The node gets a unique name, which is
    /// also its hostname label unless the template has that label.
    pub fn add_node(&mut self, template: &'a KubeNode) -> NodeIx {
        let index = self.nodes.len();
        // A `~` is not allowed in a label value, so no pod can select this name.
        let name: Arc<str> = alloc::format!("{}~{index}", template.id).into();
        let class = self.static_filters.register_node(template);
        let node = self.push_node(Node::new(template, Some(name), class));
        self.undo_log.push(Mutation::NodeAdded);
        self.place_daemons(node);
        node
    }

    /// Places one pod of each DaemonSet that targets the node and fits, highest priority first. Does not check whether
    /// the node already has these pods.
    pub fn place_daemons(&mut self, node: NodeIx) {
        let cluster = self.cluster;
        let mut daemons: Vec<_> = cluster.daemon_sets.iter().collect();
        daemons
            .sort_by_key(|daemon| (self.spec(daemon.spec).map(|spec| Reverse(spec.priority)), &daemon.name));
        for daemon in daemons {
            if self.is_daemon_set_target(daemon.spec, node) && self.fits(daemon.spec, node) {
                self.place(daemon.spec, node);
            }
        }
    }

    /// Whether a DaemonSet with this spec would create a pod for the node, whether or not the pod fits.
    pub fn is_daemon_set_target(&self, spec: SpecIx, node: NodeIx) -> bool {
        let Some(info) = self.spec_info(spec) else { return false };
        let Some(node) = self.get_node(node) else { return false };
        let Some(spec) = self.spec(spec) else { return false };
        self.static_filters.results(info.constraint_class, node).matches_node_affinity()
            && taints::first_untolerated(&node.object.taints, spec).is_none()
    }

    /// Removes a node together with its pods. Returns `false` if it is unknown or already removed.
    pub fn remove_node(&mut self, node: NodeIx) -> bool {
        if !self.contains(node) {
            return false;
        }
        self.deactivate_node(node);
        self.undo_log.push(Mutation::NodeRemoved(node));
        true
    }

    /// Puts a removed node back, with the pods that it had. Returns `false` if it is unknown or was not removed.
    pub fn restore_node(&mut self, node: NodeIx) -> bool {
        if self.contains(node) || self.nodes.len() <= node.index() {
            return false;
        }
        self.activate_node(node);
        self.undo_log.push(Mutation::NodeRestored(node));
        true
    }

    /// Releases the room that is reserved for a nominated pod. `pod` is an index into
    /// [`ostler_model::kube::Cluster::pods`]. Returns `false` if the pod has no active nomination.
    pub fn withdraw_nomination(&mut self, pod: u32) -> bool {
        let index = self.nominations.iter().position(|nomination| nomination.pod == pod && nomination.active);
        let Some(index) = index else { return false };
        self.nominations[index].active = false;
        self.nodes[self.nominations[index].node.index()].nominations -= 1;
        self.undo_log.push(Mutation::NominationWithdrawn(index as u32));
        true
    }

    /// Takes a node and its pods out of all counters. The node keeps its list of pods, so that it can be restored.
    fn deactivate_node(&mut self, node: NodeIx) {
        self.update_counters_for_node(node, -1);
        for scope in &mut self.spreads.scopes {
            scope.deactivate_node(node.index(), &self.topology);
        }
        self.nodes[node.index()].is_present = false;
    }

    /// Undoes [`Self::deactivate_node`].
    fn activate_node(&mut self, node: NodeIx) {
        self.nodes[node.index()].is_present = true;
        for scope in &mut self.spreads.scopes {
            scope.activate_node(node.index(), &self.topology);
        }
        self.update_counters_for_node(node, 1);
    }

    /// Calls [`Self::update_counters`] for every pod on a node.
    fn update_counters_for_node(&mut self, node: NodeIx, delta: i64) {
        let pods = core::mem::take(&mut self.nodes[node.index()].pods);
        for &pod in &pods {
            self.update_counters(pod, node, delta);
        }
        self.nodes[node.index()].pods = pods;
    }

    /// Adds a pod that is bound in the real cluster. This is not logged, and cannot be reverted.
    pub(crate) fn push_bound_pod(&mut self, spec: SpecIx, node: NodeIx, terminating: bool) {
        let pod = PlacedPod { spec, terminating };
        self.update_counters(pod, node, 1);
        self.nodes[node.index()].pods.push(pod);
    }

    /// Undoes [`Self::place_many`]. The pods must be the last ones in the node's list.
    fn pop_pods(&mut self, spec: SpecIx, node: NodeIx, count: u32) {
        self.update_counters(PlacedPod { spec, terminating: false }, node, -i64::from(count));
        let pods = &mut self.nodes[node.index()].pods;
        pods.truncate(pods.len() - count as usize);
    }

    /// Appends an empty node to all tables, without logging it.
    pub(crate) fn push_node(&mut self, node: Node<'a>) -> NodeIx {
        let index = self.nodes.len();
        self.capacity.extend(self.columns.capacity(node.object));
        let start = self.free.len();
        self.free.extend_from_slice(&self.capacity[start..]);
        self.topology.push_node(&node);
        for scope in &mut self.spreads.scopes {
            scope.push_node(index, &node, &self.topology, &self.static_filters);
        }
        self.nodes.push(node);
        NodeIx(index as u32)
    }

    /// Undoes [`Self::push_node`]. The node must be empty again.
    fn pop_node(&mut self) {
        let Some(node) = self.nodes.pop() else { return };
        let index = self.nodes.len();
        for scope in &mut self.spreads.scopes {
            scope.deactivate_node(index, &self.topology);
            scope.pop_node();
        }
        self.topology.pop_node(&node);
        self.free.truncate(index * self.columns.len());
        self.capacity.truncate(index * self.columns.len());
    }

    /// Updates every counter for `delta` more copies of a pod on a node. Does not change the node's list of pods.
    fn update_counters(&mut self, pod: PlacedPod, node: NodeIx, delta: i64) {
        let index = node.index();
        let columns = self.columns.len();
        let request = &self.columns.requests[pod.spec.index() * columns..][..columns];
        for (free, request) in self.free[index * columns..].iter_mut().zip(request) {
            // Amounts are capped, so no realistic sum overflows. If one did, wrapping would still make the undo exact.
            *free = free.wrapping_sub(request.wrapping_mul(delta));
        }

        let info = &self.spec_infos[pod.spec];
        let node = &mut self.nodes[index];
        for &port in &info.ports {
            node::update_use_count(&mut node.ports, port, delta);
        }
        for volume in &info.volumes {
            node::update_use_count(&mut node.volumes, volume.id, delta);
            let users = &mut self.volume_users[volume.id as usize];
            *users = u32::try_from(i64::from(*users) + delta).unwrap_or(0);
        }

        // kube-scheduler ignores terminating pods for topology spread, but not for pod affinity.
        if !pod.terminating {
            for &counter in &info.matched_spreads {
                self.spreads.add_pods(counter, index, &self.topology, delta);
            }
        }
        for &counter in &info.matched_affinities {
            self.affinities[counter as usize].add_pods(index, &self.topology, delta);
        }
        for &counter in &info.matched_anti_affinities {
            self.anti_affinities[counter as usize].add_matching(index, &self.topology, delta);
        }
        for &counter in &info.anti_affinity {
            self.anti_affinities[counter as usize].add_owners(index, &self.topology, delta);
        }
    }
}
