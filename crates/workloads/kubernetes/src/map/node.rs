//! Nodes.

use super::names::{
    DO_NOT_DISRUPT, DRAIN_BEGAN, DRAIN_PODS, DRAIN_REASON, DRAIN_RENEWAL, DRAIN_SAVING, DRAIN_TAINT,
    EVICT_UNTIL, EXCLUDED_AT, GOES_FIRST, NO_LOAD_BALANCERS, REMOVED_BY_OTHERS, SCALE_DOWN_DISABLED,
    STARTUP_PREFIXES, STARTUP_TAINTS,
};
use super::quantity::{amounts, counted};
use super::{annotation, created, labels, name_of, time, typed};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff;
use ostler_drain::{Marks, Roster};
use ostler_kube_client::MACHINE;
use ostler_model::kube::{
    CLOSED_TAINTS, CORDON_TAINT, HANDOVER_ANSWER, HANDOVER_QUESTION, HandoverAnswer, HandoverQuestion,
    INSTANCE_TYPE, KubeNode, Taint, TaintEffect,
};
use ostler_model::{CloudId, Motive, NodeId, OfferingId, Timestamp};
use ostler_workload::DrainCause;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

const CONTROL_PLANE: [&str; 2] = ["node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master"];

/// What is kept of a node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFacts {
    /// As the scheduler sees it, its attach limits not looked up yet.
    pub node: KubeNode,
    /// Its machine: the object that an annotation or a label names, or else `spec.providerID`.
    pub cloud: Option<CloudId>,
    /// The pool that its label names.
    pub pool: Option<OfferingId>,
    /// It runs the control plane.
    pub head: bool,
    /// Address, for people.
    pub address: Arc<str>,
    /// Nothing is heard of its kubelet.
    pub silent: bool,
    /// It has taints that every node may start with.
    pub starting: bool,
    /// The marks of its drain, once it has Ostler's taint and the go-mark.
    pub drain: Option<Marks>,
    /// Why it is drained, for people.
    pub drain_reason: Option<Arc<str>>,
    /// Its conditions, as `TYPE=STATUS`. The watch keeps only those that count as broken.
    pub conditions: Vec<Arc<str>>,
    /// Which of the taints of a closed node it has. They are not among those of `node`.
    pub closed: Vec<&'static str>,
    /// What `ostler handover` asks, until it is answered.
    pub question: Option<HandoverQuestion>,
}

/// Reads a node. What its pool promises of it is not known here: whose machine it is says its provider's id.
pub fn node(object: Value) -> Result<NodeFacts, String> {
    let core::Node { metadata, spec, status } = typed(object)?;
    let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
    let name = name_of(&metadata)?;
    let labels = labels(metadata.labels.clone());
    let pool = super::policy::pool(&labels);
    let machine = labels.get(MACHINE).map(|name| &**name).or_else(|| annotation(&metadata, &[MACHINE]));
    let machine = machine.map(CloudId::new);
    let all = spec.taints.into_iter().flatten().map(taint).collect::<Result<Vec<_>, _>>()?;
    let drain = all.iter().find(|taint| &*taint.key == DRAIN_TAINT);
    let draining = drain.is_some();
    let drain = drain.and_then(|taint| marks(&metadata, taint, labels.contains_key(NO_LOAD_BALANCERS)));
    let closes = |taint: &Taint| is_closing(&taint.key, taint.effect == TaintEffect::PreferNoSchedule);
    let keys = CLOSED_TAINTS.into_iter().chain([CORDON_TAINT]);
    let closed = keys.filter(|key| all.iter().any(|taint| *taint.key == **key && closes(taint))).collect();
    let is_ours = |taint: &Taint| &*taint.key == DRAIN_TAINT || closes(taint);
    let mut taints: Vec<Taint> = all.into_iter().filter(|taint| !is_ours(taint)).collect();
    taints.sort();
    let allocatable = counted(&amounts(status.allocatable.as_ref())?);
    let (up, silent, since) = readiness(status.conditions.as_deref().unwrap_or_default());
    let starting = taints.iter().any(is_of_start);
    let address = status.addresses.into_iter().flatten().find(|address| address.type_ == "InternalIP");
    let node = KubeNode {
        id: NodeId::new(name),
        unschedulable: spec.unschedulable == Some(true),
        attach_limits: BTreeMap::new(),
        features: status.declared_features.into_iter().flatten().map(Arc::from).collect(),
        ready: up,
        ready_since: since.unwrap_or_else(|| created(&metadata)),
        created_at: created(&metadata),
        held: held(&metadata, &taints, machine.is_some()),
        draining,
        allocatable,
        labels,
        taints,
    };
    Ok(NodeFacts {
        cloud: machine.or_else(|| spec.provider_id.filter(|id| !id.is_empty()).map(CloudId::from)),
        head: CONTROL_PLANE.iter().any(|label| node.labels.contains_key(*label)),
        address: address.map(|address| address.address.into()).unwrap_or_default(),
        question: open_question(&metadata),
        drain_reason: annotation(&metadata, &[DRAIN_REASON]).filter(|_| draining).map(Arc::from),
        conditions: status
            .conditions
            .iter()
            .flatten()
            .map(|one| format!("{}={}", one.type_, one.status).into())
            .collect(),
        drain,
        closed,
        pool,
        silent,
        starting,
        node,
    })
}

/// Whether this is one of the taints of a closed node. A real cordon has the effect `NoSchedule`.
pub(crate) fn is_closing(key: &str, is_preference: bool) -> bool {
    CLOSED_TAINTS.contains(&key) || key == CORDON_TAINT && is_preference
}

fn marks(meta: &ObjectMeta, taint: &Taint, is_excluded: bool) -> Option<Marks> {
    let time = |name| annotation(meta, &[name]).and_then(moment);
    Some(Marks {
        motive: motive(meta, taint),
        goes_first: annotation(meta, &[DRAIN_RENEWAL]) == Some(GOES_FIRST),
        began: time(DRAIN_BEGAN),
        until: time(EVICT_UNTIL)?,
        // Earlier releases set the label when the drain began, and somebody else may have set it before.
        excluded_at: time(EXCLUDED_AT).or(time(DRAIN_BEGAN)).filter(|_| is_excluded),
        roster: Roster::parse(annotation(meta, &[DRAIN_PODS]).unwrap_or_default()),
    })
}

fn motive(meta: &ObjectMeta, drain: &Taint) -> Motive {
    if &*drain.value == DrainCause::Reclaimed.taint_value() {
        Motive::Notice
    } else if annotation(meta, &[DRAIN_SAVING]).is_some() {
        Motive::Saving
    } else if annotation(meta, &[DRAIN_RENEWAL]).is_some() {
        Motive::Renewal
    } else {
        Motive::Order
    }
}

impl NodeFacts {
    /// The machine's type, for people.
    pub(super) fn instance_type(&self) -> &str {
        self.node.labels.get(INSTANCE_TYPE).map_or("", |name| name)
    }
}

fn open_question(meta: &ObjectMeta) -> Option<HandoverQuestion> {
    let question: HandoverQuestion = serde_json::from_str(annotation(meta, &[HANDOVER_QUESTION])?).ok()?;
    let answer = annotation(meta, &[HANDOVER_ANSWER]).and_then(|text| serde_json::from_str(text).ok());
    answer.is_none_or(|answer: HandoverAnswer| answer.id != question.id).then_some(question)
}

fn taint(taint: core::Taint) -> Result<Taint, String> {
    let effect = TaintEffect::parse(&taint.effect)
        .ok_or_else(|| format!("the effect {:?} of its taint {} is not known", taint.effect, taint.key))?;
    Ok(Taint { key: taint.key.into(), value: taint.value.unwrap_or_default().into(), effect })
}

/// Is it ready, is it silent, and since when?
fn readiness(conditions: &[core::NodeCondition]) -> (bool, bool, Option<Timestamp>) {
    let ready = conditions.iter().find(|condition| condition.type_ == "Ready");
    ready.map_or((false, false, None), |ready| {
        (ready.status == "True", ready.status == "Unknown", time(ready.last_transition_time.as_ref()))
    })
}

/// Does a node lose this taint before it takes pods, whatever its pool?
fn is_of_start(taint: &Taint) -> bool {
    STARTUP_TAINTS.contains(&&*taint.key)
        || STARTUP_PREFIXES.iter().any(|prefix| taint.key.starts_with(prefix))
}

/// Why it is not to be removed, in the words of whoever says so. Nodes that Ostler has from Karpenter have an annotation that keeps Karpenter
/// away from them.
fn held(meta: &ObjectMeta, taints: &[Taint], from_karpenter: bool) -> Option<Arc<str>> {
    let told = |names: &'static [&'static str]| {
        let for_us = |name: &str| !(from_karpenter && name.starts_with("karpenter.sh/"));
        let first = names.iter().find(|&&name| for_us(name) && annotation(meta, &[name]) == Some("true"));
        first.map(|name| Arc::from(format!("annotation {name}")))
    };
    let removed = || {
        let taint = taints.iter().find(|taint| REMOVED_BY_OTHERS.contains(&&*taint.key))?;
        Some(Arc::from(format!("another autoscaler removes it (taint {})", taint.key)))
    };
    told(SCALE_DOWN_DISABLED).or_else(|| told(DO_NOT_DISRUPT)).or_else(removed)
}

/// A point in time as RFC 3339 writes it.
pub(crate) fn moment(text: &str) -> Option<Timestamp> {
    let moment: jiff::Timestamp = text.parse().ok()?;
    u64::try_from(moment.as_millisecond()).ok().map(Timestamp)
}
