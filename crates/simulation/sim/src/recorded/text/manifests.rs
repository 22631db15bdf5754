//! Where recorded pods may run, as Kubernetes objects under other names.

use super::Draft;
use super::names::Names;
use crate::recorded::script::RecordedApp;
use ostler_config::scenario::write_resources;
use ostler_model::kube::{
    AffinityTerm, Field, HostPort, LabelSelector, NodeOperator, NodeSelectorTerm, PODS, PodSpec, Spread,
    Toleration,
};
use serde_json::{Value as Json, json};
use std::sync::Arc;

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

/// A Deployment without replicas and requests. `None` if it would say nothing else either.
pub(super) fn deployment(name: &str, app: &RecordedApp, draft: &mut Draft) -> Option<Json> {
    let mut template = template(&app.spec, draft);
    if let Some(safe) = app.eviction.safe {
        template["metadata"]["annotations"] = json!({ "ostler.dev/safe-to-evict": safe.to_string() });
    }
    if app.eviction.only_empty_dir {
        template["spec"]["volumes"] = json!([{ "name": "local", "emptyDir": { "sizeLimit": "1Gi" } }]);
    } else if app.eviction.local_storage {
        template["spec"]["volumes"] = json!([{ "name": "local", "hostPath": { "path": "/local" } }]);
    }
    if app.eviction.window.is_some() || app.eviction.not_before.is_some() || app.eviction.on_completion {
        draft.left_out.insert("the times at which pods may be evicted");
    }

    let template = without_empty(template)?;
    let metadata = json!({ "name": name, "namespace": draft.names.namespace(&app.spec.namespace) });
    Some(
        json!({ "kind": "Deployment", "metadata": metadata, "spec": { "replicas": 0, "template": with_spec(template) } }),
    )
}

pub(super) fn daemon_set(name: &str, spec: &PodSpec, draft: &mut Draft) -> Json {
    let mut template = template(spec, draft);
    template["spec"]["containers"][0]["resources"] = json!({ "requests": requests(spec, &mut draft.names) });
    template["spec"]["priority"] = json!(spec.priority);

    let metadata = json!({ "name": name, "namespace": draft.names.namespace(&spec.namespace) });
    let template = with_spec(without_empty(template).unwrap_or_default());
    json!({ "kind": "DaemonSet", "metadata": metadata, "spec": { "template": template } })
}

pub(super) fn requests(spec: &PodSpec, names: &mut Names) -> Json {
    let asked = spec.requests.iter().filter(|(name, amount)| ***name != *PODS && !amount.is_zero());
    write_resources(&names.resources(&asked.map(|(name, amount)| (name.clone(), amount)).collect()))
}

/// A pod must have a container.
fn with_spec(mut template: Json) -> Json {
    if template["spec"]["containers"].is_null() {
        template["spec"]["containers"] = json!([{}]);
    }
    template["spec"]["containers"][0]["name"] = json!("main");
    template
}

fn template(spec: &PodSpec, draft: &mut Draft) -> Json {
    if !spec.volumes.is_empty() {
        draft.left_out.insert("persistent volumes");
    }
    if !spec.preferences.is_empty() || spec.soft_affinity.is_some() || !spec.soft_anti_affinity.is_empty() {
        draft.left_out.insert("preferred affinities");
    }

    let names = &mut draft.names;
    let nodes: Vec<Json> = spec
        .node_affinity
        .iter()
        .flat_map(|selector| &selector.0)
        .map(|term| node_term(term, names))
        .collect();
    let near: Vec<Json> = spec.affinity.iter().map(|term| pod_term(term, names)).collect();
    let apart: Vec<Json> =
        spec.anti_affinity.iter().chain(&spec.avoids).map(|term| pod_term(term, names)).collect();
    let strict = spec.spread.iter().map(|one| (one, "DoNotSchedule"));
    let soft = spec.soft_spread.iter().map(|one| (one, "ScheduleAnyway"));
    let spreads: Vec<Json> =
        strict.chain(soft).map(|(one, otherwise)| spread(one, otherwise, names)).collect();
    let tolerations: Vec<Json> = spec.tolerations.iter().map(|one| toleration(one, names)).collect();

    json!({
        "metadata": { "labels": names.labels(&spec.labels) },
        "spec": {
            "containers": [{ "ports": spec.ports.iter().map(port).collect::<Vec<_>>() }],
            "nodeSelector": names.labels(&spec.node_selector),
            "tolerations": tolerations,
            "topologySpreadConstraints": spreads,
            "affinity": {
                "nodeAffinity": { REQUIRED: { "nodeSelectorTerms": nodes } },
                "podAffinity": { REQUIRED: near },
                "podAntiAffinity": { REQUIRED: apart },
            },
        },
    })
}

fn node_term(term: &NodeSelectorTerm, names: &mut Names) -> Json {
    let mut expressions = Vec::new();
    for requirement in &term.requirements {
        let Field::Label(key) = &requirement.field else { continue };
        let is_number = matches!(requirement.operator, NodeOperator::Gt | NodeOperator::Lt);
        let values = if is_number { json!(requirement.values) } else { values(&requirement.values, names) };
        expressions.push(json!({ "key": names.key(key), "operator": format!("{:?}", requirement.operator), "values": values }));
    }
    json!({ "matchExpressions": expressions })
}

fn pod_term(term: &AffinityTerm, names: &mut Names) -> Json {
    let namespaces: Vec<String> = term.namespaces.iter().map(|name| names.namespace(name)).collect();
    json!({
        "topologyKey": names.key(&term.topology),
        "labelSelector": selector(term.selector.as_ref(), names),
        "namespaces": namespaces,
        "namespaceSelector": selector(term.namespace_selector.as_ref(), names),
    })
}

fn spread(spread: &Spread, otherwise: &str, names: &mut Names) -> Json {
    json!({
        "topologyKey": names.key(&spread.topology),
        "maxSkew": spread.max_skew,
        "minDomains": (spread.min_domains > 1).then_some(spread.min_domains),
        "whenUnsatisfiable": otherwise,
        "labelSelector": selector(spread.selector.as_ref(), names),
        "nodeAffinityPolicy": (!spread.honor_affinity).then_some("Ignore"),
        "nodeTaintsPolicy": spread.honor_taints.then_some("Honor"),
    })
}

fn selector(selector: Option<&LabelSelector>, names: &mut Names) -> Json {
    let Some(selector) = selector else { return Json::Null };
    let mut expressions = Vec::new();
    for one in &selector.requirements {
        let operator = format!("{:?}", one.operator);
        expressions.push(
            json!({ "key": names.key(&one.key), "operator": operator, "values": values(&one.values, names) }),
        );
    }
    json!({ "matchLabels": names.labels(&selector.labels), "matchExpressions": expressions })
}

fn toleration(toleration: &Toleration, names: &mut Names) -> Json {
    let value = toleration.value.as_ref().filter(|_| toleration.compare.is_none());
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

fn values(values: &[Arc<str>], names: &mut Names) -> Json {
    values.iter().map(|value| names.value(value)).collect()
}

/// Leaves out nulls, and lists and objects that have nothing in them. An empty selector selects everything, so it stays.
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
                if let Some(field) = without_empty(field).or_else(|| is_selector.then(|| json!({}))) {
                    kept.insert(name, field);
                }
            }
            (!kept.is_empty()).then_some(Json::Object(kept))
        }
        other => Some(other),
    }
}
