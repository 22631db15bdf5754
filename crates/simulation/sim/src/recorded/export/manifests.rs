//! Writes the scheduling constraints of recorded pods as Kubernetes manifests for a simulator scenario file. Names are
//! replaced with neutral aliases, so that the file can be shared. Whatever a scenario cannot express is noted in the
//! writer's `left_out`.

use super::ScenarioWriter;
use super::names::Aliases;
use crate::recorded::demand_script::RecordedApp;
use ostler_config::scenario::resources_to_json;
use ostler_model::kube::{
    AffinityTerm, Field, HostPort, LabelSelector, NodeOperator, NodeSelectorTerm, PODS, PodSpec, Toleration,
    TopologySpread,
};
use serde_json::{Value as Json, json};
use std::sync::Arc;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// A Deployment with the app's constraints, but without replicas and requests, which events set. `None` if the app has
/// no constraints.
pub(super) fn deployment(name: &str, app: &RecordedApp, writer: &mut ScenarioWriter) -> Option<Json> {
    let mut template = template(&app.spec, writer);
    if let Some(safe) = app.eviction.safe_to_evict {
        template["metadata"]["annotations"] = json!({ "ostler.dev/safe-to-evict": safe.to_string() });
    }
    if app.eviction.only_empty_dir {
        template["spec"]["volumes"] = json!([{ "name": "local", "emptyDir": { "sizeLimit": "1Gi" } }]);
    } else if app.eviction.local_storage {
        template["spec"]["volumes"] = json!([{ "name": "local", "hostPath": { "path": "/local" } }]);
    }
    if app.eviction.window.is_some() || app.eviction.not_before.is_some() || app.eviction.on_completion {
        writer.left_out.insert("the times at which pods may be evicted");
    }

    let template = without_empty(template)?;
    let metadata = json!({ "name": name, "namespace": writer.names.namespace(&app.spec.namespace) });
    Some(
        json!({ "kind": "Deployment", "metadata": metadata, "spec": { "replicas": 0, "template": with_container(template) } }),
    )
}

/// A DaemonSet with the constraints, requests and priority of `spec`.
pub(super) fn daemon_set(name: &str, spec: &PodSpec, writer: &mut ScenarioWriter) -> Json {
    let mut template = template(spec, writer);
    template["spec"]["containers"][0]["resources"] = json!({ "requests": requests(spec, &mut writer.names) });
    template["spec"]["priority"] = json!(spec.priority);

    let metadata = json!({ "name": name, "namespace": writer.names.namespace(&spec.namespace) });
    let template = with_container(without_empty(template).unwrap_or_default());
    json!({ "kind": "DaemonSet", "metadata": metadata, "spec": { "template": template } })
}

/// The resource requests of a pod, without the one pod slot that every pod takes.
pub(super) fn requests(spec: &PodSpec, names: &mut Aliases) -> Json {
    let requested = spec.requests.iter().filter(|(name, amount)| ***name != *PODS && !amount.is_zero());
    resources_to_json(&names.resources(&requested.map(|(name, amount)| (name.clone(), amount)).collect()))
}

/// Makes sure that a pod template has a named container, without which it would be invalid.
fn with_container(mut template: Json) -> Json {
    if template["spec"]["containers"].is_null() {
        template["spec"]["containers"] = json!([{}]);
    }
    template["spec"]["containers"][0]["name"] = json!("main");
    template
}

/// A pod template with the labels, host ports and scheduling constraints of `spec`. Unset fields are null or empty.
fn template(spec: &PodSpec, writer: &mut ScenarioWriter) -> Json {
    if !spec.volumes.is_empty() {
        writer.left_out.insert("persistent volumes");
    }
    if !spec.preferences.is_empty() || spec.soft_affinity.is_some() || !spec.soft_anti_affinity.is_empty() {
        writer.left_out.insert("preferred affinities");
    }

    let names = &mut writer.names;
    let nodes: Vec<Json> = spec
        .node_affinity
        .iter()
        .flat_map(|selector| &selector.0)
        .map(|term| node_term(term, names))
        .collect();
    let affinity: Vec<Json> = spec.affinity.iter().map(|term| pod_term(term, names)).collect();
    let anti_affinity: Vec<Json> = spec
        .anti_affinity
        .iter()
        .chain(&spec.one_way_anti_affinity)
        .map(|term| pod_term(term, names))
        .collect();
    let mut spreads = Vec::new();
    for constraint in &spec.spread {
        spreads.push(topology_spread(constraint, "DoNotSchedule", names));
    }
    for constraint in &spec.soft_spread {
        spreads.push(topology_spread(constraint, "ScheduleAnyway", names));
    }
    let tolerations: Vec<Json> =
        spec.tolerations.iter().map(|toleration| write_toleration(toleration, names)).collect();

    json!({
        "metadata": { "labels": names.labels(&spec.labels) },
        "spec": {
            "containers": [{ "ports": spec.ports.iter().map(port).collect::<Vec<_>>() }],
            "nodeSelector": names.labels(&spec.node_selector),
            "tolerations": tolerations,
            "topologySpreadConstraints": spreads,
            "affinity": {
                "nodeAffinity": { REQUIRED: { "nodeSelectorTerms": nodes } },
                "podAffinity": { REQUIRED: affinity },
                "podAntiAffinity": { REQUIRED: anti_affinity },
            },
        },
    })
}

/// A term of a node affinity. Requirements on the node's name are left out, and numbers are not replaced.
fn node_term(term: &NodeSelectorTerm, names: &mut Aliases) -> Json {
    let mut expressions = Vec::new();
    for requirement in &term.requirements {
        let Field::Label(key) = &requirement.field else { continue };
        let is_number = matches!(requirement.operator, NodeOperator::Gt | NodeOperator::Lt);
        let values = if is_number { json!(requirement.values) } else { values(&requirement.values, names) };
        expressions.push(json!({ "key": names.key(key), "operator": format!("{:?}", requirement.operator), "values": values }));
    }
    json!({ "matchExpressions": expressions })
}

/// A term of a pod affinity or anti-affinity.
fn pod_term(term: &AffinityTerm, names: &mut Aliases) -> Json {
    let namespaces: Vec<String> = term.namespaces.iter().map(|name| names.namespace(name)).collect();
    json!({
        "topologyKey": names.key(&term.topology),
        "labelSelector": selector(term.selector.as_ref(), names),
        "namespaces": namespaces,
        "namespaceSelector": selector(term.namespace_selector.as_ref(), names),
    })
}

fn topology_spread(spread: &TopologySpread, when_unsatisfiable: &str, names: &mut Aliases) -> Json {
    json!({
        "topologyKey": names.key(&spread.topology),
        "maxSkew": spread.max_skew,
        "minDomains": if spread.min_domains > 1 { Some(spread.min_domains) } else { None },
        "whenUnsatisfiable": when_unsatisfiable,
        "labelSelector": selector(spread.selector.as_ref(), names),
        "nodeAffinityPolicy": if spread.honor_affinity { None } else { Some("Ignore") },
        "nodeTaintsPolicy": if spread.honor_taints { Some("Honor") } else { None },
    })
}

fn selector(selector: Option<&LabelSelector>, names: &mut Aliases) -> Json {
    let Some(selector) = selector else { return Json::Null };
    let mut expressions = Vec::new();
    for requirement in &selector.requirements {
        let operator = format!("{:?}", requirement.operator);
        expressions.push(
            json!({ "key": names.key(&requirement.key), "operator": operator, "values": values(&requirement.values, names) }),
        );
    }
    json!({ "matchLabels": names.labels(&selector.labels), "matchExpressions": expressions })
}

/// A toleration. One that compares numbers becomes one that tolerates any value.
fn write_toleration(toleration: &Toleration, names: &mut Aliases) -> Json {
    let value = if toleration.compare.is_none() { toleration.value.as_ref() } else { None };
    json!({
        "key": toleration.key.as_ref().map(|key| names.key(key)),
        "operator": if value.is_some() { "Equal" } else { "Exists" },
        "value": value.map(|value| names.value(value)),
        "effect": toleration.effect.map(|effect| format!("{effect:?}")),
    })
}

fn port(port: &HostPort) -> Json {
    let protocol = format!("{:?}", port.protocol).to_uppercase();
    json!({ "containerPort": port.port, "hostPort": port.port, "protocol": protocol })
}

/// A list of label values, each replaced by its alias.
fn values(values: &[Arc<str>], names: &mut Aliases) -> Json {
    values.iter().map(|value| names.value(value)).collect()
}

/// Removes nulls, and empty lists and objects. An empty selector is kept, because it selects everything.
fn without_empty(value: Json) -> Option<Json> {
    match value {
        Json::Null => None,
        Json::Array(items) => {
            let items: Vec<Json> = items.into_iter().filter_map(without_empty).collect();
            (!items.is_empty()).then_some(Json::Array(items))
        }
        Json::Object(fields) => {
            let mut kept = serde_json::Map::new();
            for (name, field) in fields {
                let is_selector =
                    ["labelSelector", "namespaceSelector"].contains(&name.as_str()) && field.is_object();
                if let Some(field) = without_empty(field) {
                    kept.insert(name, field);
                } else if is_selector {
                    kept.insert(name, json!({}));
                }
            }
            (!kept.is_empty()).then_some(Json::Object(kept))
        }
        other => Some(other),
    }
}
