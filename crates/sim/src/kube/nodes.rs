//! Nodes: how they come, lose touch, are emptied, and go.

use super::{PodState, VirtualKube};
use crate::cluster::{Killed, running};
use ostler_config::scenario::Habits;
use ostler_model::kube::{EvictionBlocker, HOSTNAME};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Labels, Millis, NodeId, Pool, Quantity, Resources,
    Timestamp,
};
use ostler_workload::DrainCause;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The node of a machine.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) node: NodeId,
    /// Its pool as it was when it was made.
    pub(super) made_of: Pool,
    pub(super) habits: Habits,
    pub(super) labels: Labels,
    pub(super) allocatable: Resources,
    /// `None`: never.
    pub(super) ready_at: Option<Timestamp>,
    /// The DaemonSets that have their pod here.
    pub(super) daemons: Vec<usize>,
    /// The last time at which Ostler might give it up although pods are on it.
    may_go_at: Option<Timestamp>,
}

/// A node that is emptied.
#[derive(Debug, Clone, Copy)]
pub(super) struct Drain {
    /// Tainted before, and looked at once more.
    pub(super) from: Timestamp,
    /// Then it goes back to work.
    pub(super) until: Timestamp,
    pub(super) cause: DrainCause,
    /// The time that it was given.
    pub(super) timeout: Millis,
}

/// From the decision to give up a node to the end of its machine.
const GIVEN_UP_FOR: Millis = Millis::secs(120);

impl Member {
    pub(super) fn is_ready(&self, now: Timestamp) -> bool {
        self.ready_at.is_some_and(|at| at <= now)
    }
}

impl VirtualKube {
    /// Marks a node for a drain with which nobody goes on.
    pub fn mark(&mut self, node: NodeId) {
        let never = Timestamp(u64::MAX);
        self.draining.insert(
            node,
            Drain { from: never, until: never, cause: DrainCause::Preemption, timeout: Millis(0) },
        );
    }

    /// The name of a machine's node, once that has been ready.
    pub(crate) fn node_of(&self, now: Timestamp, machine: &CloudId) -> Option<String> {
        self.members.get(machine).filter(|member| member.is_ready(now)).map(|member| member.node.to_string())
    }

    /// From now on, the node offers this much of a resource.
    pub fn offer(&mut self, node: &NodeId, resource: &str, amount: Quantity) {
        for member in self.members.values_mut().filter(|member| member.node == *node) {
            member.allocatable.0.insert(resource.into(), amount);
        }
    }

    /// Is any node marked for a drain?
    pub fn is_draining(&self) -> bool {
        !self.draining.is_empty()
    }

    /// Nodes whose machine no longer runs are gone, and what was on them with them.
    pub(super) fn lose_nodes(
        &mut self,
        now: Timestamp,
        machines: &[CloudInstance],
        ended: &BTreeMap<CloudId, EndCause>,
    ) {
        let runs: BTreeSet<&CloudId> = running(machines).collect();
        let gone: Vec<CloudId> = self.members.keys().filter(|id| !runs.contains(id)).cloned().collect();
        for id in gone {
            let Some(member) = self.members.remove(&id) else { continue };
            self.draining.remove(&member.node);
            self.lost.remove(&member.node);
            let work = self.lose_pods(&member.node) as u64;
            let given_up = member.may_go_at.is_some_and(|at| now.since(at) < GIVEN_UP_FOR);
            let by_us = ended.get(&id).copied().filter(|_| !given_up);
            if work > 0 {
                self.killed.push(Killed { at: now, node: member.node, work, by_us });
            }
        }
        let there: BTreeSet<&NodeId> = self.foreign.iter().map(|node| &node.id).collect();
        let members: BTreeSet<&NodeId> = self.members.values().map(|member| &member.node).collect();
        let exists = |node: &NodeId| there.contains(node) || members.contains(node);
        self.pods.retain(|_, pod| pod.node.as_ref().is_none_or(exists));
    }

    /// Nodes that have been out of touch for `unready` may be given up, unless it is the observer who sees nothing.
    pub(super) fn watch_lost(&mut self, now: Timestamp) {
        let back: Vec<NodeId> =
            self.back_at.iter().filter(|(_, at)| **at <= now).map(|(node, _)| node.clone()).collect();
        for node in back {
            self.back_at.remove(&node);
            self.lost.remove(&node);
            self.touch();
        }
        if self.lost.values().all(|since| now.since(*since) < self.policy.unready) {
            return;
        }
        let cluster = self.look(now).cluster;
        if cluster.is_some_and(|cluster| self.policy.too_many_unready(&cluster).is_none()) {
            for member in self.members.values_mut() {
                let lost = self.lost.get(&member.node);
                if lost.is_some_and(|since| now.since(*since) >= self.policy.unready) {
                    member.may_go_at = Some(now);
                }
            }
        }
    }

    pub(super) fn meet_nodes(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            let Some((pool, habits)) = self.pools.get(&machine.pool) else { continue };
            if self.members.contains_key(&machine.id) {
                continue;
            }
            let never = habits.never_ready || self.never_ready > 0;
            self.never_ready -= u32::from(self.never_ready > 0 && !habits.never_ready);
            let node = name(&machine.id);
            let (mut labels, mut allocatable) =
                (ostler_model::kube::node_labels(pool), pool.resources.clone());
            labels.insert(HOSTNAME.into(), node.as_str().into());
            allocatable.overwrite(&habits.allocatable);
            allocatable.drop_zeros();
            let member = Member {
                node,
                labels,
                allocatable,
                made_of: pool.clone(),
                habits: habits.clone(),
                ready_at: (!never).then(|| now + habits.boot),
                daemons: Vec::new(),
                may_go_at: None,
            };
            self.members.insert(machine.id.clone(), member);
        }
    }

    /// Why a node cannot be drained. One that will be taken away always can.
    pub(super) fn objection(&self, now: Timestamp, node: &NodeId, cause: DrainCause) -> Option<String> {
        let mut on_it = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(node));
        on_it.find_map(|(name, pod)| match cause {
            DrainCause::Reclaimed => None,
            DrainCause::Idle { .. } => Some(format!("pod {name} was placed on it")),
            _ => self.blocker(now, name, pod).map(|why| format!("pod {name} cannot be evicted: {why}")),
        })
    }

    pub(super) fn blocker(&self, now: Timestamp, name: &Arc<str>, pod: &PodState) -> Option<EvictionBlocker> {
        let rules = self.policy.drain.for_priority(self.spec_of(pod).priority, self.policy.expendable_below);
        self.pod(name, pod, 0).eviction_blocker(&rules, now)
    }

    /// Evicts what is on nodes that are being emptied, within the budgets and in the order of `workload-kubernetes`. A node
    /// that cannot be emptied goes back to work.
    pub(super) fn evict(&mut self, now: Timestamp) {
        let due: Vec<(NodeId, Drain)> =
            self.draining.iter().map(|(node, drain)| (node.clone(), *drain)).collect();
        let mut leaving: Vec<(Arc<str>, NodeId)> = Vec::new();
        for (node, drain) in due.into_iter().filter(|(_, drain)| drain.from <= now) {
            let here = self.pods.iter().filter(|(_, pod)| pod.node.as_ref() == Some(&node));
            let (free, blocked): (Vec<_>, Vec<_>) =
                here.partition(|(name, pod)| self.blocker(now, name, pod).is_none());
            let is_blocked = !blocked.is_empty() && drain.cause != DrainCause::Reclaimed;
            if is_blocked || !free.is_empty() && drain.until <= now {
                self.draining.remove(&node);
                self.touch();
            } else {
                leaving.extend(free.into_iter().map(|(name, _)| (name.clone(), node.clone())));
            }
        }
        leaving.sort_by_key(|(name, _)| self.spec_of(&self.pods[name]).eviction_order());
        for (name, node) in leaving {
            if self.surge(now, &name) {
                continue;
            }
            let (pod, is_saving) =
                (self.pods[&name].clone(), self.draining[&node].cause == DrainCause::Saving);
            let app = self.apps.get(&pod.app);
            let has_several =
                app.is_some_and(|app| app.replicas > 1 && !self.policy.is_expendable(&app.spec));
            let keeps_one = is_saving && has_several && pod.is_available(now);
            let least = app.and_then(|app| app.min_available).unwrap_or(0).max(keeps_one.into());
            let left = self.available(&pod.app, now) - usize::from(pod.is_available(now));
            if left >= least {
                self.terminate(now, &name);
                self.evictions += 1;
                self.fewest.entry(pod.app.clone()).and_modify(|fewest| *fewest = left.min(*fewest));
                if let Some(drain) = self.draining.get_mut(&node).filter(|_| is_saving) {
                    drain.until = now + drain.timeout;
                }
                // Its controller is quicker than the next eviction.
                if pod.old_spec.is_none() && self.apps.contains_key(&pod.app) {
                    self.create(now, &pod.app);
                }
            }
        }
    }
}

pub(super) fn name(machine: &CloudId) -> NodeId {
    NodeId::new(format!("node-{}", machine.as_str().replace('/', "-")))
}
