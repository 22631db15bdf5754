//! A new node counts as up once it has everything that its offering declares.
//!
//! Nodes are matched to offerings by their machine, not by labels, because only the provider knows how it labels nodes.

use crate::draft::{Draft, Serial};
use alloc::collections::BTreeMap;
use ostler_model::kube::{KubeNode, NEURON_CORE, POD_ENI, PODS, WINDOWS_ADDRESS};
use ostler_model::{Node, NodeId, Offering, WorkloadState};

/// The nodes of a Kubernetes cluster; empty for other workloads.
#[derive(Default)]
pub(crate) struct Promises<'a>(BTreeMap<&'a NodeId, &'a KubeNode>);

impl<'a> Promises<'a> {
    pub(crate) fn of(state: &'a WorkloadState) -> Self {
        let nodes = state.cluster.iter().flat_map(|cluster| &cluster.nodes);
        Self(nodes.map(|node| (&node.id, node)).collect())
    }

    /// Was the node up before, and is no longer ready? It may have work.
    pub(crate) fn is_lost(&self, node: &Node) -> bool {
        self.0.get(&node.id).is_some_and(|node| node.is_lost())
    }

    /// Whether the node could run pods if it were not being drained.
    pub(crate) fn is_usable(&self, draft: &Draft<'_>, serial: Serial, node: &Node) -> bool {
        self.0.get(&node.id).is_none_or(|node| node.ready) && self.are_kept(draft, serial, node)
    }

    /// Does the node of this record have everything that its offering declares?
    pub(crate) fn are_kept(&self, draft: &Draft<'_>, serial: Serial, node: &Node) -> bool {
        let offering = draft.instances.get(&serial).and_then(|instance| draft.offering(instance.offering()));
        let (Some(offering), Some(node)) = (offering, self.0.get(&node.id)) else { return true };
        let is_withheld = |name: &str| {
            draft.snapshot.kubernetes().is_some_and(|(_, cluster)| !cluster.installed(node, name).is_zero())
        };
        is_complete(offering, node, |name| {
            !is_withheld(name) && (!offering.is_from_catalogue() || is_awaited(draft, name))
        })
    }
}

/// Many clusters never offer these resources, so a node waits for them only while a pod does.
fn is_awaited(draft: &Draft<'_>, resource: &str) -> bool {
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return true };
    let pending = cluster.pods.iter().filter(|pod| pod.waits());
    let mut specs = pending.filter_map(|pod| cluster.spec(pod.spec));
    let is_optional = [POD_ENI, NEURON_CORE, WINDOWS_ADDRESS].contains(&resource)
        || cluster.device_classes.contains_key(resource);
    !is_optional || specs.any(|spec| !spec.requests.get(resource).is_zero())
}

/// Amounts do not matter, since the kubelet reserves a part. This is about devices that appear later than the rest.
fn is_complete(offering: &Offering, node: &KubeNode, is_awaited: impl Fn(&str) -> bool) -> bool {
    let mut promised =
        offering.resources.iter().filter(|(name, amount)| &***name != PODS && !amount.is_zero());
    let starts = offering.node.as_deref().map_or(&[][..], |template| &template.startup_taints);
    promised.all(|(name, _)| !node.allocatable.get(name).is_zero() || !is_awaited(name))
        && !node.taints.iter().any(|taint| starts.contains(taint))
}
