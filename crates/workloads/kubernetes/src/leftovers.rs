//! What an Ostler that was killed leaves on nodes and pods.

use crate::map::{DELETION_COST, DRAIN_TAINT, OWN_DELETION_COST, is_closing};
use crate::nodes::Nodes;
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{annotate_pod, for_each_object, status, would_change_spec};
use ostler_model::NodeId;
use serde::de::IgnoredAny;
use serde_json::json;

/// Ends the drains of the nodes that Ostler no longer manages, opens these nodes, and removes Ostler's deletion costs from
/// their pods.
///
/// # Errors
/// The API server refused or did not answer.
pub async fn remove_leftovers(
    client: &Client,
    is_released: impl Fn(&str) -> bool,
) -> Result<(), kube::Error> {
    let is_ours = |taint: &Taint| {
        taint.key == DRAIN_TAINT || is_closing(&taint.key, taint.effect == "PreferNoSchedule")
    };
    let mut marked = Vec::new();
    for_each_object(&Api::all(client.clone()), ListParams::default(), |node: Node| {
        let is_marked = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).any(is_ours);
        if is_marked && is_released(&node.name_any()) {
            marked.push(NodeId::new(node.name_any()));
        }
    })
    .await?;

    let nodes = Nodes::new(client.clone());
    for node in &marked {
        nodes.clear(node).await?;
        nodes.close(node, &[]).await?;
    }

    match remove_costs(client, is_released).await {
        // Costs that stay change only which pod is deleted first.
        Err(error) if status(&error) == Some(403) => Ok(()),
        removed => removed,
    }
}

async fn remove_costs(client: &Client, is_released: impl Fn(&str) -> bool) -> Result<(), kube::Error> {
    let mut marked = Vec::new();
    for_each_object(&Api::all(client.clone()), ListParams::default(), |pod: Pod| {
        let Some(ours) = pod.annotations().get(OWN_DELETION_COST) else { return };
        if !is_released(pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()) {
            return;
        }

        let users = pod.annotations().get(DELETION_COST).filter(|cost| *cost != ours);
        let patch = json!({"metadata": {"annotations": {OWN_DELETION_COST: null, DELETION_COST: users}}});
        marked.push((pod.namespace().unwrap_or_default(), pod.name_any(), patch));
    })
    .await?;

    for (namespace, name, patch) in marked {
        match annotate_pod::<IgnoredAny>(
            client,
            &namespace,
            &name,
            &PatchParams::default(),
            &Patch::Merge(patch),
        )
        .await
        {
            Err(error) if !matches!(status(&error), Some(404 | 409)) && !would_change_spec(&error) => {
                return Err(error);
            }
            _ => {}
        }
    }
    Ok(())
}
