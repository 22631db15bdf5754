//! What still uses a node whose pods have left: load balancers, volumes, and DaemonSet pods that want to stop in good order.

use super::facts::Facts;
use super::node::NodeFacts;
use super::pod::PodFacts;
use super::typed;
use k8s_openapi::api::storage::v1::VolumeAttachment;
use ostler_model::{Millis, NodeId, Timestamp};
use serde_json::Value;
use std::sync::Arc;

/// How long a machine is kept for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Farewell {
    /// After the node was taken out of load balancers, so that they can stop sending traffic.
    pub load_balancers: Millis,
    /// After the last pod has left, if volumes are attached or DaemonSet pods have to stop.
    pub detach: Millis,
}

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

impl Farewell {
    /// Until when the machine of a node is kept whose other pods left at `empty_since`; `None`: it may end now. `pods` are those
    /// that belong to the node.
    pub(super) fn until(
        &self,
        facts: &Facts,
        node: &NodeFacts,
        pods: &[Arc<PodFacts>],
        empty_since: Timestamp,
        now: Timestamp,
    ) -> Option<Timestamp> {
        // Nobody detaches anything from a node whose kubelet is gone. To end it is what helps.
        let began = node.drain_began.filter(|_| !node.silent)?;
        let in_use = || pods.iter().any(|pod| pod.stops_first(began)) || has_volumes(facts, node, pods);
        let balanced = node.excluded_at.unwrap_or(empty_since) + self.load_balancers;
        let until = if in_use() { balanced.max(empty_since + self.detach) } else { balanced };
        (now < until).then_some(until)
    }
}

impl PodFacts {
    /// Must this pod of a DaemonSet stop before its machine ends? One that its controller has created since the drain began
    /// need not.
    pub(crate) fn stops_first(&self, drain_began: Timestamp) -> bool {
        self.evict_daemon && self.created_at < drain_began
    }
}

/// Are volumes attached, beside those of the pods that stay?
fn has_volumes(facts: &Facts, node: &NodeFacts, pods: &[Arc<PodFacts>]) -> bool {
    let claims =
        pods.iter().flat_map(|pod| pod.claims.iter().map(|claim| (&pod.spec.namespace, &claim.name)));
    let kept: Vec<_> =
        claims.filter_map(|(namespace, name)| facts.claims.get(namespace, name)?.volume.as_ref()).collect();
    let mut attached = facts.attachments.iter().filter(|(_, attached)| attached.node == node.node.id);
    attached.any(|(_, attached)| attached.volume.as_ref().is_none_or(|volume| !kept.contains(&volume)))
}
