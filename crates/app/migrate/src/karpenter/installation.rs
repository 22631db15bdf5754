//! The settings of a Karpenter installation that change what its NodePools mean: feature gates and NodeOverlays.

use super::convert::requirement;
use super::service::{self, NAME_LABEL};
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, ListParams};
use ostler_catalogue::{Requirement, listed_values, requirements_allow};
use ostler_kube_client::fields::{name, text};
use ostler_model::kube::NODE_POOL;
use serde_json::{Value, json};

const FEATURE_GATES_FLAG: &str = "--feature-gates";

/// What is known about Karpenter itself.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Installation {
    /// Whether the feature gate `NodeRepair` is on. `None` if Karpenter's feature gates are not known.
    pub(crate) node_repair: Option<bool>,
    /// The requirements of each NodeOverlay that Karpenter may apply.
    overlays: Vec<Vec<Requirement>>,
}

impl Installation {
    /// Reads Karpenter's pods or its Deployment, and the NodeOverlays. Other objects are ignored.
    pub(crate) fn from_objects(objects: &[Value]) -> Self {
        let mut overlays = Vec::new();
        if gate_state(objects, "NodeOverlay") != Some(false) {
            for overlay in objects.iter().filter(|object| object["kind"] == "NodeOverlay") {
                overlays.push(requirements(&overlay["spec"]));
            }
        }
        Self { node_repair: gate_state(objects, "NodeRepair"), overlays }
    }

    /// Whether a NodeOverlay may apply to some of the NodePool's instance types.
    pub(crate) fn has_overlay_for(&self, node_pool: &Value) -> bool {
        let template = &node_pool["spec"]["template"];
        let own = requirements(&template["spec"]);
        let can_meet = |overlay: &[Requirement], key: &str| {
            let fixed = if key == NODE_POOL {
                Some(name(node_pool))
            } else {
                template["metadata"]["labels"][key].as_str()
            };
            let values = fixed.map(|value| vec![value]).or_else(|| listed_values(&own, key));
            match values.or_else(|| listed_values(overlay, key)) {
                Some(values) => values.iter().any(|value| {
                    requirements_allow(overlay, key, value) && requirements_allow(&own, key, value)
                }),
                None => true,
            }
        };
        self.overlays
            .iter()
            .any(|overlay| overlay.iter().all(|requirement| can_meet(overlay, &requirement.key)))
    }
}

/// Lists the input of [`Installation::from_objects`]. NodeOverlays are left out if the cluster has no such kind.
pub(crate) async fn list_objects(client: &kube::Client) -> Result<Vec<Value>, kube::Error> {
    let selector = ListParams::default().labels(&format!("{NAME_LABEL}=karpenter")).match_any();
    let pods = Api::<Pod>::all(client.clone()).list(&selector).await;
    let mut objects: Vec<Value> =
        or_empty(pods.map(|pods| pods.items))?.iter().map(|pod| json!(pod)).collect();

    // A second installation, or a copy of the label, must not change the feature gates.
    let namespace = |object: &Value| object["metadata"]["namespace"].clone();
    if objects.windows(2).any(|pair| namespace(&pair[0]) != namespace(&pair[1])) {
        let service = or_empty(service::find(client).await.map(Vec::from_iter))?;
        objects.retain(|pod| service.iter().any(|service| namespace(service) == namespace(pod)));
    }

    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1alpha1", "NodeOverlay"));
    let overlays = Api::<DynamicObject>::all_with(client.clone(), &kind).list(&ListParams::default()).await;
    let is_forbidden =
        overlays.as_ref().is_err_and(|error| ostler_kube_client::status_code(error) == Some(403));
    if is_forbidden && gate_state(&objects, "NodeOverlay") == Some(true) {
        // Any NodePool could have an overlay then, so assume one without requirements.
        objects.push(json!({"kind": "NodeOverlay"}));
    }
    for overlay in or_empty(overlays.map(|overlays| overlays.items))? {
        // The items of a list may lack their type.
        objects.push(json!({"kind": "NodeOverlay", "spec": overlay.data["spec"]}));
    }
    Ok(objects)
}

/// Turns "forbidden" and "not found" into an empty list.
fn or_empty<T>(listed: Result<Vec<T>, kube::Error>) -> Result<Vec<T>, kube::Error> {
    match listed {
        Err(error) if matches!(ostler_kube_client::status_code(&error), Some(403 | 404)) => Ok(Vec::new()),
        listed => listed,
    }
}

fn requirements(spec: &Value) -> Vec<Requirement> {
    spec["requirements"].as_array().into_iter().flatten().filter_map(requirement::parse).collect()
}

/// Whether a feature gate that is off by default is on. `None` if Karpenter's feature gates are not known. During a
/// rollout, a gate counts as on if any replica has it.
fn gate_state(objects: &[Value], gate: &str) -> Option<bool> {
    let has_ended = |pod: &Value| matches!(pod["status"]["phase"].as_str(), Some("Failed" | "Succeeded"));
    let gates: Vec<String> =
        objects.iter().filter(|object| !has_ended(object)).filter_map(feature_gates).collect();
    (!gates.is_empty()).then(|| gates.iter().any(|gates| is_gate_on(gates, gate)))
}

/// The feature gates of one of Karpenter's pods or of its Deployment, such as `NodeRepair=true,NodeOverlay=false`.
/// `None` for any other object, and if they come from a ConfigMap or a Secret.
fn feature_gates(object: &Value) -> Option<String> {
    let spec = match object["kind"].as_str()? {
        "Pod" => &object["spec"],
        "Deployment" => &object["spec"]["template"]["spec"],
        _ => return None,
    };
    if object["metadata"]["labels"][NAME_LABEL] != "karpenter" {
        return None;
    }

    // Karpenter's chart calls the container `controller`, and may add sidecars.
    let containers = spec["containers"].as_array()?;
    let container =
        containers.iter().find(|container| container["name"] == "controller").or(containers.first())?;
    let items = |field: &str| container[field].as_array().into_iter().flatten();

    // The flag takes precedence over the variable. Its value follows after `=`, or as the next argument.
    let arguments: Vec<String> = items("command").chain(items("args")).map(text).collect();
    let mut words = arguments.iter().flat_map(|argument| match argument.split_once('=') {
        Some((FEATURE_GATES_FLAG, gates)) => vec![FEATURE_GATES_FLAG, gates],
        _ => vec![argument.as_str()],
    });
    if words.any(|word| word == FEATURE_GATES_FLAG) {
        return words.next().map(str::to_owned);
    }

    match items("env").rfind(|variable| variable["name"] == "FEATURE_GATES") {
        Some(variable) if variable["valueFrom"].is_null() => {
            Some(variable["value"].as_str().unwrap_or("").into())
        }
        None if container["envFrom"].is_null() => Some(String::new()),
        _ => None,
    }
}

fn is_gate_on(gates: &str, wanted: &str) -> bool {
    let mut settings = gates.split(',').filter_map(|setting| setting.split_once('='));
    let value = settings.rfind(|(gate, _)| gate.trim() == wanted).map_or("", |(_, value)| value.trim());
    // These are the spellings of `true` in Go.
    ["1", "t", "T", "true", "TRUE", "True"].contains(&value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(container: Value) -> Value {
        json!({"kind": "Pod", "metadata": {"labels": {NAME_LABEL: "karpenter"}}, "spec": {"containers": [container]}})
    }

    fn with_gates(gates: &str) -> Value {
        pod(json!({"env": [{"name": "FEATURE_GATES", "value": gates}]}))
    }

    #[test]
    fn node_repair_is_read_from_the_variable_or_the_flag() {
        let overridden =
            json!({"args": ["--feature-gates=NodeRepair=true"], "env": [{"name": "FEATURE_GATES"}]});
        for (object, expected) in [
            (with_gates("ReservedCapacity=true, NodeRepair=true"), Some(true)),
            (with_gates("NodeRepair=false,SpotToSpotConsolidation=true"), Some(false)),
            (pod(json!({})), Some(false)),
            (pod(overridden), Some(true)),
            (pod(json!({"args": ["--feature-gates", "NodeRepair=1"]})), Some(true)),
            (pod(json!({"env": [{"name": "FEATURE_GATES", "valueFrom": {}}]})), None),
            (pod(json!({"envFrom": [{}]})), None),
            (json!({"kind": "Pod", "spec": {"containers": [{}]}}), None),
        ] {
            assert_eq!(
                Installation::from_objects(std::slice::from_ref(&object)).node_repair,
                expected,
                "{object}"
            );
        }
    }

    #[test]
    fn an_overlay_concerns_only_the_node_pools_that_it_can_match() {
        let requirement = |key: &str, operator: &str, value: &str| json!({"key": key, "operator": operator, "values": [value]});
        let node_pool = json!({"metadata": {"name": "gpu"}, "spec": {"template": {
            "metadata": {"labels": {"team": "ml"}},
            "spec": {"requirements": [requirement("family", "In", "g5"), requirement("size", "NotIn", "metal")]},
        }}});
        let concerns = |key, operator, value, gates| {
            let overlay =
                json!({"kind": "NodeOverlay", "spec": {"requirements": [requirement(key, operator, value)]}});
            Installation::from_objects(&[overlay, with_gates(gates)]).has_overlay_for(&node_pool)
        };

        for (key, operator, value, expected) in [
            (NODE_POOL, "In", "gpu", true),
            (NODE_POOL, "In", "general", false),
            ("team", "NotIn", "ml", false),
            ("family", "In", "m7i", false),
            ("size", "In", "metal", false),
            ("size", "In", "xlarge", true),
            ("cpu", "Gt", "8", true),
        ] {
            assert_eq!(
                concerns(key, operator, value, "NodeOverlay=true"),
                expected,
                "{key} {operator} {value}"
            );
            assert!(!concerns(key, operator, value, "NodeOverlay=false"));
        }
    }
}
