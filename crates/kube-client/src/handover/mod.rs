//! How `ostler handover` asks the Ostler that scales a cluster: through an annotation on a node.

use crate::{KubeError, now, status};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_model::NodeId;
use ostler_model::kube::{
    HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverAnswer, HandoverQuestion, HandoverVerdict, Prospect, Takeover,
};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// Between two reads of the node that is to get the answer.
const PAUSE: Duration = Duration::from_millis(250);
/// The node with the question may be removed at any time, so this many are tried.
const NODES_TRIED: u32 = 5;
/// A running Ostler plans at least every ten seconds while the cluster changes.
const SILENCE: Duration = Duration::from_secs(12);

/// Why a handover does not go on.
#[derive(Debug, thiserror::Error)]
pub enum Halt {
    #[error("{0}")]
    Refused(String),
    #[error("{0}")]
    Failed(String),
}

impl From<KubeError> for Halt {
    fn from(error: KubeError) -> Self {
        Self::Failed(error.message)
    }
}

/// What came of a question.
#[derive(Debug)]
pub enum Reply {
    Answer(HandoverAnswer),
    /// Nobody has answered within this time.
    Silence(Duration),
    /// There is no node to write it on.
    NoNode,
}

impl Reply {
    /// Without a node, no pod needs a place.
    pub fn verdict(&self) -> HandoverVerdict {
        match self {
            Self::Answer(HandoverAnswer { verdict: HandoverVerdict::Held(why), .. }) => {
                HandoverVerdict::Held(format!("Ostler runs, but launches no nodes: {why}"))
            }
            Self::Answer(answer) => answer.verdict.clone(),
            Self::Silence(waited) => HandoverVerdict::Held(format!(
                "no Ostler has answered within {} s, so nobody would launch nodes. Start Ostler in this version, for this cluster and \
                 without shadow mode",
                waited.as_secs()
            )),
            Self::NoNode => HandoverVerdict::Placed,
        }
    }
}

/// How long to wait for an autoscaler's answer, given the command's `--timeout`.
pub fn patience(timeout: Duration) -> Duration {
    timeout.clamp(Duration::from_secs(15), Duration::from_secs(60))
}

/// Explains a failed call of a handover.
pub fn failed(what: &str) -> impl Fn(kube::Error) -> KubeError {
    move |error| KubeError::new(what, &error, "the permissions that the manual lists for `ostler handover`")
}

/// # Errors
/// Any other than that the object does not exist.
pub fn unless_gone<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    result.map(drop).or_else(|error| if status(&error) == Some(404) { Ok(()) } else { Err(error) })
}

/// An Ostler that has just started or taken over needs a moment, so the question is repeated while it launches no nodes.
///
/// # Errors
/// The API server refused or did not answer.
pub async fn ask(
    client: &Client,
    node: &str,
    question: &HandoverQuestion,
    patience: Duration,
) -> Result<Reply, KubeError> {
    let nodes: Api<Node> = Api::all(client.clone());
    let deadline = Instant::now() + patience;
    let mut reply = Reply::Silence(patience);

    while matches!(reply.verdict(), HandoverVerdict::Held(_)) && Instant::now() < deadline {
        let question =
            HandoverQuestion { id: format!("{}-{}", now().0, std::process::id()), ..question.clone() };
        annotate(&nodes, node, Some(&question)).await?;

        while Instant::now() < deadline {
            tokio::time::sleep(PAUSE).await;
            let Some(found) = nodes.get_opt(node).await.map_err(failed("read a node"))? else {
                return Ok(Reply::NoNode);
            };

            let answer =
                found.annotations().get(HANDOVER_ANSWER).and_then(|text| serde_json::from_str(text).ok());
            if let Some(answer) = answer.filter(|answer: &HandoverAnswer| answer.id == question.id) {
                reply = Reply::Answer(answer);
                break;
            }
        }
    }

    annotate(&nodes, node, None).await?;
    Ok(reply)
}

/// The same on any node.
///
/// # Errors
/// The API server refused or did not answer.
pub async fn ask_anywhere(
    client: &Client,
    question: &HandoverQuestion,
    patience: Duration,
) -> Result<Reply, KubeError> {
    let nodes = Api::<Node>::all(client.clone()).list(&ListParams::default().limit(NODES_TRIED)).await;

    for node in nodes.map_err(failed("list the nodes"))? {
        match ask(client, &node.name_any(), question, patience).await? {
            Reply::NoNode => {}
            reply => return Ok(reply),
        }
    }
    Ok(Reply::NoNode)
}

/// What Ostler would do with its own nodes and with those of these NodePools.
///
/// # Errors
/// No Ostler would take over, or the API server failed.
pub async fn prospects(
    client: &Client,
    node_pools: BTreeSet<String>,
    patience: Duration,
) -> Result<BTreeMap<NodeId, Prospect>, Halt> {
    let mut all = BTreeMap::new();
    loop {
        let takeover = Takeover { node_pools: node_pools.clone(), after: all.keys().next_back().cloned() };
        let question = HandoverQuestion { takeover: Some(takeover), ..HandoverQuestion::default() };
        let reply = ask_anywhere(client, &question, patience).await?;

        if let HandoverVerdict::Held(why) = reply.verdict() {
            return Err(Halt::Refused(why));
        }
        let Reply::Answer(answer) = reply else {
            return Err(Halt::Refused(
                "the cluster has no node through which Ostler could be asked".to_owned(),
            ));
        };
        let preview = answer.preview.ok_or_else(|| {
            Halt::Refused("the running Ostler is older than this command; upgrade it first".to_owned())
        })?;

        let before = all.len();
        all.extend(preview.nodes);
        if !preview.has_more || all.len() == before {
            return Ok(all);
        }
    }
}

/// # Errors
/// An Ostler scales the cluster, or the API server failed.
pub async fn require_no_ostler(client: &Client) -> Result<(), Halt> {
    match ask_anywhere(client, &HandoverQuestion::default(), SILENCE).await? {
        Reply::Answer(_) => Err(Halt::Refused("Ostler still scales this cluster; stop it first".to_owned())),
        Reply::Silence(_) | Reply::NoNode => Ok(()),
    }
}

/// A title and its items, for people. There is nothing without items.
pub fn section(title: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> =
        items.into_iter().map(|item| format!("  {}", item.replace(char::is_control, " "))).collect();
    if !lines.is_empty() {
        lines.insert(0, format!("{title}:"));
    }
    lines
}

/// The section about what the new owner would do at once. Each item names a node and the reason.
pub fn removals(owner: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let lines = section(&format!("{owner} would then remove or replace, within the budgets"), items);
    if lines.is_empty() { vec![format!("No node is due for removal under {owner}.")] } else { lines }
}

/// Puts a question on the node, or takes it away. Any earlier answer goes.
async fn annotate(
    nodes: &Api<Node>,
    node: &str,
    question: Option<&HandoverQuestion>,
) -> Result<(), KubeError> {
    let text = question.map(|question| json!(question).to_string());
    let patch = json!({"metadata": {"annotations": {HANDOVER_QUESTION: text, HANDOVER_ANSWER: null}}});

    let patched = nodes.patch(node, &PatchParams::default(), &Patch::Merge(patch)).await;
    unless_gone(patched).map_err(failed(&format!("annotate node {node}")))
}
