//! The nodes of the side that hands over.

use super::{failed, pods, unless_gone};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, DynamicObject, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::KubeError;
use serde_json::json;

/// A node that is about to be drained.
pub(super) struct Old {
    pub(super) claim: String,
    pub(super) node: Option<Node>,
    /// Those that must move.
    pub(super) pods: Vec<Pod>,
}

impl Old {
    pub(super) async fn of(client: &Client, claim: &DynamicObject) -> Result<Self, KubeError> {
        let mut old = Self { claim: claim.name_any(), node: None, pods: Vec::new() };
        let Some(name) = node_name(claim) else { return Ok(old) };
        old.node = Api::all(client.clone()).get_opt(name).await.map_err(failed("read a node"))?;
        if old.node.is_some() {
            old.pods = pods::on_node(client, name).await?;
        }
        Ok(old)
    }

    pub(super) fn name(&self) -> Option<String> {
        self.node.as_ref().map(ResourceExt::name_any)
    }
}

pub(super) fn node_name(claim: &DynamicObject) -> Option<&str> {
    claim.data["status"]["nodeName"].as_str()
}

/// Cordons or uncordons the nodes that someone else had not cordoned before.
pub(super) async fn cordon(client: &Client, batch: &[Old], is_on: bool) -> Result<(), KubeError> {
    let (nodes, patch): (Api<Node>, _) =
        (Api::all(client.clone()), Patch::Merge(json!({"spec": {"unschedulable": is_on}})));
    let was_open = |node: &&Node| node.spec.as_ref().is_none_or(|spec| spec.unschedulable != Some(true));
    for node in batch.iter().filter_map(|old| old.node.as_ref()).filter(was_open) {
        let patched = nodes.patch(&node.name_any(), &PatchParams::default(), &patch).await.map(drop);
        unless_gone(patched).map_err(failed(&format!(
            "{} node {}",
            if is_on { "cordon" } else { "uncordon" },
            node.name_any()
        )))?;
    }
    Ok(())
}
