//! Decides when a new Kubernetes node is initialized: it offers every resource that its offering declares, and its
//! startup taints are gone. Until then its machine counts as starting, so no second one is launched for the same pods.
//!
//! An offering is the configured kind of machine. A node is matched to its offering through its machine and not by
//! labels, because only the provider knows how it labels nodes.

use crate::draft::{Draft, Serial};
use alloc::collections::BTreeMap;
use ostler_model::kube::{KubeNode, NEURON_CORE, POD_ENI, PODS, WINDOWS_ADDRESS};
use ostler_model::{Node, NodeId, Offering, WorkloadState};

/// Checks the readiness and initialization of nodes. For Ray and Polars, every node passes the checks.
#[derive(Default)]
pub(crate) struct Initialization<'a> {
    /// Empty unless the workload is a Kubernetes cluster.
    kube_nodes: BTreeMap<&'a NodeId, &'a KubeNode>,
}

impl<'a> Initialization<'a> {
    pub(crate) fn new(state: &'a WorkloadState) -> Self {
        let nodes = state.cluster.iter().flat_map(|cluster| &cluster.nodes);
        Self { kube_nodes: nodes.map(|node| (&node.id, node)).collect() }
    }

    /// Whether the node was ready before and no longer is. Pods may still be running on it.
    pub(crate) fn is_lost(&self, node: &Node) -> bool {
        self.kube_nodes.get(&node.id).is_some_and(|node| node.is_lost())
    }

    /// Whether the node is ready and initialized, so that it could run pods if it were not being drained.
    pub(crate) fn is_usable(&self, draft: &Draft<'_>, serial: Serial, node: &Node) -> bool {
        self.kube_nodes.get(&node.id).is_none_or(|node| node.ready)
            && self.is_initialized(draft, serial, node)
    }

    /// Whether the node has its declared resources and no startup taint. `serial` is the key of Ostler's record of its
    /// machine. Always `true` if the machine's offering is no longer configured.
    pub(crate) fn is_initialized(&self, draft: &Draft<'_>, serial: Serial, node: &Node) -> bool {
        let offering = draft.instances.get(&serial).and_then(|instance| draft.offering(instance.offering()));
        let (Some(offering), Some(node)) = (offering, self.kube_nodes.get(&node.id)) else { return true };

        // Amounts do not matter, since the kubelet reserves a part. The wait is for device plugins that register late.
        let awaits_resource = offering
            .resources
            .iter()
            .filter(|(name, amount)| &***name != PODS && !amount.is_zero())
            .any(|(name, _)| must_wait_for_resource(draft, offering, node, name));

        let startup_taints = offering.node.as_deref().map_or(&[][..], |template| &template.startup_taints);
        !awaits_resource && !node.taints.iter().any(|taint| startup_taints.contains(taint))
    }
}

/// Whether the node does not have a declared resource yet, and is not initialized without it.
fn must_wait_for_resource(draft: &Draft<'_>, offering: &Offering, node: &KubeNode, resource: &str) -> bool {
    if !node.allocatable.get(resource).is_zero() {
        return false;
    }
    let Some((_, cluster)) = draft.snapshot.kubernetes() else { return true };

    // The device is installed. Ostler has only subtracted it from the allocatable, because it is in use without any pod
    // requesting it.
    if !cluster.installed(node, resource).is_zero() {
        return false;
    }
    if !offering.is_from_catalogue() {
        return true;
    }

    // For a pool with `requirements`, the resources come from the instance type catalogue, which declares some that
    // many clusters never offer. Wait for those only while a pending pod requests them.
    let is_optional = [POD_ENI, NEURON_CORE, WINDOWS_ADDRESS].contains(&resource)
        || cluster.device_classes.contains_key(resource);
    let mut pending_specs =
        cluster.pods.iter().filter(|pod| pod.is_pending()).filter_map(|pod| cluster.spec(pod.spec));
    !is_optional || pending_specs.any(|spec| !spec.requests.get(resource).is_zero())
}
