//! Warns about run-to-completion pods, such as those of Jobs, whose containers do not start. Ostler waits for such a
//! pod to finish before it removes the node, but the pod may never finish.

use super::join::build_pod;
use super::{Facts, PodFacts, Unstarted};
use crate::nodes::format_time;
use k8s_openapi::api::core::v1::PodStatus;
use ostler_model::{Millis, Timestamp};
use std::sync::Arc;

/// The kubelet reports these reasons during every start, but also while a volume cannot be mounted.
const NORMAL_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// How long one of the [`NORMAL_REASONS`] causes no warning. This leaves time to pull a large image.
const NORMAL_STARTUP_TIME: Millis = Millis::secs(600);
const WARNINGS_MAX: usize = 5;

/// The reason of the first waiting container, if the pod is pending and no container is running.
pub(super) fn waiting_reason(status: &PodStatus) -> Option<Arc<str>> {
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let mut states = containers.filter_map(|container| container.state.as_ref());
    if status.phase.as_deref() != Some("Pending") || states.clone().any(|state| state.running.is_some()) {
        return None;
    }

    // The kubelet alternates between these two reasons. Report one, so that the warning stays the same.
    match states.find_map(|state| state.waiting.as_ref()?.reason.as_deref())? {
        "ErrImagePull" => Some("ImagePullBackOff".into()),
        reason => Some(reason.into()),
    }
}

impl Facts {
    /// Warnings for `ostler status` about the first few stuck pods.
    pub(crate) fn unstarted_pod_warnings(&self, now: Timestamp) -> Vec<String> {
        self.pods.parsed.values().filter_map(|pod| warning(pod, now)).take(WARNINGS_MAX).collect()
    }
}

/// The warning for a run-to-completion pod that is bound to a node but does not start. `None` for any other pod, for a
/// terminating one, and during a normal startup.
fn warning(pod: &PodFacts, now: Timestamp) -> Option<String> {
    let Unstarted { reason, since } = pod.unstarted.as_deref()?;
    let is_starting_normally = NORMAL_REASONS.contains(&&**reason) && now.since(*since) < NORMAL_STARTUP_TIME;
    if is_starting_normally || pod.deletion_timestamp.is_some() || !build_pod(pod, now).runs_to_completion() {
        return None;
    }

    Some(format!(
        "pod {}/{} has not started since {} ({reason}), and may keep node {} until you correct or delete it",
        pod.spec.namespace,
        pod.name,
        format_time(*since),
        pod.node.as_ref()?
    ))
}
