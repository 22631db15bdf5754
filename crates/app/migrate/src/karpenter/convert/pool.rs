//! Converts one Karpenter NodePool to a pool of `ostler.yaml`: its launch template, offerings, size limits, taints,
//! scale-down settings and labels.
//!
//! An offering is one instance type that the NodePool allows, with a zone and a capacity type. A NodePool is "followed"
//! if the daemon converts it again whenever it changes (`follow_node_pools`), instead of once for a file. A "note"
//! tells the user about a setting that is not converted exactly.

use super::offerings::{find_offerings, is_auto_mode};
use super::types::InstanceTypes;
use super::{Source, node_class, requirement};
use crate::common::convert::{InvalidObject, format_duration, number, taint_text};
use ostler_catalogue::{
    CAPACITY_TYPE, Operator, PricedType, Requirement, is_instance_type_label, listed_values,
    requirements_allow,
};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{label_value, parse_taint};
use ostler_model::kube::CONVERTED_FROM;
use ostler_model::kube::NODE_POOL;
use ostler_model::kube::quantity::parse_amount;
use ostler_model::kube::{ARCH, OS, ZONE};
use ostler_provider_nodeclaims::claim::{DO_NOT_DISRUPT, is_set_by_karpenter};
use ostler_provider_nodeclaims::node_pool;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// The maximum of a pool whose NodePool has no limit.
const NODES_DEFAULT: u64 = 1000;
/// The most nodes that Kubernetes supports in a cluster.
pub(crate) const NODES_MAX: u64 = 5000;
/// The prefixes of labels that a cloud sets, outside of the domains of Kubernetes and Karpenter.
const CLOUD_LABELS: [&str; 3] = ["eks.amazonaws.com/", "kubernetes.azure.com/", "topology.k8s.aws/"];
/// A day in seconds.
const DAY: u64 = 24 * 3600;
/// The longest `max_age` and `consolidate_after`, in seconds.
const DURATION_MAX: u64 = 3650 * DAY;

/// Returns the pool's section. `objects` may contain the NodePool's node class and nodes.
pub(super) fn convert(
    source: &mut Source<'_>,
    types: Option<&InstanceTypes>,
    objects: &[Value],
) -> Result<Value, InvalidObject> {
    let mut requirements = requirement::read(source)?;
    let mut pool = json!({ "provider": "karpenter", "template": template(source)? });
    let has_reservations = node_class::has_reservations(source, objects);
    let kubelet = node_class::kubelet(source, objects);

    let earlier_notes = source.notes.len();
    let mut candidates = find_offerings(source, types, has_reservations, kubelet, &mut requirements);
    // A followed NodePool without offerings is an error, so that the pool keeps its last valid settings. If the search
    // has added a note, that note is the reason.
    if source.is_followed && candidates.is_empty() {
        let why = if source.notes.len() > earlier_notes {
            source.notes.last().map_or("", String::as_str)
        } else {
            "no instance types of this cloud are known; set `prices` of the provider"
        };
        return Err(source.invalid("/spec/template/spec/requirements", &format!("allow no machine: {why}")));
    }
    set_size(source, &mut candidates, &mut pool)?;

    if candidates.is_empty() {
        source.note("it has no offerings, so Ostler cannot launch its nodes. Pass --instance-types with types that it allows, or add `resources`");
        if !requirements.is_empty() {
            pool["template"]["requirements"] = requirement::to_json(&requirements);
        }
    } else {
        pool["requirements"] = requirement::to_json(&requirements);
        node_class::apply(source, objects, &mut pool);
        if let Some(slices) = time_slices(source, objects) {
            pool["time_slices"] = slices.into();
        }
    }

    if let Some(weight) = source.count("/spec/weight")? {
        pool["priority"] = weight.into();
        // This is advice for a file, and no difference from Karpenter.
        if !pool["limits"].is_null() && !source.is_followed {
            source.note("it has a weight and a limit. If these stand for a Savings Plan or Reserved Instances, add `prepaid: true`; see docs/guides/machines.md");
        }
    }
    set_taints(source, &mut pool)?;
    set_scale_down(source, &mut pool)?;
    pool["labels"] = labels(source, &requirements, !candidates.is_empty()).into();
    Ok(pool)
}

/// Sets `taints` and `startup_taints`.
fn set_taints(source: &Source<'_>, pool: &mut Value) -> Result<(), InvalidObject> {
    for (field, setting) in [("taints", "taints"), ("startupTaints", "startup_taints")] {
        let mut taints = Vec::new();
        for (pointer, object) in source.list(&format!("/spec/template/spec/{field}"))? {
            let formatted = taint_text(object);
            if parse_taint(&formatted).is_none() {
                return Err(source.invalid(&pointer, "needs a `key`, and an `effect` such as NoSchedule"));
            }
            taints.push(formatted);
        }
        if !taints.is_empty() {
            pool[setting] = taints.into();
        }
    }
    Ok(())
}

/// The smallest number of time slices per GPU on the NodePool's nodes, if that is above one. Only the nodes' labels
/// show how the device plugin is configured.
fn time_slices(source: &Source<'_>, objects: &[Value]) -> Option<u32> {
    objects
        .iter()
        .filter(|object| object["kind"] == "Node")
        .map(|node| &node["metadata"]["labels"])
        .filter(|labels| labels[NODE_POOL] == name(source.object))
        .filter_map(|labels| text(&labels[super::GPU_REPLICAS]).parse().ok())
        .min()
        .filter(|&slices| slices > 1)
}

/// One of a NodePool's `limits`.
struct Limit {
    resource: String,
    /// The quantity as the NodePool has it, such as `64Gi`.
    written: String,
    amount: f64,
}

/// Parses the limits that the user has set. A handover to Ostler overwrites one of them with zero; this adds a note if
/// the original cannot be recovered.
fn read_limits(source: &mut Source<'_>) -> Result<Vec<Limit>, InvalidObject> {
    if !matches!(source.at("/spec/limits"), Value::Null | Value::Object(_)) {
        return Err(source.invalid("/spec/limits", "must be resources and their quantities"));
    }
    if let Err(why) = node_pool::limits(source.object) {
        source.note(&format!("its limits are not all known, because {why}, and convert it again"));
    }

    let mut limits = Vec::new();
    for (resource, limit) in node_pool::known_limits(source.object) {
        let pointer = format!("/spec/limits/{}", resource.replace('/', "~1"));
        let written = text(&limit);
        let amount = parse_amount(&resource, &written).map_err(|why| source.invalid(&pointer, &why))?;
        limits.push(Limit { resource, written, amount });
    }
    Ok(limits)
}

/// The amount of a resource that a whole machine has, before the kubelet's reservations.
fn capacity(offering: &PricedType, resource: &str) -> f64 {
    offering.machine.capacity().get(resource).to_f64()
}

/// Sets `limits`, and returns the upper bounds on the number of nodes that they imply.
///
/// Unless the NodePool is followed, this also drops the offerings of which a single machine would exceed a limit.
fn set_limits(
    source: &mut Source<'_>,
    offerings: &mut Vec<PricedType>,
    pool: &mut Value,
) -> Result<Vec<u64>, InvalidObject> {
    let limits = read_limits(source)?;
    let offered_resources: BTreeSet<String> = limits
        .iter()
        .map(|limit| limit.resource.clone())
        .filter(|resource| offerings.iter().any(|offering| capacity(offering, resource) > 0.0))
        .collect();

    let had_offerings = !offerings.is_empty();
    if !source.is_followed {
        offerings.retain(|offering| {
            limits.iter().all(|limit| capacity(offering, &limit.resource) <= limit.amount)
        });
    }
    if had_offerings && offerings.is_empty() {
        source.note("its limits do not allow a single node");
    }

    let mut bounds = Vec::new();
    for Limit { resource, written, amount } in limits {
        if resource == "nodes" {
            bounds.push(amount as u64);
            if source.is_followed {
                pool["limits"]["resources"]["nodes"] = (amount as u64).into();
            }
        } else if matches!(&*resource, "cpu" | "memory") || offered_resources.contains(&resource) {
            pool["limits"]["resources"][&resource] = number(&written);
            // For example, a limit of 100 CPUs allows at most 25 nodes if the smallest offering has 4.
            let smallest = offerings.iter().map(|offering| capacity(offering, &resource)).reduce(f64::min);
            if let Some(size) = smallest
                && size > 0.0
            {
                bounds.push(((amount / size) as u64).min(NODES_MAX));
            }
        } else {
            source.note(&format!("its limit of {written} {resource} is left out, because no offering is known to have that resource"));
        }
    }
    Ok(bounds)
}

/// Sets `limits` and `max`. For a static NodePool (one with fixed `replicas`), it also sets `min`, and `renewal_room`:
/// how many nodes of `max` are reserved for replacing nodes.
fn set_size(
    source: &mut Source<'_>,
    offerings: &mut Vec<PricedType>,
    pool: &mut Value,
) -> Result<(), InvalidObject> {
    let mut bounds = set_limits(source, offerings, pool)?;
    let replicas = source.count("/spec/replicas")?;

    // Lowering `max` removes nodes, while lowering a NodePool's limit only stops launches. So the limits of a followed
    // NodePool do not bound `max`. The exception is the node limit of a static NodePool, down to its replicas.
    if source.is_followed {
        let node_limit = pool["limits"]["resources"]["nodes"].as_u64();
        let bound = match (replicas, node_limit) {
            (Some(replicas), Some(node_limit)) => replicas.max(node_limit),
            _ => NODES_MAX,
        };
        bounds = vec![bound];
    }
    // Ostler replaces one node of a pool at a time, so a static pool needs room for one extra node: 3 replicas need at
    // most 4 nodes, and 0 replicas need none.
    if let Some(replicas) = replicas {
        let extra_nodes = replicas.min(1);
        bounds.push(replicas.saturating_add(extra_nodes));
    }

    let max = match bounds.into_iter().min() {
        Some(max) => max,
        None => {
            source.note(&format!(
                "nothing limits its number of nodes, but a pool needs a maximum: it is {NODES_DEFAULT}"
            ));
            NODES_DEFAULT
        }
    };
    pool["max"] = max.into();
    if let Some(replicas) = replicas {
        pool["min"] = replicas.min(max).into();
        if max > replicas {
            pool["renewal_room"] = (max - replicas).into();
        }
        if !source.is_followed {
            source.note(
                "its replicas all come from the cheapest offering. To spread them, make a pool for each zone",
            );
        }
    }
    Ok(())
}

/// Builds the pool's `template`, from which the `nodeclaims` provider creates NodeClaims.
fn template(source: &mut Source<'_>) -> Result<Value, InvalidObject> {
    const CLASS: &str = "/spec/template/spec/nodeClassRef";
    let mut template = json!({});
    for key in ["group", "kind", "name"] {
        let value = source.at(CLASS)[key].as_str().filter(|value| !value.is_empty());
        template["node_class"][key] =
            value.ok_or_else(|| source.invalid(CLASS, &format!("has no `{key}`")))?.into();
    }
    if is_auto_mode(source.object) {
        source.note("it belongs to EKS Auto Mode, where NodeClaims without a NodePool are untested");
    }

    // With the NodePool's name and hash on Ostler's NodeClaims, Karpenter keeps reporting their drift.
    template["node_pool"]["name"] = name(source.object).into();
    for (setting, annotation) in [("hash", node_pool::HASH), ("hash_version", node_pool::HASH_VERSION)] {
        if let Some(value) = source.at("/metadata/annotations").get(annotation) {
            template["node_pool"][setting] = text(value).into();
        }
    }
    if node_pool::keeps_drifted_nodes(source.object) {
        template["node_pool"]["renew_drifted"] = false.into();
    }

    const GRACE: &str = "/spec/template/spec/terminationGracePeriod";
    if source.seconds(GRACE, source.at(GRACE))?.is_some() {
        template["termination_grace_period"] = source.at(GRACE).clone();
    }
    for (key, value) in source.at("/spec/template/metadata/annotations").as_object().into_iter().flatten() {
        if key != DO_NOT_DISRUPT {
            template["annotations"][key] = text(value).into();
        }
    }
    Ok(template)
}

/// Reads a duration in seconds, or `default` if the field is missing. `None` if the field is `Never`.
fn seconds_or_never(source: &Source<'_>, field: &str, default: u64) -> Result<Option<u64>, InvalidObject> {
    let value = source.at(field);
    if value == "Never" {
        return Ok(None);
    }
    Ok(Some(source.seconds(field, value)?.unwrap_or(default)))
}

/// Sets `scale_down` and `max_age`, and `drain_first` for a static pool without room for a replacement.
fn set_scale_down(source: &mut Source<'_>, pool: &mut Value) -> Result<(), InvalidObject> {
    const POLICY: &str = "/spec/disruption/consolidationPolicy";
    let consolidate_after = seconds_or_never(source, "/spec/disruption/consolidateAfter", 0)?;
    let expire_after = seconds_or_never(source, "/spec/template/spec/expireAfter", 30 * DAY)?;
    if !matches!(
        source.at(POLICY).as_str(),
        None | Some("WhenEmpty" | "WhenEmptyOrUnderutilized" | "Balanced")
    ) {
        return Err(source.invalid(POLICY, "must be WhenEmpty, WhenEmptyOrUnderutilized or Balanced"));
    }

    // Budgets that are not known may forbid anything.
    if node_pool::budgets(source.object).is_err() {
        pool["scale_down"] = json!({ "enabled": false });
        return Ok(());
    }

    // `budget.rs` converts `consolidateAfter: Never`.
    let is_static = node_pool::is_static(source.object);
    if !is_static && let Some(seconds) = consolidate_after {
        pool["scale_down"]["consolidate_after"] = format_duration(seconds.min(DURATION_MAX));
    }
    if is_static || node_pool::keeps_nodes_with_pods(source.object) {
        pool["scale_down"]["utilization_threshold"] = 0.into();
        pool["scale_down"]["consolidate"] = false.into();
    }

    if let Some(expire_after) = expire_after {
        let age = expire_after.clamp(60, DURATION_MAX);
        if age != expire_after {
            source.note("`max_age` is between a minute and ten years, so it differs from its `expireAfter`");
        }
        pool["max_age"] = format_duration(age);
        if is_static && pool["renewal_room"].is_null() {
            pool["drain_first"] = true.into();
            source.note("its size leaves no room for a replacement, so a node is drained before its replacement is launched");
        }
    }
    Ok(())
}

/// Whether Karpenter or the cloud gives nodes this label.
pub(crate) fn is_cloud_label(key: &str) -> bool {
    is_set_by_karpenter(key) || CLOUD_LABELS.iter().any(|prefix| key.starts_with(prefix))
}

/// The labels that all of the pool's nodes have. Adds a note for each requirement whose label pods cannot select.
fn labels(source: &mut Source<'_>, requirements: &[Requirement], has_offerings: bool) -> Map<String, Value> {
    let declared = source.at("/spec/template/metadata/labels").as_object().into_iter().flatten();
    let mut labels: Map<String, Value> =
        declared.map(|(key, value)| (key.clone(), text(value).into())).collect();
    labels.insert(CONVERTED_FROM.to_owned(), label_value(name(source.object)).into());
    if !node_pool::is_static(source.object) {
        labels.insert(NODE_POOL.to_owned(), label_value(name(source.object)).into());
    }

    for key in requirements.iter().map(|requirement| &*requirement.key).collect::<BTreeSet<_>>() {
        // Each offering has its own value for the labels of the instance type, the zone and the capacity type.
        let is_set_by_offerings =
            has_offerings && (is_instance_type_label(key) || [ZONE, CAPACITY_TYPE].contains(&key));
        if is_set_by_offerings || labels.contains_key(key) {
            continue;
        }

        // A requirement with a single value becomes a label, unless only the cloud can set that label.
        let values = listed_values(requirements, key);
        if let Some([value]) = values.as_deref()
            && (is_set_by_karpenter(key) || !is_cloud_label(key))
        {
            labels.insert(key.to_owned(), (*value).into());
            continue;
        }
        if values.is_some() && key == OS && requirements_allow(requirements, OS, "linux") {
            source.note("it allows several operating systems, but its pool has only Linux nodes");
            continue;
        }

        // Warn about any other label, unless nodes get it anyway or must not have it.
        let describes_machine = [OS, ARCH].contains(&key) || is_instance_type_label(key);
        // A pool with offerings chooses a value for a custom label when a pod selects one.
        let is_chosen_per_pod = has_offerings && !is_cloud_label(key);
        let is_forbidden = requirements
            .iter()
            .any(|requirement| requirement.key == key && requirement.operator == Operator::DoesNotExist);
        if !describes_machine && !is_chosen_per_pod && !is_forbidden {
            source.note(&format!(
                "pods that select {key} get no node. Add the label to the pool, or a pool for each value"
            ));
        }
    }
    labels
}
