//! Reasons to leave a node alone that do not depend on the new autoscaler.

use super::Handover;
use super::old::Old;
use super::pods::{self, Replicas, controller, controller_name, full_name, is_ostler};
use k8s_openapi::api::core::v1::Pod;
use kube::api::DynamicObject;
use kube::{Client, ResourceExt};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::name;
use ostler_model::kube::CONVERTED_FROM;
use ostler_model::kube::NODE_POOL;
use ostler_provider_nodeclaims::claim::DO_NOT_DISRUPT;
use ostler_provider_nodeclaims::node_pool;
use serde_json::Value;

/// The prefixes of the annotations `do-not-disrupt` and `safe-to-evict`.
const PREFIXES: [&str; 3] = ["ostler.dev", "karpenter.sh", "cluster-autoscaler.kubernetes.io"];
pub(super) const OUR_HOLD: &str = "ostler.dev/do-not-disrupt";

pub(super) async fn of_node(
    client: &Client,
    options: &Handover,
    old: &Old,
    claim: &DynamicObject,
    pools: &[Value],
) -> Result<Option<String>, KubeError> {
    let why = annotated(options, old)
        .or_else(|| of_pods(options, &old.pods))
        .or_else(|| of_pool(options, claim, pools).filter(|_| !old.pods.is_empty()));
    if why.is_some() { Ok(why) } else { of_controllers(client, &old.pods).await }
}

fn annotated(options: &Handover, old: &Old) -> Option<String> {
    // Ostler's nodes all have Karpenter's annotation, which only keeps Karpenter away.
    let mut holds = [OUR_HOLD, "cluster-autoscaler.kubernetes.io/scale-down-disabled"]
        .into_iter()
        .chain((!options.is_back).then_some(DO_NOT_DISRUPT));
    let annotations = old.node.as_ref()?.annotations();
    let key = holds.find(|key| annotations.get(*key).is_some_and(|value| value == "true"))?;
    Some(format!("its node has the annotation {key}"))
}

fn of_pool(options: &Handover, claim: &DynamicObject, pools: &[Value]) -> Option<String> {
    let own = claim.labels().get(if options.is_back { CONVERTED_FROM } else { NODE_POOL })?;
    let pool = pools.iter().find(|pool| name(pool) == own)?;
    let is_protected = node_pool::keeps_nodes(pool)
        || node_pool::forbids(pool, "Underutilized")
        || pool["spec"]["disruption"]["consolidationPolicy"] == "WhenEmpty";
    (is_protected && !options.all).then(|| {
        format!(
            "NodePool {own} does not let pods be moved; --all moves them, within their disruption budgets"
        )
    })
}

/// The first pod that an eviction would lose, or that must not be evicted.
pub(super) fn of_pods(options: &Handover, pods: &[Pod]) -> Option<String> {
    pods.iter().find_map(|pod| Some(format!("pod {} {}", full_name(pod), must_stay(pod, options.is_back)?)))
}

fn must_stay(pod: &Pod, is_back: bool) -> Option<&'static str> {
    // Ostler's annotation on its own pods keeps it from evicting itself. Here, another replica does its work meanwhile.
    let applies = |key: &String| is_back || key != OUR_HOLD || !is_ostler(pod);
    let has = |name: &str, is_it: fn(&str) -> bool| {
        let keys = PREFIXES.iter().map(|prefix| format!("{prefix}/{name}")).filter(applies);
        keys.filter_map(|key| pod.annotations().get(&key)).any(|value| is_it(value))
    };
    let spec = pod.spec.as_ref()?;
    match controller(pod) {
        _ if has("do-not-disrupt", |value| value != "false")
            || has("safe-to-evict", |value| value != "true")
            || has("disruption-window", |_| true) =>
        {
            Some("has an annotation that restricts evictions")
        }
        None => Some("has no controller that would create it again"),
        Some(owner) if owner.kind == "Job" => Some("belongs to a Job that has not finished"),
        _ if spec.restart_policy.as_deref().is_some_and(|policy| policy != "Always") => {
            Some("runs only once, because its restartPolicy is not Always")
        }
        _ if spec.scheduling_group.is_some() && !has("safe-to-evict", |value| value == "true") => {
            Some("belongs to a PodGroup, whose other pods would probably restart with it")
        }
        _ if !is_back && pod.annotations().contains_key("ostler.dev/no-scale-up") => {
            Some("would get no node, because it has the annotation ostler.dev/no-scale-up")
        }
        _ => None,
    }
}

/// The first pod that would not be back, to judge by the other pods of its controller.
async fn of_controllers(client: &Client, pods: &[Pod]) -> Result<Option<String>, KubeError> {
    for pod in pods::examples(pods) {
        if let Some(Replicas { wanted, created }) = pods::replicas(client, pod).await
            && created < wanted
        {
            let (owner, pod) = (controller_name(pod), full_name(pod));
            return Ok(Some(format!(
                "{owner} has only {created} of its {wanted} pods, so it may not create pod {pod} again"
            )));
        }
        if is_ostler(pod)
            && !pods::has_stand_in(pod, &pods::siblings(client, std::slice::from_ref(pod)).await?)
        {
            return Ok(Some(format!(
                "pod {} is the only Ostler that is ready, so nobody would launch a node for it. Run two replicas, or move it yourself",
                full_name(pod)
            )));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pod(mut metadata: Value, mut spec: Value) -> Pod {
        let owner = json!({"apiVersion": "example.com/v1", "kind": "Workflow", "name": "w", "uid": "w", "controller": true});
        (metadata["ownerReferences"], spec["containers"]) = (json!([owner]), json!([]));
        serde_json::from_value(json!({"metadata": metadata, "spec": spec})).expect("a pod")
    }

    #[test]
    fn pods_that_would_not_come_back_as_they_were_stay() {
        let stays = |spec| must_stay(&pod(json!({}), spec), false).is_some();
        assert!(stays(json!({"restartPolicy": "Never"})) && stays(json!({"restartPolicy": "OnFailure"})));
        assert!(stays(json!({"schedulingGroup": {"podGroupName": "g"}})));
        assert!(!stays(json!({"restartPolicy": "Always"})));
    }

    #[test]
    fn only_ostlers_own_pods_move_despite_its_annotation() {
        let named = |name: &str| {
            pod(
                json!({"labels": {"app.kubernetes.io/name": name}, "annotations": {(OUR_HOLD): "true"}}),
                json!({}),
            )
        };
        assert_eq!(must_stay(&named("ostler"), false), None);
        assert!(must_stay(&named("ostler"), true).is_some() && must_stay(&named("db"), false).is_some());
    }
}
