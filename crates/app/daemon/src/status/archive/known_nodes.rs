//! Remembers which pods have recently run on each managed Kubernetes node.
//!
//! When Karpenter, a spot interruption or `kubectl delete` removes a node, its pods may be gone before Ostler learns of
//! that. The archive then takes them from here. An *instance record* is Ostler's stored state of one machine.

use super::disruptions::ClusterView;
use ostler_lifecycle::StateName;
use ostler_model::kube::{Cluster, Pod};
use ostler_model::{InstanceId, Millis, NodeId, OfferingId, Timestamp};
use ostler_wire::DisruptedPod;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

/// A pod that has left a node at most this long before the first sign of the node's end counts as one of its pods.
/// Ostler sees a pod leave at once, but a termination notice only with the provider's next listing.
const LOOK_BACK: Millis = Millis::secs(30);
/// The most departed pods that are remembered for one node. Kubernetes supports 110 pods on a node, and EKS 737.
const DEPARTED_MAX: usize = 1000;

/// The managed nodes of one workload, as of its latest plan.
#[derive(Debug, Default)]
pub(super) struct KnownNodes {
    nodes: BTreeMap<InstanceId, KnownNode>,
    /// The cluster as it was observed for that plan.
    cluster: Arc<Cluster>,
}

/// What is remembered about the node of one instance record.
#[derive(Debug)]
pub(super) struct KnownNode {
    pub(super) name: NodeId,
    pub(super) offering: OfferingId,
    /// The reason in the provider's latest termination notice for the node's machine.
    pub(super) notice: Option<String>,
    /// The pods that have recently left the node, each with its `left_at`.
    pub(super) departed: Vec<DisruptedPod>,
    /// Whether the record was `Running`, so that no drain of Ostler was in progress.
    pub(super) was_running: bool,
    /// Whether the node was gone, not ready, or had a termination notice. It then forgets no departed pods.
    was_ending: bool,
}

impl KnownNodes {
    pub(super) fn get(&self, instance: &InstanceId) -> Option<&KnownNode> {
        self.nodes.get(instance)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&InstanceId, &KnownNode)> {
        self.nodes.iter()
    }

    /// Notes the pods that have left the known nodes since the previous plan, and the providers' termination notices.
    pub(super) fn observe(&mut self, view: &ClusterView<'_>) {
        let now = view.report.at;
        let previous = std::mem::replace(&mut self.cluster, view.cluster.clone());
        if self.nodes.is_empty() {
            return;
        }
        let mut departures = departures(&previous, view.cluster, now);

        let ready: HashSet<&NodeId> =
            view.cluster.nodes.iter().filter(|node| node.ready).map(|node| &node.id).collect();
        for (instance, node) in &mut self.nodes {
            if !node.was_ending {
                node.departed.retain(|pod| pod.left_at.is_some_and(|at| now.since(at) <= LOOK_BACK));
            }
            node.departed.extend(departures.remove(&node.name).unwrap_or_default());
            node.departed.truncate(DEPARTED_MAX);

            // A machine that has left its provider's listing keeps its last notice.
            let machine = view.records.get(instance).and_then(|record| record.state().cloud_id());
            if let Some(notice) = machine.and_then(|machine| view.notices.get(machine)) {
                node.notice = Some((*notice).to_owned());
            }
            node.was_ending = node.notice.is_some() || !ready.contains(&node.name);
        }
    }

    /// Adds the nodes that have joined, and forgets those that no instance record names any longer.
    pub(super) fn follow_records(&mut self, view: &ClusterView<'_>) {
        self.nodes.retain(|instance, node| {
            view.records.get(instance).is_some_and(|record| record.state().node() == Some(&node.name))
        });
        for (&instance, record) in view.records {
            let Some(name) = record.state().node() else { continue };
            let node = self.nodes.entry(instance.clone()).or_insert_with(|| KnownNode {
                name: name.clone(),
                offering: record.offering().clone(),
                notice: None,
                departed: Vec::new(),
                was_running: false,
                was_ending: false,
            });
            node.was_running = record.state().name() == StateName::Running;
        }
    }
}

/// The pods that were bound to a node in `before` and no longer exist in `after`, by node. DaemonSet pods are left out.
fn departures(
    before: &Arc<Cluster>,
    after: &Arc<Cluster>,
    now: Timestamp,
) -> HashMap<NodeId, Vec<DisruptedPod>> {
    let mut by_node: HashMap<NodeId, Vec<DisruptedPod>> = HashMap::new();
    if Arc::ptr_eq(before, after) {
        return by_node;
    }

    let remaining: HashSet<&str> = after.pods.iter().map(|pod| &*pod.uid).collect();
    for pod in &before.pods {
        if let Some(node) = &pod.node
            && !remaining.contains(&*pod.uid)
            && !pod.is_daemon_or_mirror()
        {
            let entry = DisruptedPod { left_at: Some(now), ..pod_entry(before, pod) };
            by_node.entry(node.clone()).or_default().push(entry);
        }
    }
    by_node
}

/// The archive's entry for a pod that is still on its node.
pub(super) fn pod_entry(cluster: &Cluster, pod: &Pod) -> DisruptedPod {
    DisruptedPod {
        name: format!("{}/{}", cluster.spec(pod.spec).map_or("", |spec| &spec.namespace), pod.name),
        owner: pod.owner.as_ref().map(|owner| format!("{}/{}", owner.kind, owner.name)),
        evicted_at: None,
        left_at: None,
    }
}
