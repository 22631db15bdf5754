//! Adds nodes to a simulated cluster, with their DaemonSet pods, and removes nodes from it.

use crate::scheduler::{ClosedNodes, Profile, Scheduler};
use ostler_model::kube::{
    Cluster, DaemonSetTemplate, Eviction, HOSTNAME, KubeNode, KubePolicy, Owner, Pod, node_labels,
};
use ostler_model::{NodeId, Offering, SpecIx, Timestamp};
use ostler_scaling::kubernetes::scheduler::cluster::NodeIx;
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

/// A ready node with the labels, taints and resources that Ostler's configuration declares for an offering, which is
/// one kind of machine. It is named after the offering until [`with_name`] gives it a name.
pub fn template(offering: &Offering) -> KubeNode {
    let template = offering.node.as_deref().cloned().unwrap_or_default();
    KubeNode {
        id: NodeId::new(offering.id.as_str()),
        labels: node_labels(offering),
        taints: template.taints,
        unschedulable: false,
        allocatable: offering.resources.clone(),
        attach_limits: template.attach_limits,
        features: BTreeSet::new(),
        ready: true,
        ready_since: Timestamp(0),
        created_at: Timestamp(0),
        draining: false,
        protection_reason: None,
    }
}

/// Gives a template node its name and hostname label.
pub fn with_name(mut template: KubeNode, name: &str) -> KubeNode {
    template.id = NodeId::new(name);
    template.labels.insert(HOSTNAME.into(), name.into());
    template
}

/// Makes the nodes at these indices of [`Cluster::nodes`] ready, and adds the DaemonSet pods that they do not have yet.
pub fn start(cluster: &mut Cluster, policy: &KubePolicy, nodes: &[usize], now: Timestamp) {
    for &node in nodes {
        cluster.nodes[node].ready = true;
    }
    if nodes.is_empty() || cluster.daemon_sets.is_empty() {
        return;
    }

    // If a node is too small for all DaemonSets, those of the highest priority get its room.
    let mut daemons: Vec<&DaemonSetTemplate> = cluster.daemon_sets.iter().collect();
    daemons.sort_by_key(|daemon| (Reverse(cluster.specs[daemon.spec].priority), &daemon.name));

    let ids: BTreeSet<&NodeId> = nodes.iter().map(|&node| &cluster.nodes[node].id).collect();
    let bound = cluster.pods.iter().filter_map(|pod| Some((pod.node.as_ref()?, pod.spec)));
    let running: BTreeSet<(&NodeId, SpecIx)> = bound.filter(|(node, _)| ids.contains(node)).collect();

    let mut scheduler = Scheduler::new(cluster, policy, Profile::default(), &ClosedNodes::new());
    let mut pods = Vec::new();
    for &node in nodes {
        let id = &cluster.nodes[node].id;
        for daemon in daemons.iter().filter(|daemon| !running.contains(&(id, daemon.spec))) {
            if scheduler.place_daemon(daemon.spec, NodeIx(node as u32)) {
                pods.push(daemon_pod(daemon, id, now));
            }
        }
    }
    cluster.pods.extend(pods);
}

/// The pod of a DaemonSet on a node.
pub fn daemon_pod(daemon: &DaemonSetTemplate, node: &NodeId, created_at: Timestamp) -> Pod {
    let name: Arc<str> = format!("{}-{node}", daemon.name).into();
    let owner = Owner { kind: "DaemonSet".into(), name: daemon.name.clone(), uid: daemon.name.clone() };
    Pod {
        name: name.clone(),
        uid: name,
        spec: daemon.spec,
        node: Some(node.clone()),
        nominated: None,
        created_at,
        terminating: false,
        ignore_reason: None,
        owner: Some(Arc::new(owner)),
        eviction: Eviction::default(),
    }
}

/// Deletes the nodes with their DaemonSet and mirror pods. Their other pods become pending, as if a controller had
/// created them again. Returns the UIDs of those pods.
pub fn remove(cluster: &mut Cluster, nodes: &BTreeSet<NodeId>, now: Timestamp) -> Vec<Arc<str>> {
    let is_on_removed_node = |pod: &Pod| pod.node.as_ref().is_some_and(|node| nodes.contains(node));
    cluster.nodes.retain(|node| !nodes.contains(&node.id));

    let mut evicted = Vec::new();
    for pod in &mut cluster.pods {
        if is_on_removed_node(pod) && pod.is_movable() {
            pod.node = None;
            pod.created_at = now;
            evicted.push(pod.uid.clone());
        }
    }
    cluster.pods.retain(|pod| !is_on_removed_node(pod));
    evicted
}
