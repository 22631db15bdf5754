//! ProvisioningRequests. Their conditions are all that is remembered of them.

use super::facts::{Facts, Key, written};
use super::pod::PodFacts;
use super::policy::TemplateFacts;
use super::specs::{Kind, Specs};
use super::{created, moment, typed};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::{Provisioning, ProvisioningRequest, RequestStage};
use ostler_model::{Millis, SpecIx, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long room is kept for the pods of a request, as in Cluster Autoscaler.
const BOOKING: Millis = Millis::secs(600);
/// Each request costs a pass over the cluster. Younger ones wait for their turn.
const REQUESTS_MAX: usize = 200;
/// Pod sets in a request, and pods in a set: more is taken for a mistake.
const SETS_MAX: usize = 32;
const COUNT_MAX: u32 = 16_384;

/// What is kept of a ProvisioningRequest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestFacts {
    pub(crate) uid: Arc<str>,
    version: Option<String>,
    created_at: Timestamp,
    /// Until it is provisioned.
    stage: RequestStage,
    pub(super) booked_until: Option<Timestamp>,
    pod_sets: Vec<PodSet>,
    conditions: Vec<Value>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodSet {
    pod_template_ref: Reference,
    count: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
struct Reference {
    name: String,
}

/// Reads a ProvisioningRequest; `None` if it is finished, or of a class that another controller serves.
pub fn request(object: Value) -> Result<Option<RequestFacts>, String> {
    let stage = match object["spec"]["provisioningClassName"].as_str() {
        Some("check-capacity.autoscaling.x-k8s.io") => RequestStage::CheckCapacity,
        Some("best-effort-atomic-scale-up.autoscaling.x-k8s.io") => RequestStage::ScaleUp,
        _ => return Ok(None),
    };
    let metadata: ObjectMeta = typed(object["metadata"].clone())?;
    let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let holds = |kind: &str| conditions.iter().find(|one| one["type"] == kind && one["status"] == "True");
    let finished =
        ["Failed", "BookingExpired", "CapacityRevoked"].into_iter().any(|kind| holds(kind).is_some());
    if finished || metadata.deletion_timestamp.is_some() {
        return Ok(None);
    }
    let pod_sets: Vec<PodSet> = typed(object["spec"]["podSets"].clone())?;
    if pod_sets.len() > SETS_MAX || pod_sets.iter().any(|set| set.count > COUNT_MAX) {
        return Err(format!("it may have at most {SETS_MAX} pod sets of {COUNT_MAX} pods each"));
    }
    let since =
        |condition: &Value| condition["lastTransitionTime"].as_str().and_then(moment).unwrap_or_default();
    Ok(Some(RequestFacts {
        created_at: created(&metadata),
        uid: metadata.uid.unwrap_or_default().into(),
        version: metadata.resource_version,
        booked_until: holds("Provisioned").map(|condition| since(condition) + BOOKING),
        stage,
        pod_sets,
        conditions,
    }))
}

impl RequestFacts {
    /// The merge patch that puts the answer into the status; `None` if there is nothing to change.
    pub(crate) fn patch(&self, answer: Provisioning, now: &str) -> Option<Value> {
        let news = match answer {
            Provisioning::Expired => {
                ["BookingExpired", "True", "BookingExpired", "the room is no longer kept"]
            }
            _ if self.booked_until.is_some() => return None,
            Provisioning::Provisioned => {
                ["Provisioned", "True", "CapacityIsFound", "all pods fit on ready nodes"]
            }
            Provisioning::Launching => ["Provisioned", "False", "Provisioning", "nodes are starting"],
            Provisioning::NoCapacity | Provisioning::Impossible => {
                ["Provisioned", "False", "CapacityIsNotFound", "not all pods can get a node now"]
            }
        };
        let mut conditions = self.conditions.clone();
        let accepted = ["Accepted", "True", "Accepted", "served by Ostler"];
        // Kueue releases the quota of a job only on `Failed`.
        let why = "its pods would not fit even with every pool at its maximum";
        let failed =
            (answer == Provisioning::Impossible).then_some(["Failed", "True", "CapacityIsNotFound", why]);
        for [kind, status, reason, message] in [accepted, news].into_iter().chain(failed) {
            if !conditions
                .iter()
                .any(|one| one["type"] == kind && one["status"] == status && one["reason"] == reason)
            {
                conditions.retain(|one| one["type"] != kind);
                conditions.push(json!({
                    "type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": now,
                }));
            }
        }
        (conditions != self.conditions).then(
            || json!({"metadata": {"resourceVersion": self.version}, "status": {"conditions": conditions}}),
        )
    }

    fn stage(&self, now: Timestamp) -> RequestStage {
        match self.booked_until {
            Some(until) if now < until => RequestStage::Booked,
            Some(_) => RequestStage::Expired,
            None => self.stage,
        }
    }
}

/// Why a pending pod adds no node by itself: its request gets room for all of its pods or for none.
pub(super) fn awaited(facts: &Facts, pod: &PodFacts) -> Option<Arc<str>> {
    let name = pod.consumes.as_ref().filter(|_| pod.node.is_none())?;
    let request = facts.requests.get(&pod.spec.namespace, name)?;
    request.booked_until.is_none().then(|| format!("it waits for ProvisioningRequest {name}").into())
}

/// A [`ProvisioningRequest`] before the list of the cluster's specs is complete.
pub(super) struct OpenRequest {
    uid: Arc<str>,
    stage: RequestStage,
    /// The pods that are still to come, and how many of each kind.
    pub(super) pod_sets: Vec<(Kind, u32)>,
}

impl OpenRequest {
    /// `spec_of` says where a kind of pod is in the list of specs.
    pub(super) fn with_specs(self, spec_of: impl Fn(Kind) -> SpecIx) -> ProvisioningRequest {
        let pod_sets = self.pod_sets.into_iter().map(|(kind, count)| (spec_of(kind), count)).collect();
        ProvisioningRequest { uid: self.uid, stage: self.stage, pod_sets }
    }
}

/// The requests to serve, booked ones first and then by age, with kinds in place of specs. Broken ones are named in `odd`.
pub(super) fn open(
    facts: &Facts,
    specs: &mut Specs,
    now: Timestamp,
    odd: &mut Vec<String>,
) -> Vec<OpenRequest> {
    let mut requests: Vec<_> = facts.requests.iter().collect();
    if requests.is_empty() {
        return Vec::new();
    }
    requests.sort_by_key(|(_, request)| (request.booked_until.is_none(), request.created_at));
    let consumers = consumers(facts);
    let serve = |(key, request): (&Key, &RequestFacts)| {
        let stage = request.stage(now);
        let sets = if stage == RequestStage::Expired { &[][..] } else { &request.pod_sets };
        let sets = to_come(facts, &key.0, sets, consumers.get(key).map_or(&[], Vec::as_slice));
        let sets =
            sets.map_err(|why| odd.push(format!("ProvisioningRequest {}: {why}", written(key)))).ok()?;
        let kind = |(like, count): (&TemplateFacts, u32)| {
            (specs.of_template(&like.spec, &like.claims, &like.devices), count)
        };
        Some(OpenRequest { uid: request.uid.clone(), stage, pod_sets: sets.into_iter().map(kind).collect() })
    };
    requests.into_iter().filter_map(serve).take(REQUESTS_MAX).collect()
}

/// The pods of each request that take room by themselves.
fn consumers(facts: &Facts) -> BTreeMap<Key, Vec<&PodFacts>> {
    let mut all: BTreeMap<Key, Vec<&PodFacts>> = BTreeMap::new();
    for ((namespace, _), pod) in facts.pods.iter() {
        let Some(name) = &pod.consumes else { continue };
        if pod.node.is_some() || pod.waits.is_none() && awaited(facts, pod).is_none() {
            all.entry((namespace.clone(), name.clone())).or_default().push(pod);
        }
    }
    all
}

/// The pod sets without the pods that exist. A pod does not name its set, so one with the same requests is preferred.
fn to_come<'a>(
    facts: &'a Facts,
    namespace: &str,
    sets: &[PodSet],
    pods: &[&PodFacts],
) -> Result<Vec<(&'a TemplateFacts, u32)>, String> {
    let mut left = Vec::new();
    for PodSet { pod_template_ref: Reference { name }, count } in sets {
        let template = facts.templates.get(namespace, name);
        left.push((&**template.ok_or_else(|| format!("PodTemplate {name} does not exist"))?, *count));
    }
    for pod in pods {
        let open = left.iter_mut().filter(|(_, count)| *count > 0);
        if let Some((_, count)) = open.min_by_key(|(like, _)| like.spec.requests != pod.spec.requests) {
            *count -= 1;
        }
    }
    left.retain(|(_, count)| *count > 0);
    Ok(left)
}
