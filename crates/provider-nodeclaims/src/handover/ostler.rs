//! Asks the Ostler that scales the cluster about the pods of some nodes.

use super::old::Old;
use kube::Client;
use ostler_kube_client::KubeError;
use ostler_kube_client::handover::{Reply, ask, ask_anywhere};
use ostler_model::NodeId;
use ostler_model::kube::{HandoverQuestion, HandoverVerdict};
use std::time::Duration;

/// Why no Ostler would launch nodes; `None` if one would.
pub(super) async fn why_absent(
    client: &Client,
    patience: Duration,
    say: &dyn Fn(&str),
) -> Result<Option<String>, KubeError> {
    say("waiting for Ostler to answer");
    let reply = ask_anywhere(client, &HandoverQuestion::default(), patience).await?;
    if matches!(reply, Reply::NoNode) {
        say("the cluster has no node through which Ostler could be asked; make sure that it runs");
    }

    let HandoverVerdict::Held(why) = reply.verdict() else { return Ok(None) };
    Ok(Some(why))
}

/// Whether the pods of a node would get a place, together with those of the nodes that were chosen before it.
pub(super) async fn judge(
    client: &Client,
    old: &Old,
    chosen: &[Old],
    patience: Duration,
) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = old.name() else { return Ok(HandoverVerdict::Placed) };
    Ok(ask(client, &node, &about(chosen.iter().chain([old])), patience).await?.verdict())
}

/// Waits until the nodes are ready that the pods will need.
pub(super) async fn launch_first(
    client: &Client,
    batch: &[Old],
    patience: Duration,
) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = batch.iter().filter(|old| !old.pods.is_empty()).find_map(Old::name) else {
        return Ok(HandoverVerdict::Placed);
    };
    let question = HandoverQuestion { launches_first: true, ..about(batch.iter()) };

    Ok(match ask(client, &node, &question, patience).await? {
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
