//! Removes the taints and annotations that Ostler leaves on nodes and pods if it is killed before it can clean up.

use crate::map::{DELETION_COST, DRAIN_TAINT, OWN_DELETION_COST, is_closing_taint};
use crate::nodes::NodeWriter;
use k8s_openapi::api::core::v1::{Node, Pod, Taint};
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{annotate_pod, for_each_object, status_code, would_change_spec};
use ostler_model::NodeId;
use serde::de::IgnoredAny;
use serde_json::json;

/// Cancels the drains of the nodes that Ostler no longer manages, and removes Ostler's taints from them and its
/// deletion costs from their pods. `is_released` selects these nodes by name. Without the permission to list or patch
/// pods, the deletion costs stay and no error is returned.
///
/// # Errors
/// The API server rejects another request or does not respond.
pub async fn remove_taints_and_annotations(
    client: &Client,
    is_released: impl Fn(&str) -> bool,
) -> Result<(), kube::Error> {
    // Ostler sets the drain taint, and "closing" taints that steer new pods away from a node that should become empty.
    let is_ostler_taint = |taint: &Taint| {
        taint.key == DRAIN_TAINT || is_closing_taint(&taint.key, taint.effect == "PreferNoSchedule")
    };
    let mut tainted_nodes = Vec::new();
    for_each_object(&Api::all(client.clone()), ListParams::default(), |node: Node| {
        let is_tainted = node.spec.iter().flat_map(|spec| spec.taints.iter().flatten()).any(is_ostler_taint);
        if is_tainted && is_released(&node.name_any()) {
            tainted_nodes.push(NodeId::new(node.name_any()));
        }
    })
    .await?;

    let nodes = NodeWriter::new(client.clone());
    for node in &tainted_nodes {
        nodes.clear_drain(node).await?;
        nodes.set_closing_taints(node, &[]).await?;
    }

    match remove_deletion_costs(client, is_released).await {
        // Ostler may lack the permission to patch pods. Leftover costs only affect which pod is deleted first.
        Err(error) if status_code(&error) == Some(403) => Ok(()),
        removed => removed,
    }
}

/// Removes the `pod-deletion-cost` that Ostler has set from the pods on the nodes that `is_released` selects.
async fn remove_deletion_costs(
    client: &Client,
    is_released: impl Fn(&str) -> bool,
) -> Result<(), kube::Error> {
    let mut patches = Vec::new();
    for_each_object(&Api::all(client.clone()), ListParams::default(), |pod: Pod| {
        let Some(ostler_cost) = pod.annotations().get(OWN_DELETION_COST) else { return };
        if !is_released(pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref()).unwrap_or_default()) {
            return;
        }

        // `OWN_DELETION_COST` is a copy of the value that Ostler wrote. A different cost is the user's, so keep it.
        let user_cost = pod.annotations().get(DELETION_COST).filter(|cost| *cost != ostler_cost);
        let patch = json!({"metadata": {"annotations": {OWN_DELETION_COST: null, DELETION_COST: user_cost}}});
        patches.push((pod.namespace().unwrap_or_default(), pod.name_any(), Patch::Merge(patch)));
    })
    .await?;

    for (namespace, name, patch) in patches {
        let result =
            annotate_pod::<IgnoredAny>(client, &namespace, &name, &PatchParams::default(), &patch).await;
        // Skip pods that are gone or have changed, and pods whose spec an admission policy would rewrite.
        if let Err(error) = result
            && !matches!(status_code(&error), Some(404 | 409))
            && !would_change_spec(&error)
        {
            return Err(error);
        }
    }
    Ok(())
}
