//! How `ostler handover` asks the Ostler that scales a cluster: through an annotation on a node.

use super::{Answer, Coverage, Halt, failed, patience, unless_gone};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, now};
use ostler_model::NodeId;
use ostler_model::kube::{
    HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverQuestion, HandoverVerdict, Prospect, Takeover,
};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Between two reads of the node that is to get the answer.
const PAUSE: Duration = Duration::from_millis(250);
/// Between two questions whose answer is expected to change.
const REPEAT_AFTER: Duration = Duration::from_secs(1);
/// The node with the question may be removed at any time, so this many are tried.
const NODES_TRIED: u32 = 5;
/// A running Ostler plans at least every ten seconds while the cluster changes.
const SILENCE: Duration = Duration::from_secs(12);
/// A live Ostler has this long to answer before a shadow is asked.
const HEAD_START: Duration = Duration::from_secs(3);

/// Fetches the latest answer of a shadow, which cannot write it on the node. It may block. The error says why the shadow
/// cannot be reached.
pub type Shadow = Arc<dyn Fn() -> Result<Option<Answer>, String> + Send + Sync>;

/// Whichever Ostler scales a cluster.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct Ostler {
    client: Client,
    patience: Duration,
    shadow: Option<Shadow>,
}

/// What came of a question.
#[derive(Debug)]
pub enum Reply {
    Answer(Box<Answer>),
    /// Nobody has answered. The text says for how long, and what to do.
    Silence(String),
    /// There is no node to write it on.
    NoNode,
}

/// What a takeover would lead to.
#[derive(Debug, Default)]
pub struct Forecast {
    /// Ostler's own nodes, and those of the NodePools in the question.
    pub nodes: BTreeMap<NodeId, Prospect>,
    pub coverage: Coverage,
}

impl Reply {
    /// Without a node, no pod needs a place.
    pub fn verdict(&self) -> HandoverVerdict {
        match self {
            Self::Answer(answer) => match &answer.about_nodes.verdict {
                HandoverVerdict::Held(why) => {
                    HandoverVerdict::Held(format!("Ostler runs, but launches no nodes: {why}"))
                }
                verdict => verdict.clone(),
            },
            Self::Silence(why) => HandoverVerdict::Held(why.clone()),
            Self::NoNode => HandoverVerdict::Placed,
        }
    }

    /// `None` if nobody has answered, or an earlier release.
    pub fn coverage(&self) -> Option<&Coverage> {
        let Self::Answer(answer) = self else { return None };
        answer.coverage.as_ref()
    }
}

impl Forecast {
    /// Whether the node is Ostler's, or would be.
    pub fn manages(&self, node: &str) -> bool {
        matches!(self.nodes.get(node), Some(Prospect::Managed { .. }))
    }
}

impl Ostler {
    /// `timeout` is that of the command.
    pub fn of(client: &Client, timeout: Duration) -> Self {
        Self { client: client.clone(), patience: patience(timeout), shadow: None }
    }

    /// Accepts the answer of a shadow too. That is only for a dry run, because a shadow launches nothing.
    #[must_use]
    pub fn or_shadow(self, shadow: Option<Shadow>) -> Self {
        Self { shadow, ..self }
    }

    /// Waits this long for each answer instead.
    #[must_use]
    pub fn within(&self, patience: Duration) -> Self {
        Self { patience, ..self.clone() }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// How long it waits for an answer.
    pub fn patience(&self) -> Duration {
        self.patience
    }

    /// An Ostler that has just started or taken over needs a moment, so the question is repeated while it launches no nodes.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn ask(&self, node: &str, question: &HandoverQuestion) -> Result<Reply, KubeError> {
        let deadline = Instant::now() + self.patience;
        let mut reply = self.ask_once(node, question, deadline).await?;

        while matches!(reply.verdict(), HandoverVerdict::Held(_)) && Instant::now() < deadline {
            match self.ask_once(node, question, deadline).await? {
                Reply::Silence(_) => {}
                newer => reply = newer,
            }
        }

        self.annotate(node, None).await?;
        Ok(reply)
    }

    /// The same on any node.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn ask_anywhere(&self, question: &HandoverQuestion) -> Result<Reply, KubeError> {
        let nodes = self.nodes().list(&ListParams::default().limit(NODES_TRIED)).await;

        for node in nodes.map_err(failed("list the nodes"))? {
            match self.ask(&node.name_any(), question).await? {
                Reply::NoNode => {}
                reply => return Ok(reply),
            }
        }
        Ok(Reply::NoNode)
    }

    /// Asks what Ostler launches nodes for, until that is as expected or the time is up. Returns the last reply.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn ask_until(&self, is_expected: impl Fn(&Coverage) -> bool) -> Result<Reply, KubeError> {
        let deadline = Instant::now() + self.patience;
        loop {
            let reply = self.ask_anywhere(&HandoverQuestion::default()).await?;
            if reply.coverage().is_none_or(&is_expected) || Instant::now() >= deadline {
                return Ok(reply);
            }
            tokio::time::sleep(REPEAT_AFTER).await;
        }
    }

    /// What Ostler would do with its own nodes and with those of these NodePools.
    ///
    /// # Errors
    /// No Ostler would take over, or the API server failed.
    pub async fn forecast(&self, node_pools: BTreeSet<String>) -> Result<Forecast, Halt> {
        let mut forecast = Forecast::default();
        loop {
            let after = forecast.nodes.keys().next_back().cloned();
            let takeover = Some(Takeover { node_pools: node_pools.clone(), after });
            let reply = self.ask_anywhere(&HandoverQuestion { takeover, ..Default::default() }).await?;

            let Answer { about_nodes, coverage } = require_answer(reply)?;
            let (preview, coverage) = about_nodes.preview.zip(coverage).ok_or_else(too_old)?;
            let known = forecast.nodes.len();
            if known == 0 {
                forecast.coverage = coverage;
            }

            forecast.nodes.extend(preview.nodes);
            if !preview.has_more || forecast.nodes.len() == known {
                return Ok(forecast);
            }
        }
    }

    /// What Ostler launches nodes for, once that is as expected or the time is up.
    ///
    /// # Errors
    /// No Ostler launches nodes, or the API server failed.
    pub async fn coverage(&self, is_expected: impl Fn(&Coverage) -> bool) -> Result<Coverage, Halt> {
        require_answer(self.ask_until(is_expected).await?)?.coverage.ok_or_else(too_old)
    }

    /// Whether an Ostler leads, even one that launches no nodes at present.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn is_running(&self) -> Result<bool, KubeError> {
        let reply = self.within(SILENCE).ask_anywhere(&HandoverQuestion::default()).await?;
        Ok(matches!(reply, Reply::Answer(_)))
    }

    /// `kubectl scale` returns before the pods have ended, so this waits for them.
    ///
    /// # Errors
    /// An Ostler keeps scaling the cluster, or the API server failed.
    pub async fn until_stopped(&self) -> Result<(), Halt> {
        let deadline = Instant::now() + self.patience;
        while self.is_running().await? {
            if Instant::now() >= deadline {
                return Err(Halt::Refused("Ostler still scales this cluster; stop it first".to_owned()));
            }
            tokio::time::sleep(REPEAT_AFTER).await;
        }
        Ok(())
    }

    async fn ask_once(
        &self,
        node: &str,
        question: &HandoverQuestion,
        deadline: Instant,
    ) -> Result<Reply, KubeError> {
        let id = format!("{}-{}", now().0, std::process::id());
        self.annotate(node, Some(&HandoverQuestion { id: id.clone(), ..question.clone() })).await?;

        let asked_at = Instant::now();
        let is_the_answer = |answer: &Answer| answer.about_nodes.id == id;
        let mut shadow_failure = None;
        while Instant::now() < deadline {
            tokio::time::sleep(PAUSE).await;
            let Some(found) = self.nodes().get_opt(node).await.map_err(failed("read a node"))? else {
                return Ok(Reply::NoNode);
            };

            let written = found.annotations().get(HANDOVER_ANSWER);
            let mut answer = written.and_then(|text| serde_json::from_str(text).ok()).filter(is_the_answer);
            if answer.is_none() && asked_at.elapsed() >= HEAD_START {
                let fetched = self.fetch_from_shadow().await;
                shadow_failure = fetched.as_ref().err().cloned();
                answer = fetched.unwrap_or_default().filter(is_the_answer);
            }
            if let Some(answer) = answer {
                return Ok(Reply::Answer(Box::new(answer)));
            }
        }
        Ok(Reply::Silence(self.explain_silence(shadow_failure)))
    }

    async fn fetch_from_shadow(&self) -> Result<Option<Answer>, String> {
        let Some(shadow) = self.shadow.clone() else { return Ok(None) };
        tokio::task::spawn_blocking(move || shadow()).await.map_err(|error| error.to_string())?
    }

    fn explain_silence(&self, shadow_failure: Option<String>) -> String {
        let advice = match (&self.shadow, shadow_failure) {
            (None, _) => " and without shadow mode".to_owned(),
            (Some(_), None) => String::new(),
            (Some(_), Some(why)) => format!(". A shadow answers through its API: {why}"),
        };
        format!(
            "no Ostler has answered within {} s, so nobody would launch nodes. Start Ostler in this version, for this cluster{advice}",
            self.patience.as_secs()
        )
    }

    fn nodes(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }

    /// Puts a question on the node, or takes it away. Any earlier answer goes.
    async fn annotate(&self, node: &str, question: Option<&HandoverQuestion>) -> Result<(), KubeError> {
        let text = question.map(|question| json!(question).to_string());
        let patch = json!({"metadata": {"annotations": {HANDOVER_QUESTION: text, HANDOVER_ANSWER: null}}});

        let patched = self.nodes().patch(node, &PatchParams::default(), &Patch::Merge(patch)).await;
        unless_gone(patched).map_err(failed(&format!("annotate node {node}")))
    }
}

fn require_answer(reply: Reply) -> Result<Answer, Halt> {
    match (reply.verdict(), reply) {
        (HandoverVerdict::Held(why), _) => Err(Halt::Refused(why)),
        (_, Reply::Answer(answer)) => Ok(*answer),
        _ => Err(Halt::Refused("the cluster has no node through which Ostler could be asked".to_owned())),
    }
}

fn too_old() -> Halt {
    Halt::Refused("the running Ostler is older than this command; upgrade it first".to_owned())
}
