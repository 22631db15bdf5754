//! Keeps the record of each disruption in step with the plans and the evictions.
//!
//! It compares records with the present state and does not count on seeing each step, so a new leader goes on where the
//! old one stopped.

use ostler_console::Moment;
use ostler_lifecycle::{Instance, StateName};
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{InstanceId, Motive, NodeId, OfferingId, Price, Timestamp, WorkloadId};
use ostler_planner::{ActiveChange, Report};
use ostler_wire::{DisruptedNode, DisruptedPod, Disruption, NodeOutcome, Replacement};
use ostler_workload::Eviction;
use std::collections::BTreeMap;

/// A Kubernetes cluster after a plan.
pub(crate) struct Scene<'a> {
    pub(crate) workload: &'a WorkloadId,
    pub(crate) cluster: &'a Cluster,
    pub(crate) records: &'a BTreeMap<&'a InstanceId, &'a Instance>,
    pub(crate) changes: &'a [ActiveChange],
    pub(crate) report: &'a Report,
}

/// Brings the disruptions up to date. Returns `None` if nothing has changed, and otherwise the drains that have begun.
pub(super) fn follow(all: &mut Vec<Disruption>, scene: &Scene<'_>) -> Option<Vec<(Timestamp, Moment)>> {
    let mut has_changed = false;
    for disruption in all.iter_mut().filter(|one| one.workload == *scene.workload && one.is_open()) {
        has_changed |= scene.update(disruption);
    }

    let mut begun = Vec::new();
    for record in scene.records.values().filter(|record| is_draining(record)) {
        if let Some(moment) = scene.begin_drain(all, record) {
            begun.push((record.since(), moment));
        }
    }
    (has_changed || !begun.is_empty()).then_some(begun)
}

/// Notes an eviction in the newest disruption of its node, and returns that node's offering.
pub(super) fn evicted(
    all: &mut [Disruption],
    workload: &WorkloadId,
    eviction: &Eviction,
) -> Option<OfferingId> {
    let mut nodes =
        all.iter_mut().rev().filter(|one| one.workload == *workload).flat_map(|one| &mut one.nodes);
    let node = nodes.find(|node| node.name == eviction.node && node.drained_at.is_some())?;

    let evicted_at = Some(eviction.at);
    match node.pods.iter_mut().find(|pod| pod.name == eviction.pod && pod.evicted_at.is_none()) {
        Some(pod) => pod.evicted_at = evicted_at,
        None => node.pods.push(DisruptedPod {
            name: eviction.pod.clone(),
            owner: eviction.owner.clone(),
            evicted_at,
        }),
    }
    Some(node.offering.clone())
}

fn is_draining(record: &Instance) -> bool {
    matches!(record.state().name(), StateName::DrainRequested | StateName::Draining)
}

impl Scene<'_> {
    /// Returns whether anything has changed.
    fn update(&self, disruption: &mut Disruption) -> bool {
        let mut has_changed = false;
        for node in &mut disruption.nodes {
            let outcome = self.outcome(node);
            if outcome == node.outcome {
                continue;
            }
            if outcome == NodeOutcome::Kept {
                let staying = self.pods_on(&node.name);
                node.pods.retain(|pod| {
                    pod.evicted_at.is_some() || staying.iter().all(|other| other.name != pod.name)
                });
            }
            node.outcome = outcome;
            has_changed = true;
        }

        for replacement in disruption.replacements.iter_mut().filter(|one| one.node.is_none()) {
            replacement.node =
                self.records.get(&replacement.instance).and_then(|one| one.state().node().cloned());
            has_changed |= replacement.node.is_some();
        }
        has_changed
    }

    fn outcome(&self, node: &DisruptedNode) -> NodeOutcome {
        if matches!(node.outcome, NodeOutcome::Removed | NodeOutcome::Kept) {
            return node.outcome;
        }
        let Some(record) = self.records.get(&node.instance) else { return NodeOutcome::Removed };

        let has_its_turn_ahead = node.outcome == NodeOutcome::Waiting && self.change_of(&node.name).is_some();
        match record.state().name() {
            StateName::DrainRequested | StateName::Draining => node.outcome,
            StateName::Running if has_its_turn_ahead => NodeOutcome::Waiting,
            StateName::Running | StateName::UndrainRequested => NodeOutcome::Kept,
            _ => NodeOutcome::Removed,
        }
    }

    /// Returns `None` if the drain is known already.
    fn begin_drain(&self, all: &mut Vec<Disruption>, record: &Instance) -> Option<Moment> {
        let is_its_node = |node: &DisruptedNode| {
            node.instance == *record.id()
                && matches!(node.outcome, NodeOutcome::Waiting | NodeOutcome::Draining)
        };
        let known =
            all.iter().position(|one| one.workload == *self.workload && one.nodes.iter().any(is_its_node));
        if known.is_none() {
            all.push(self.new_disruption(record)?);
        }

        let index = known.unwrap_or(all.len() - 1);
        let disruption = &mut all[index];
        let node = disruption
            .nodes
            .iter_mut()
            .find(|node| is_its_node(node) && node.outcome == NodeOutcome::Waiting)?;
        node.outcome = NodeOutcome::Draining;
        node.drained_at = Some(record.since());
        node.pods = self.pods_on(&node.name);

        let node = node.clone();
        Some(Moment::drain(disruption, &node))
    }

    /// The record of the change that this machine is part of. All of its nodes still wait.
    fn new_disruption(&self, first: &Instance) -> Option<Disruption> {
        let (name, reason) = (first.state().node()?, first.state().end_cause()?);
        let mut old = vec![first];
        let mut new = Vec::new();
        if let Some(change) = self.change_of(name).filter(|change| change.is_replacement()) {
            let is_old = |one: &&Instance| {
                one.id() != first.id() && one.state().node().is_some_and(|node| change.old.contains(node))
            };
            old.extend(self.records.values().copied().filter(is_old));
            new.extend(change.new.iter().filter_map(|id| self.records.get(id).copied()));
        }

        let price = |machines: &[&Instance]| {
            machines.iter().fold(0, |sum, one| self.report.price_of(one.offering()).0.saturating_add(sum))
        };
        let saving = Price(price(&old).saturating_sub(price(&new)));

        let node = |one: &&Instance| {
            let (name, instance, offering) =
                (one.state().node()?.clone(), one.id().clone(), one.offering().clone());
            Some(DisruptedNode {
                name,
                instance,
                offering,
                outcome: NodeOutcome::Waiting,
                drained_at: None,
                pods: Vec::new(),
            })
        };
        let replacement = |one: &&Instance| Replacement {
            instance: one.id().clone(),
            offering: one.offering().clone(),
            node: one.state().node().cloned(),
        };
        Some(Disruption {
            workload: self.workload.clone(),
            began_at: first.since(),
            reason,
            nodes: old.iter().filter_map(node).collect(),
            replacements: new.iter().map(replacement).collect(),
            saving: (Motive::of(reason) == Motive::Saving && !saving.is_zero()).then_some(saving),
        })
    }

    fn change_of(&self, node: &NodeId) -> Option<&ActiveChange> {
        self.changes.iter().find(|change| change.old.contains(node))
    }

    fn pods_on(&self, node: &NodeId) -> Vec<DisruptedPod> {
        let record = |pod: &Pod| DisruptedPod {
            name: format!("{}/{}", self.cluster.spec(pod.spec).map_or("", |spec| &spec.namespace), pod.name),
            owner: pod.owner.as_ref().map(|owner| format!("{}/{}", owner.kind, owner.name)),
            evicted_at: None,
        };
        self.cluster
            .pods
            .iter()
            .filter(|pod| pod.node.as_ref() == Some(node) && pod.is_movable())
            .map(record)
            .collect()
    }
}
