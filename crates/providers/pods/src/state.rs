//! What a pod says about itself. Pure.

use kube::ResourceExt;
use kube::api::DynamicObject;
use ostler_kube_client::{age, condition, created_at, now};
use ostler_model::{CloudId, CloudInstance, CloudPhase, EndNotice, FailureClass, Millis};
use ostler_provider::tags;
use serde_json::Value;

/// Why a pod does not start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Trouble {
    pub(crate) class: FailureClass,
    pub(crate) reason: String,
}

/// Its processes have ended, and Kubernetes does not start them again.
pub(crate) fn has_ended(pod: &DynamicObject) -> bool {
    matches!(pod.data["status"]["phase"].as_str(), Some("Succeeded" | "Failed"))
}

/// How long ago they ended: since then, the pod is not ready.
pub(crate) fn ended_for(pod: &DynamicObject) -> Millis {
    let ended_at = condition(pod, "Ready").and_then(|ready| ready.since);
    ended_at.map_or_else(|| age(pod), |at| now().since(at))
}

/// Why it has not started for longer than `patience`.
pub(crate) fn trouble(pod: &DynamicObject, patience: Millis) -> Option<Trouble> {
    let waits = pod.metadata.deletion_timestamp.is_none() && !is_ready(pod) && age(pod) > patience;
    waits.then(|| unscheduled(pod).or_else(|| not_started(pod))).flatten()
}

fn is_ready(pod: &DynamicObject) -> bool {
    condition(pod, "Ready").is_some_and(|ready| ready.status == Some(true))
}

fn unscheduled(pod: &DynamicObject) -> Option<Trouble> {
    let scheduled = condition(pod, "PodScheduled").filter(|scheduled| scheduled.status == Some(false))?;
    let message = if scheduled.message.is_empty() { scheduled.reason } else { scheduled.message };
    Some(Trouble { class: FailureClass::OutOfCapacity, reason: format!("it cannot be scheduled: {message}") })
}

/// A container that waits for something other than its turn.
fn not_started(pod: &DynamicObject) -> Option<Trouble> {
    let status = &pod.data["status"];
    let containers = ["initContainerStatuses", "containerStatuses"].map(|key| status[key].as_array());
    let waiting = |container: &Value| {
        let waiting = &container["state"]["waiting"];
        let reason = waiting["reason"].as_str()?;
        let has_turn = !matches!(reason, "ContainerCreating" | "PodInitializing");
        has_turn.then(|| format!("{reason}: {}", waiting["message"].as_str().unwrap_or_default()))
    };
    let reason = containers.into_iter().flatten().flatten().find_map(waiting)?;
    Some(Trouble { class: FailureClass::Permanent, reason: reason.trim_end_matches(": ").to_owned() })
}

/// The machine that a pod is. `None` if it belongs to another site; `Some(Err)` if its annotations are damaged.
pub(crate) fn machine(
    site: &str,
    pod: &DynamicObject,
    trouble: Option<&Trouble>,
) -> Option<Result<CloudInstance, String>> {
    let tagged = match tags::read(site, pod.annotations())? {
        Ok(tagged) => tagged,
        Err(reason) => return Some(Err(format!("pod {}: {reason}", pod.name_any()))),
    };
    let phase = match (pod.metadata.deletion_timestamp.is_some(), is_ready(pod)) {
        (true, _) => CloudPhase::Stopping,
        (false, true) => CloudPhase::Running,
        (false, false) => CloudPhase::Pending,
    };
    Some(Ok(CloudInstance {
        id: CloudId::new(pod.name_any()),
        workload: tagged.workload,
        pool: tagged.pool,
        launched_for: Some(tagged.launched_for),
        kind: tagged.kind,
        phase,
        notice: trouble.map(|trouble| EndNotice {
            at: None,
            reason: trouble.reason.clone(),
            is_request: false,
        }),
        slice: None,
        in_named_group: false,
        joined_as: None,
        outdated: None,
        cannot_end: None,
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

    /// The logs of a worker that ran for days are kept as long as those of any other.
    #[test]
    fn a_pod_is_as_old_as_its_end() {
        let mut pod = DynamicObject::new("p", &ApiResource::erase::<Pod>(&()));
        let yesterday = k8s_openapi::jiff::Timestamp::now() - std::time::Duration::from_secs(86_400);
        pod.metadata.creation_timestamp =
            Some(k8s_openapi::apimachinery::pkg::apis::meta::v1::Time(yesterday));
        assert!(ended_for(&pod) >= Millis::secs(86_400), "it was never ready");
        let now = k8s_openapi::jiff::Timestamp::now().to_string();
        let ready = json!({"type": "Ready", "status": "False", "lastTransitionTime": now});
        pod.data = json!({"status": {"phase": "Failed", "conditions": [ready]}});
        assert!(ended_for(&pod) < Millis::secs(3600));
    }
}
