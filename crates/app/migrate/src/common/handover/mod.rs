//! Code that the handovers from Karpenter and from Cluster Autoscaler share: the client for the running Ostler, the
//! result and error types, and the formatting of previews. A handover (`ostler handover`) transfers a cluster's nodes
//! from one autoscaler to another, after it has shown the user a preview of the changes.

mod client;
mod ownership;
mod placement;
mod predecessor;
mod response;

pub use client::{Forecast, OstlerClient, Reply, ShadowFetcher};
pub use ownership::{Disown, write_and_disown};
pub use placement::{is_ostler, placement_warning};
pub use predecessor::PreviousAutoscaler;
pub use response::{Coverage, Response, StrandedPods};

use ostler_kube_client::{KubeError, status_code};
use std::collections::BTreeMap;
use std::time::Duration;

/// The most items that a [`short_section`] shows.
const LINES_MAX: usize = 20;

/// Why a handover has stopped.
#[derive(Debug, thiserror::Error)]
pub enum HandoverError {
    /// A precondition is not met, for example because no Ostler is running.
    #[error("{0}")]
    Refused(String),
    /// A call to the API server or to AWS has failed.
    #[error("{0}")]
    Failed(String),
}

impl From<KubeError> for HandoverError {
    fn from(error: KubeError) -> Self {
        Self::Failed(error.message)
    }
}

/// The result of a handover that keeps the nodes.
#[derive(Debug, Default)]
pub struct Outcome {
    /// A sentence that tells the user what was done.
    pub summary: String,
    /// The objects that now have no autoscaler or two, such as `nodeclaim/general-x7k2p`, each with the reason.
    pub problems: BTreeMap<String, String>,
    /// Further lines to print, such as the patches for GitOps.
    pub advice: Vec<String>,
}

/// How long to wait for an autoscaler's response, given the command's `--timeout`.
pub fn response_timeout(timeout: Duration) -> Duration {
    timeout.clamp(Duration::from_secs(15), Duration::from_secs(60))
}

/// Returns a function for `map_err` that adds context to a failed API call. `what` names the call, such as "list pods".
pub fn failed(what: &str) -> impl Fn(kube::Error) -> KubeError {
    move |error| KubeError::new(what, &error, "the permissions that the manual lists for `ostler handover`")
}

/// Treats "404 Not Found" as success.
///
/// # Errors
/// The call has failed for any other reason.
pub fn ignore_not_found<T>(result: Result<T, kube::Error>) -> Result<(), kube::Error> {
    match result {
        Err(error) if status_code(&error) != Some(404) => Err(error),
        _ => Ok(()),
    }
}

/// Formats a title and its indented items as lines of output. Returns no lines if there are no items.
pub fn section(title: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut lines: Vec<String> =
        items.into_iter().map(|item| format!("  {}", item.replace(char::is_control, " "))).collect();
    if !lines.is_empty() {
        lines.insert(0, format!("{title}:"));
    }
    lines
}

/// A [`section`] that shows only its first items, and counts the rest.
pub fn short_section(title: &str, mut items: Vec<String>) -> Vec<String> {
    let omitted = items.len().saturating_sub(LINES_MAX);
    if omitted > 0 {
        items.truncate(LINES_MAX);
        items.push(format!("and {omitted} more"));
    }
    section(title, items)
}

/// The preview section about the nodes that the new autoscaler, whose name is `owner`, would remove at once. Each item
/// names a node and a reason.
pub fn removals_section(owner: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let lines = section(&format!("{owner} would then remove or replace, within the budgets"), items);
    if lines.is_empty() { vec![format!("No node is due for removal under {owner}.")] } else { lines }
}

/// The preview section about pods that would stay pending if they were recreated.
pub fn stranded_pods_section<'s>(pods: impl IntoIterator<Item = &'s StrandedPods>) -> Vec<String> {
    let line = |stranded: &StrandedPods| match stranded.equivalent_count {
        0 => format!("pod/{}: {}", stranded.pod, stranded.why),
        others => format!("pod/{} and {others} like it: {}", stranded.pod, stranded.why),
    };
    short_section("Pods that could get no new node", pods.into_iter().map(line).collect())
}
