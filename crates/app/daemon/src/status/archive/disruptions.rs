//! Maintains the archive's record of each disruption: the drain or the loss of one or more Kubernetes nodes, with their
//! pods, the replacement nodes and the saving.
//!
//! After each plan, the disruptions in progress are compared with the current *instance records*, Ostler's stored state
//! of each machine. Nothing relies on having seen every step, so a new leader continues where the previous one stopped.
//! An *offering* is a node's kind of machine, and determines its price.

use super::known_nodes::{KnownNode, KnownNodes, pod_entry};
use ostler_console::DisruptionEvent;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::Cluster;
use ostler_model::{
    CloudId, DrainMotive, InstanceId, NodeId, OfferingId, Price, RemovalCause, Timestamp, WorkloadId,
};
use ostler_planner::{ActiveChange, Report, Snapshot};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome, Replacement};
use ostler_workload::Eviction;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The state of a Kubernetes workload after a plan has taken effect.
pub(crate) struct ClusterView<'a> {
    pub(crate) workload: &'a WorkloadId,
    /// The cluster as it was observed for the plan.
    pub(crate) cluster: &'a Arc<Cluster>,
    /// The reason of each termination notice, by the provider's id of the machine. See [`termination_notices`].
    pub(crate) notices: BTreeMap<&'a CloudId, &'a str>,
    pub(crate) records: &'a BTreeMap<&'a InstanceId, &'a Instance>,
    /// The removals and replacements of nodes that the planner has in progress. Each such *change* lists the `old`
    /// nodes that it drains, and the `new` machines that it launches for their pods.
    pub(crate) changes: &'a [ActiveChange],
    pub(crate) report: &'a Report,
}

/// The reasons of the termination notices in the providers' listings, by machine.
pub(crate) fn termination_notices(snapshot: &Snapshot) -> BTreeMap<&CloudId, &str> {
    let machines = snapshot.listings.values().flat_map(|listing| listing.result.iter().flatten());
    machines.filter_map(|machine| Some((&machine.id, machine.notice.as_ref()?.reason.as_str()))).collect()
}

/// The result of [`update`].
#[derive(Default)]
pub(super) struct Update {
    /// Whether any disruption was added or changed, so that the archive must be saved.
    pub(super) has_changed: bool,
    /// The drains that have begun and the pods that have left since the last update, each with its time.
    pub(super) events: Vec<(Timestamp, DisruptionEvent)>,
    /// The indexes of the cluster's pods by node. Built only once a node is gone, and then for all nodes at once.
    pods_by_node: Option<BTreeMap<NodeId, Vec<usize>>>,
}

fn index_pods_by_node(cluster: &Cluster) -> BTreeMap<NodeId, Vec<usize>> {
    let mut by_node: BTreeMap<NodeId, Vec<usize>> = BTreeMap::new();
    for (index, pod) in cluster.pods.iter().enumerate() {
        if let Some(node) = &pod.node {
            by_node.entry(node.clone()).or_default().push(index);
        }
    }
    by_node
}

/// Updates the workload's open disruptions, and adds those that are new.
pub(super) fn update(
    disruptions: &mut Vec<Disruption>,
    known: &mut KnownNodes,
    view: &ClusterView<'_>,
) -> Update {
    let mut update = Update::default();
    known.observe(view);

    for record in view.records.values().filter(|record| is_draining(record)) {
        if let Some(event) = view.record_drain(disruptions, record) {
            update.events.push((record.since(), event));
            update.has_changed = true;
        }
    }

    // A node that was running at the last update and is gone now was removed without a drain.
    for (instance, node) in known.iter().filter(|(_, node)| node.was_running) {
        if let Some(mut disruption) = view.removal_without_drain(instance, node) {
            view.record_departures(disruption.reason, &mut disruption.nodes[0], node, &mut update);
            if !disruption.nodes[0].pods.is_empty() {
                disruptions.push(disruption);
            }
        }
    }

    for disruption in disruptions.iter_mut() {
        if disruption.workload != *view.workload || !disruption.is_in_progress() {
            continue;
        }
        update.has_changed |= view.update_disruption(disruption);
        if !is_imposed(disruption.reason) {
            continue;
        }
        for node in disruption.nodes.iter_mut().filter(|node| node.outcome != NodeOutcome::Kept) {
            if let Some(known_node) = known.get(&node.instance) {
                view.record_departures(disruption.reason, node, known_node, &mut update);
            }
        }
    }

    known.follow_records(view);
    update
}

/// Whether a removal for this cause was not Ostler's choice, so that something else may have evicted the node's pods.
const fn is_imposed(cause: RemovalCause) -> bool {
    use RemovalCause::{NodeDead, NodeDraining, NodeLost, Reclaimed, Replaced, Unready, Vanished};
    matches!(cause, Reclaimed | NodeDead | NodeDraining | NodeLost | Replaced | Unready | Vanished)
}

/// Adds an eviction to the newest disruption that has drained the pod's node. Returns the offering of that node, or
/// `None` if there is no such disruption.
pub(super) fn record_eviction(
    disruptions: &mut [Disruption],
    workload: &WorkloadId,
    eviction: &Eviction,
) -> Option<OfferingId> {
    let node = disruptions
        .iter_mut()
        .rev()
        .filter(|disruption| disruption.workload == *workload)
        .flat_map(|disruption| &mut disruption.nodes)
        .find(|node| node.name == eviction.node && node.drained_at.is_some())?;

    // The node's pods were listed when its drain began. A pod that arrived later is added now.
    let evicted_at = Some(eviction.at);
    match node.pods.iter_mut().find(|pod| pod.name == eviction.pod && pod.evicted_at.is_none()) {
        Some(pod) => pod.evicted_at = evicted_at,
        None => node.pods.push(DisruptedPod {
            name: eviction.pod.clone(),
            owner: eviction.owner.clone(),
            evicted_at,
            left_at: None,
        }),
    }
    Some(node.offering.clone())
}

fn is_draining(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::DrainRequested | StateName::Draining)
}

/// The entry for a node whose drain has not begun. `None` if the record has no node.
fn waiting_node(record: &Instance) -> Option<DisruptedNode> {
    Some(DisruptedNode {
        name: record.state().node()?.clone(),
        instance: record.id().clone(),
        offering: record.offering().clone(),
        outcome: NodeOutcome::Waiting,
        drained_at: None,
        notice: None,
        pods: Vec::new(),
    })
}

/// The entry for a machine that was launched to replace the drained nodes.
fn replacement(record: &Instance) -> Replacement {
    Replacement {
        instance: record.id().clone(),
        offering: record.offering().clone(),
        node: record.state().node().cloned(),
    }
}

impl ClusterView<'_> {
    /// Updates the outcomes of a disruption's nodes, and the names of its replacements. Returns whether any has
    /// changed.
    fn update_disruption(&self, disruption: &mut Disruption) -> bool {
        let mut has_changed = false;
        for node in &mut disruption.nodes {
            let outcome = self.current_outcome(node);
            if outcome == node.outcome {
                continue;
            }
            // If the drain was cancelled, the pods that are still on the node were not disrupted after all.
            if outcome == NodeOutcome::Kept {
                let remaining = self.movable_pods(&node.name);
                node.pods.retain(|pod| {
                    pod.evicted_at.is_some() || remaining.iter().all(|other| other.name != pod.name)
                });
            }
            node.outcome = outcome;
            has_changed = true;
        }

        // The name of a replacement is known only once its node has joined.
        for replacement in disruption.replacements.iter_mut().filter(|replacement| replacement.node.is_none())
        {
            replacement.node =
                self.records.get(&replacement.instance).and_then(|record| record.state().node().cloned());
            has_changed |= replacement.node.is_some();
        }
        has_changed
    }

    /// The finished disruption of a node that was running, and whose record no longer has it. Its list of pods is still
    /// empty. `None` if the node is still in use, also under Karpenter.
    fn removal_without_drain(&self, instance: &InstanceId, node: &KnownNode) -> Option<Disruption> {
        let state = self.records.get(instance).map(|record| record.state());
        if state.is_some_and(|state| state.node() == Some(&node.name)) {
            return None;
        }
        // A record without a cause has lost its node, and is waiting for another.
        let reason = state.and_then(|state| state.removal_cause()).unwrap_or(RemovalCause::NodeLost);
        if reason == RemovalCause::HandedBack {
            return None;
        }

        let removed = DisruptedNode {
            name: node.name.clone(),
            instance: instance.clone(),
            offering: node.offering.clone(),
            outcome: NodeOutcome::Removed,
            drained_at: None,
            notice: None,
            pods: Vec::new(),
        };
        Some(Disruption {
            workload: self.workload.clone(),
            began_at: self.report.at,
            reason,
            nodes: vec![removed],
            replacements: Vec::new(),
            saving: None,
        })
    }

    /// Records the provider's notice for a node, and the pods that have left the node without an eviction by Ostler.
    fn record_departures(
        &self,
        cause: RemovalCause,
        node: &mut DisruptedNode,
        known: &KnownNode,
        update: &mut Update,
    ) {
        if known.notice.is_some() && node.notice != known.notice {
            node.notice.clone_from(&known.notice);
            update.has_changed = true;
        }

        // Pods that have left a node before Ostler chose to remove it were not disrupted.
        let mut departed = if is_imposed(cause) { known.departed.clone() } else { Vec::new() };
        // The pods of a node that is gone are lost with it, although Kubernetes lists them for a while.
        if node.outcome == NodeOutcome::Removed {
            let pods_by_node = update.pods_by_node.get_or_insert_with(|| index_pods_by_node(self.cluster));
            for &index in pods_by_node.get(&node.name).into_iter().flatten() {
                let pod = &self.cluster.pods[index];
                if !pod.is_daemon_or_mirror() {
                    departed
                        .push(DisruptedPod { left_at: Some(self.report.at), ..pod_entry(self.cluster, pod) });
                }
            }
        }

        for pod in departed {
            match node.pods.iter_mut().find(|listed| listed.name == pod.name) {
                Some(listed) if listed.evicted_at.is_some() || listed.left_at.is_some() => continue,
                Some(listed) => listed.left_at = pod.left_at,
                None => node.pods.push(pod.clone()),
            }
            let event = DisruptionEvent::departure(cause, node, &pod);
            update.events.push((pod.left_at.unwrap_or(self.report.at), event));
            update.has_changed = true;
        }
    }

    /// What has become of a disrupted node, judged by its instance record. `Removed` and `Kept` are final.
    fn current_outcome(&self, node: &DisruptedNode) -> NodeOutcome {
        if matches!(node.outcome, NodeOutcome::Removed | NodeOutcome::Kept) {
            return node.outcome;
        }
        let Some(record) = self.records.get(&node.instance) else { return NodeOutcome::Removed };

        // A running node is either still to be drained as part of its change, or its removal was cancelled.
        let awaits_drain = node.outcome == NodeOutcome::Waiting && self.change_removing(&node.name).is_some();
        match record.state().name() {
            StateName::DrainRequested | StateName::Draining => node.outcome,
            StateName::Running if awaits_drain => NodeOutcome::Waiting,
            StateName::Running | StateName::UndrainRequested => NodeOutcome::Kept,
            _ => NodeOutcome::Removed,
        }
    }

    /// Marks the node of `record` as draining, in its disruption or in a new one. Returns the event for the journal, or
    /// `None` if the drain is already recorded.
    fn record_drain(&self, disruptions: &mut Vec<Disruption>, record: &Instance) -> Option<DisruptionEvent> {
        let is_open_entry = |node: &DisruptedNode| {
            node.instance == *record.id()
                && matches!(node.outcome, NodeOutcome::Waiting | NodeOutcome::Draining)
        };
        let existing = disruptions.iter().position(|disruption| {
            disruption.workload == *self.workload && disruption.nodes.iter().any(is_open_entry)
        });
        if existing.is_none() {
            disruptions.push(self.new_disruption(record)?);
        }

        let index = existing.unwrap_or(disruptions.len() - 1);
        let disruption = &mut disruptions[index];
        let node = disruption
            .nodes
            .iter_mut()
            .find(|node| is_open_entry(node) && node.outcome == NodeOutcome::Waiting)?;
        node.outcome = NodeOutcome::Draining;
        node.drained_at = Some(record.since());
        node.pods = self.movable_pods(&node.name);
        let machine = record.state().cloud_id();
        node.notice = machine.and_then(|machine| self.notices.get(machine)).map(|&notice| notice.to_owned());

        let node = node.clone();
        Some(DisruptionEvent::drain(disruption, &node))
    }

    /// Creates the disruption that begins with the drain of `first`. All of its nodes are still `Waiting`.
    fn new_disruption(&self, first: &Instance) -> Option<Disruption> {
        let node_name = first.state().node()?;
        let reason = first.state().removal_cause()?;

        // A replacement may remove several nodes and launch several machines, which all belong to one disruption.
        let mut removed = vec![first];
        let mut launched = Vec::new();
        if let Some(change) = self.change_removing(node_name)
            && change.is_replacement()
        {
            for &record in self.records.values() {
                if record.id() != first.id()
                    && record.state().node().is_some_and(|node| change.old.contains(node))
                {
                    removed.push(record);
                }
            }
            launched.extend(change.new.iter().filter_map(|id| self.records.get(id).copied()));
        }

        // Report a saving only if saving money was the reason for the disruption.
        let difference = Price(self.total_price(&removed).0.saturating_sub(self.total_price(&launched).0));
        let is_saving = DrainMotive::from_cause(reason) == DrainMotive::Saving && !difference.is_zero();
        Some(Disruption {
            workload: self.workload.clone(),
            began_at: first.since(),
            reason,
            nodes: removed.into_iter().filter_map(waiting_node).collect(),
            replacements: launched.into_iter().map(replacement).collect(),
            saving: if is_saving { Some(difference) } else { None },
        })
    }

    /// The sum of the hourly prices of these records' machines.
    fn total_price(&self, records: &[&Instance]) -> Price {
        Price(
            records
                .iter()
                .map(|record| self.report.price_of(record.offering()).0)
                .fold(0, u64::saturating_add),
        )
    }

    /// The change in progress that removes `node`, if there is one.
    fn change_removing(&self, node: &NodeId) -> Option<&ActiveChange> {
        self.changes.iter().find(|change| change.old.contains(node))
    }

    /// The pods on a node that a drain has to move, as entries that are not evicted yet.
    fn movable_pods(&self, node: &NodeId) -> Vec<DisruptedPod> {
        self.cluster
            .pods
            .iter()
            .filter(|pod| pod.node.as_ref() == Some(node) && pod.is_movable())
            .map(|pod| pod_entry(self.cluster, pod))
            .collect()
    }
}
