//! Parses VolumeAttachments, so that a drained node's machine is not terminated while its volumes are still detaching.

use super::deserialize;
use super::facts::Facts;
use super::node::NodeFacts;
use super::pod::PodFacts;
use k8s_openapi::api::storage::v1::VolumeAttachment;
use ostler_model::NodeId;
use serde_json::Value;
use std::sync::Arc;

/// The fields of a VolumeAttachment that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AttachmentFacts {
    node: NodeId,
    /// The name of the PersistentVolume. `None` for an inline volume.
    volume: Option<Arc<str>>,
}

/// Parses a VolumeAttachment.
pub fn parse_attachment(object: Value) -> Result<AttachmentFacts, String> {
    let VolumeAttachment { spec, .. } = deserialize(object)?;
    let volume = spec.source.persistent_volume_name.map(Arc::from);
    Ok(AttachmentFacts { node: NodeId::new(spec.node_name), volume })
}

/// Whether a volume is attached to the node although none of its remaining pods, such as DaemonSet pods, uses it.
pub(super) fn has_detaching_volumes(
    facts: &Facts,
    node: &NodeFacts,
    remaining_pods: &[Arc<PodFacts>],
) -> bool {
    let mut used_volumes = Vec::new();
    for pod in remaining_pods {
        for claim in &pod.claims {
            if let Some(claim) = facts.claims.get(&pod.spec.namespace, &claim.name)
                && let Some(volume) = &claim.volume
            {
                used_volumes.push(volume);
            }
        }
    }

    facts.attachments.iter().any(|(_, attachment)| {
        attachment.node == node.node.id
            && attachment.volume.as_ref().is_none_or(|volume| !used_volumes.contains(&volume))
    })
}
