//! Reads and cordons the nodes that `ostler handover` drains: those of the autoscaler that is being replaced.

use super::{failed, ignore_not_found, pods};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::KubeError;
use serde_json::json;

/// A node that is about to be drained.
pub(super) struct OldNode {
    /// The name of the node's NodeClaim.
    pub(super) claim: String,
    /// `None` if the node has not registered, or has been deleted.
    pub(super) node: Option<Node>,
    /// The pods that need another node.
    pub(super) pods: Vec<Pod>,
}

impl OldNode {
    /// Reads the node of a claim, and its pods.
    pub(super) async fn read(client: &Client, claim: &DynamicObject) -> Result<Self, KubeError> {
        let mut old_node = Self { claim: claim.name_any(), node: None, pods: Vec::new() };
        let Some(name) = node_name(claim) else { return Ok(old_node) };
        old_node.node = Api::all(client.clone()).get_opt(name).await.map_err(failed("read a node"))?;
        if old_node.node.is_some() {
            old_node.pods = pods::on_node(client, name).await?;
        }
        Ok(old_node)
    }

    /// The name of the Node object, if there is one.
    pub(super) fn name(&self) -> Option<String> {
        self.node.as_ref().map(ResourceExt::name_any)
    }
}

/// The name of a claim's node. `None` until the node has registered.
pub(super) fn node_name(claim: &DynamicObject) -> Option<&str> {
    claim.data["status"]["nodeName"].as_str()
}

pub(super) async fn cordon(client: &Client, batch: &[OldNode]) -> Result<(), KubeError> {
    set_unschedulable(client, batch, true).await
}

/// Undoes [`cordon`]. Nodes that were already cordoned before the handover stay cordoned.
pub(super) async fn uncordon(client: &Client, batch: &[OldNode]) -> Result<(), KubeError> {
    set_unschedulable(client, batch, false).await
}

/// Patches `spec.unschedulable` of the nodes that were schedulable when they were read.
async fn set_unschedulable(client: &Client, batch: &[OldNode], unschedulable: bool) -> Result<(), KubeError> {
    let nodes: Api<Node> = Api::all(client.clone());
    let patch = Patch::Merge(json!({"spec": {"unschedulable": unschedulable}}));
    let verb = if unschedulable { "cordon" } else { "uncordon" };

    let was_schedulable =
        |node: &&Node| node.spec.as_ref().is_none_or(|spec| spec.unschedulable != Some(true));
    for node in batch.iter().filter_map(|old_node| old_node.node.as_ref()).filter(was_schedulable) {
        let patched = nodes.patch(&node.name_any(), &PatchParams::default(), &patch).await.map(drop);
        ignore_not_found(patched).map_err(failed(&format!("{} node {}", verb, node.name_any())))?;
    }
    Ok(())
}
