//! The volumes that are still attached to a node whose pods have left.

use super::facts::Facts;
use super::node::NodeFacts;
use super::pod::PodFacts;
use super::typed;
use k8s_openapi::api::storage::v1::VolumeAttachment;
use ostler_model::NodeId;
use serde_json::Value;
use std::sync::Arc;

/// What is kept of a VolumeAttachment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachmentFacts {
    node: NodeId,
    volume: Option<Arc<str>>,
}

/// Reads a VolumeAttachment.
pub fn attachment(object: Value) -> Result<AttachmentFacts, String> {
    let VolumeAttachment { spec, .. } = typed(object)?;
    let volume = spec.source.persistent_volume_name.map(Arc::from);
    Ok(AttachmentFacts { node: NodeId::new(spec.node_name), volume })
}

/// Are volumes attached, beside those of the pods that stay?
pub(super) fn has_volumes(facts: &Facts, node: &NodeFacts, pods: &[Arc<PodFacts>]) -> bool {
    let claims =
        pods.iter().flat_map(|pod| pod.claims.iter().map(|claim| (&pod.spec.namespace, &claim.name)));
    let kept: Vec<_> =
        claims.filter_map(|(namespace, name)| facts.claims.get(namespace, name)?.volume.as_ref()).collect();
    let mut attached = facts.attachments.iter().filter(|(_, attached)| attached.node == node.node.id);
    attached.any(|(_, attached)| attached.volume.as_ref().is_none_or(|volume| !kept.contains(&volume)))
}
