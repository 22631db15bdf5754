//! Computes each node's free resources and status from its pods. It converts the node to both of Ostler's node types:
//! [`KubeNode`] for the scheduling simulation, and [`Node`], which Ray and Polars clusters use too.

use super::facts::{Facts, display_key, qualified_name};
use super::node::NodeFacts;
use super::pod::PodFacts;
use ostler_model::kube::KubeNode;
use ostler_model::{Millis, Node, NodeId, NodeStatus, Resources, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The maximum number of pods that a node's activity lists by name.
const NAMED_PODS_MAX: usize = 3;

/// For each node with pods that could not be parsed, the name of the first such pod.
pub(super) fn unreadable_pods(facts: &Facts) -> BTreeMap<NodeId, String> {
    let mut by_node = BTreeMap::new();
    for (key, (_, node)) in &facts.pods.invalid {
        if let Some(node) = node {
            by_node.entry(node.clone()).or_insert_with(|| display_key(key));
        }
    }
    by_node
}

/// A summary of the pods on a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Load {
    /// The allocatable resources minus the requests of all pods.
    available: Resources,
    /// The number of pods other than DaemonSet pods and mirror pods.
    workload_pods: usize,
    /// The names of the first few workload pods.
    names: Vec<String>,
}

impl Load {
    pub(super) fn new(node: &NodeFacts, pods: &[Arc<PodFacts>]) -> Self {
        let mut load = Self { available: node.node.allocatable.clone(), ..Self::default() };
        let mut requests = Resources::default();
        for pod in pods {
            requests.add(&pod.spec.requests);
            load.count_pod(pod);
        }
        for (name, amount) in load.available.0.iter_mut() {
            *amount = amount.saturating_sub(requests.get(name));
        }
        load
    }

    fn count_pod(&mut self, pod: &PodFacts) {
        // DaemonSet pods and mirror pods do not keep a node busy.
        let is_daemon = pod.owner.as_ref().is_some_and(|owner| matches!(&*owner.kind, "DaemonSet" | "Node"));
        if is_daemon || pod.eviction.counts_as_daemon {
            return;
        }
        self.workload_pods += 1;
        if self.names.len() < NAMED_PODS_MAX {
            self.names.push(qualified_name(&pod.spec.namespace, &pod.name));
        }
    }

    /// Lists for users what keeps the node busy.
    fn activity(&self, unreadable_pod: Option<&String>) -> Vec<String> {
        let mut activity = self.names.clone();
        let more = self.workload_pods.saturating_sub(self.names.len());
        if more > 0 {
            activity.push(format!("and {more} more"));
        }
        if let Some(name) = unreadable_pod {
            activity.push(format!("{name}, which cannot be read"));
        }
        activity
    }
}

/// The node as the scheduler sees it. A pod that could not be parsed sets `held`: the reason why the node must not be
/// removed.
pub(super) fn kube_node(facts: &Facts, node: &NodeFacts, unreadable_pod: Option<&String>) -> KubeNode {
    let limits = facts.csi_nodes.get("", node.node.id.as_str());
    let unreadable_reason = unreadable_pod.map(|name| Arc::from(format!("pod {name} on it cannot be read")));
    KubeNode {
        attach_limits: limits.map(|limits| (**limits).clone()).unwrap_or_default(),
        protection_reason: node.node.protection_reason.clone().or(unreadable_reason),
        ..node.node.clone()
    }
}

/// The node's status and usage, in the form that is common to all workloads.
pub(super) fn workload_node(
    facts: &NodeFacts,
    load: &Load,
    unreadable_pod: Option<&String>,
    idle_since: &BTreeMap<NodeId, Timestamp>,
    now: Timestamp,
) -> Node {
    let id = &facts.node.id;
    let status = node_status(facts, load, unreadable_pod.is_some());
    let idle = match idle_since.get(id) {
        Some(&since) if status == NodeStatus::Idle => now.since(since),
        _ => Millis(0),
    };
    Node {
        id: id.clone(),
        // `cloud` is the provider's id of the machine, and `offering` the kind of machine that was launched.
        cloud: facts.cloud.clone(),
        offering: facts.offering.clone(),
        head: facts.is_control_plane,
        status,
        idle,
        total: facts.node.allocatable.clone(),
        available: load.available.clone(),
        labels: facts.node.labels.clone(),
        address: facts.address.to_string(),
        instance_type: facts.instance_type().to_owned(),
        activity: load.activity(unreadable_pod),
        // The last two fields describe Ray nodes.
        is_stateful: false,
        bundles: Default::default(),
        only_tasks: None,
        closing: None,
    }
}

fn node_status(facts: &NodeFacts, load: &Load, has_unreadable_pod: bool) -> NodeStatus {
    if facts.drain.is_some() {
        NodeStatus::Draining
    } else if !facts.node.ready || facts.has_startup_taint {
        NodeStatus::NotReady
    } else if load.workload_pods > 0 || has_unreadable_pod {
        NodeStatus::Running
    } else {
        NodeStatus::Idle
    }
}
