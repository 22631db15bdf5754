//! The simulated kubelet's cache of nodes and pods, and the rules that determine the next action for each of them.
//!
//! Nothing here does IO or reads the clock. The methods that add or remove objects return the objects to requeue.
//!
//! The kubelet serves the simulated nodes of one *site* (one installation of Ostler). A node's Lease outlives the node
//! as a *tombstone*: a retried launch that finds the Lease does not create the node again.

use super::pod::Pod;
use crate::behaviour::{Behaviour, parse_duration};
use crate::node;
use k8s_openapi::api::core::v1::Node;
use kube::{Resource, ResourceExt};
use ostler_model::{Millis, Timestamp};
use std::collections::{BTreeMap, BTreeSet};

/// The interval between Lease renewals. Kubernetes considers a node dead after 40 to 50 s without one, so this
/// tolerates a failed renewal, at half the load of a real kubelet's 10 s.
pub(crate) const LEASE_RENEWAL_INTERVAL: Millis = Millis::secs(20);
/// How long the names of deleted nodes are kept, to remove pods that were bound to them at the last moment.
const DELETED_NODE_RETENTION: Millis = Millis::secs(120);
/// The due time of an action that should run at once.
const IMMEDIATELY: Timestamp = Timestamp(0);

/// Identifies a node or a pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ObjectKey {
    Node(String),
    /// The pod's namespace and name.
    Pod(String, String),
}

/// An action of the simulated kubelet on a node or a pod.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Action {
    /// Renew the node's Lease, and set its `Ready` condition.
    MarkNodeReady,
    /// Renew the node's Lease.
    Renew,
    /// Remove the startup taint with this key, which is at index `at` of `spec.taints`.
    Untaint { at: usize, key: String },
    /// Delete the node, because its termination was requested.
    DeleteNode,
    /// Write the Lease of a deleted node as a tombstone, so that a retried launch does not create the node again.
    WriteTombstone,
    /// Set the pod's phase to `Running`, either ready or not yet ready.
    Run { ready: bool },
    /// Mark the running pod as ready.
    Ready,
    /// Set the pod's phase to `Succeeded`.
    Succeed,
    /// Delete the pod without a grace period.
    Remove,
}

/// An action and the earliest time at which it may run.
pub(crate) struct ScheduledAction {
    pub(crate) action: Action,
    pub(crate) due_at: Timestamp,
}

impl Action {
    fn due_at(self, due_at: Timestamp) -> ScheduledAction {
        ScheduledAction { action: self, due_at }
    }
}

/// What the kubelet needs to know about one simulated node.
#[derive(Debug)]
struct CachedNode {
    behaviour: Behaviour,
    is_ready: bool,
    is_terminating: bool,
    /// Whether a user or a test has injected the fault that the node's kubelet is down.
    is_kubelet_dead: bool,
    /// The keys of the node's taints, in the order of `spec.taints`.
    taint_keys: Vec<String>,
    /// When this process last renewed the node's Lease. 0 if it has not yet.
    renewed_at: Timestamp,
    /// Whether a launch created the node. Only such a node needs a tombstone.
    has_launch_token: bool,
}

/// The simulated nodes of one site and all bound pods of the cluster, as the watches have reported them.
#[derive(Debug, Default)]
pub(crate) struct Cache {
    nodes: BTreeMap<String, CachedNode>,
    pods: BTreeMap<ObjectKey, Pod>,
    pods_by_node: BTreeMap<String, BTreeSet<ObjectKey>>,
    /// Recently deleted nodes of the site, with the time at which the deletion was noticed.
    deleted_nodes: BTreeMap<String, Timestamp>,
    /// The deleted nodes whose tombstone Lease has not been written yet.
    missing_tombstones: BTreeSet<String>,
}

impl Cache {
    /// Adds or updates a node. Returns the node, and also its pods if the change can affect them.
    pub(crate) fn update_node(&mut self, node: &Node) -> Vec<ObjectKey> {
        let name = node.name_any();
        let previous = self.nodes.get(&name);
        let conditions = node.status.as_ref().and_then(|status| status.conditions.as_ref());
        let taints = node.spec.as_ref().and_then(|spec| spec.taints.as_ref());
        let updated = CachedNode {
            behaviour: node::behaviour(&node.metadata),
            is_ready: conditions
                .into_iter()
                .flatten()
                .any(|condition| condition.type_ == "Ready" && condition.status == "True"),
            is_terminating: node::is_termination_requested(&node.metadata),
            is_kubelet_dead: node::is_kubelet_dead(&node.metadata),
            taint_keys: taints.into_iter().flatten().map(|taint| taint.key.clone()).collect(),
            renewed_at: previous.map_or(Timestamp(0), |previous| previous.renewed_at),
            has_launch_token: node.annotations().contains_key(ostler_provider::tags::TOKEN),
        };
        let affects_pods = previous.is_none_or(|previous| {
            previous.is_ready != updated.is_ready
                || previous.is_terminating != updated.is_terminating
                || previous.is_kubelet_dead != updated.is_kubelet_dead
        });
        self.nodes.insert(name.clone(), updated);

        let mut affected = vec![ObjectKey::Node(name.clone())];
        if affects_pods {
            affected.extend(self.pods_on(&name));
        }
        affected
    }

    /// Records that a node was deleted. Returns the node and its pods.
    pub(crate) fn remove_node(&mut self, name: &str, now: Timestamp) -> Vec<ObjectKey> {
        let Some(node) = self.nodes.remove(name) else { return Vec::new() };
        self.deleted_nodes.retain(|_, deleted_at| now.since(*deleted_at) < DELETED_NODE_RETENTION);
        self.deleted_nodes.insert(name.to_owned(), now);
        if node.has_launch_token {
            self.missing_tombstones.insert(name.to_owned());
        }
        std::iter::once(ObjectKey::Node(name.to_owned())).chain(self.pods_on(name)).collect()
    }

    /// Records deleted nodes that were found through their Leases, and which the watch may have missed. Returns their
    /// pods.
    pub(crate) fn add_deleted_nodes(&mut self, names: Vec<String>, now: Timestamp) -> Vec<ObjectKey> {
        let mut affected = Vec::new();
        for name in names {
            if !self.nodes.contains_key(&name) {
                affected.extend(self.pods_on(&name));
                self.deleted_nodes.insert(name, now);
            }
        }
        affected
    }

    pub(crate) fn node_names(&self) -> BTreeSet<String> {
        self.nodes.keys().cloned().collect()
    }

    /// Adds or updates a pod. Pods on real nodes or on those of other sites are cached too, but never get an action.
    pub(crate) fn update_pod(&mut self, pod: Pod) -> Vec<ObjectKey> {
        let key = pod_key(&pod);
        self.pods_by_node.entry(pod.spec.node_name.clone()).or_default().insert(key.clone());
        self.pods.insert(key.clone(), pod);
        vec![key]
    }

    pub(crate) fn remove_pod(&mut self, key: &ObjectKey) -> Vec<ObjectKey> {
        let Some(pod) = self.pods.remove(key) else { return Vec::new() };
        if let Some(node_pods) = self.pods_by_node.get_mut(&pod.spec.node_name) {
            node_pods.remove(key);
            if node_pods.is_empty() {
                self.pods_by_node.remove(&pod.spec.node_name);
            }
        }
        vec![key.clone()]
    }

    pub(crate) fn pod_keys(&self) -> BTreeSet<ObjectKey> {
        self.pods.keys().cloned().collect()
    }

    pub(crate) fn pod(&self, key: &ObjectKey) -> Option<&Pod> {
        self.pods.get(key)
    }

    fn pods_on(&self, node_name: &str) -> impl Iterator<Item = ObjectKey> {
        self.pods_by_node.get(node_name).into_iter().flatten().cloned()
    }

    /// Records that the Lease of node `name` was renewed.
    pub(crate) fn record_renewal(&mut self, name: &str, at: Timestamp) {
        if let Some(node) = self.nodes.get_mut(name) {
            node.renewed_at = at;
        }
    }

    /// Records that the tombstone Lease of a deleted node was written.
    pub(crate) fn record_tombstone(&mut self, name: &str) {
        self.missing_tombstones.remove(name);
    }

    /// Returns the next action for an object and the time at which it is due, or `None` if there is nothing to do.
    pub(crate) fn next_action(&self, key: &ObjectKey) -> Option<ScheduledAction> {
        match key {
            ObjectKey::Node(name) => self.next_node_action(name),
            ObjectKey::Pod(..) => self.next_pod_action(self.pods.get(key)?),
        }
    }

    fn next_node_action(&self, name: &str) -> Option<ScheduledAction> {
        let Some(node) = self.nodes.get(name) else {
            if self.missing_tombstones.contains(name) {
                return Some(Action::WriteTombstone.due_at(IMMEDIATELY));
            }
            return None;
        };
        // Do not wait for the node's pods: as long as the node exists, kube-scheduler would bind more pods to it.
        if node.is_terminating {
            return Some(Action::DeleteNode.due_at(IMMEDIATELY));
        }
        if node.is_kubelet_dead || node.behaviour.never_ready {
            return None;
        }
        let booted_at = Timestamp(node.behaviour.launched_at) + node.behaviour.boot;
        if !node.is_ready {
            return Some(Action::MarkNodeReady.due_at(booted_at));
        }

        // Remove the next startup taint, unless a Lease renewal is due earlier.
        let renew_at = node.renewed_at + LEASE_RENEWAL_INTERVAL;
        if let Some(index) = node.taint_keys.iter().position(|key| node.behaviour.startup_keys.contains(key))
        {
            let untaint_at = booted_at + node.behaviour.startup;
            if untaint_at <= renew_at {
                return Some(
                    Action::Untaint { at: index, key: node.taint_keys[index].clone() }.due_at(untaint_at),
                );
            }
        }
        Some(Action::Renew.due_at(renew_at))
    }

    fn next_pod_action(&self, pod: &Pod) -> Option<ScheduledAction> {
        let node_name = &pod.spec.node_name;
        let Some(node) = self.nodes.get(node_name) else {
            if self.deleted_nodes.contains_key(node_name) {
                return Some(Action::Remove.due_at(IMMEDIATELY));
            }
            return None;
        };
        if node.is_terminating {
            // A finished pod that was already force-deleted only waits for its finalizers.
            if pod.has_finished() && pod.meta().deletion_grace_period_seconds == Some(0) {
                return None;
            }
            return Some(Action::Remove.due_at(IMMEDIATELY));
        }
        if !node.is_ready || node.is_kubelet_dead {
            return None;
        }

        if let Some(deletion_timestamp) = &pod.meta().deletion_timestamp {
            let stopped_at = stopped_at(pod, node::from_kube_time(deletion_timestamp), node.behaviour.stop);
            return Some(Action::Remove.due_at(stopped_at));
        }
        if pod.has_finished() {
            return None;
        }
        // Annotations script a pod: `kwok-ready` delays its readiness, and `kwok-run` makes it succeed after that time.
        let ready_delay = pod.annotation("ostler.dev/kwok-ready");
        if pod.status.phase != "Running" {
            return Some(Action::Run { ready: ready_delay.is_none() }.due_at(IMMEDIATELY));
        }

        // An invalid duration, such as `never`, means that the event does not happen.
        let started_at = pod.status.start_time.as_ref().map_or(Timestamp(0), node::from_kube_time);
        let after_start = |duration: &str| Some(started_at + parse_duration(duration)?);
        let ready_at = match ready_delay {
            _ if pod.has_condition("Ready") => None,
            Some(delay) => after_start(delay),
            // The node controller marks the pods of an unresponsive node as not ready. A live kubelet reverts that.
            None => Some(IMMEDIATELY),
        };
        let become_ready = ready_at.map(|at| Action::Ready.due_at(at));
        let succeed =
            pod.annotation("ostler.dev/kwok-run").and_then(after_start).map(|at| Action::Succeed.due_at(at));
        become_ready.into_iter().chain(succeed).min_by_key(|scheduled| scheduled.due_at)
    }
}

/// Returns when the containers of a deleted pod have stopped. `default_stop_time` is how long that takes on its node.
fn stopped_at(pod: &Pod, deletion_timestamp: Timestamp, default_stop_time: Millis) -> Timestamp {
    let stop_time = if pod.status.phase == "Running" {
        pod.annotation("ostler.dev/kwok-stop").and_then(parse_duration).unwrap_or(default_stop_time)
    } else {
        Millis(0)
    };

    // `deletionTimestamp` is the end of the grace period, not the time of the delete request.
    let grace_period =
        Millis::secs(u64::try_from(pod.meta().deletion_grace_period_seconds.unwrap_or(0)).unwrap_or(0));
    let requested_at = deletion_timestamp - grace_period;
    requested_at + stop_time.min(grace_period)
}

pub(crate) fn pod_key(pod: &Pod) -> ObjectKey {
    ObjectKey::Pod(pod.namespace().unwrap_or_default(), pod.name_any())
}
