//! Asks the Ostler that scales the cluster about the pods of some nodes.

use super::old::Old;
use crate::common::handover::{Ostler, Reply};
use ostler_kube_client::KubeError;
use ostler_model::NodeId;
use ostler_model::kube::{HandoverQuestion, HandoverVerdict};

/// Whether the pods of a node would get a place, together with those of the nodes that were chosen before it.
pub(super) async fn judge(ostler: &Ostler, old: &Old, chosen: &[Old]) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = old.name() else { return Ok(HandoverVerdict::Placed) };
    Ok(ostler.ask(&node, &about(chosen.iter().chain([old]))).await?.verdict())
}

/// Waits until the nodes are ready that the pods will need.
pub(super) async fn launch_first(ostler: &Ostler, batch: &[Old]) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = batch.iter().filter(|old| !old.pods.is_empty()).find_map(Old::name) else {
        return Ok(HandoverVerdict::Placed);
    };
    let question = HandoverQuestion { launches_first: true, ..about(batch.iter()) };

    Ok(match ostler.ask(&node, &question).await? {
        Reply::Silence(_) => {
            HandoverVerdict::Held("the new nodes are not ready in time; see `ostler status`".to_owned())
        }
        reply => reply.verdict(),
    })
}

fn about<'o>(nodes: impl Iterator<Item = &'o Old>) -> HandoverQuestion {
    HandoverQuestion {
        nodes: nodes.filter_map(Old::name).map(NodeId::new).collect(),
        ..HandoverQuestion::default()
    }
}
