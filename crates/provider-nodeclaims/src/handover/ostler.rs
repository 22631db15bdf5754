//! Asks the Ostler that scales the cluster whether it would have nodes for some pods.

use super::old::{Old, node_name};
use super::{failed, unless_gone};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, now};
use ostler_model::NodeId;
use ostler_model::kube::{
    HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverAnswer, HandoverQuestion, HandoverVerdict,
};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// Between two reads of the node that is to get the answer.
const PAUSE: Duration = Duration::from_millis(250);
/// The node with the question may be removed at any time, so this many are tried.
const NODES_TRIED: u32 = 5;

/// Why no Ostler would launch nodes; `None` if one would.
pub(super) async fn why_absent(
    client: &Client,
    claims: impl Iterator<Item = &DynamicObject>,
    patience: Duration,
    say: &dyn Fn(&str),
) -> Result<Option<String>, KubeError> {
    let api: Api<Node> = Api::all(client.clone());
    let mut nodes: Vec<String> =
        claims.filter_map(node_name).take(NODES_TRIED as usize).map(str::to_owned).collect();
    if nodes.is_empty() {
        let listed =
            api.list(&ListParams::default().limit(NODES_TRIED)).await.map_err(failed("list the nodes"))?;
        nodes.extend(listed.iter().map(ResourceExt::name_any));
    }
    say("waiting for Ostler to answer");
    for node in nodes {
        match ask(&api, &node, &BTreeSet::new(), patience).await? {
            Some(HandoverVerdict::Held(why)) => return Ok(Some(why)),
            Some(_) => return Ok(None),
            None => {}
        }
    }
    say("the cluster has no node through which Ostler could be asked; make sure that it runs");
    Ok(None)
}

/// Whether the pods of a node would get a place, together with those of the nodes that were chosen before it.
pub(super) async fn judge(
    client: &Client,
    old: &Old,
    chosen: &[Old],
    patience: Duration,
) -> Result<HandoverVerdict, KubeError> {
    let Some(node) = old.name() else { return Ok(HandoverVerdict::Placed) };
    let nodes = chosen.iter().chain([old]).filter_map(Old::name).map(NodeId::new).collect();
    Ok(ask(&Api::all(client.clone()), &node, &nodes, patience).await?.unwrap_or(HandoverVerdict::Placed))
}

/// `None` if the node with the question is gone.
async fn ask(
    api: &Api<Node>,
    node: &str,
    nodes: &BTreeSet<NodeId>,
    patience: Duration,
) -> Result<Option<HandoverVerdict>, KubeError> {
    let deadline = Instant::now() + patience;
    let mut verdict = HandoverVerdict::Held(format!(
        "no Ostler has answered within {} s, so nobody would launch nodes. Start Ostler in this version, for this cluster and \
         without shadow mode",
        patience.as_secs()
    ));
    // An Ostler that has just started or taken over needs a moment, so the question is repeated.
    while matches!(verdict, HandoverVerdict::Held(_)) && Instant::now() < deadline {
        let question =
            HandoverQuestion { id: format!("{}-{}", now().0, std::process::id()), nodes: nodes.clone() };
        annotate(api, node, Some(&question)).await?;
        while Instant::now() < deadline {
            tokio::time::sleep(PAUSE).await;
            let Some(found) = api.get_opt(node).await.map_err(failed("read a node"))? else {
                return Ok(None);
            };
            let answer =
                found.annotations().get(HANDOVER_ANSWER).and_then(|text| serde_json::from_str(text).ok());
            let Some(answer) = answer.filter(|answer: &HandoverAnswer| answer.id == question.id) else {
                continue;
            };
            verdict = match answer.verdict {
                HandoverVerdict::Held(why) => {
                    HandoverVerdict::Held(format!("Ostler runs, but launches no nodes: {why}"))
                }
                verdict => verdict,
            };
            break;
        }
    }
    annotate(api, node, None).await?;
    Ok(Some(verdict))
}

/// Puts a question on the node, or takes it away. Any earlier answer goes.
async fn annotate(api: &Api<Node>, node: &str, question: Option<&HandoverQuestion>) -> Result<(), KubeError> {
    let text = question.map(|question| json!(question).to_string());
    let patch = json!({"metadata": {"annotations": {(HANDOVER_QUESTION): text, (HANDOVER_ANSWER): null}}});
    let patched = api.patch(node, &PatchParams::default(), &Patch::Merge(patch)).await.map(drop);
    unless_gone(patched).map_err(failed(&format!("annotate node {node}")))
}
