//! Whether Karpenter would launch nodes for some pods. It cannot be asked, so this reads its NodePools.
//!
//! Their state, limits, taints, labels and requirements count. The sizes of their instance types are not known here.

use super::old::Old;
use super::pods::{facts, full_name};
use super::switch::{self, Names, is_unnoticed, is_unready};
use crate::karpenter::convert::{is_of_cloud, requirement};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::Client;
use kube::api::Api;
use ostler_catalogue::{Operator, Requirement, allow, listed};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::quantity::quantity;
use ostler_model::kube::{
    Field, HOSTNAME, HandoverVerdict, NODE_POOL, NodeOperator, NodeRequirement, NodeSelector,
    NodeSelectorTerm, PodSpec, Taint, TaintEffect, ZONE, is_zone_label,
};
use ostler_scaling::kubernetes::scheduler::fit::node_affinity::{Place, term_holds};
use ostler_scaling::kubernetes::scheduler::fit::taints::first_untolerated;
use ostler_workload_kubernetes::map::{self, PodFacts};
use serde_json::Value;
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
        // A pod that cannot be read has already kept its node.
        let Ok(Some(facts)) = facts(pod) else { continue };
        let volumes = volume_places(client, &facts).await;
        let why_not =
            |pool: &Value| Some(format!("NodePool {} {}", name(pool), why_not(pool, &facts.spec, &volumes)?));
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
pub(super) async fn volume_places(client: &Client, pod: &PodFacts) -> Vec<NodeSelector> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &pod.spec.namespace);
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let mut places = Vec::new();
    for claim in pod.claims.iter().filter(|claim| claim.made_with_pod.is_none()) {
        let claim = claims.get(&claim.name).await.ok();
        let Some(name) = claim.and_then(|claim| claim.spec?.volume_name) else { continue };
        let volume = volumes.get(&name).await.ok();
        if let Some(required) = volume.and_then(|volume| volume.spec?.node_affinity?.required) {
            places.push(map::node_selector(required, &mut None));
        }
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
    if let Some(taint) = first_untolerated(&taints(pool), pod) {
        return Some(format!("has the taint {}", taint.key));
    }
    for (key, value) in pod.node_selector.iter() {
        let rule = NodeRequirement {
            field: Field::Label(key.clone()),
            operator: NodeOperator::In,
            values: vec![value.clone()],
        };
        if !can_meet(pool, &rule) {
            return Some(format!("has no nodes with the label {key}={value}"));
        }
    }
    if pod.node_affinity.as_ref().is_some_and(|selector| !can_match(pool, selector)) {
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

fn taints(pool: &Value) -> Vec<Taint> {
    let read = |taint: &Value| Taint {
        key: text(&taint["key"]).into(),
        value: taint["value"].as_str().unwrap_or_default().into(),
        effect: TaintEffect::parse(&text(&taint["effect"])).unwrap_or(TaintEffect::NoSchedule),
    };
    items(&pool["spec"]["template"]["spec"]["taints"]).map(read).collect()
}

/// A NodePool stands for many nodes, so each requirement of a term is tested by itself.
fn can_match(pool: &Value, selector: &NodeSelector) -> bool {
    selector.0.iter().any(|term| {
        !term.requirements.is_empty() && term.requirements.iter().all(|rule| can_meet(pool, rule))
    })
}

/// Whether a new node of the NodePool could meet a requirement of a pod or a volume.
fn can_meet(pool: &Value, rule: &NodeRequirement) -> bool {
    let term = NodeSelectorTerm { requirements: vec![rule.clone()] };
    let holds_with = |value: Option<&str>| term_holds(&term, &NewNode { value });
    let Field::Label(key) = &rule.field else { return holds_with(None) };
    let key = if is_zone_label(key) { ZONE } else { Requirement::current_key(key) };

    let template = &pool["spec"]["template"];
    let own: Vec<Requirement> =
        items(&template["spec"]["requirements"]).filter_map(requirement::of).collect();
    let fixed =
        if key == NODE_POOL { Some(name(pool)) } else { template["metadata"]["labels"][key].as_str() };
    if let Some(values) = fixed.map(|value| vec![value]).or_else(|| listed(&own, key)) {
        return values.into_iter().any(|value| holds_with(Some(value)));
    }

    // The NodePool does not list the values, so Karpenter may choose one for the pod.
    let may_have =
        is_of_cloud(key) || own.iter().any(|one| one.key == key && one.operator != Operator::DoesNotExist);
    match rule.operator {
        NodeOperator::In => {
            may_have && key != HOSTNAME && rule.values.iter().any(|value| allow(&own, key, value))
        }
        NodeOperator::Exists | NodeOperator::Gt | NodeOperator::Lt => may_have,
        NodeOperator::NotIn | NodeOperator::DoesNotExist | NodeOperator::Unknown => holds_with(None),
    }
}

/// A node that is not launched yet, as one requirement sees it.
struct NewNode<'a> {
    /// The value of the label that the requirement tests.
    value: Option<&'a str>,
}

impl Place for NewNode<'_> {
    fn label(&self, _: &str) -> Option<&str> {
        self.value
    }

    /// No selector names a node that does not exist yet.
    fn name(&self) -> Option<&str> {
        Some("")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn pool() -> Value {
        json!({"metadata": {"name": "general", "generation": 3}, "spec": {"limits": {"cpu": "8"}, "template": {
            "metadata": {"labels": {"team": "blue"}},
            "spec": {"requirements": [{"key": ZONE, "operator": "In", "values": ["a", "b"]}]},
        }}})
    }

    fn reason(pool: &Value, mut pod: Value, volumes: &[NodeSelector]) -> Option<String> {
        pod["containers"] = json!([]);
        let pod = map::pod(json!({"metadata": {"name": "web"}, "spec": pod}), map::Release::NEWEST);
        why_not(pool, &pod.expect("a valid pod").expect("a running pod").spec, volumes)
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
            reason(&pool(), json!({}), &[map::node_selector(volume.expect("a selector"), &mut None)])
                .is_none()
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

    #[test]
    fn tolerations_and_affinities_mean_what_they_mean_to_the_scheduler() {
        let matches = |term: Value| {
            let required =
                json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}});
            reason(&pool(), json!({"affinity": {"nodeAffinity": required}}), &[]).is_none()
        };
        let rule = |key: &str, operator: &str, value: &str| json!([{"key": key, "operator": operator, "values": [value]}]);
        assert!(matches(json!({"matchExpressions": rule(ZONE, "NotIn", "a")})));
        assert!(matches(json!({"matchExpressions": rule("tier", "NotIn", "db")})));
        assert!(matches(json!({"matchExpressions": rule("beta.kubernetes.io/arch", "In", "arm64")})));
        assert!(matches(json!({"matchFields": rule("metadata.name", "NotIn", "old")})));
        assert!(!matches(json!({"matchFields": rule("metadata.name", "In", "old")})));
        assert!(!matches(json!({"matchExpressions": rule("team", "NotIn", "blue")})));
        assert!(!matches(json!({})), "an empty term matches no node");

        let mut pool = pool();
        pool["spec"]["template"]["spec"]["taints"] =
            json!([{"key": "sla", "value": "900", "effect": "NoSchedule"}]);
        let tolerates_above = |bound: &str| {
            reason(&pool, json!({"tolerations": [{"key": "sla", "operator": "Gt", "value": bound}]}), &[])
                .is_none()
        };
        assert!(tolerates_above("800") && !tolerates_above("950"));
    }
}
