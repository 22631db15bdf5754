//! The client through which `ostler handover` queries the Ostler daemon that scales a cluster.
//!
//! The daemon may run anywhere, so the two communicate through a Node object. The command writes its request into an
//! annotation, and polls the node until the daemon has written a response with the same id into another annotation.
//!
//! A takeover is a handover from another autoscaler to Ostler. A response has a verdict on the pods of the nodes that
//! the request names: `Placed` (Ostler can provide nodes for them), `Unplaced` (it cannot), or `LaunchesSuspended`
//! (Ostler launches no nodes at the moment). It also has Ostler's [`Coverage`]: the NodePools and Auto Scaling groups
//! for which it can launch nodes. A "shadow" is an Ostler in shadow mode, which plans but writes nothing.

use super::{Coverage, HandoverError, Response, failed, ignore_not_found, response_timeout};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, now};
use ostler_model::NodeId;
use ostler_model::kube::{
    HANDOVER_REQUEST, HANDOVER_RESPONSE, HandoverRequest, HandoverVerdict, Takeover, TakeoverOutcome,
};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The interval at which the node is polled for the response.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before a request is repeated to get a different response.
const REPEAT_AFTER: Duration = Duration::from_secs(1);
/// How many nodes are tried for a request, since any of them may be removed before the response arrives.
const NODES_TRIED: u32 = 5;
/// Without a response for this long, Ostler counts as stopped. A running Ostler plans at least every ten seconds while
/// the cluster changes.
const STOPPED_AFTER: Duration = Duration::from_secs(12);
/// How long to wait for an active Ostler before also accepting the response of one in shadow mode.
const SHADOW_DELAY: Duration = Duration::from_secs(3);

/// Fetches the latest response from the API of an Ostler in shadow mode, which cannot write annotations. The function
/// may block. Its error says why the API cannot be reached.
pub type ShadowFetcher = Arc<dyn Fn() -> Result<Option<Response>, String> + Send + Sync>;

/// A client for the Ostler daemon that scales a cluster.
#[derive(Clone)]
#[expect(missing_debug_implementations, reason = "a client has none")]
pub struct OstlerClient {
    client: Client,
    response_timeout: Duration,
    shadow: Option<ShadowFetcher>,
}

/// The result of sending a request.
#[derive(Debug)]
pub enum Reply {
    Response(Box<Response>),
    /// No response arrived in time. The string is a message for the user.
    TimedOut(String),
    /// There is no node to write the request on.
    NoNode,
}

/// Ostler's prediction of what a takeover would lead to.
#[derive(Debug, Default)]
pub struct Forecast {
    /// The outcome for each node that Ostler already manages, or that belongs to a NodePool in the request.
    pub nodes: BTreeMap<NodeId, TakeoverOutcome>,
    pub coverage: Coverage,
}

impl Reply {
    /// Ostler's verdict on the pods in the request. A timeout counts as `LaunchesSuspended`. A missing node counts as
    /// `Placed`, because it has no pods to place.
    pub fn verdict(&self) -> HandoverVerdict {
        match self {
            Self::Response(response) => match &response.about_nodes.verdict {
                HandoverVerdict::LaunchesSuspended(why) => {
                    HandoverVerdict::LaunchesSuspended(format!("Ostler runs, but launches no nodes: {why}"))
                }
                verdict => verdict.clone(),
            },
            Self::TimedOut(why) => HandoverVerdict::LaunchesSuspended(why.clone()),
            Self::NoNode => HandoverVerdict::Placed,
        }
    }

    /// The coverage in the response. `None` without a response, or if it is from an earlier release.
    pub fn coverage(&self) -> Option<&Coverage> {
        let Self::Response(response) = self else { return None };
        response.coverage.as_ref()
    }
}

impl Forecast {
    /// Whether Ostler manages the node, or would after the takeover.
    pub fn manages(&self, node: &str) -> bool {
        matches!(self.nodes.get(node), Some(TakeoverOutcome::Managed { .. }))
    }
}

impl OstlerClient {
    /// Creates a client. `timeout` is the command's `--timeout`, from which the response timeout is derived.
    pub fn new(client: &Client, timeout: Duration) -> Self {
        Self { client: client.clone(), response_timeout: response_timeout(timeout), shadow: None }
    }

    /// Also accepts responses from an Ostler in shadow mode. Use this only for a dry run, since a shadow launches
    /// nothing.
    #[must_use]
    pub fn with_shadow(self, shadow: Option<ShadowFetcher>) -> Self {
        Self { shadow, ..self }
    }

    /// A copy of the client with another response timeout.
    #[must_use]
    pub fn with_timeout(&self, response_timeout: Duration) -> Self {
        Self { response_timeout, ..self.clone() }
    }

    pub fn client(&self) -> &Client {
        &self.client
    }

    /// How long the client waits for a response.
    pub fn response_timeout(&self) -> Duration {
        self.response_timeout
    }

    /// Sends a request through the given node, and removes the annotations afterwards.
    ///
    /// The request is repeated while the verdict is `LaunchesSuspended`, because an Ostler that has just started or
    /// become the leader needs a moment before it launches nodes.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn send(&self, node: &str, request: &HandoverRequest) -> Result<Reply, KubeError> {
        let deadline = Instant::now() + self.response_timeout;
        let mut reply = self.send_once(node, request, deadline).await?;

        while matches!(reply.verdict(), HandoverVerdict::LaunchesSuspended(_)) && Instant::now() < deadline {
            match self.send_once(node, request, deadline).await? {
                // Keep the earlier reply, whose reason is more helpful than a timeout.
                Reply::TimedOut(_) => {}
                newer => reply = newer,
            }
        }

        self.annotate(node, None).await?;
        Ok(reply)
    }

    /// Like [`Self::send`], but through any node of the cluster.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn send_to_any_node(&self, request: &HandoverRequest) -> Result<Reply, KubeError> {
        let nodes = self.nodes().list(&ListParams::default().limit(NODES_TRIED)).await;

        for node in nodes.map_err(failed("list the nodes"))? {
            match self.send(&node.name_any(), request).await? {
                Reply::NoNode => {}
                reply => return Ok(reply),
            }
        }
        Ok(Reply::NoNode)
    }

    /// Requests Ostler's coverage until it is as expected or the timeout has passed. Returns the last reply, or the
    /// first one that has no coverage.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn poll_coverage(&self, is_expected: impl Fn(&Coverage) -> bool) -> Result<Reply, KubeError> {
        let deadline = Instant::now() + self.response_timeout;
        loop {
            let reply = self.send_to_any_node(&HandoverRequest::default()).await?;
            if reply.coverage().is_none_or(&is_expected) || Instant::now() >= deadline {
                return Ok(reply);
            }
            tokio::time::sleep(REPEAT_AFTER).await;
        }
    }

    /// Asks what Ostler would do with its own nodes, and with the nodes of these NodePools if it took them over.
    ///
    /// # Errors
    /// No Ostler would take over, or the API server failed.
    pub async fn forecast(&self, node_pools: BTreeSet<String>) -> Result<Forecast, HandoverError> {
        let mut forecast = Forecast::default();
        // The response is paginated by node name. Only its first page lists the pods that could get no new node.
        loop {
            let after = forecast.nodes.keys().next_back().cloned();
            let takeover = Some(Takeover { node_pools: node_pools.clone(), after });
            let reply = self.send_to_any_node(&HandoverRequest { takeover, ..Default::default() }).await?;

            let Response { about_nodes, coverage } = require_response(reply)?;
            let (preview, coverage) = about_nodes.preview.zip(coverage).ok_or_else(outdated_daemon_error)?;
            let nodes_before_page = forecast.nodes.len();
            if nodes_before_page == 0 {
                forecast.coverage = coverage;
            }

            forecast.nodes.extend(preview.nodes);
            if !preview.has_more || forecast.nodes.len() == nodes_before_page {
                return Ok(forecast);
            }
        }
    }

    /// Like [`Self::poll_coverage`], but fails unless the last reply has a coverage.
    ///
    /// # Errors
    /// No Ostler launches nodes, or the API server failed.
    pub async fn coverage(&self, is_expected: impl Fn(&Coverage) -> bool) -> Result<Coverage, HandoverError> {
        require_response(self.poll_coverage(is_expected).await?)?.coverage.ok_or_else(outdated_daemon_error)
    }

    /// Whether an Ostler responds, even one that currently launches no nodes.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn is_running(&self) -> Result<bool, KubeError> {
        let reply = self.with_timeout(STOPPED_AFTER).send_to_any_node(&HandoverRequest::default()).await?;
        Ok(matches!(reply, Reply::Response(_)))
    }

    /// Waits until no Ostler responds any more. `kubectl scale` returns before Ostler's pods have terminated.
    ///
    /// # Errors
    /// An Ostler keeps scaling the cluster, or the API server failed.
    pub async fn wait_until_stopped(&self) -> Result<(), HandoverError> {
        let deadline = Instant::now() + self.response_timeout;
        while self.is_running().await? {
            if Instant::now() >= deadline {
                return Err(HandoverError::Refused(
                    "Ostler still scales this cluster; stop it first".to_owned(),
                ));
            }
            tokio::time::sleep(REPEAT_AFTER).await;
        }
        Ok(())
    }

    /// Writes the request with a new id, and polls for the matching response until the deadline.
    async fn send_once(
        &self,
        node: &str,
        request: &HandoverRequest,
        deadline: Instant,
    ) -> Result<Reply, KubeError> {
        let id = format!("{}-{}", now().0, std::process::id());
        self.annotate(node, Some(&HandoverRequest { id: id.clone(), ..request.clone() })).await?;

        let sent_at = Instant::now();
        let has_matching_id = |response: &Response| response.about_nodes.id == id;
        let mut shadow_failure = None;
        while Instant::now() < deadline {
            tokio::time::sleep(POLL_INTERVAL).await;
            let Some(found) = self.nodes().get_opt(node).await.map_err(failed("read a node"))? else {
                return Ok(Reply::NoNode);
            };

            // An active Ostler responds in an annotation. A shadow cannot write one, so fall back to its API.
            let written = found.annotations().get(HANDOVER_RESPONSE);
            let mut response =
                written.and_then(|text| serde_json::from_str(text).ok()).filter(has_matching_id);
            if response.is_none() && sent_at.elapsed() >= SHADOW_DELAY {
                let fetched = self.fetch_from_shadow().await;
                shadow_failure = fetched.as_ref().err().cloned();
                response = fetched.unwrap_or_default().filter(has_matching_id);
            }
            if let Some(response) = response {
                return Ok(Reply::Response(Box::new(response)));
            }
        }
        Ok(Reply::TimedOut(self.timeout_message(shadow_failure)))
    }

    /// The latest response of an Ostler in shadow mode. `None` if it has none, or if this client accepts no shadow.
    async fn fetch_from_shadow(&self) -> Result<Option<Response>, String> {
        let Some(shadow) = self.shadow.clone() else { return Ok(None) };
        tokio::task::spawn_blocking(move || shadow()).await.map_err(|error| error.to_string())?
    }

    /// The message for a request without a response. `shadow_failure` is the last error from a shadow's API.
    fn timeout_message(&self, shadow_failure: Option<String>) -> String {
        let advice = match (&self.shadow, shadow_failure) {
            (None, _) => " and without shadow mode".to_owned(),
            (Some(_), None) => String::new(),
            (Some(_), Some(why)) => format!(". A shadow answers through its API: {why}"),
        };
        format!(
            "no Ostler has answered within {} s, so nobody would launch nodes. Start Ostler in this version, for this cluster{advice}",
            self.response_timeout.as_secs()
        )
    }

    fn nodes(&self) -> Api<Node> {
        Api::all(self.client.clone())
    }

    /// Writes a request on the node, or removes it if `request` is `None`. Any earlier response is removed.
    async fn annotate(&self, node: &str, request: Option<&HandoverRequest>) -> Result<(), KubeError> {
        let text = request.map(|request| json!(request).to_string());
        let patch = json!({"metadata": {"annotations": {HANDOVER_REQUEST: text, HANDOVER_RESPONSE: null}}});

        let patched = self.nodes().patch(node, &PatchParams::default(), &Patch::Merge(patch)).await;
        ignore_not_found(patched).map_err(failed(&format!("annotate node {node}")))
    }
}

/// Unwraps the response. Fails if there is none, or if Ostler launches no nodes.
fn require_response(reply: Reply) -> Result<Response, HandoverError> {
    match (reply.verdict(), reply) {
        (HandoverVerdict::LaunchesSuspended(why), _) => Err(HandoverError::Refused(why)),
        (_, Reply::Response(response)) => Ok(*response),
        _ => Err(HandoverError::Refused(
            "the cluster has no node through which Ostler could be asked".to_owned(),
        )),
    }
}

/// The error for a response that lacks the fields of this release.
fn outdated_daemon_error() -> HandoverError {
    HandoverError::Refused("the running Ostler is older than this command; upgrade it first".to_owned())
}
