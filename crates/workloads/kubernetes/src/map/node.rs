//! Parses a Node: what the scheduler needs to know of it, its machine, and the state that Ostler stores in its taints
//! and annotations.

use super::names::{
    DO_NOT_DISRUPT, DRAIN_BEGAN, DRAIN_FIRST, DRAIN_PODS, DRAIN_REASON, DRAIN_RENEWAL, DRAIN_SAVING,
    DRAIN_TAINT, EVICT_UNTIL, EXCLUDED_AT, NO_LOAD_BALANCERS, POOL_LABEL, REMOVED_BY_OTHERS,
    SCALE_DOWN_DISABLED, STARTUP_PREFIXES, STARTUP_TAINTS,
};
use super::quantity::{parse_amounts, to_resources};
use super::{annotation, creation_time, deserialize, name_of, to_labels, to_timestamp};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff;
use ostler_drain::{DrainAnnotations, Roster};
use ostler_kube_client::MACHINE_ANNOTATION;
use ostler_model::kube::{
    CLOSED_TAINTS, CORDON_TAINT, HANDOVER_REQUEST, HANDOVER_RESPONSE, HandoverRequest, HandoverResponse,
    INSTANCE_TYPE, KubeNode, Taint, TaintEffect,
};
use ostler_model::{CloudId, DrainMotive, NodeId, OfferingId, Timestamp};
use ostler_workload::DrainCause;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

const CONTROL_PLANE_LABELS: [&str; 2] =
    ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];

/// The fields of a Node that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFacts {
    /// The node as the scheduler sees it, without Ostler's own taints. Its volume attach limits are added later.
    pub node: KubeNode,
    /// The provider's id of the node's machine: the value of `ostler.dev/machine`, or else `spec.providerID`.
    pub cloud: Option<CloudId>,
    /// The offering (pool and kind of machine) that the label `ostler.dev/pool` names.
    pub offering: Option<OfferingId>,
    /// Whether the node has a control-plane role label.
    pub is_control_plane: bool,
    /// The internal IP address, for display. Empty if the node has none.
    pub address: Arc<str>,
    /// Whether the `Ready` condition is `Unknown`, because the kubelet has stopped reporting.
    pub is_unreachable: bool,
    /// Whether the node still has a startup taint, such as `node.kubernetes.io/not-ready`.
    pub has_startup_taint: bool,
    /// The state of the node's drain, once it has both the drain taint and an eviction deadline.
    pub drain: Option<DrainAnnotations>,
    /// The human-readable reason for the drain.
    pub drain_reason: Option<Arc<str>>,
    /// The node's conditions, as `TYPE=STATUS`. The watch keeps only those that mark a node as broken.
    pub conditions: Vec<Arc<str>>,
    /// The keys of the node's closing taints: the `PreferNoSchedule` taints with which Ostler steers new pods away from
    /// a node that should become empty.
    pub closing_taints: Vec<&'static str>,
    /// A request that the command `ostler handover` has left for the daemon in an annotation, if it has no response
    /// yet.
    pub handover_request: Option<HandoverRequest>,
}

/// Parses a Node. The planner later matches it with one of Ostler's machines by [`NodeFacts::cloud`].
pub fn parse_node(object: Value) -> Result<NodeFacts, String> {
    let core::Node { metadata, spec, status } = deserialize(object)?;
    let spec = spec.unwrap_or_default();
    let status = status.unwrap_or_default();
    let name = name_of(&metadata)?;
    let labels = to_labels(metadata.labels.clone());
    let offering =
        labels.get(POOL_LABEL).filter(|name| !name.is_empty()).map(|name| OfferingId::new(name.clone()));

    // If the machine is itself a Kubernetes object, such as a NodeClaim, an annotation has that object's name. Older
    // versions of Ostler used a label.
    let machine = labels
        .get(MACHINE_ANNOTATION)
        .map(|name| &**name)
        .or_else(|| annotation(&metadata, &[MACHINE_ANNOTATION]));
    let machine = machine.map(CloudId::new);
    // Ostler treats every such machine as a NodeClaim of Karpenter.
    let is_from_karpenter = machine.is_some();

    // Read Ostler's own taints into separate fields, and remove them from the list that the planner simulates with.
    let mut taints = spec.taints.into_iter().flatten().map(parse_taint).collect::<Result<Vec<_>, _>>()?;
    let drain_taint = taints.iter().find(|taint| &*taint.key == DRAIN_TAINT);
    let draining = drain_taint.is_some();
    let drain = drain_taint
        .and_then(|taint| drain_annotations(&metadata, taint, labels.contains_key(NO_LOAD_BALANCERS)));
    let drain_reason = if draining { annotation(&metadata, &[DRAIN_REASON]).map(Arc::from) } else { None };
    let is_closing =
        |taint: &Taint| is_closing_taint(&taint.key, taint.effect == TaintEffect::PreferNoSchedule);
    let closing_taints = CLOSED_TAINTS
        .into_iter()
        .chain([CORDON_TAINT])
        .filter(|key| taints.iter().any(|taint| *taint.key == **key && is_closing(taint)))
        .collect();
    taints.retain(|taint| &*taint.key != DRAIN_TAINT && !is_closing(taint));
    taints.sort();

    let allocatable = to_resources(&parse_amounts(status.allocatable.as_ref())?);
    let conditions = status.conditions.unwrap_or_default();
    let ready = conditions.iter().find(|condition| condition.type_ == "Ready");
    let ready_since = ready.and_then(|ready| to_timestamp(ready.last_transition_time.as_ref()));
    let address = status.addresses.into_iter().flatten().find(|address| address.type_ == "InternalIP");

    let node = KubeNode {
        id: NodeId::new(name),
        unschedulable: spec.unschedulable == Some(true),
        attach_limits: BTreeMap::new(),
        features: status.declared_features.into_iter().flatten().map(Arc::from).collect(),
        ready: ready.is_some_and(|ready| ready.status == "True"),
        ready_since: ready_since.unwrap_or_else(|| creation_time(&metadata)),
        created_at: creation_time(&metadata),
        protection_reason: removal_blocker(&metadata, &taints, is_from_karpenter),
        draining,
        allocatable,
        labels,
        taints,
    };
    Ok(NodeFacts {
        cloud: machine.or_else(|| spec.provider_id.filter(|id| !id.is_empty()).map(CloudId::from)),
        offering,
        is_control_plane: CONTROL_PLANE_LABELS.iter().any(|label| node.labels.contains_key(label)),
        address: address.map(|address| address.address.into()).unwrap_or_default(),
        is_unreachable: ready.is_some_and(|ready| ready.status == "Unknown"),
        has_startup_taint: node.taints.iter().any(is_startup_taint),
        drain,
        drain_reason,
        conditions: conditions
            .iter()
            .map(|condition| format!("{}={}", condition.type_, condition.status).into())
            .collect(),
        closing_taints,
        handover_request: pending_handover_request(&metadata),
        node,
    })
}

/// Whether Ostler uses this taint to steer pods away from a node. The cordon taint counts only with `PreferNoSchedule`,
/// because a real cordon has the effect `NoSchedule`.
pub(crate) fn is_closing_taint(key: &str, is_prefer_no_schedule: bool) -> bool {
    CLOSED_TAINTS.contains(&key) || (key == CORDON_TAINT && is_prefer_no_schedule)
}

/// Reads the state of a drain, or returns `None` if it has no deadline yet. `is_excluded` says whether the node has the
/// label that excludes it from load balancers.
fn drain_annotations(meta: &ObjectMeta, drain_taint: &Taint, is_excluded: bool) -> Option<DrainAnnotations> {
    let time = |name| annotation(meta, &[name]).and_then(parse_time);
    // `EXCLUDED_AT` is missing if the label was there before the drain, or if an older Ostler set it when the drain
    // began. Use the start of the drain then.
    let excluded_at = if is_excluded { time(EXCLUDED_AT).or(time(DRAIN_BEGAN)) } else { None };
    Some(DrainAnnotations {
        motive: drain_motive(meta, drain_taint),
        drain_first: annotation(meta, &[DRAIN_RENEWAL]) == Some(DRAIN_FIRST),
        started_at: time(DRAIN_BEGAN),
        deadline: time(EVICT_UNTIL)?,
        excluded_at,
        // The roster lists the pods that the drain evicts.
        roster: Roster::parse(annotation(meta, &[DRAIN_PODS]).unwrap_or_default()),
    })
}

/// Why the node is drained: a spot interruption, consolidation (`Saving`), replacement of an expired or outdated node
/// (`Renewal`), or any other mandatory removal.
fn drain_motive(meta: &ObjectMeta, drain_taint: &Taint) -> DrainMotive {
    if &*drain_taint.value == DrainCause::Reclaimed.taint_value() {
        DrainMotive::Interruption
    } else if annotation(meta, &[DRAIN_SAVING]).is_some() {
        DrainMotive::Saving
    } else if annotation(meta, &[DRAIN_RENEWAL]).is_some() {
        DrainMotive::Renewal
    } else {
        DrainMotive::Mandatory
    }
}

impl NodeFacts {
    /// The value of the instance type label, or an empty string.
    pub(super) fn instance_type(&self) -> &str {
        self.node.labels.get(INSTANCE_TYPE).map_or("", |name| name)
    }
}

/// The request that `ostler handover` has written on the node, unless the node also has the response to it.
fn pending_handover_request(meta: &ObjectMeta) -> Option<HandoverRequest> {
    let request: HandoverRequest = serde_json::from_str(annotation(meta, &[HANDOVER_REQUEST])?).ok()?;
    let response: Option<HandoverResponse> =
        annotation(meta, &[HANDOVER_RESPONSE]).and_then(|text| serde_json::from_str(text).ok());
    response.is_none_or(|response| response.id != request.id).then_some(request)
}

fn parse_taint(taint: core::Taint) -> Result<Taint, String> {
    let effect = TaintEffect::parse(&taint.effect)
        .ok_or_else(|| format!("the effect {:?} of its taint {} is not known", taint.effect, taint.key))?;
    Ok(Taint { key: taint.key.into(), value: taint.value.unwrap_or_default().into(), effect })
}

/// Whether a node of any pool is expected to lose this taint before it accepts pods.
fn is_startup_taint(taint: &Taint) -> bool {
    STARTUP_TAINTS.contains(&&*taint.key)
        || STARTUP_PREFIXES.iter().any(|prefix| taint.key.starts_with(prefix))
}

/// Describes the annotation or taint that forbids removing the node, if there is one. This becomes `KubeNode::held`.
fn removal_blocker(meta: &ObjectMeta, taints: &[Taint], is_from_karpenter: bool) -> Option<Arc<str>> {
    for &name in SCALE_DOWN_DISABLED.iter().chain(DO_NOT_DISRUPT) {
        // On a node that Ostler has launched through Karpenter, Karpenter's annotation only keeps Karpenter away.
        let is_for_karpenter = is_from_karpenter && name.starts_with("karpenter.sh/");
        if !is_for_karpenter && annotation(meta, &[name]) == Some("true") {
            return Some(format!("annotation {name}").into());
        }
    }

    let taint = taints.iter().find(|taint| REMOVED_BY_OTHERS.contains(&&*taint.key))?;
    Some(format!("another autoscaler removes it (taint {})", taint.key).into())
}

/// Parses an RFC 3339 time.
pub(crate) fn parse_time(text: &str) -> Option<Timestamp> {
    let time: jiff::Timestamp = text.parse().ok()?;
    u64::try_from(time.as_millisecond()).ok().map(Timestamp)
}
