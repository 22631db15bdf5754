//! Asks the running Ostler whether it has room for the pods of Karpenter's nodes, and has it launch the missing nodes.
//!
//! `ostler handover` does this before it drains a batch of those nodes. The [`HandoverVerdict`] is `Placed` if the pods
//! can move, `Unplaced` if they cannot, and `LaunchesSuspended` if Ostler provides no nodes at the moment.

use super::old_node::OldNode;
use crate::common::handover::{OstlerClient, Reply};
use ostler_kube_client::KubeError;
use ostler_model::NodeId;
use ostler_model::kube::{HandoverRequest, HandoverVerdict};

/// Whether Ostler could place the pods of a node, together with those of the nodes that are already in the batch.
pub(super) async fn check_placement(
    ostler: &OstlerClient,
    old_node: &OldNode,
    batch: &[OldNode],
) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = old_node.name() else { return Ok(HandoverVerdict::Placed) };
    Ok(ostler.send(&node, &request_for(batch.iter().chain([old_node]))).await?.verdict())
}

/// Has Ostler launch the nodes that the batch's pods will need, and waits until those are ready.
pub(super) async fn launch_replacements(
    ostler: &OstlerClient,
    batch: &[OldNode],
) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = batch.iter().filter(|old_node| !old_node.pods.is_empty()).find_map(OldNode::name) else {
        return Ok(HandoverVerdict::Placed);
    };
    let request = HandoverRequest { launches_first: true, ..request_for(batch.iter()) };

    Ok(match ostler.send(&node, &request).await? {
        Reply::TimedOut(_) => HandoverVerdict::LaunchesSuspended(
            "the new nodes are not ready in time; see `ostler status`".to_owned(),
        ),
        reply => reply.verdict(),
    })
}

fn request_for<'o>(nodes: impl Iterator<Item = &'o OldNode>) -> HandoverRequest {
    HandoverRequest {
        nodes: nodes.filter_map(OldNode::name).map(NodeId::new).collect(),
        ..HandoverRequest::default()
    }
}
