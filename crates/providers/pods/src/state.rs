//! Reads the status of a pod that the pods provider has created: whether it has finished, why it does not start, and
//! how it is listed as a machine.

use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{age, condition, created_at, now};
use ostler_model::{CloudId, CloudInstance, CloudPhase, FailureClass, Millis, TerminationNotice};
use ostler_provider::tags;

/// Why a pod does not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StartFailure {
    pub(crate) class: FailureClass,
    pub(crate) reason: String,
}

/// Whether the pod's containers have exited and will not be restarted.
pub(crate) fn has_finished(pod: &DynamicObject) -> bool {
    matches!(pod.data["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
}

/// Returns the time since a finished pod's `Ready` condition last changed, or its age if it has no such condition.
pub(crate) fn time_since_finished(pod: &DynamicObject) -> Millis {
    match condition(pod, "Ready").and_then(|ready| ready.since) {
        Some(finished_at) => now().since(finished_at),
        None => age(pod),
    }
}

/// Returns why a pod that is older than `start_timeout` is not ready. `None` if it is not stuck, or shows no cause.
pub(crate) fn start_failure(pod: &DynamicObject, start_timeout: Millis) -> Option<StartFailure> {
    if pod.metadata.deletion_timestamp.is_some() || is_ready(pod) || age(pod) <= start_timeout {
        return None;
    }
    scheduling_failure(pod).or_else(|| container_failure(pod))
}

fn is_ready(pod: &DynamicObject) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready.status == Some(true))
}

/// Returns kube-scheduler's explanation if the pod is unschedulable.
fn scheduling_failure(pod: &DynamicObject) -> Option<StartFailure> {
    let scheduled = condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == Some(false))?;
    let message = if scheduled.message.is_empty() { scheduled.reason } else { scheduled.message };
    Some(StartFailure {
        class: FailureClass::OutOfCapacity,
        reason: format!("it cannot be scheduled: {message}"),
    })
}

/// Returns the reason of the first container that is waiting because of an error, such as `ImagePullBackOff`.
fn container_failure(pod: &DynamicObject) -> Option<StartFailure> {
    let status = &pod.data["status"];
    for list in ["initContainerStatuses", "containerStatuses"] {
        for container in status[list].as_array().into_iter().flatten() {
            let waiting = &container["state"]["waiting"];
            let Some(reason) = waiting["reason"].as_str() else { continue };
            // These two reasons are part of a normal start.
            if matches!(reason, "ContainerCreating" | "PodInitializing") {
                continue;
            }

            let text = format!("{reason}: {}", waiting["message"].as_str().unwrap_or_default());
            return Some(StartFailure {
                class: FailureClass::Permanent,
                reason: text.trim_end_matches(": ").to_owned(),
            });
        }
    }
    None
}

/// Describes a pod as a machine. A start `failure` becomes a termination notice, as for a spot interruption, which
/// makes Ostler replace the pod.
///
/// Returns `None` if the pod belongs to another installation of Ostler than `site`, and `Some(Err)` if the tags in its
/// annotations are damaged.
pub(crate) fn to_machine(
    site: &str,
    pod: &DynamicObject,
    failure: Option<&StartFailure>,
) -> Option<Result<CloudInstance, String>> {
    let tagged = match tags::read(site, pod.annotations())? {
        Ok(tagged) => tagged,
        Err(reason) => return Some(Err(format!("pod {}: {reason}", pod.name_any()))),
    };
    let phase = if pod.metadata.deletion_timestamp.is_some() {
        CloudPhase::Stopping
    } else if is_ready(pod) {
        CloudPhase::Running
    } else {
        CloudPhase::Pending
    };
    Some(Ok(CloudInstance {
        id: CloudId::new(pod.name_any()),
        workload: tagged.workload,
        offering: tagged.offering,
        launched_for: Some(tagged.launched_for),
        kind: tagged.kind,
        phase,
        notice: failure.map(|failure| TerminationNotice {
            at: None,
            reason: failure.reason.clone(),
            is_request: false,
        }),
        slice: None,
        in_named_group: false,
        joined_as: None,
        outdated: None,
        termination_blocker: None,
        created_at: created_at(pod),
        address: pod.data["status"]["podIP"].as_str().unwrap_or_default().to_owned(),
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::api::core::v1::Pod;
    use kube::api::ApiResource;
    use serde_json::json;

    /// Retention counts from the time a pod finishes, so the logs of a long-running worker are kept as long as any.
    #[test]
    fn retention_starts_when_a_pod_finishes() {
        let mut pod = DynamicObject::new("p", &ApiResource::erase::<Pod>(&()));
        let yesterday = k8s_openapi::jiff::Timestamp::now() - std::time::Duration::from_secs(86_400);
        pod.metadata.creation_timestamp =
            Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(yesterday));
        assert!(time_since_finished(&pod) >= Millis::secs(86_400), "it was never ready");
        let now = k8s_openapi::jiff::Timestamp::now().to_string();
        let ready = json!({"type": "Ready", "status": "False", "lastTransitionTime": now});
        pod.data = json!({"status": {"phase": "Failed", "conditions": [ready]}});
        assert!(time_since_finished(&pod) < Millis::secs(3600));
    }
}
