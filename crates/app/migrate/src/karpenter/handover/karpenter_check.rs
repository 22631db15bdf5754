//! Predicts whether Karpenter would launch nodes for some pods. Karpenter has no API for that, so this module compares
//! the pods with the NodePools.
//!
//! It checks each NodePool's readiness, limits, taints, labels and requirements, but not the sizes of its instance
//! types.

use super::old_node::OldNode;
use super::pods::{facts, full_name};
use super::switch::{self, NodePoolNames, is_unready, is_unreconciled};
use crate::karpenter::convert::{is_auto_mode, is_cloud_label, requirement};
use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim};
use kube::Client;
use kube::api::Api;
use ostler_catalogue::{Operator, Requirement, listed_values, requirements_allow};
use ostler_kube_client::KubeError;
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::quantity::parse_amount;
use ostler_model::kube::{
    Field, HOSTNAME, HandoverVerdict, NODE_POOL, NodeOperator, NodeRequirement, NodeSelector,
    NodeSelectorTerm, PodSpec, Taint, TaintEffect, ZONE, is_zone_label,
};
use ostler_scaling::kubernetes::scheduler::fit::node_affinity::{SelectableNode, term_matches};
use ostler_scaling::kubernetes::scheduler::fit::taints::first_untolerated;
use ostler_workload_kubernetes::map::{self, PodFacts};
use serde_json::Value;
use std::time::Duration;

/// Checks the pods of a node of Ostler that is to be drained. Returns `Placed` if some NodePool could launch a node for
/// each pod, and `Unplaced` otherwise. It first waits up to `timeout` for Karpenter to reconcile the selected
/// NodePools, and returns `LaunchesSuspended`, which ends the handover to Karpenter, if that does not happen.
pub(super) async fn check_placement(
    client: &Client,
    selected: &NodePoolNames,
    old_node: &OldNode,
    timeout: Duration,
) -> Result<HandoverVerdict, KubeError> {
    let pools = switch::wait_until_reconciled(client, selected, timeout).await?;
    if let Some(pool) = pools.with_names(selected).find(|pool| is_unreconciled(pool)) {
        return Ok(HandoverVerdict::LaunchesSuspended(format!(
            "Karpenter has not noticed the last change of NodePool {} within {} s, so nobody would launch nodes. Is it running?",
            name(pool),
            timeout.as_secs()
        )));
    }

    for pod in &old_node.pods {
        // A pod that cannot be parsed has already blocked the drain of its node.
        let Ok(Some(facts)) = facts(pod) else { continue };
        let volumes = volume_affinities(client, &facts).await;

        // The pod is unplaced only if every NodePool has a reason to reject it.
        let rejection = |pool: &Value| {
            Some(format!("NodePool {} {}", name(pool), why_no_launch(pool, &facts.spec, &volumes)?))
        };
        if let Some(reasons) = pools.0.iter().map(rejection).collect::<Option<Vec<_>>>() {
            let why =
                format!("pod {} would get no node from Karpenter: {}", full_name(pod), reasons.join("; "));
            return Ok(HandoverVerdict::Unplaced(why));
        }
    }
    Ok(HandoverVerdict::Placed)
}

/// The items of a JSON array. Any other value has none.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The required node affinities of the pod's PersistentVolumes. Volumes that cannot be read are skipped.
pub(super) async fn volume_affinities(client: &Client, pod: &PodFacts) -> Vec<NodeSelector> {
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(client.clone(), &pod.spec.namespace);
    let volumes: Api<PersistentVolume> = Api::all(client.clone());
    let mut selectors = Vec::new();
    for claim in pod.claims.iter().filter(|claim| claim.ephemeral.is_none()) {
        let claim = claims.get(&claim.name).await.ok();
        let Some(name) = claim.and_then(|claim| claim.spec?.volume_name) else { continue };
        let volume = volumes.get(&name).await.ok();
        if let Some(required) = volume.and_then(|volume| volume.spec?.node_affinity?.required) {
            selectors.push(map::node_selector(required, &mut None));
        }
    }
    selectors
}

/// Why the NodePool would launch no node for the pod, as a phrase that follows its name. `None` if it would.
fn why_no_launch(pool: &Value, pod: &PodSpec, volumes: &[NodeSelector]) -> Option<String> {
    if is_unready(pool) {
        return Some("is not ready".to_owned());
    }
    if pool["spec"]["replicas"] == 0 {
        return Some("has no replicas".to_owned());
    }
    if let Some(resource) = exhausted_resource(pool) {
        return Some(format!("is at its limit of {resource}"));
    }
    mismatch(pool, pod, volumes)
}

/// Why the taints or labels of the NodePool's nodes do not suit the pod or its volumes. `None` if they do.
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
    if !volumes.iter().all(|selector| can_match(pool, selector)) {
        return Some("has no nodes where its volume is".to_owned());
    }
    None
}

/// A resource whose limit the NodePool has reached.
fn exhausted_resource(pool: &Value) -> Option<&str> {
    // A static NodePool launches nothing for pods, but its nodes may have room whatever its limits are.
    if !pool["spec"]["replicas"].is_null() {
        return None;
    }
    let limits = pool["spec"]["limits"].as_object()?;
    ["cpu", "memory", "nodes"].into_iter().find(|resource| {
        let used = parse_amount(resource, &text(&pool["status"]["resources"][*resource])).unwrap_or_default();
        limits
            .get(*resource)
            .is_some_and(|limit| parse_amount(resource, &text(limit)).is_ok_and(|limit| used >= limit))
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

/// Whether a new node of the NodePool could match the selector. A NodePool can launch many different nodes, so each
/// requirement of a term is tested separately.
fn can_match(pool: &Value, selector: &NodeSelector) -> bool {
    selector.0.iter().any(|term| {
        !term.requirements.is_empty() && term.requirements.iter().all(|rule| can_meet(pool, rule))
    })
}

/// Whether a new node of the NodePool could meet a requirement of a pod or a volume.
fn can_meet(pool: &Value, rule: &NodeRequirement) -> bool {
    let term = NodeSelectorTerm { requirements: vec![rule.clone()] };
    let holds_with = |value: Option<&str>| term_matches(&term, &NewNode { value });
    let Field::Label(key) = &rule.field else { return holds_with(None) };
    let key = if is_zone_label(key) { ZONE } else { Requirement::current_key(key) };

    // If the NodePool fixes the label or lists its values, one of those values must meet the requirement.
    let template = &pool["spec"]["template"];
    let pool_requirements: Vec<Requirement> =
        items(&template["spec"]["requirements"]).filter_map(requirement::parse).collect();
    let fixed =
        if key == NODE_POOL { Some(name(pool)) } else { template["metadata"]["labels"][key].as_str() };
    if let Some(values) = fixed.map(|value| vec![value]).or_else(|| listed_values(&pool_requirements, key)) {
        return values.into_iter().any(|value| holds_with(Some(value)));
    }

    // The NodePool does not list the values, so Karpenter may choose one for the pod. A node can have the label only if
    // the cloud sets it or a requirement of the NodePool names it. No pod can know the hostname of a future node.
    let may_have_label = is_well_known(pool, key)
        || pool_requirements
            .iter()
            .any(|requirement| requirement.key == key && requirement.operator != Operator::DoesNotExist);
    match rule.operator {
        NodeOperator::In => {
            may_have_label
                && key != HOSTNAME
                && rule.values.iter().any(|value| requirements_allow(&pool_requirements, key, value))
        }
        NodeOperator::Exists | NodeOperator::Gt | NodeOperator::Lt => may_have_label,
        NodeOperator::NotIn | NodeOperator::DoesNotExist | NodeOperator::Unknown => holds_with(None),
    }
}

/// Whether Karpenter lets pods select this label although the NodePool does not name it. In EKS Auto Mode, the labels
/// of `eks.amazonaws.com` take the place of those of `karpenter.k8s.aws`.
fn is_well_known(pool: &Value, key: &str) -> bool {
    match key.split_once('/') {
        Some(("eks.amazonaws.com", _)) => is_auto_mode(pool),
        Some(("karpenter.k8s.aws", _)) => !is_auto_mode(pool),
        _ => is_cloud_label(key),
    }
}

/// A hypothetical node for testing a single requirement.
struct NewNode<'a> {
    /// The value of the label that the requirement tests.
    value: Option<&'a str>,
}

impl SelectableNode for NewNode<'_> {
    fn label(&self, _: &str) -> Option<&str> {
        self.value
    }

    /// The name is empty, because no selector can name a node that does not exist yet.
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
        let pod = map::parse_pod(json!({"metadata": {"name": "web"}, "spec": pod}), map::Release::NEWEST);
        why_no_launch(pool, &pod.expect("a valid pod").expect("a running pod").spec, volumes)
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
    fn auto_mode_and_karpenter_on_aws_know_only_their_own_labels() {
        let fits = |group: &str, domain: &str| {
            let mut pool = pool();
            pool["spec"]["template"]["spec"]["nodeClassRef"] = json!({"group": group});
            let selector = json!({"nodeSelector": {(format!("{domain}/instance-family")): "m6i"}});
            reason(&pool, selector, &[]).is_none()
        };
        let auto_mode = "eks.amazonaws.com";
        let karpenter = "karpenter.k8s.aws";
        assert!(fits(auto_mode, auto_mode) && fits(karpenter, karpenter));
        assert!(!fits(auto_mode, karpenter) && !fits(karpenter, auto_mode));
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
