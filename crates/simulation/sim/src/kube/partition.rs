//! Simulates Kubernetes nodes that become unreachable, or whose Node object is deleted.
//!
//! Ostler may remove a node that has been unreachable for the policy's `unready` time. It must not if so many nodes are
//! unreachable that a network partition is the likely cause. This file works out independently when a removal is
//! allowed, so that the checks can report one that is not.

use super::SimKube;
use crate::cluster::LostWork;
use ostler_model::{Millis, NodeId, Timestamp};
use std::collections::BTreeSet;

/// Kubernetes garbage-collects the pods of a missing node after 40 to 60 seconds.
const POD_GC_DELAY: Millis = Millis::secs(60);
/// Ostler must know of a partition that it has observed for this long. It may miss a shorter one while its state store
/// is unavailable.
const DETECTION_DELAY: Millis = Millis::secs(45);
/// Ostler detects clock jumps of at least this size and excludes them from its timers. Smaller ones count as elapsed
/// time.
const MIN_DETECTED_CLOCK_STEP: Millis = Millis::secs(60);

/// What Ostler can be expected to know about network partitions.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    /// Since when Ostler has observed the current partition, or `None` if there is none.
    observed_since: Option<Timestamp>,
    /// When Ostler last observed a partition that had lasted for [`DETECTION_DELAY`].
    known_at: Timestamp,
    /// The time and the size of each forward jump of Ostler's clock that was too small to detect.
    clock_steps: Vec<(Timestamp, Millis)>,
    /// The nodes that have appeared in the reports of Ostler's plans. Ostler cannot notice that any other node is
    /// missing.
    pub(super) recorded: BTreeSet<NodeId>,
}

impl Partition {
    /// The time since `since` as Ostler may perceive it, including undetected clock jumps.
    fn perceived_elapsed(&self, since: Timestamp, now: Timestamp) -> Millis {
        let stepped: u64 =
            self.clock_steps.iter().filter(|(at, _)| *at >= since).map(|(_, step)| step.0).sum();
        Millis(now.since(since).0 + stepped)
    }
}

impl SimKube {
    /// Records that Ostler's clock has jumped forward by `step`.
    pub(crate) fn record_clock_step(&mut self, now: Timestamp, step: Millis) {
        if step < MIN_DETECTED_CLOCK_STEP {
            self.partition.clock_steps.push((now, step));
        }
    }

    /// Makes `percent` of the ready nodes, rounded up, unreachable for `duration`, and returns them.
    pub(super) fn disconnect_nodes(&mut self, now: Timestamp, percent: u32, duration: Millis) -> Vec<NodeId> {
        let ready = self.managed_nodes.values().filter(|node| node.is_ready(now));
        let mut nodes: Vec<NodeId> = ready.map(|node| node.id.clone()).collect();
        nodes.truncate((nodes.len() * percent as usize).div_ceil(100));

        for node in &nodes {
            self.unreachable_nodes.entry(node.clone()).or_insert(now);
            self.reconnects_at.insert(node.clone(), now + duration);
        }
        nodes
    }

    /// Deletes the Node objects of `percent` of the ready nodes. Their kubelets register again after `duration`.
    pub(super) fn delete_nodes(&mut self, now: Timestamp, percent: u32, duration: Millis) {
        for id in self.disconnect_nodes(now, percent, duration) {
            // A drain's taint and annotations are lost with the object. A drained node may therefore register again and
            // get pods while its machine is being terminated, which Ostler cannot prevent.
            let is_empty = self.listed_pods().all(|(_, pod)| pod.node.as_ref() != Some(&id));
            if self.draining.remove(&id).is_some_and(|drain| is_empty || drain.audit.was_seen_drained) {
                for node in self.managed_nodes.values_mut().filter(|node| node.id == id) {
                    node.removal_allowed_at = Some(now);
                }
            }
            self.deleted_nodes.entry(id).or_insert(now);
        }
    }

    /// Reconnects the nodes whose fault has ended, and records which of the others Ostler may now remove.
    pub(super) fn update_unreachable_nodes(&mut self, now: Timestamp) {
        let reconnected: Vec<_> = self.reconnects_at.extract_if(.., |_, at| *at <= now).collect();
        for (node, _) in reconnected {
            self.unreachable_nodes.remove(&node);
            self.deleted_nodes.remove(&node);
            self.mark_changed();
        }
        self.garbage_collect_pods(now);

        // The `unready` timer of each node restarts when a partition ends.
        let has_timed_out = |unreachable_since: &Timestamp| {
            let timer_started_at = self.partition.known_at.max(*unreachable_since);
            self.partition.perceived_elapsed(timer_started_at, now) >= self.policy.unready
        };
        if !self.unreachable_nodes.values().any(has_timed_out) || self.is_partitioned(now) {
            return;
        }
        for node in self.managed_nodes.values_mut() {
            if self.unreachable_nodes.get(&node.id).is_some_and(has_timed_out) {
                node.removal_allowed_at = Some(now);
            }
        }
    }

    /// Called when Ostler's state store is lost or restored from a backup. `recorded` are the nodes that the new store
    /// knows, and Ostler can notice the absence only of those.
    pub(crate) fn forget_nodes_except(&mut self, recorded: &BTreeSet<&NodeId>) {
        self.partition.recorded.retain(|node| recorded.contains(node));
    }

    /// Tracks for how long Ostler has observed a partition. Called on each observation of the cluster.
    pub(super) fn record_observation(&mut self, now: Timestamp) {
        if self.unreachable_nodes.is_empty() || !self.is_partitioned(now) {
            self.partition.observed_since = None;
            return;
        }
        let observed_since = *self.partition.observed_since.get_or_insert(now);
        if now.since(observed_since) >= DETECTION_DELAY {
            self.partition.known_at = now;
        }
    }

    /// Whether so many nodes are unreachable or deleted that the policy assumes a partition.
    fn is_partitioned(&self, now: Timestamp) -> bool {
        let Some(cluster) = self.current_state(now).cluster else { return false };
        let deleted =
            self.deleted_nodes.keys().filter(|node| self.partition.recorded.contains(*node)).count();
        self.policy.is_too_many_lost(cluster.lost_node_count() + deleted, cluster.nodes.len() + deleted)
    }

    /// Removes the pods of nodes that were deleted at least [`POD_GC_DELAY`] ago.
    fn garbage_collect_pods(&mut self, now: Timestamp) {
        let due = self.deleted_nodes.iter().filter(|(_, deleted_at)| now.since(**deleted_at) >= POD_GC_DELAY);
        let nodes: Vec<NodeId> = due.map(|(node, _)| node.clone()).collect();
        for node in nodes {
            let lost_pods = self.remove_pods_on(&node) as u64;
            if lost_pods > 0 {
                self.lost_work.push(LostWork { at: now, node, count: lost_pods, ostler_cause: None });
                self.mark_changed();
            }
        }
    }
}
