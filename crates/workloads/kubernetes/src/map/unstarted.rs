//! Pods that run to completion, and whose containers do not start. They keep their node, but may never finish.

use super::join::described;
use super::{Facts, PodFacts};
use crate::nodes::written;
use k8s_openapi::api::core::v1::PodStatus;
use ostler_model::{Millis, Timestamp};
use std::sync::Arc;

/// The kubelet gives these reasons on every start, and also while a volume cannot be mounted.
const USUAL_REASONS: [&str; 2] = ["ContainerCreating", "PodInitializing"];
/// This leaves time to pull a large image.
const USUAL_WAIT: Millis = Millis::secs(600);
const NAMED_MAX: usize = 5;

/// Why the first waiting container waits, if none is running.
pub(super) fn waiting_reason(status: &PodStatus) -> Option<Arc<str>> {
    let containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    let mut states = containers.filter_map(|container| container.state.as_ref());
    if status.phase.as_deref() != Some("Pending") || states.clone().any(|state| state.running.is_some()) {
        return None;
    }

    // The kubelet alternates between these two.
    match states.find_map(|state| state.waiting.as_ref()?.reason.as_deref())? {
        "ErrImagePull" => Some("ImagePullBackOff".into()),
        reason => Some(reason.into()),
    }
}

impl Facts {
    pub(crate) fn warnings_of_unstarted_pods(&self, now: Timestamp) -> Vec<String> {
        self.pods.good.values().filter_map(|pod| warning(pod, now)).take(NAMED_MAX).collect()
    }
}

fn warning(pod: &PodFacts, now: Timestamp) -> Option<String> {
    let (reason, since) = pod.unstarted.as_deref()?;
    let is_usual = USUAL_REASONS.contains(&&**reason) && now.since(*since) < USUAL_WAIT;
    if is_usual || pod.gone_by.is_some() || !described(pod, now).runs_to_completion() {
        return None;
    }

    Some(format!(
        "pod {}/{} has not started since {} ({reason}), and may keep node {} until you correct or delete it",
        pod.spec.namespace,
        pod.name,
        written(*since),
        pod.node.as_ref()?
    ))
}
