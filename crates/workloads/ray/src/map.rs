//! Converts the cluster state from Ray's protobuf messages to Ostler's model, without any IO.
//!
//! An invalid record is left out and described in `WorkloadState::skipped`, so that it does not affect the others.
//!
//! In the model, a `Shape` is the resources and label selectors of one request, a `Task` is a number of pending tasks
//! or actors of one shape, a `Gang` is a placement group, and an `ExplicitRequest` is a minimum capacity from
//! `request_resources`. A node's `cloud` is the provider's id of its machine, and its `offering` is its Ray node type.

use crate::proto::autoscaler as ray;
use crate::raylets::GROUP_RESOURCE_INFIX;
use ostler_model::{
    Bundle, CloudId, Demand, ExplicitRequest, Gang, GangId, Labels, Millis, Node, NodeId, NodeStatus,
    OfferingId, Operator, Quantity, Resources, Selector, Shape, Strategy, Task, Term, Topology,
    WorkloadState,
};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::sync::Arc;

/// The resource that only the head node has.
const HEAD_RESOURCE: &str = "node:__internal_head__";
/// The prefix of the resources that a node has while it holds a bundle of a placement group.
const BUNDLE_RESOURCE_PREFIX: &str = "bundle_group_";
/// The prefix of the label that identifies a placement group, in its constraints and on the nodes with its bundles.
const GROUP_LABEL_PREFIX: &str = "_PG_";
/// How many skipped records are described to the user. The rest are only counted.
const SKIPPED_MAX: usize = 100;

/// Converts the GCS's cluster state. Nodes are sorted by id, because the GCS returns them in no fixed order. All
/// resources are kept, including those that Ray generates (`node:…`, `…_group_…`).
pub fn workload_state(state: ray::ClusterResourceState) -> WorkloadState {
    let mut skipped = Vec::new();
    let mut nodes: Vec<Node> = convert_all(state.node_states, convert_node, &mut skipped);
    nodes.sort_by(|a, b| a.id.cmp(&b.id));
    let tasks = convert_all(state.pending_resource_requests, convert_task, &mut skipped);
    let gangs = convert_all(state.pending_gang_resource_requests, convert_gang, &mut skipped);

    let mut explicit_requests = Vec::new();
    for constraint in state.cluster_resource_constraints {
        let request = convert_explicit_request(constraint, &mut skipped);
        if !request.tasks.is_empty() {
            explicit_requests.push(request);
        }
    }

    WorkloadState {
        version: state.cluster_resource_state_version,
        session: state.cluster_session_name,
        nodes: nodes.into(),
        demand: Demand { tasks: merge_equal_shapes(tasks), gangs, explicit_requests },
        other_autoscaler: None,
        head: None,
        former_head: None,
        refuses_deletion_costs: false,
        cluster: None,
        skipped: truncate_skipped(skipped),
    }
}

/// Converts each record, and adds the errors of invalid ones to `skipped`.
fn convert_all<T, U>(
    records: Vec<T>,
    convert: fn(T) -> Result<U, String>,
    skipped: &mut Vec<String>,
) -> Vec<U> {
    let mut converted = Vec::with_capacity(records.len());
    for record in records {
        match convert(record) {
            Ok(value) => converted.push(value),
            Err(reason) => skipped.push(reason),
        }
    }
    converted
}

fn truncate_skipped(mut skipped: Vec<String>) -> Vec<String> {
    let more = skipped.len().saturating_sub(SKIPPED_MAX);
    if more > 0 {
        skipped.truncate(SKIPPED_MAX);
        skipped.push(format!("and {more} more"));
    }
    skipped
}

// ---- nodes ----

fn convert_node(node: ray::NodeState) -> Result<Node, String> {
    let id = encode_hex(&node.node_id);
    let name = || {
        if node.instance_id.is_empty() {
            format!("node {id}")
        } else {
            format!("node {id} ({})", node.instance_id)
        }
    };
    if node.node_id.is_empty() {
        return Err(format!("node of instance {:?}: it has no id", node.instance_id));
    }
    let total =
        convert_resources(&node.total_resources).map_err(|reason| format!("{}: total {reason}", name()))?;
    let available = convert_resources(&node.available_resources)
        .map_err(|reason| format!("{}: available {reason}", name()))?;

    // The label appears immediately and the resources up to a second later, but Ray has deprecated the label.
    let has_bundles = node.dynamic_labels.keys().any(|key| key.starts_with(GROUP_LABEL_PREFIX))
        || total.0.keys().any(|name| name.starts_with(BUNDLE_RESOURCE_PREFIX));
    // A resize makes a raylet forget that bundles reserve its CPUs, so it calls itself idle while they run nothing.
    let (status, idle) = match convert_status(node.status) {
        NodeStatus::Idle if has_bundles => (NodeStatus::Running, Millis(0)),
        status => (status, Millis(node.idle_duration_ms.try_into().unwrap_or(0))),
    };
    Ok(Node {
        id: NodeId::new(id),
        head: total.0.contains_key(HEAD_RESOURCE),
        is_stateful: has_bundles,
        bundles: parse_bundles(&total),
        only_tasks: None,
        closing: None,
        status,
        idle,
        total,
        available,
        labels: convert_labels(node.labels.into_iter().chain(node.dynamic_labels)),
        cloud: non_empty(node.instance_id).map(CloudId::from),
        offering: non_empty(node.ray_node_type_name).map(OfferingId::from),
        address: node.node_ip_address,
        instance_type: node.instance_type_name,
        activity: node.node_activity,
    })
}

/// Reads a node's bundles from its total resources. `CPU_group_2_ID` has the CPUs of bundle 2 of the group `ID`.
fn parse_bundles(total: &Resources) -> BTreeMap<GangId, Vec<Bundle>> {
    let mut shapes: BTreeMap<(&str, &str), Shape> = BTreeMap::new();
    for (name, amount) in total.iter().filter(|(name, _)| !name.starts_with(BUNDLE_RESOURCE_PREFIX)) {
        // A name without an index has the sum of the group's bundles on the node.
        if let Some((resource, suffix)) = name.rsplit_once(GROUP_RESOURCE_INFIX)
            && let Some((index, group)) = suffix.split_once('_')
            && index.parse::<u32>().is_ok()
        {
            shapes.entry((group, index)).or_default().resources.0.insert(resource.into(), amount);
        }
    }

    let mut bundles: BTreeMap<GangId, Vec<Bundle>> = BTreeMap::new();
    for ((group, _), shape) in shapes {
        bundles.entry(GangId::new(group)).or_default().push(Bundle { shape, count: 1 });
    }
    bundles
}

fn convert_status(number: i32) -> NodeStatus {
    match ray::NodeStatus::try_from(number) {
        Ok(ray::NodeStatus::Running) => NodeStatus::Running,
        Ok(ray::NodeStatus::Idle) => NodeStatus::Idle,
        Ok(ray::NodeStatus::Draining) => NodeStatus::Draining,
        Ok(ray::NodeStatus::Dead) => NodeStatus::Dead,
        Ok(ray::NodeStatus::Unspecified) | Err(_) => NodeStatus::Unknown(number),
    }
}

fn non_empty(text: String) -> Option<String> {
    if text.is_empty() { None } else { Some(text) }
}

fn convert_labels(pairs: impl Iterator<Item = (String, String)>) -> Labels {
    pairs.map(|(key, value)| (Arc::from(key), Arc::from(value))).collect()
}

/// Converts resource amounts. Fails if one is negative or not representable.
fn convert_resources(map: &BTreeMap<String, f64>) -> Result<Resources, String> {
    map.iter()
        .map(|(name, &amount)| match Quantity::from_f64(amount) {
            Some(quantity) if quantity >= Quantity::ZERO => Ok((name.as_str(), quantity)),
            _ => Err(format!("{name} is {amount}")),
        })
        .collect()
}

/// Encodes bytes as lower-case hex, as Ray prints its ids.
pub(crate) fn encode_hex(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len() * 2);
    for byte in bytes {
        let _ = write!(text, "{byte:02x}"); // Writing to a String cannot fail.
    }
    text
}

/// Decodes hex. Returns `None` if the text is not valid hex.
pub(crate) fn decode_hex(text: &str) -> Option<Vec<u8>> {
    // `from_str_radix` alone would also accept a sign, as in `+1`.
    if !text.len().is_multiple_of(2) || !text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    let decode_pair = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok();
    text.as_bytes().chunks(2).map(decode_pair).collect()
}

// ---- demand ----

fn convert_task(pending: ray::ResourceRequestByCount) -> Result<Task, String> {
    let request = pending.request.ok_or("request without a shape")?;
    let shape = convert_shape(&request).map_err(|reason| format!("request {reason}"))?;
    match u64::try_from(pending.count) {
        Ok(count) if count > 0 => Ok(Task { shape, count }),
        _ => Err(format!("request {shape}: its count is {}", pending.count)),
    }
}

fn convert_shape(request: &ray::ResourceRequest) -> Result<Shape, String> {
    let resources =
        convert_resources(&request.resources_bundle).map_err(|reason| format!("whose {reason}"))?;
    let selectors = request.label_selectors.iter().map(convert_selector).collect::<Result<_, _>>()?;
    Ok(Shape { resources, selectors })
}

fn convert_selector(selector: &ray::LabelSelector) -> Result<Selector, String> {
    selector.label_constraints.iter().map(convert_term).collect::<Result<_, _>>().map(Selector)
}

fn convert_term(constraint: &ray::LabelConstraint) -> Result<Term, String> {
    let ray::LabelConstraint { label_key, operator, label_values } = constraint;
    let operator = match ray::LabelOperator::try_from(*operator) {
        Ok(ray::LabelOperator::In) => Operator::In,
        Ok(ray::LabelOperator::NotIn) => Operator::NotIn,
        _ => return Err(format!("whose label {label_key} has the unknown operator {operator}")),
    };
    let values = label_values.iter().map(|value| Arc::from(value.as_str())).collect();
    Ok(Term { key: Arc::from(label_key.as_str()), operator, values })
}

/// Adds up the counts of tasks with equal shapes, keeping the order in which the shapes first appear.
fn merge_equal_shapes(tasks: Vec<Task>) -> Vec<Task> {
    let mut index_of_shape: BTreeMap<Shape, usize> = BTreeMap::new();
    let mut unique: Vec<Task> = Vec::with_capacity(tasks.len());
    for task in tasks {
        match index_of_shape.get(&task.shape) {
            Some(&index) => unique[index].count = unique[index].count.saturating_add(task.count),
            None => {
                index_of_shape.insert(task.shape.clone(), unique.len());
                unique.push(task);
            }
        }
    }
    unique
}

/// Converts a call of `request_resources`. Ostler reports the whole cluster to Ray Data as one node group, and Ray
/// Data's requests for another node of that group are left out.
fn convert_explicit_request(
    mut constraint: ray::ClusterResourceConstraint,
    skipped: &mut Vec<String>,
) -> ExplicitRequest {
    constraint.resource_requests.retain(|request| !crate::cluster_config::is_whole_cluster_request(request));
    let convert = |request| convert_task(request).map_err(|reason| format!("request_resources: {reason}"));
    ExplicitRequest { tasks: merge_equal_shapes(convert_all(constraint.resource_requests, convert, skipped)) }
}

/// Converts a pending placement group.
fn convert_gang(group: ray::GangResourceRequest) -> Result<Gang, String> {
    let (id, strategy) = parse_id_and_strategy(&group);
    let with_context = |reason: String| format!("placement group {id}: bundle {reason}");

    // The first bundle selector is the preferred one, and the rest are fallbacks. Without any, `requests` applies.
    let first_selector = group.bundle_selectors.first();
    let requests = first_selector.map_or(&group.requests, |selector| &selector.resource_requests);
    let bundles = convert_bundles(requests).map_err(with_context)?;
    if bundles.is_empty() {
        return Err(format!("placement group {id}: it has no bundles"));
    }

    let mut fallbacks = Vec::new();
    for selector in group.bundle_selectors.iter().skip(1) {
        let fallback = convert_bundles(&selector.resource_requests).map_err(with_context)?;
        if !fallback.is_empty() {
            fallbacks.push(fallback);
        }
    }

    let topology = match first_selector.and_then(|selector| selector.locality_requirement.as_ref()) {
        Some(locality) => convert_topology(locality).map_err(with_context)?,
        None => None,
    };
    Ok(Gang { id: GangId::new(id), strategy, bundles, fallbacks, details: group.details, topology })
}

/// Converts a placement group's requirement on a topology above nodes. Ray supports only `STRICT_PACK` there, so any
/// other strategy yields `None`.
fn convert_topology(locality: &ray::LocalityRequirement) -> Result<Option<Topology>, String> {
    let Some(constraint) = &locality.locality_constraint else { return Ok(None) };
    if constraint.placement_strategy() != ray::PlacementStrategy::StrictPack {
        return Ok(None);
    }
    let selector = locality.label_selector.as_ref().map(convert_selector).transpose()?.unwrap_or_default();
    Ok(Some(Topology { label: constraint.label_name.as_str().into(), selector }))
}

/// Finds a placement group's id and strategy. The strict strategies appear as placement constraints, which take
/// precedence. The others appear only in `details`, which has the form `<group>:<strategy>|<state>`.
fn parse_id_and_strategy(group: &ray::GangResourceRequest) -> (String, Strategy) {
    let (id, rest) = group.details.split_once(':').unwrap_or((&group.details, ""));
    let strategy_in_details = match rest.split('|').next().unwrap_or_default() {
        "STRICT_PACK" => Strategy::StrictPack,
        "STRICT_SPREAD" => Strategy::StrictSpread,
        "SPREAD" => Strategy::Spread,
        _ => Strategy::Pack,
    };

    let in_selectors = group.bundle_selectors.iter().flat_map(|selector| &selector.resource_requests);
    let constraint =
        group.requests.iter().chain(in_selectors).flat_map(|request| &request.placement_constraints).next();
    let (label, strategy) = match constraint {
        Some(ray::PlacementConstraint { affinity: Some(affinity), .. }) => {
            (affinity.label_name.as_str(), Strategy::StrictPack)
        }
        Some(ray::PlacementConstraint { anti_affinity: Some(anti_affinity), .. }) => {
            (anti_affinity.label_name.as_str(), Strategy::StrictSpread)
        }
        _ => ("", strategy_in_details),
    };

    let id = if id.is_empty() { label.strip_prefix(GROUP_LABEL_PREFIX).unwrap_or(label) } else { id };
    (id.to_owned(), strategy)
}

/// Converts Ray's list with one request per bundle to a list with one entry per shape.
fn convert_bundles(requests: &[ray::ResourceRequest]) -> Result<Vec<Bundle>, String> {
    let mut tasks = Vec::with_capacity(requests.len());
    for request in requests {
        tasks.push(Task { shape: convert_shape(request)?, count: 1 });
    }
    Ok(merge_equal_shapes(tasks).into_iter().map(|Task { shape, count }| Bundle { shape, count }).collect())
}

#[cfg(test)]
mod tests {
    use super::decode_hex;

    #[test]
    fn decode_hex_accepts_only_pairs_of_hex_digits() {
        assert_eq!(decode_hex("01aB"), Some(vec![0x01, 0xab]));
        for text in ["+1", "01+f", "abc", "xy"] {
            assert_eq!(decode_hex(text), None, "{text}");
        }
    }
}
