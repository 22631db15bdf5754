//! Decides from a Deployment's spec and status whether its only pod can be moved by a surge.
//!
//! A surge is a rolling update in which the Deployment controller keeps the old pod until the new one is available.
//! The controller does that if the strategy is `RollingUpdate` with an effective `maxUnavailable` of zero, and the
//! Deployment is neither paused nor in the middle of another rollout. This file does no I/O.

use crate::map::MOVED_FROM;
use serde_json::Value;

/// The default of both `maxSurge` and `maxUnavailable`.
const DEFAULT_PERCENT: i64 = 25;

/// Whether a pod can be moved by changing the pod template of its Deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum SurgeStatus {
    /// The Deployment does not have exactly one replica, so the pod is evicted like any other.
    NotSingleReplica,
    /// A rolling update would keep the pod until its replacement is available.
    Possible,
    /// A surge cannot be started, for this reason.
    Impossible(String),
    /// Ostler has already changed the template to move this pod.
    Begun {
        /// Whether the replacement is available, so that the controller deletes the old pod.
        is_done: bool,
    },
}

/// Returns the surge status of the Deployment's pod with this UID.
pub(super) fn surge_status(deployment: &Value, pod_uid: &str) -> SurgeStatus {
    let spec = &deployment["spec"];
    if spec["replicas"].as_i64().unwrap_or(1) != 1 {
        return SurgeStatus::NotSingleReplica;
    }

    // The status describes an older spec until the controller has observed the current generation.
    let status_field = |field: &str| deployment["status"][field].as_i64().unwrap_or(0);
    let generation = deployment["metadata"]["generation"].as_i64().unwrap_or(0);
    let is_rolled_out = status_field("observedGeneration") >= generation
        && status_field("replicas") == 1
        && status_field("updatedReplicas") == 1;

    // A surge is done when only the new pod is left, or when both pods are available.
    if spec["template"]["metadata"]["annotations"][MOVED_FROM] == pod_uid {
        return SurgeStatus::Begun { is_done: is_rolled_out || status_field("availableReplicas") > 1 };
    }

    let reason = if spec["strategy"]["type"] == "Recreate" {
        "its strategy is Recreate"
    } else if allows_downtime(&spec["strategy"]["rollingUpdate"]) {
        "its `maxUnavailable` allows a gap"
    } else if spec["paused"] == true {
        "it is paused"
    } else if !is_rolled_out {
        "it is being rolled out"
    } else {
        return SurgeStatus::Possible;
    };
    SurgeStatus::Impossible(reason.to_owned())
}

/// Whether a rolling update of one replica may delete the old pod before the new one is available.
///
/// The controller rounds `maxUnavailable` down and `maxSurge` up, so the defaults of 25% become 0 and 1. If both are
/// zero, it uses a `maxUnavailable` of 1. An invalid value is assumed to allow downtime.
fn allows_downtime(rolling_update: &Value) -> bool {
    percent_of_one_replica(&rolling_update["maxUnavailable"]).is_none_or(|percent| percent >= 100)
        || percent_of_one_replica(&rolling_update["maxSurge"]).is_none_or(|percent| percent <= 0)
}

/// Converts a count or a percentage to percent of a single replica: `1` is 100, and `"25%"` is 25. `None` if invalid.
fn percent_of_one_replica(value: &Value) -> Option<i64> {
    match value {
        Value::Number(count) => count.as_i64().map(|count| count.saturating_mul(100)),
        Value::String(text) => text.trim_end_matches('%').parse().ok(),
        _ => Some(DEFAULT_PERCENT),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn status_with(changes: &[(&str, Value)]) -> SurgeStatus {
        let mut deployment = json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 1, "paused": false, "template": {"metadata": {"annotations": {}}},
                "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}},
            "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        });
        for (pointer, value) in changes {
            *deployment.pointer_mut(pointer).expect("the field") = value.clone();
        }
        surge_status(&deployment, "old")
    }

    #[test]
    fn only_a_rolled_out_deployment_without_downtime_can_surge() {
        let (unavailable, surge) =
            ("/spec/strategy/rollingUpdate/maxUnavailable", "/spec/strategy/rollingUpdate/maxSurge");
        for change in
            [(unavailable, json!(0)), (unavailable, json!("99%")), (surge, json!("1%")), (surge, json!(3))]
        {
            assert_eq!(status_with(std::slice::from_ref(&change)), SurgeStatus::Possible, "{change:?}");
        }
        for change in [
            (unavailable, json!(1)),
            (unavailable, json!("100%")),
            (surge, json!(0)),
            (surge, json!("0%")),
            ("/spec/strategy/type", json!("Recreate")),
            ("/spec/paused", json!(true)),
            ("/metadata/generation", json!(3)),
            ("/status/replicas", json!(2)),
            ("/status/updatedReplicas", json!(0)),
        ] {
            assert!(
                matches!(status_with(std::slice::from_ref(&change)), SurgeStatus::Impossible(_)),
                "{change:?}"
            );
        }
        assert_eq!(status_with(&[("/spec/replicas", json!(2))]), SurgeStatus::NotSingleReplica);
    }

    #[test]
    fn a_surge_is_done_once_the_replacement_is_available() {
        let begun = ("/spec/template/metadata/annotations", json!({ MOVED_FROM: "old" }));
        let two = ("/status/replicas", json!(2));
        assert_eq!(
            status_with(&[begun.clone(), ("/metadata/generation", json!(3))]),
            SurgeStatus::Begun { is_done: false }
        );
        assert_eq!(status_with(&[begun.clone(), two.clone()]), SurgeStatus::Begun { is_done: false });
        assert_eq!(
            status_with(&[begun, two, ("/status/availableReplicas", json!(2))]),
            SurgeStatus::Begun { is_done: true }
        );
    }
}
