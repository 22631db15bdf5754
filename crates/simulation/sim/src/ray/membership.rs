//! How the nodes of the simulated Ray cluster join and die as their machines start and stop.
//!
//! A machine's *offering* is its kind of machine in Ostler's configuration. A *session* is the life of one Ray head.

use super::{NodeState, SimRay, SimRayNode, WorkState, release_resources};
use crate::cluster::{LostWork, running_ids, take_node_fault};
use ostler_model::{
    CloudId, CloudInstance, CloudPhase, Labels, Millis, NodeId, OfferingId, Quantity, RemovalCause,
    Resources, Timestamp,
};
use std::collections::{BTreeMap, BTreeSet};

/// How long a dead node stays in observations. Real Ray keeps the last thousand instead.
const DEAD_NODE_RETENTION: Millis = Millis::secs(60);

/// A machine of the workload that is in the `Running` phase.
#[derive(Debug, Clone)]
pub(super) struct RunningMachine {
    offering: OfferingId,
    /// When a node on this machine joins. `None` if one has already joined, or none is going to.
    pub(super) joins_at: Option<Timestamp>,
}

impl SimRay {
    /// Runs the commands that start Ray on a machine, as Ostler does over SSH, unless the machine needs none or they
    /// have already run for this session. With `is_wrong_cluster`, the commands point the machine at another cluster,
    /// so it does not join this one.
    pub(crate) fn install(&mut self, now: Timestamp, machine_id: &CloudId, is_wrong_cluster: bool) {
        let session = if is_wrong_cluster { None } else { Some(self.session) };
        match self.installed_session.get_mut(machine_id) {
            Some(installed) if *installed != session => *installed = session,
            _ => return,
        }

        // The commands stop any node on the machine. Ostler is to blame for lost work only if it uses the wrong
        // cluster, because a node of an earlier session is of no use to the current head.
        let ostler_cause = if is_wrong_cluster { Some(RemovalCause::NodeLost) } else { None };
        let stopped: Vec<NodeId> = self
            .nodes
            .values()
            .filter(|node| {
                node.machine.as_ref() == Some(machine_id) && !matches!(node.state, NodeState::Dead { .. })
            })
            .map(|node| node.id.clone())
            .collect();
        for id in stopped {
            self.kill_node(&id, now, ostler_cause);
        }

        if let Some(machine) = self.machines.get_mut(machine_id) {
            let boot =
                self.offerings.get(&machine.offering).map_or(Millis(0), |(_, behaviour)| behaviour.boot);
            machine.joins_at = if is_wrong_cluster { None } else { Some(now + boot) };
        }
    }

    /// Forgets the machines that no longer run. The GCS notices the loss of their nodes only after a delay.
    pub(super) fn remove_lost_machines(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        let running: BTreeSet<&CloudId> = running_ids(machines).collect();
        self.machines.retain(|id, _| running.contains(id));
        let detection_delay = self.speed.notices;
        for node in self.nodes.values_mut() {
            let is_gone = node.machine.as_ref().is_some_and(|id| !running.contains(id));
            if is_gone && matches!(node.state, NodeState::Up | NodeState::Draining { .. }) {
                node.state = NodeState::Lost { noticed_at: now + detection_delay };
            }
        }
    }

    /// Decides, for each machine that has started to run, when its node joins.
    pub(super) fn add_new_machines(&mut self, now: Timestamp, machines: &[CloudInstance]) {
        for machine in machines.iter().filter(|machine| machine.phase == CloudPhase::Running) {
            if self.machines.contains_key(&machine.id) {
                continue;
            }
            let behaviour = self
                .offerings
                .get(&machine.offering)
                .map(|(_, behaviour)| behaviour.clone())
                .unwrap_or_default();
            let joins_at = if behaviour.never_ready || self.faults.take_never_join() {
                None
            } else if self.installed_offerings.contains(&machine.offering) {
                // The machine joins only after Ostler has started Ray on it, so `install` sets the time.
                self.installed_session.insert(machine.id.clone(), None);
                None
            } else {
                Some(now + behaviour.boot)
            };
            self.machines
                .insert(machine.id.clone(), RunningMachine { offering: machine.offering.clone(), joins_at });
        }
    }

    /// Adds a node for each machine whose time to join has come. No node can join while the head is down.
    pub(super) fn join_booted_machines(&mut self, now: Timestamp) {
        if !self.faults.is_head_up(now) {
            return;
        }
        let mut booted = Vec::new();
        for (id, machine) in &mut self.machines {
            if machine.joins_at.is_some_and(|at| at <= now) {
                machine.joins_at = None;
                booted.push((id.clone(), machine.offering.clone()));
            }
        }
        for (id, offering) in booted {
            self.add_node(Some(id), Some(offering), now);
        }
    }

    /// The real resources and the labels of a node of the offering. Both are empty for an unknown offering.
    pub(super) fn resources_and_labels(&self, offering: Option<&OfferingId>) -> (Resources, Labels) {
        let Some((offering, behaviour)) = offering.and_then(|id| self.offerings.get(id)) else {
            return Default::default();
        };
        let mut total = offering.resources.clone();
        total.0.extend(behaviour.allocatable.0.clone());
        (total, offering.labels.clone())
    }

    /// Adds a node that is up. For the head, `machine_id` and `offering_id` are `None`.
    pub(super) fn add_node(
        &mut self,
        machine_id: Option<CloudId>,
        offering_id: Option<OfferingId>,
        now: Timestamp,
    ) {
        self.join_count += 1;
        let id = NodeId::new(format!("node-{:04}", self.join_count));
        let is_head = machine_id.is_none();
        let (mut total, labels) = self.resources_and_labels(if is_head {
            self.head_offering.as_ref()
        } else {
            offering_id.as_ref()
        });

        // A scenario's `odd_nodes` fault overrides the node's resources. The fault may use the resource names of
        // Kubernetes.
        if let Some((offering, _)) = offering_id.as_ref().and_then(|id| self.offerings.get(id))
            && let Some(fault) = take_node_fault(&mut self.faults.odd_nodes, offering)
        {
            for (name, amount) in fault.resources.0.iter() {
                let name = match &**name {
                    "cpu" => "CPU",
                    "nvidia.com/gpu" => "GPU",
                    name => name,
                };
                total.0.insert(name.into(), amount);
            }
        }

        let node = SimRayNode {
            id: id.clone(),
            machine: machine_id,
            offering: offering_id,
            state: NodeState::Up,
            hidden_until: Timestamp(0),
            idle_since: now,
            running: 0,
            utilization: 0,
            has_run_work: false,
            is_hung: false,
            is_closed: false,
            reopened_at: None,
            refills: 0,
            withheld_cpus: Quantity::ZERO,
            free: total.clone(),
            total,
            labels,
            shared_accelerators: BTreeMap::new(),
        };
        self.nodes.insert(id, node);
        for work in &mut self.work[self.first_pending..] {
            work.is_parked = false;
        }
    }

    /// Kills the nodes whose drain has finished or timed out, or whose loss the GCS has noticed. Forgets nodes that
    /// have been dead for long enough.
    pub(super) fn reap_nodes(&mut self, now: Timestamp, terminated: &BTreeMap<CloudId, RemovalCause>) {
        let dying: Vec<NodeId> = self
            .nodes
            .values()
            .filter(|node| self.is_due_to_die(node, now))
            .map(|node| node.id.clone())
            .collect();
        for id in dying {
            let ostler_cause = self.ostler_cause(&self.nodes[&id], terminated);
            self.kill_node(&id, now, ostler_cause);
        }

        self.nodes.retain(
            |_, node| !matches!(node.state, NodeState::Dead { at } if now.since(at) > DEAD_NODE_RETENTION),
        );
    }

    /// Whether the node has finished its drain, has reached its drain deadline, or is now known to be lost.
    fn is_due_to_die(&self, node: &SimRayNode, now: Timestamp) -> bool {
        match node.state {
            NodeState::Draining { since, .. } if node.running == 0 => {
                let empty_and_draining_since = node.idle_since.max(since);
                let shutdown_delay = self.speed.drains;
                empty_and_draining_since + shutdown_delay <= now
            }
            NodeState::Draining { deadline: Some(deadline), .. } => deadline <= now,
            NodeState::Lost { noticed_at } => noticed_at <= now,
            _ => false,
        }
    }

    /// Why Ostler removed a dying node, or `None` if Ostler is not responsible.
    fn ostler_cause(
        &self,
        node: &SimRayNode,
        terminated: &BTreeMap<CloudId, RemovalCause>,
    ) -> Option<RemovalCause> {
        if let Some(&cause) = node.machine.as_ref().and_then(|id| terminated.get(id)) {
            return Some(cause);
        }
        // The machine is gone although Ostler has not terminated it.
        if matches!(node.state, NodeState::Lost { .. }) {
            return None;
        }
        // The node dies of its drain. A drain for a spot interruption (`Reclaimed`) is the provider's doing.
        self.drain_causes.get(&node.id).copied().filter(|&cause| cause != RemovalCause::Reclaimed)
    }

    /// Marks a node as dead. The work on it fails and becomes pending again.
    pub(super) fn kill_node(&mut self, id: &NodeId, now: Timestamp, ostler_cause: Option<RemovalCause>) {
        let mut failed = 0;
        for work in self.work[self.first_unfinished..].iter_mut().filter(|work| work.count_on_node(id) > 0) {
            if let WorkState::Running { hosts, .. } = std::mem::replace(&mut work.state, WorkState::Waiting) {
                release_resources(&mut self.nodes, &hosts, work.shape(), now);
                failed += 1;
            }
        }
        if failed > 0 {
            self.first_pending = self.first_unfinished;
            self.lost_work.push(LostWork { at: now, node: id.clone(), count: failed, ostler_cause });
        }

        if let Some(node) = self.nodes.get_mut(id) {
            node.state = NodeState::Dead { at: now };
        }
    }
}
