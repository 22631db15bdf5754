//! Whether Karpenter would launch nodes for some pods. It cannot be asked, so this reads its NodePools.
//!
//! Their state, limits, taints, labels and requirements count. The sizes of their instance types are not known here.

use super::old::Old;
use super::pods::full_name;
use super::switch::{self, Names, is_unnoticed, is_unready};
use crate::karpenter::convert::{is_of_cloud, requirement};
use k8s_openapi::api::core::v1::{
    NodeSelector, NodeSelectorTerm, PersistentVolume, PersistentVolumeClaim, Pod, PodSpec, Toleration,
};
use kube::api::Api;
use kube::{Client, ResourceExt};
use ostler_catalogue::{Operator, Requirement, allow, listed};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::quantity::quantity;
use ostler_model::kube::{HOSTNAME, HandoverVerdict, NODE_POOL, ZONE, is_zone_label};
use serde_json::{Value, json};
use std::time::Duration;

pub(super) async fn judge(
    client: &Client,
    chosen: &Names,
    old: &Old,
    patience: Duration,
) -> Result<HandoverVerdict, KubeError> {
    let pools = switch::once_noticed(client, chosen, patience).await?;
    if let Some(pool) = pools.among(chosen).find(|pool| is_unnoticed(pool)) {
        return Ok(HandoverVerdict::Held(format!(
            "Karpenter has not noticed the last change of NodePool {} within {} s, so nobody would launch nodes. Is it running?",
            name(pool),
            patience.as_secs()
        )));
    }

    for pod in &old.pods {
        let Some(spec) = &pod.spec else { continue };
        let volumes = volume_places(client, pod, spec).await;
        let why_not =
            |pool: &Value| Some(format!("NodePool {} {}", name(pool), why_not(pool, spec, &volumes)?));
        if let Some(reasons) = pools.0.iter().map(why_not).collect::<Option<Vec<_>>>() {
            let why =
                format!("pod {} would get no node from Karpenter: {}", full_name(pod), reasons.join("; "));
            return Ok(HandoverVerdict::Unplaced(why));
        }
    }
    Ok(HandoverVerdict::Placed)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Where the pod's volumes can be attached, as far as they can be read.
pub(super) async fn volume_places(client: &Client, pod: &Pod, spec: &PodSpec) -> Vec<NodeSelector> {
    let claims: Api<PersistentVolumeClaim> =
        Api::namespaced(client.clone(), &pod.namespace().unwrap_or_default());
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let mut places = Vec::new();
    for source in spec.volumes.iter().flatten().filter_map(|volume| volume.persistent_volume_claim.as_ref()) {
        let claim = claims.get(&source.claim_name).await.ok();
        let Some(name) = claim.and_then(|claim| claim.spec?.volume_name) else { continue };
        places.extend(volumes.get(&name).await.ok().and_then(|volume| volume.spec?.node_affinity?.required));
    }
    places
}

/// Why the NodePool has no node for such a pod.
fn why_not(pool: &Value, pod: &PodSpec, volumes: &[NodeSelector]) -> Option<String> {
    if is_unready(pool) {
        return Some("is not ready".to_owned());
    }
    if pool["spec"]["replicas"] == 0 {
        return Some("has no replicas".to_owned());
    }
    if let Some(resource) = used_up(pool) {
        return Some(format!("is at its limit of {resource}"));
    }
    mismatch(pool, pod, volumes)
}

/// Why the nodes of the NodePool do not suit such a pod.
pub(super) fn mismatch(pool: &Value, pod: &PodSpec, volumes: &[NodeSelector]) -> Option<String> {
    let repels = |taint: &&Value| {
        taint["effect"] != "PreferNoSchedule"
            && !pod.tolerations.iter().flatten().any(|one| tolerates(one, taint))
    };
    if let Some(taint) = items(&pool["spec"]["template"]["spec"]["taints"]).find(repels) {
        return Some(format!("has the taint {}", text(&taint["key"])));
    }
    let lacks = |(key, value): &(&String, &String)| {
        !can_meet(pool, &json!({"key": key, "operator": "In", "values": [value]}))
    };
    if let Some((key, value)) = pod.node_selector.iter().flatten().find(lacks) {
        return Some(format!("has no nodes with the label {key}={value}"));
    }
    let affinity = pod.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let affinity =
        affinity.and_then(|nodes| nodes.required_during_scheduling_ignored_during_execution.as_ref());
    if affinity.is_some_and(|selector| !can_match(pool, selector)) {
        return Some("does not match its node affinity".to_owned());
    }
    (!volumes.iter().all(|selector| can_match(pool, selector)))
        .then(|| "has no nodes where its volume is".to_owned())
}

/// A resource of which the NodePool may launch no more. A static one launches nothing for pods, but its nodes may have room.
fn used_up(pool: &Value) -> Option<&str> {
    let limits = pool["spec"]["limits"].as_object().filter(|_| pool["spec"]["replicas"].is_null())?;
    ["cpu", "memory", "nodes"].into_iter().find(|resource| {
        let used = quantity(resource, &text(&pool["status"]["resources"][*resource])).unwrap_or_default();
        limits
            .get(*resource)
            .is_some_and(|limit| quantity(resource, &text(limit)).is_ok_and(|limit| used >= limit))
    })
}

fn tolerates(toleration: &Toleration, taint: &Value) -> bool {
    let covers = |own: &Option<String>, field: &str| {
        own.as_deref().is_none_or(|own| own.is_empty() || taint[field] == own)
    };
    let needs_value = matches!(toleration.operator.as_deref(), None | Some("" | "Equal"));
    let has_value =
        toleration.value.as_deref().unwrap_or_default() == taint["value"].as_str().unwrap_or_default();
    covers(&toleration.key, "key") && covers(&toleration.effect, "effect") && (has_value || !needs_value)
}

fn can_match(pool: &Value, selector: &NodeSelector) -> bool {
    selector.node_selector_terms.iter().any(|term: &NodeSelectorTerm| {
        let names_a_node = term.match_fields.iter().flatten().any(|rule| rule.operator == "In");
        !names_a_node && term.match_expressions.iter().flatten().all(|rule| can_meet(pool, &json!(rule)))
    })
}

/// Whether a new node of the NodePool could meet a requirement of a pod or a volume.
fn can_meet(pool: &Value, rule: &Value) -> bool {
    let Some(mut rule) = requirement::of(rule) else { return false };
    if is_zone_label(&rule.key) {
        ZONE.clone_into(&mut rule.key);
    }
    let (template, key) = (&pool["spec"]["template"], rule.key.as_str());
    let own: Vec<Requirement> =
        items(&template["spec"]["requirements"]).filter_map(requirement::of).collect();
    let fixed =
        if key == NODE_POOL { Some(name(pool)) } else { template["metadata"]["labels"][key].as_str() };
    if let Some(values) = fixed.map(|value| vec![value]).or_else(|| listed(&own, key)) {
        return values.iter().any(|value| allow(std::slice::from_ref(&rule), key, value));
    }
    let may_have =
        is_of_cloud(key) || own.iter().any(|one| one.key == key && one.operator != Operator::DoesNotExist);
    match rule.operator {
        Operator::NotIn | Operator::DoesNotExist => true,
        Operator::In => {
            may_have && key != HOSTNAME && rule.values.iter().any(|value| allow(&own, key, value))
        }
        _ => may_have,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool() -> Value {
        json!({"metadata": {"name": "general", "generation": 3}, "spec": {"limits": {"cpu": "8"}, "template": {
            "metadata": {"labels": {"team": "blue"}},
            "spec": {"requirements": [{"key": ZONE, "operator": "In", "values": ["a", "b"]}]},
        }}})
    }

    fn reason(pool: &Value, mut pod: Value, volumes: &[NodeSelector]) -> Option<String> {
        pod["containers"] = json!([]);
        why_not(pool, &serde_json::from_value(pod).expect("a pod"), volumes)
    }

    #[test]
    fn a_node_pool_must_be_able_to_give_a_node_the_labels_of_the_pod_and_its_volumes() {
        let fits =
            |key: &str, value: &str| reason(&pool(), json!({"nodeSelector": {(key): value}}), &[]).is_none();
        assert!(
            fits("team", "blue")
                && fits(ZONE, "b")
                && fits(NODE_POOL, "general")
                && fits("kubernetes.io/arch", "arm64")
        );
        assert!(
            !fits("team", "red")
                && !fits(ZONE, "c")
                && !fits("ostler.dev/nodepool", "general")
                && !fits(HOSTNAME, "n")
        );

        let reaches = |zone: &str| {
            let rule = json!({"key": "topology.ebs.csi.aws.com/zone", "operator": "In", "values": [zone]});
            let volume = serde_json::from_value(json!({"nodeSelectorTerms": [{"matchExpressions": [rule]}]}));
            reason(&pool(), json!({}), &[volume.expect("a selector")]).is_none()
        };
        assert!(reaches("a") && !reaches("c"));
    }

    #[test]
    fn taints_and_limits_keep_pods_away() {
        let mut pool = pool();
        pool["spec"]["template"]["spec"]["taints"] = json!([{"key": "gpu", "effect": "NoSchedule"}]);
        let tolerant = json!({"tolerations": [{"key": "gpu", "operator": "Exists"}]});
        assert_eq!(reason(&pool, json!({}), &[]).as_deref(), Some("has the taint gpu"));
        assert_eq!(reason(&pool, tolerant.clone(), &[]), None);
        pool["status"]["resources"] = json!({"cpu": "8"});
        assert_eq!(reason(&pool, tolerant, &[]).as_deref(), Some("is at its limit of cpu"));
    }
}
