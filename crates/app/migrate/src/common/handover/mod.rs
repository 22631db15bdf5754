//! What the handovers from Karpenter and from Cluster Autoscaler have in common.

mod answer;
mod ask;
mod ownership;
mod placement;
mod predecessor;

pub use answer::{Answer, Coverage, Stranded};
pub use ask::{Forecast, Ostler, Reply, Shadow};
pub use ownership::{Disown, write_and_disown};
pub use placement::{is_ostler, placement_warning};
pub use predecessor::Predecessor;

use ostler_kube_client::{KubeError, status};
use std::collections::BTreeMap;
use std::time::Duration;

/// A list of pods is for a person to read, so it ends after this many lines.
const LINES_MAX: usize = 20;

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

/// The result of a handover that keeps the nodes.
#[derive(Debug, Default)]
pub struct Outcome {
    /// What was done, for people.
    pub summary: String,
    /// What does not have exactly one autoscaler now, such as `nodeclaim/general-x7k2p`, each with the reason.
    pub problems: BTreeMap<String, String>,
    /// Further lines for people.
    pub advice: Vec<String>,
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

/// A title and its items, for people. There is nothing without items.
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

/// The section about what the new owner would do at once. Each item names a node and the reason.
pub fn removals(owner: &str, items: impl IntoIterator<Item = String>) -> Vec<String> {
    let lines = section(&format!("{owner} would then remove or replace, within the budgets"), items);
    if lines.is_empty() { vec![format!("No node is due for removal under {owner}.")] } else { lines }
}

/// The section about pods that would stay pending if they had to start again.
pub fn stranded_pods<'s>(pods: impl IntoIterator<Item = &'s Stranded>) -> Vec<String> {
    let line = |one: &Stranded| match one.alike {
        0 => format!("pod/{}: {}", one.pod, one.why),
        alike => format!("pod/{} and {alike} like it: {}", one.pod, one.why),
    };
    short_section("Pods that could get no new node", pods.into_iter().map(line).collect())
}
