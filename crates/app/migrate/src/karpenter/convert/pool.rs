//! One NodePool as a pool.

use super::offerings::offerings;
use super::types::InstanceTypes;
use super::{Source, node_class, requirement};
use crate::common::convert::{Invalid, duration, number, taint_text};
use ostler_catalogue::{
    AWS, CAPACITY_TYPE, Operator, PricedType, Requirement, allow, describes_type, listed,
};
use ostler_kube_client::fields::{name, text};
use ostler_kube_client::{label_value, taint};
use ostler_model::kube::CONVERTED_FROM;
use ostler_model::kube::NODE_POOL;
use ostler_model::kube::quantity::quantity;
use ostler_model::kube::{ARCH, OS, ZONE};
use ostler_provider_nodeclaims::claim::{DO_NOT_DISRUPT, is_set_by_karpenter};
use ostler_provider_nodeclaims::node_pool;
use serde_json::{Map, Value, json};
use std::collections::BTreeSet;

/// The maximum of a pool whose NodePool has no limit.
const NODES_DEFAULT: u64 = 1000;
/// The most nodes that Kubernetes supports in a cluster.
pub(crate) const NODES_MAX: u64 = 5000;
/// Labels that a cloud sets, outside the domains of Kubernetes and Karpenter.
const CLOUD_LABELS: [&str; 3] = ["eks.amazonaws.com/", "kubernetes.azure.com/", "topology.k8s.aws/"];
const DAY: u64 = 24 * 3600;

pub(super) fn pool(
    source: &mut Source<'_>,
    types: Option<&InstanceTypes>,
    objects: &[Value],
) -> Result<Value, Invalid> {
    let mut requirements = requirement::read(source)?;
    let mut pool = json!({ "provider": "karpenter", "template": template(source)? });
    let has_reservations = node_class::has_reservations(source, objects);
    let kubelet = node_class::kubelet(source, objects);
    let earlier_notes = source.notes.len();
    let mut found = offerings(source, types, has_reservations, kubelet, &mut requirements);
    if source.is_followed && found.is_empty() {
        let why = source.notes.last().and_then(|note| note.split_once(": ")).map_or("", |(_, why)| why);
        let advice = "no instance types of this cloud are known; set `prices` of the provider";
        let why = if source.notes.len() > earlier_notes { why } else { advice };
        return Err(source.invalid("/spec/template/spec/requirements", &format!("allow no machine: {why}")));
    }
    size(source, &mut found, &mut pool)?;
    if found.is_empty() {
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
        if !pool["limits"].is_null() {
            source.note("it has a weight and a limit. If these stand for a Savings Plan or Reserved Instances, add `prepaid: true`; see docs/guides/machines.md");
        }
    }
    for (theirs, ours) in [("taints", "taints"), ("startupTaints", "startup_taints")] {
        let mut taints = Vec::new();
        for (at, one) in source.list(&format!("/spec/template/spec/{theirs}"))? {
            taints.push(taint_text(one));
            taint(&taint_text(one))
                .ok_or_else(|| source.invalid(&at, "needs a `key`, and an `effect` such as NoSchedule"))?;
        }
        if !taints.is_empty() {
            pool[ours] = taints.into();
        }
    }
    removal(source, &mut pool)?;
    pool["labels"] = labels(source, &requirements, found.is_empty()).into();
    Ok(pool)
}

/// Only the NodePool's nodes show how the device plugin is set up.
fn time_slices(source: &Source<'_>, objects: &[Value]) -> Option<u32> {
    let nodes =
        objects.iter().filter(|object| object["kind"] == "Node").map(|node| &node["metadata"]["labels"]);
    let own = nodes.filter(|labels| labels[NODE_POOL] == name(source.object));
    own.filter_map(|labels| text(&labels[super::GPU_REPLICAS]).parse().ok())
        .min()
        .filter(|&slices| slices > 1)
}

/// Sets `min`, `max` and `limits`, and drops offerings of which the limits do not allow a single machine.
fn size(source: &mut Source<'_>, offerings: &mut Vec<PricedType>, pool: &mut Value) -> Result<(), Invalid> {
    if !matches!(source.at("/spec/limits"), Value::Null | Value::Object(_)) {
        return Err(source.invalid("/spec/limits", "must be resources and their quantities"));
    }
    if let Err(why) = node_pool::limits(source.object) {
        source.note(&format!("its limits are not all known, because {why}, and convert it again"));
    }
    let mut limits = Vec::new();
    for (resource, limit) in node_pool::known_limits(source.object) {
        let at = format!("/spec/limits/{}", resource.replace('/', "~1"));
        let amount = quantity(&resource, &text(&limit)).map_err(|why| source.invalid(&at, &why))?;
        limits.push((resource, text(&limit), amount));
    }
    let capacity = |one: &PricedType, resource: &str| one.machine.capacity().get(resource).to_f64();
    let had_any = !offerings.is_empty();
    let has = |resource: &str| offerings.iter().any(|one| capacity(one, resource) > 0.0);
    let counted: BTreeSet<String> =
        limits.iter().map(|(resource, ..)| resource.clone()).filter(|one| has(one)).collect();
    if !source.is_followed {
        offerings.retain(|one| limits.iter().all(|(resource, _, amount)| capacity(one, resource) <= *amount));
    }
    if had_any && offerings.is_empty() {
        source.note("its limits do not allow a single node");
    }
    let mut bounds = Vec::new();
    for (resource, written, amount) in limits {
        let smallest = offerings.iter().map(|one| capacity(one, &resource)).reduce(f64::min);
        if resource == "nodes" {
            bounds.push(amount as u64);
            if source.is_followed {
                pool["limits"]["resources"]["nodes"] = (amount as u64).into();
            }
        } else if matches!(&*resource, "cpu" | "memory") || counted.contains(&resource) {
            pool["limits"]["resources"][&resource] = number(&written);
            bounds.extend(
                smallest.filter(|size| *size > 0.0).map(|size| ((amount / size) as u64).min(NODES_MAX)),
            );
        } else {
            source.note(&format!("its limit of {written} {resource} is left out, because no offering is known to have that resource"));
        }
    }
    let replicas = source.count("/spec/replicas")?;
    // A lower maximum removes nodes, while a lower limit of a NodePool only stops launches.
    if source.is_followed {
        let nodes = pool["limits"]["resources"]["nodes"].as_u64();
        bounds = vec![replicas.zip(nodes).map_or(NODES_MAX, |(replicas, nodes)| replicas.max(nodes))];
    }
    // Ostler renews one node of a pool at a time, so one spare place is enough.
    bounds.extend(replicas.map(|replicas| replicas.saturating_add(replicas.min(1))));
    let max = bounds.into_iter().min().unwrap_or_else(|| {
        source.note(&format!(
            "nothing limits its number of nodes, but a pool needs a maximum: it is {NODES_DEFAULT}"
        ));
        NODES_DEFAULT
    });
    pool["max"] = max.into();
    if let Some(replicas) = replicas {
        pool["min"] = replicas.min(max).into();
        if max > replicas {
            pool["renewal_room"] = (max - replicas).into();
        }
        source.note("it is static, so `handover --in-place` leaves it to Karpenter. Ostler launches nothing for it while Karpenter runs it");
        source.note(
            "its replicas all come from the cheapest offering. To spread them, make a pool for each zone",
        );
    }
    Ok(())
}

fn template(source: &mut Source<'_>) -> Result<Value, Invalid> {
    const CLASS: &str = "/spec/template/spec/nodeClassRef";
    let mut template = json!({});
    for key in ["group", "kind", "name"] {
        let value = source.at(CLASS)[key].as_str().filter(|value| !value.is_empty());
        template["node_class"][key] =
            value.ok_or_else(|| source.invalid(CLASS, &format!("has no `{key}`")))?.into();
    }
    if source.at(CLASS)["group"] == AWS[1] {
        source.note("it belongs to EKS Auto Mode, where NodeClaims without a NodePool are untested");
    }

    template["node_pool"]["name"] = name(source.object).into();
    for (ours, theirs) in [("hash", node_pool::HASH), ("hash_version", node_pool::HASH_VERSION)] {
        if let Some(value) = source.at("/metadata/annotations").get(theirs) {
            template["node_pool"][ours] = text(value).into();
        }
    }
    if node_pool::forbids(source.object, "Drifted") {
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

/// Sets `scale_down` and `max_age`. What Ostler cannot say exactly, it reads in the way that removes fewer nodes.
fn removal(source: &mut Source<'_>, pool: &mut Value) -> Result<(), Invalid> {
    const AFTER: &str = "/spec/disruption/consolidateAfter";
    const POLICY: &str = "/spec/disruption/consolidationPolicy";
    const EXPIRY: &str = "/spec/template/spec/expireAfter";
    let or_never = |at: &str, default: u64| match source.at(at) {
        never if never == "Never" => Ok(None),
        value => source.seconds(at, value).map(|seconds| Some(seconds.unwrap_or(default))),
    };
    let (after, expiry) = (or_never(AFTER, 0)?, or_never(EXPIRY, 30 * DAY)?);
    let is_static = !pool["min"].is_null();
    let empty_only = match source.at(POLICY).as_str() {
        Some("WhenEmpty") => true,
        Some("WhenEmptyOrUnderutilized") | None => false,
        Some("Balanced") => {
            source.note("Ostler has no policy `Balanced`. It consolidates; `cost.per_move` and `scale_down.min_saving` make it more careful");
            false
        }
        Some(_) => {
            return Err(source.invalid(POLICY, "must be WhenEmpty, WhenEmptyOrUnderutilized or Balanced"));
        }
    };
    let keeps_used = empty_only || is_static || node_pool::forbids(source.object, "Underutilized");
    let is_too_long = !is_static && after.is_some_and(|after| after > DAY);
    if is_too_long {
        source.note("`scale_down.unneeded` is at most a day, less than its `consolidateAfter`, so its nodes are never removed");
    } else if !keeps_used && after.is_some() && node_pool::forbids(source.object, "Empty") {
        source.note(
            "Ostler cannot keep empty nodes while it removes underused ones, so its nodes are never removed",
        );
    }
    if is_too_long || node_pool::keeps_nodes(source.object) {
        pool["scale_down"] = json!({ "enabled": false });
        if let Some(expiry) = expiry {
            source.note(&format!(
                "its nodes are never removed, so they do not expire after {}",
                text(&duration(expiry))
            ));
        }
        return Ok(());
    }
    match after.unwrap_or_default() {
        _ if is_static => {}
        0 => source.note(
            "its `consolidateAfter` is Karpenter's default of 0s, so Ostler's own default applies, which evicts fewer pods. To \
             remove nodes at once, set `scale_down.unneeded: 0s`",
        ),
        seconds => pool["scale_down"]["unneeded"] = duration(seconds),
    }
    if keeps_used {
        pool["scale_down"]["utilization_threshold"] = 0.into();
        pool["scale_down"]["consolidate"] = false.into();
    }
    if let Some(expiry) = expiry {
        let age = expiry.clamp(60, 3650 * DAY);
        if age != expiry {
            source.note("`max_age` is between a minute and ten years, so it differs from its `expireAfter`");
        }
        pool["max_age"] = duration(age);
        if is_static && pool["renewal_room"].is_null() {
            pool["drain_first"] = true.into();
            source.note("its `limits.nodes` leave no room for a replacement, so a node is drained before its replacement is launched");
        }
    }
    Ok(())
}

/// Whether Karpenter or the cloud gives nodes this label.
pub(crate) fn is_of_cloud(key: &str) -> bool {
    is_set_by_karpenter(key) || CLOUD_LABELS.iter().any(|prefix| key.starts_with(prefix))
}

/// The labels of all nodes. `is_plain`: the pool has no offerings, which would get labels from its requirements.
fn labels(source: &mut Source<'_>, requirements: &[Requirement], is_plain: bool) -> Map<String, Value> {
    let declared = source.at("/spec/template/metadata/labels").as_object().into_iter().flatten();
    let mut labels: Map<String, Value> =
        declared.map(|(key, value)| (key.clone(), text(value).into())).collect();
    labels.insert(CONVERTED_FROM.to_owned(), label_value(name(source.object)).into());
    if !node_pool::is_static(source.object) {
        labels.insert(NODE_POOL.to_owned(), label_value(name(source.object)).into());
    }
    for key in requirements.iter().map(|one| &*one.key).collect::<BTreeSet<_>>() {
        let is_of_cloud = is_of_cloud(key);
        let is_offered = !is_plain && (describes_type(key) || [ZONE, CAPACITY_TYPE].contains(&key));
        match listed(requirements, key).as_deref() {
            _ if is_offered || labels.contains_key(key) => {}
            Some([value]) if is_set_by_karpenter(key) || !is_of_cloud => {
                drop(labels.insert(key.to_owned(), (*value).into()))
            }
            Some(_) if key == OS && allow(requirements, OS, "linux") => {
                source.note("it allows several operating systems, but its pool has only Linux nodes");
            }
            _ if [OS, ARCH].contains(&key) || describes_type(key) => {}
            _ if !is_of_cloud && !is_plain => {}
            _ if requirements.iter().any(|one| one.key == key && one.operator == Operator::DoesNotExist) => {}
            _ => source.note(&format!(
                "pods that select {key} get no node. Add the label to the pool, or a pool for each value"
            )),
        }
    }
    labels
}
