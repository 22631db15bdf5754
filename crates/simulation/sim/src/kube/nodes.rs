//! Nodes: how they come, lose touch, and go.

use super::VirtualKube;
use super::evictions::has_deadline;
use crate::cluster::{Killed, running, take_oddity};
use ostler_config::scenario::Habits;
use ostler_model::kube::HOSTNAME;
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, EndCause, Labels, Millis, NodeId, Offering, Quantity, Resources,
    Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// The node of a machine.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) node: NodeId,
    /// Its pool as it was when it was made.
    pub(super) made_of: Offering,
    pub(super) habits: Habits,
    pub(super) labels: Labels,
    pub(super) allocatable: Resources,
    /// When its Node object was created.
    pub(super) registered_at: Timestamp,
    /// `None`: never.
    pub(super) ready_at: Option<Timestamp>,
    /// The DaemonSets that have their pod here.
    pub(super) daemons: Vec<usize>,
    /// The last time at which Ostler might give it up although pods are on it.
    pub(super) may_go_at: Option<Timestamp>,
}

/// From the decision to give up a node to the end of its machine.
const GIVEN_UP_FOR: Millis = Millis::secs(120);

impl Member {
    pub(super) fn is_ready(&self, now: Timestamp) -> bool {
        self.ready_at.is_some_and(|at| at <= now)
    }
}

impl VirtualKube {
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
            // The pods of a drained node were judged when Ostler saw it so. Nothing can keep a later one away.
            let was_drained =
                self.draining.remove(&member.node).is_some_and(|drain| drain.books.was_seen_drained);
            self.lost.remove(&member.node);
            let was_deleted = self.deleted.remove(&member.node).is_some();
            let work = self.lose_pods(&member.node) as u64;
            let given_up = member.may_go_at.is_some_and(|at| now.since(at) < GIVEN_UP_FOR);
            // A deleted node cannot be drained, so a deadline ends its machine as it is.
            let is_forced = |cause: EndCause| was_deleted && has_deadline(cause);
            let by_us = ended.get(&id).copied().filter(|&cause| !given_up && !is_forced(cause));
            if work > 0 && !was_drained {
                self.killed.push(Killed { at: now, node: member.node, work, by_us });
            }
        }
        let there: BTreeSet<&NodeId> = self.foreign.iter().map(|node| &node.id).collect();
        let members: BTreeSet<&NodeId> = self.members.values().map(|member| &member.node).collect();
        let exists = |node: &NodeId| there.contains(node) || members.contains(node);
        self.pods.retain(|_, pod| pod.node.as_ref().is_none_or(exists));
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
            let known = self.known_labels.get(&pool.id).cloned();
            let mut labels = known.unwrap_or_else(|| ostler_model::kube::node_labels(pool));
            let mut allocatable = pool.resources.clone();
            labels.insert(HOSTNAME.into(), node.as_str().into());
            allocatable.overwrite(&habits.allocatable);
            allocatable.drop_zeros();
            let mut member = Member {
                node,
                labels,
                allocatable,
                made_of: pool.clone(),
                habits: habits.clone(),
                registered_at: now,
                ready_at: (!never).then(|| now + habits.boot),
                daemons: Vec::new(),
                may_go_at: None,
            };
            if let Some(order) = take_oddity(&mut self.odd_nodes, pool) {
                member.make_odd(order);
            }
            self.members.insert(machine.id.clone(), member);
        }
    }
}

pub(super) fn name(machine: &CloudId) -> NodeId {
    NodeId::new(format!("node-{}", machine.as_str().replace('/', "-")))
}
