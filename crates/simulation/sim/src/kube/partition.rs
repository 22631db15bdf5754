//! Nodes that lose touch or are deleted, and when Ostler may give them up.

use super::VirtualKube;
use crate::cluster::Killed;
use ostler_model::{Millis, NodeId, Timestamp};
use std::collections::BTreeSet;

/// Kubernetes deletes the pods of a missing node after 40 to 60 seconds.
const PODS_COLLECTED_AFTER: Millis = Millis::secs(60);
/// Ostler must know of a partition that it has observed for this long. A shorter one may fall into an outage of its store.
const NOTICED_AFTER: Millis = Millis::secs(45);
/// Ostler cannot tell a smaller step of its clock from time that has passed. A larger one it leaves out of its timers.
const UNNOTICED_STEP: Millis = Millis::secs(60);

/// The last time in which too many nodes were out of touch.
#[derive(Debug, Clone, Default)]
pub(super) struct Partition {
    /// Since when Ostler has observed it, if it lasts.
    observed_since: Option<Timestamp>,
    /// When Ostler last observed one that it must know of.
    known_at: Timestamp,
    /// When Ostler's clock was set forward by too little to notice, and by how much.
    clock_steps: Vec<(Timestamp, Millis)>,
    /// The nodes that Ostler has reported. It cannot miss one that was deleted before it had seen it ready.
    pub(super) recorded: BTreeSet<NodeId>,
}

impl Partition {
    /// For how long Ostler may believe that it has waited.
    fn waited(&self, since: Timestamp, now: Timestamp) -> Millis {
        let stepped: u64 =
            self.clock_steps.iter().filter(|(at, _)| *at >= since).map(|(_, step)| step.0).sum();
        Millis(now.since(since).0 + stepped)
    }
}

impl VirtualKube {
    /// Ostler's clock is set forward.
    pub(crate) fn note_clock_step(&mut self, now: Timestamp, step: Millis) {
        if step < UNNOTICED_STEP {
            self.partition.clock_steps.push((now, step));
        }
    }

    /// Cuts this percentage of the nodes off, and returns them.
    pub(super) fn cut_off(&mut self, now: Timestamp, percent: u32, lasts: Millis) -> Vec<NodeId> {
        let ready = self.members.values().filter(|member| member.is_ready(now));
        let mut nodes: Vec<NodeId> = ready.map(|member| member.node.clone()).collect();
        nodes.truncate((nodes.len() * percent as usize).div_ceil(100));

        for node in &nodes {
            self.lost.entry(node.clone()).or_insert(now);
            self.back_at.insert(node.clone(), now + lasts);
        }
        nodes
    }

    /// The marks of a drain are lost with the object. A node that had been emptied may be back, and get pods, while its machine is
    /// being terminated. Ostler cannot prevent that.
    pub(super) fn delete_nodes(&mut self, now: Timestamp, percent: u32, lasts: Millis) {
        for node in self.cut_off(now, percent, lasts) {
            let is_empty = self.listed_pods().all(|(_, pod)| pod.node.as_ref() != Some(&node));
            if self.draining.remove(&node).is_some_and(|drain| is_empty || drain.books.was_seen_drained) {
                for member in self.members.values_mut().filter(|member| member.node == node) {
                    member.may_go_at = Some(now);
                }
            }
            self.deleted.entry(node).or_insert(now);
        }
    }

    /// Nodes that have been out of touch for `unready` may be given up, unless too many are. Their time begins anew after that.
    pub(super) fn watch_lost(&mut self, now: Timestamp) {
        for (node, _) in self.back_at.extract_if(.., |_, at| *at <= now).collect::<Vec<_>>() {
            self.lost.remove(&node);
            self.deleted.remove(&node);
            self.touch();
        }
        self.collect_pods(now);

        let healed_at = self.partition.known_at;
        let unready = self.policy.unready;
        let is_over = |since: &Timestamp| self.partition.waited(healed_at.max(*since), now) >= unready;
        if !self.lost.values().any(is_over) || self.is_partitioned(now) {
            return;
        }
        for member in
            self.members.values_mut().filter(|member| self.lost.get(&member.node).is_some_and(is_over))
        {
            member.may_go_at = Some(now);
        }
    }

    /// A new or an older store can miss only the nodes that it has records of.
    pub(crate) fn forget_nodes_except(&mut self, recorded: &BTreeSet<&NodeId>) {
        self.partition.recorded.retain(|node| recorded.contains(node));
    }

    /// Ostler observes the cluster.
    pub(super) fn note_observation(&mut self, now: Timestamp) {
        if self.lost.is_empty() || !self.is_partitioned(now) {
            self.partition.observed_since = None;
            return;
        }
        if now.since(*self.partition.observed_since.get_or_insert(now)) >= NOTICED_AFTER {
            self.partition.known_at = now;
        }
    }

    fn is_partitioned(&self, now: Timestamp) -> bool {
        let Some(cluster) = self.look(now).cluster else { return false };
        let deleted = self.deleted.keys().filter(|node| self.partition.recorded.contains(*node)).count();
        self.policy.is_too_many_lost(cluster.lost_nodes() + deleted, cluster.nodes.len() + deleted)
    }

    fn collect_pods(&mut self, now: Timestamp) {
        let due = self.deleted.iter().filter(|(_, since)| now.since(**since) >= PODS_COLLECTED_AFTER);
        for node in due.map(|(node, _)| node.clone()).collect::<Vec<_>>() {
            let work = self.lose_pods(&node) as u64;
            if work > 0 {
                self.killed.push(Killed { at: now, node, work, by_us: None });
                self.touch();
            }
        }
    }
}
