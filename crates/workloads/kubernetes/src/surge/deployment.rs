//! What a Deployment allows, by the rules of its controller. Pure.

use crate::map::MOVED_FROM;
use serde_json::Value;

/// What would happen to one pod if the template of its Deployment changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Finding {
    /// It has other replicas, so it is evicted like any pod.
    NotAlone,
    /// It would stay until its successor is available.
    Possible,
    Impossible(String),
    /// The template has been changed for it.
    Begun {
        /// The successor is available, so the controller deletes the pod.
        is_done: bool,
    },
}

pub(super) fn examine(deployment: &Value, pod_uid: &str) -> Finding {
    let (spec, status) = (&deployment["spec"], &deployment["status"]);
    let count = |field: &str| status[field].as_i64().unwrap_or(0);
    let is_observed =
        count("observedGeneration") >= deployment["metadata"]["generation"].as_i64().unwrap_or(0);
    let is_complete = is_observed && count("replicas") == 1 && count("updatedReplicas") == 1;
    let why = match () {
        () if spec["replicas"].as_i64().unwrap_or(1) != 1 => return Finding::NotAlone,
        () if spec["template"]["metadata"]["annotations"][MOVED_FROM] == pod_uid => {
            return Finding::Begun { is_done: is_complete || count("availableReplicas") > 1 };
        }
        () if spec["strategy"]["type"] == "Recreate" => "its strategy is Recreate",
        () if may_be_unavailable(&spec["strategy"]["rollingUpdate"]) => "its `maxUnavailable` allows a gap",
        () if spec["paused"] == true => "it is paused",
        () if !is_complete => "it is being rolled out",
        () => return Finding::Possible,
    };
    Finding::Impossible(why.to_owned())
}

/// For one replica. The controller rounds `maxUnavailable` down and `maxSurge` up, and allows a gap if both are zero.
fn may_be_unavailable(update: &Value) -> bool {
    let percent = |field: &str| match &update[field] {
        Value::Number(count) => count.as_i64().map(|count| count.saturating_mul(100)),
        Value::String(text) => text.trim_end_matches('%').parse().ok(),
        _ => Some(25),
    };
    percent("maxUnavailable").is_none_or(|percent| percent >= 100)
        || percent("maxSurge").is_none_or(|percent| percent <= 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn with(changes: &[(&str, Value)]) -> Finding {
        let mut deployment = json!({
            "metadata": {"generation": 2},
            "spec": {"replicas": 1, "paused": false, "template": {"metadata": {"annotations": {}}},
                "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}}},
            "status": {"observedGeneration": 2, "replicas": 1, "updatedReplicas": 1, "availableReplicas": 1},
        });
        for (pointer, value) in changes {
            *deployment.pointer_mut(pointer).expect("the field") = value.clone();
        }
        examine(&deployment, "old")
    }

    #[test]
    fn only_a_quiet_deployment_without_a_gap_surges() {
        let (unavailable, surge) =
            ("/spec/strategy/rollingUpdate/maxUnavailable", "/spec/strategy/rollingUpdate/maxSurge");
        for change in
            [(unavailable, json!(0)), (unavailable, json!("99%")), (surge, json!("1%")), (surge, json!(3))]
        {
            assert_eq!(with(std::slice::from_ref(&change)), Finding::Possible, "{change:?}");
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
            assert!(matches!(with(std::slice::from_ref(&change)), Finding::Impossible(_)), "{change:?}");
        }
        assert_eq!(with(&[("/spec/replicas", json!(2))]), Finding::NotAlone);
    }

    #[test]
    fn a_surge_is_done_once_the_successor_is_available() {
        let begun = ("/spec/template/metadata/annotations", json!({ MOVED_FROM: "old" }));
        let two = ("/status/replicas", json!(2));
        assert_eq!(
            with(&[begun.clone(), ("/metadata/generation", json!(3))]),
            Finding::Begun { is_done: false }
        );
        assert_eq!(with(&[begun.clone(), two.clone()]), Finding::Begun { is_done: false });
        assert_eq!(
            with(&[begun, two, ("/status/availableReplicas", json!(2))]),
            Finding::Begun { is_done: true }
        );
    }
}
