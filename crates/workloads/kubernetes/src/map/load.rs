//! Nodes, with what is on them.

use super::facts::{Facts, in_words, written};
use super::node::NodeFacts;
use super::pod::PodFacts;
use ostler_model::kube::KubeNode;
use ostler_model::{Millis, Node, NodeId, NodeStatus, Resources, Timestamp};
use std::collections::BTreeMap;
use std::sync::Arc;

/// So many of a node's pods are named.
const ACTIVITY_MAX: usize = 3;

/// Pods on nodes that cannot be read: the name of one for each node.
pub(super) type Unreadable = BTreeMap<NodeId, String>;

pub(super) fn unreadable(facts: &Facts) -> Unreadable {
    let mut all = Unreadable::new();
    for (key, (_, node)) in &facts.pods.bad {
        if let Some(node) = node {
            all.entry(node.clone()).or_insert_with(|| written(key));
        }
    }
    all
}

/// What is on a node.
#[derive(Debug, Clone, Default)]
pub(super) struct Load {
    /// What the pods leave of the node.
    available: Resources,
    /// Pods that do not belong to the node.
    foreign: usize,
    names: Vec<String>,
}

impl Load {
    pub(super) fn of(node: &NodeFacts, pods: &[Arc<PodFacts>]) -> Self {
        let mut load = Self { available: node.node.allocatable.clone(), ..Self::default() };
        let mut requests = Resources::default();
        for pod in pods {
            requests.add(&pod.spec.requests);
            load.count(pod);
        }
        for (name, amount) in load.available.0.iter_mut() {
            *amount = amount.saturating_sub(requests.get(name));
        }
        load
    }

    fn count(&mut self, pod: &PodFacts) {
        if pod.owner.as_ref().is_some_and(|owner| matches!(&*owner.kind, "DaemonSet" | "Node")) {
            return;
        }
        self.foreign += 1;
        if self.names.len() < ACTIVITY_MAX {
            self.names.push(in_words(&pod.spec.namespace, &pod.name));
        }
    }

    fn activity(&self, odd: Option<&String>) -> Vec<String> {
        let more = self.foreign.saturating_sub(self.names.len());
        let more = (more > 0).then(|| format!("and {more} more"));
        let odd = odd.map(|name| format!("{name}, which cannot be read"));
        self.names.iter().cloned().chain(more).chain(odd).collect()
    }
}

/// A node as the scheduler sees it.
pub(super) fn kube_node(facts: &Facts, node: &NodeFacts, odd: Option<&String>) -> KubeNode {
    let limits = facts.csi_nodes.get("", node.node.id.as_str());
    let odd = odd.map(|name| Arc::from(format!("pod {name} on it cannot be read")));
    KubeNode {
        attach_limits: limits.map(|limits| (**limits).clone()).unwrap_or_default(),
        held: node.node.held.clone().or(odd),
        ..node.node.clone()
    }
}

/// A node as it works.
pub(super) fn worker(
    facts: &NodeFacts,
    load: &Load,
    odd: Option<&String>,
    idle_since: &BTreeMap<NodeId, Timestamp>,
    now: Timestamp,
) -> Node {
    let id = &facts.node.id;
    let status = status(facts, load, odd.is_some());
    let since = idle_since.get(id).filter(|_| status == NodeStatus::Idle);
    Node {
        id: id.clone(),
        cloud: facts.cloud.clone(),
        pool: facts.pool.clone(),
        head: facts.head,
        status,
        idle: since.map_or(Millis(0), |&since| now.since(since)),
        total: facts.node.allocatable.clone(),
        available: load.available.clone(),
        labels: facts.node.labels.clone(),
        address: facts.address.to_string(),
        instance_type: facts.instance_type().to_owned(),
        activity: load.activity(odd),
        is_stateful: false,
        only_tasks: None,
    }
}

fn status(facts: &NodeFacts, load: &Load, odd: bool) -> NodeStatus {
    let in_use = load.foreign > 0 || odd;
    if facts.drain.is_some() {
        return NodeStatus::Draining;
    }
    match (facts.node.ready && !facts.starting, in_use) {
        (false, _) => NodeStatus::NotReady,
        (true, true) => NodeStatus::Running,
        (true, false) => NodeStatus::Idle,
    }
}
