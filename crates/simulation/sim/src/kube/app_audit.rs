//! Records what the apps of the simulated Kubernetes cluster notice of Ostler's drains, for the `apps` check:
//!
//! - An app without a PodDisruptionBudget loses more than a quarter of its ready replicas.
//! - A replica with a hard topology spread constraint is moved out of a domain that the constraint needs.
//! - The successor of a StatefulSet's pod finds no room after a drain, although the load has not risen.
//!
//! The audit uses only the cluster's own state, so it is independent of Ostler's logic. A *successor* is the pod that a
//! controller creates in the place of one that was evicted or restarted.

use super::evictions::has_deadline;
use super::{PodState, SimKube};
use ostler_model::kube::HOSTNAME;
use ostler_model::{Labels, Millis, NodeId, Timestamp};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// New pods may take the room that was kept for a successor, and Ostler needs this long to provide other room.
const TIME_TO_RESTORE_ROOM: Millis = Millis::secs(300);

/// The moves in progress, and the harm that was found.
#[derive(Debug, Clone, Default)]
pub(crate) struct AppAudit {
    /// A message for each time that an app was harmed.
    pub(crate) harms: Vec<String>,
    /// For each app, the evicted pods whose successors have not been created yet, oldest first.
    awaiting_successor: BTreeMap<Arc<str>, VecDeque<Predecessor>>,
    /// The pod that each successor of an eviction replaces, by the successor's name.
    predecessors: BTreeMap<Arc<str>, Predecessor>,
    /// When a pod was last created that belongs to no StatefulSet.
    last_creation_at: Timestamp,
    /// When a node was last seen draining.
    last_drain_at: Option<Timestamp>,
}

/// A pod that a drain without a deadline has evicted.
#[derive(Debug, Clone)]
struct Predecessor {
    was_ready: bool,
    node_labels: Labels,
}

impl SimKube {
    /// Records whether a node is draining.
    pub(super) fn audit_drains(&mut self, now: Timestamp) {
        if let Some(audit) = &mut self.app_audit
            && !self.draining.is_empty()
        {
            audit.last_drain_at = Some(now);
        }
    }

    /// Records that the pod is about to be evicted from the draining node, and checks the app's ready replicas.
    pub(super) fn audit_eviction(&mut self, now: Timestamp, pod: &PodState, node: &NodeId) {
        // A pod of an old revision is replaced by its rolling update.
        if pod.old_spec.is_some() || has_deadline(self.draining[node].removal_cause) {
            return;
        }
        let Some(mut audit) = self.app_audit.take() else { return };

        let was_ready = pod.is_available(now);
        let node_labels = self.node_labels(node).cloned().unwrap_or_default();
        let awaiting = audit.awaiting_successor.entry(pod.app.clone()).or_default();
        awaiting.push_back(Predecessor { was_ready, node_labels });

        // A move lasts from the eviction of a ready replica until its successor is ready.
        let not_created = awaiting.iter().filter(|predecessor| predecessor.was_ready).count();
        let not_ready = self.pods_of(&pod.app).filter(|(name, successor)| {
            !successor.is_available(now)
                && audit.predecessors.get(*name).is_some_and(|predecessor| predecessor.was_ready)
        });
        let moving = not_created + not_ready.count();

        if let Some(app) = self.apps.get(&pod.app)
            && was_ready
            && app.min_available.is_none()
            && moving > app.replicas.div_ceil(4)
        {
            audit.harms.push(format!("{moving} of {} replicas of {} move at once", app.replicas, pod.app));
        }
        self.app_audit = Some(audit);
    }

    /// Matches a new pod with the evicted pod that it replaces, if there is one.
    pub(super) fn audit_created_pod(&mut self, now: Timestamp, name: &Arc<str>) {
        let Some(audit) = &mut self.app_audit else { return };
        let app = &self.pods[name].app;
        if let Some(predecessor) = audit.awaiting_successor.get_mut(app).and_then(VecDeque::pop_front) {
            audit.predecessors.insert(name.clone(), predecessor);
        }
        if !self.apps[app].is_stateful_set() {
            audit.last_creation_at = now;
        }
    }

    /// Checks a successor that is about to be bound to the node against its predecessor's topology domain. The
    /// scheduler no longer counts that domain once its last node is deleted.
    pub(super) fn audit_binding(&mut self, name: &str, node: &NodeId) {
        let harm = self.app_audit.as_ref().and_then(|audit| {
            self.abandoned_domain(self.pods.get(name)?, audit.predecessors.get(name)?, node)
        });
        if let Some(audit) = &mut self.app_audit
            && let Some(harm) = harm
        {
            audit.harms.push(harm);
        }
    }

    /// Describes the harm if the pod would exceed `maxSkew` on the node, compared with its predecessor's domain.
    fn abandoned_domain(&self, pod: &PodState, predecessor: &Predecessor, node: &NodeId) -> Option<String> {
        let constraint = self.spec_of(pod).spread.iter().find(|spread| &*spread.topology != HOSTNAME)?;
        let domain_of = |node: &NodeId| self.node_labels(node)?.get(&constraint.topology);
        let old_domain = predecessor.node_labels.get(&constraint.topology)?;
        let new_domain = domain_of(node)?;

        let replicas_in = |domain: &Arc<str>| {
            let nodes = self.pods_of(&pod.app).filter_map(|(_, replica)| replica.node.as_ref());
            nodes.filter(|node| domain_of(node) == Some(domain)).count()
        };
        let exceeds_max_skew =
            replicas_in(new_domain) + 1 > replicas_in(old_domain) + constraint.max_skew as usize;
        exceeds_max_skew
            .then(|| format!("a replica of {} was moved from {old_domain} to {new_domain}", pod.app))
    }

    /// Checks after a scheduling round that the pods which StatefulSets have just recreated have a node, unless other
    /// pods may have taken their room.
    pub(super) fn audit_stateful_successors(&mut self, now: Timestamp) {
        let Some(audit) = &mut self.app_audit else { return };
        for (name, pod) in self.pods.iter().filter(|(_, pod)| pod.node.is_none() && pod.created_at == now) {
            let app = &self.apps[&pod.app];
            let has_run_before = self.lowest_available.contains_key(&pod.app);
            let is_load_unchanged = audit.last_creation_at + TIME_TO_RESTORE_ROOM + app.grace_period < now;
            // If no node was drained while the predecessor stopped, Ostler has taken no room away. The successors of
            // two StatefulSets can still take each other's.
            let follows_drain = audit.last_drain_at.is_some_and(|at| now.since(at) <= app.grace_period);
            if app.is_stateful_set() && has_run_before && is_load_unchanged && follows_drain {
                audit.harms.push(format!("no room was kept for {name} while its predecessor stopped"));
            }
        }
    }

    fn node_labels(&self, id: &NodeId) -> Option<&Labels> {
        self.managed_nodes.values().find(|node| node.id == *id).map(|node| &node.labels)
    }

    /// The name of a pod that has been pending for longer than `limit`.
    pub(crate) fn pod_pending_for(&self, limit: Millis, now: Timestamp) -> Option<&Arc<str>> {
        let mut pods = self.pods.iter();
        pods.find(|(_, pod)| pod.node.is_none() && now.since(pod.created_at) > limit).map(|(name, _)| name)
    }
}
