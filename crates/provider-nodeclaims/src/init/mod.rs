//! An `ostler.yaml` from the NodePools of a cluster. Pure, apart from [`node_pools`].

mod budget;
mod types;

pub use types::{InstanceType, read as instance_types};

use crate::claim::is_set_by_karpenter;
use budget::budgets;
use kube::api::{Api, ApiResource, DynamicObject, ListParams};
use kube::core::GroupVersionKind;
use ostler_kube_client::{Connection, KubeError};
use ostler_model::kube::{ARCH, OS};
use ostler_provider::yaml;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use types::{Offering, offerings};

/// Keeps the limits of a NodePool while its real ones are 0.
const LIMITS: &str = "ostler.dev/limits";
/// Without a limit, a pool gets this maximum.
const NODES_MAX: u64 = 100;
/// Each combination of values of the user's own labels multiplies the offerings, so there are at most this many.
const VARIANTS_MAX: usize = 8;
/// Labels that a cloud sets, outside the domains of Kubernetes and Karpenter.
const CLOUD_LABELS: [&str; 3] = ["eks.amazonaws.com/", "kubernetes.azure.com/", "topology.k8s.aws/"];
/// What offerings decide. Everything else stays a requirement.
const OFFERED: [&str; 3] =
    ["node.kubernetes.io/instance-type", "karpenter.sh/capacity-type", "topology.kubernetes.io/zone"];

/// All NodePools, as the API server has them.
///
/// # Errors
/// There is no connection, no Karpenter, or no permission.
pub async fn node_pools(connection: &Connection) -> Result<Vec<Value>, KubeError> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk("karpenter.sh", "v1", "NodePool"));
    let pools: Api<DynamicObject> = Api::all_with(connection.client()?, &kind);
    let found = pools.list(&ListParams::default()).await;
    let found = found
        .map_err(|error| KubeError::new("list the NodePools", &error, "to list nodepools.karpenter.sh"))?;
    Ok(found.items.iter().map(|pool| json!(pool)).collect())
}

/// The configuration, with comments that say how to hand over.
pub fn configuration(node_pools: &[Value], types: &[InstanceType]) -> String {
    let mut pools = Map::new();
    for node_pool in node_pools {
        pools.insert(name(node_pool).to_owned(), pool(node_pool, types));
    }
    let mut scale_down = scale_down(node_pools);
    let (budgets, notes) = budgets(node_pools);
    if !budgets.is_empty() {
        scale_down["budgets"] = budgets.into();
    }
    let has_weight = node_pools.iter().any(|pool| !pool["spec"]["weight"].is_null());
    let workload = json!({
        "kind": "kubernetes",
        "expander": if has_weight { "priority" } else { "cost" },
        "scale_down": scale_down,
        "pools": pools,
    });
    let mut text = hand_over(node_pools);
    if types.is_empty() {
        text.push_str("#\n# Add `resources`, and for several kinds of machines `offerings`, to each pool, or repeat the command with --instance-types.\n");
    }
    text.extend(notes.iter().map(|note| format!("# {note}\n")));
    text.push_str("workloads:\n  cluster:\n");
    yaml::write(&mut text, &workload, 4);
    text.push_str("providers:\n  karpenter: {type: nodeclaims}\n");
    text
}

fn name(node_pool: &Value) -> &str {
    node_pool["metadata"]["name"].as_str().unwrap_or_default()
}

/// How Ostler takes over from the NodePools, and gives them back.
fn hand_over(node_pools: &[Value]) -> String {
    let mut text = String::from(
        "# Nodes from Karpenter, see docs/karpenter.md. Check this file with `ostler check --live`, and try it with `ostler run --shadow`.\n\
         #\n# Before you start Ostler without --shadow, stop the NodePools. Karpenter keeps running.\n",
    );
    let patch = |pool: &Value, patch: &Value| {
        format!("#   kubectl patch nodepool {} --type=merge -p '{patch}'\n", name(pool))
    };
    let stopped = |pool: &Value| pool["metadata"]["annotations"][LIMITS].is_string();
    for pool in node_pools.iter().filter(|pool| !stopped(pool)) {
        let limits = pool["spec"]["limits"].as_object().cloned().unwrap_or_default();
        let stop = json!({
            "metadata": {"annotations": {(LIMITS): Value::from(limits).to_string()}},
            "spec": {"limits": {"cpu": "0"}, "disruption": {"budgets": [{"nodes": "0"}]}},
        });
        text.push_str(&patch(pool, &stop));
    }
    text.push_str("#\n# To go back, stop Ostler, run `ostler down`, and then:\n");
    for pool in node_pools {
        let cpu = limits(pool).get("cpu").cloned().unwrap_or_default();
        let budgets = match &pool["spec"]["disruption"]["budgets"] {
            Value::Array(budgets) if !stopped(pool) => json!(budgets),
            _ => json!([{"nodes": "10%"}]),
        };
        let back = json!({
            "metadata": {"annotations": {(LIMITS): null}},
            "spec": {"limits": {"cpu": cpu}, "disruption": {"budgets": budgets}},
        });
        text.push_str(&patch(pool, &back));
    }
    text
}

/// The limits that a NodePool has, or had before it was stopped.
fn limits(node_pool: &Value) -> BTreeMap<String, Value> {
    let kept = node_pool["metadata"]["annotations"][LIMITS].as_str();
    let kept = kept.and_then(|text| serde_json::from_str(text).ok());
    kept.or_else(|| serde_json::from_value(node_pool["spec"]["limits"].clone()).ok()).unwrap_or_default()
}

fn pool(node_pool: &Value, types: &[InstanceType]) -> Value {
    let (spec, template) = (&node_pool["spec"], &node_pool["spec"]["template"]);
    let requirements = template["spec"]["requirements"].as_array().cloned().unwrap_or_default();
    let found = offerings(types, &requirements);
    let mut labels = template["metadata"]["labels"].as_object().cloned().unwrap_or_default();
    let mut variants = vec![Map::new()];
    for (key, values) in requirements.iter().filter_map(label_values) {
        match values {
            [value] => drop(labels.insert(key.to_owned(), value.clone())),
            _ if [OS, ARCH].contains(&key) || variants.len() * values.len() > VARIANTS_MAX => {}
            _ => variants = with_each(&variants, key, values),
        }
    }
    let is_offered =
        |one: &Value| one["key"].as_str().is_some_and(|key| !found.is_empty() && OFFERED.contains(&key));
    let rest: Vec<Value> = requirements.into_iter().filter(|one| !is_offered(one)).collect();

    let mut machine = json!({ "node_class": template["spec"]["nodeClassRef"] });
    if !rest.is_empty() {
        machine["requirements"] = rest.into();
    }
    if let Some(period) = template["spec"]["terminationGracePeriod"].as_str() {
        machine["termination_grace_period"] = period.into();
    }
    let (min, max) = match spec["replicas"].as_u64() {
        Some(replicas) => (replicas, replicas),
        None => (0, nodes_max(&limits(node_pool), &found)),
    };
    let mut pool = json!({ "provider": "karpenter", "max": max, "template": machine });
    if min > 0 {
        pool["min"] = min.into();
    }
    if let Some(weight) = spec["weight"].as_u64() {
        pool["priority"] = weight.into();
    }
    if !labels.is_empty() {
        pool["labels"] = labels.into();
    }
    for (key, ours) in [("taints", "taints"), ("startupTaints", "startup_taints")] {
        let taints: Vec<Value> = template["spec"][key].as_array().into_iter().flatten().map(taint).collect();
        if !taints.is_empty() {
            pool[ours] = taints.into();
        }
    }
    if !found.is_empty() {
        let all = found.iter().flat_map(|one| variants.iter().map(move |labels| variant(one, labels)));
        pool["offerings"] = all.collect::<Map<_, _>>().into();
    }
    pool
}

/// The values that a requirement allows for a label that pods select: the system, the architecture, or one of the user's own.
fn label_values(requirement: &Value) -> Option<(&str, &[Value])> {
    let key = requirement["key"].as_str().filter(|_| requirement["operator"] == "In")?;
    let is_of_cloud = is_set_by_karpenter(key) || CLOUD_LABELS.iter().any(|prefix| key.starts_with(prefix));
    let values = requirement["values"].as_array().filter(|values| !values.is_empty())?;
    ([OS, ARCH].contains(&key) || !is_of_cloud).then_some((key, values))
}

fn with_each(variants: &[Map<String, Value>], key: &str, values: &[Value]) -> Vec<Map<String, Value>> {
    let with = |labels: &Map<String, Value>, value: &Value| {
        labels.clone().into_iter().chain([(key.to_owned(), value.clone())]).collect()
    };
    variants.iter().flat_map(|labels| values.iter().map(move |value| with(labels, value))).collect()
}

/// The name and settings of an offering with further labels.
fn variant(offering: &Offering, labels: &Map<String, Value>) -> (String, Value) {
    let (mut name, mut settings) = (offering.name(), offering.settings());
    for (key, value) in labels {
        name = format!("{name}-{}", value.as_str().unwrap_or_default());
        settings["labels"][key] = value.clone();
    }
    (name, settings)
}

fn taint(taint: &Value) -> Value {
    let text = |key: &str| taint[key].as_str().unwrap_or_default();
    let value = if text("value").is_empty() { String::new() } else { format!("={}", text("value")) };
    format!("{}{value}:{}", text("key"), text("effect")).into()
}

/// As many nodes as the limits allow if all were of the largest kind, so that they are never exceeded.
fn nodes_max(limits: &BTreeMap<String, Value>, offerings: &[Offering]) -> u64 {
    let limit = |resource: &str| types::quantity(limits.get(resource)?);
    let largest = |size: fn(&Offering) -> f64| offerings.iter().map(size).fold(0.0, f64::max);
    let bound =
        |resource, size| limit(resource).filter(|_| !offerings.is_empty()).map(|limit| limit / largest(size));
    let bounds = [bound("cpu", |one| one.cpu), bound("memory", |one| one.memory)];
    bounds.into_iter().flatten().map(|bound| (bound as u64).max(1)).min().unwrap_or(NODES_MAX)
}

/// One setting for all pools: the most careful one.
fn scale_down(node_pools: &[Value]) -> Value {
    let disruption = |pool: &Value| pool["spec"]["disruption"].clone();
    let after = |pool: &Value| budget::seconds(disruption(pool)["consolidateAfter"].as_str().unwrap_or("0s"));
    let empty_only = |pool: &Value| disruption(pool)["consolidationPolicy"] == "WhenEmpty";
    // `Never` is not a duration.
    let Some(after) = node_pools.iter().filter_map(after).max() else { return json!({ "enabled": false }) };
    let mut scale_down = json!({ "unneeded": format!("{after}s") });
    if node_pools.iter().all(empty_only) {
        scale_down["utilization_threshold"] = 0.into();
        scale_down["consolidate"] = false.into();
    }
    scale_down
}
