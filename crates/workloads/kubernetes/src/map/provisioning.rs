//! Parses ProvisioningRequests, with which tools such as Kueue request capacity for a whole set of pods, and computes
//! their status updates. A request's conditions are the only state that is stored about it.
//!
//! A request is *provisioned* once all its pods would fit on ready nodes. That capacity then stays *booked* (reserved
//! for its pods) for [`BOOKING_DURATION`], after which the request expires.

use super::facts::{Facts, Key, display_key};
use super::pod::PodFacts;
use super::specs::{SpecId, SpecTable};
use super::templates::TemplateFacts;
use super::{creation_time, deserialize, parse_time};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::{ProvisioningRequest, ProvisioningStatus, RequestStage};
use ostler_model::{Millis, SpecIx, Timestamp};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long the capacity of a provisioned request stays booked for its pods, as in Cluster Autoscaler.
const BOOKING_DURATION: Millis = Millis::secs(600);
/// The maximum number of requests that are served at once, since each costs a pass over the cluster. Newer ones wait.
const REQUESTS_MAX: usize = 200;
/// A request with more pod sets is rejected as a mistake.
const POD_SETS_MAX: usize = 32;
/// A request with more pods in one set is rejected as a mistake.
const PODS_PER_SET_MAX: u32 = 16_384;

/// The fields of a ProvisioningRequest that Ostler needs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProvisioningRequestFacts {
    pub(crate) uid: Arc<str>,
    resource_version: Option<String>,
    created_at: Timestamp,
    /// What the planner does for the request until it is provisioned: only check capacity, or scale up. This depends on
    /// its class.
    initial_stage: RequestStage,
    /// When the booking expires. `None` until the request is provisioned.
    pub(super) booked_until: Option<Timestamp>,
    pod_sets: Vec<PodSet>,
    /// All status conditions as they were read, because a merge patch replaces the whole list.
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

/// A status condition that Ostler sets.
struct Condition {
    kind: &'static str,
    status: &'static str,
    reason: &'static str,
    message: &'static str,
}

const ACCEPTED: Condition =
    Condition { kind: "Accepted", status: "True", reason: "Accepted", message: "served by Ostler" };
const LAUNCHING: Condition =
    Condition { kind: "Provisioned", status: "False", reason: "Provisioning", message: "nodes are starting" };
const PROVISIONED: Condition = Condition {
    kind: "Provisioned",
    status: "True",
    reason: "CapacityIsFound",
    message: "all pods fit on ready nodes",
};
const NO_CAPACITY: Condition = Condition {
    kind: "Provisioned",
    status: "False",
    reason: "CapacityIsNotFound",
    message: "not all pods can get a node now",
};
const FAILED: Condition = Condition {
    kind: "Failed",
    status: "True",
    reason: "CapacityIsNotFound",
    message: "its pods would not fit even with every pool at its maximum",
};
const BOOKING_EXPIRED: Condition = Condition {
    kind: "BookingExpired",
    status: "True",
    reason: "BookingExpired",
    message: "the room is no longer kept",
};

/// Parses a ProvisioningRequest. Returns `None` if it has failed, expired or been revoked, is being deleted, or has a
/// class that another controller serves.
pub fn parse_provisioning_request(object: Value) -> Result<Option<ProvisioningRequestFacts>, String> {
    let initial_stage = match object["spec"]["provisioningClassName"].as_str() {
        Some("check-capacity.autoscaling.x-k8s.io") => RequestStage::CheckCapacity,
        Some("best-effort-atomic-scale-up.autoscaling.x-k8s.io") => RequestStage::ScaleUp,
        _ => return Ok(None),
    };
    let metadata: ObjectMeta = deserialize(object["metadata"].clone())?;

    let conditions = object["status"]["conditions"].as_array().cloned().unwrap_or_default();
    let true_condition = |kind: &str| {
        conditions.iter().find(|condition| condition["type"] == kind && condition["status"] == "True")
    };
    let is_finished = ["Failed", "BookingExpired", "CapacityRevoked"]
        .into_iter()
        .any(|kind| true_condition(kind).is_some());
    if is_finished || metadata.deletion_timestamp.is_some() {
        return Ok(None);
    }

    let pod_sets: Vec<PodSet> = deserialize(object["spec"]["podSets"].clone())?;
    if pod_sets.len() > POD_SETS_MAX || pod_sets.iter().any(|set| set.count > PODS_PER_SET_MAX) {
        return Err(format!("it may have at most {POD_SETS_MAX} pod sets of {PODS_PER_SET_MAX} pods each"));
    }

    let provisioned_at = true_condition("Provisioned")
        .map(|condition| condition["lastTransitionTime"].as_str().and_then(parse_time).unwrap_or_default());
    Ok(Some(ProvisioningRequestFacts {
        created_at: creation_time(&metadata),
        uid: metadata.uid.unwrap_or_default().into(),
        resource_version: metadata.resource_version,
        booked_until: provisioned_at.map(|time| time + BOOKING_DURATION),
        initial_stage,
        pod_sets,
        conditions,
    }))
}

impl ProvisioningRequestFacts {
    /// The merge patch that reports the planner's decision in the status. `None` if the status already shows it. `now`
    /// is an RFC 3339 time.
    pub(crate) fn status_patch(&self, decision: ProvisioningStatus, now: &str) -> Option<Value> {
        let updates: &[Condition] = match decision {
            ProvisioningStatus::Expired => &[ACCEPTED, BOOKING_EXPIRED],
            // A provisioned request stays so until its booking expires.
            _ if self.booked_until.is_some() => return None,
            ProvisioningStatus::Provisioned => &[ACCEPTED, PROVISIONED],
            ProvisioningStatus::Launching => &[ACCEPTED, LAUNCHING],
            ProvisioningStatus::NoCapacity => &[ACCEPTED, NO_CAPACITY],
            // Kueue releases the quota of a job only on `Failed`.
            ProvisioningStatus::Impossible => &[ACCEPTED, NO_CAPACITY, FAILED],
        };

        // An unchanged condition keeps its transition time.
        let mut conditions = self.conditions.clone();
        for &Condition { kind, status, reason, message } in updates {
            let is_set = conditions.iter().any(|condition| {
                condition["type"] == kind && condition["status"] == status && condition["reason"] == reason
            });
            if !is_set {
                conditions.retain(|condition| condition["type"] != kind);
                conditions.push(json!({
                    "type": kind, "status": status, "reason": reason, "message": message, "lastTransitionTime": now,
                }));
            }
        }

        if conditions == self.conditions {
            return None;
        }
        Some(
            json!({"metadata": {"resourceVersion": self.resource_version}, "status": {"conditions": conditions}}),
        )
    }

    fn stage(&self, now: Timestamp) -> RequestStage {
        match self.booked_until {
            Some(until) if now < until => RequestStage::Booked,
            Some(_) => RequestStage::Expired,
            None => self.initial_stage,
        }
    }
}

/// Returns a reason if a pending pod belongs to a request that is not provisioned yet. Such a pod must not trigger a
/// scale-up by itself, because its request gets capacity for all of its pods or for none.
pub(super) fn hold_reason(facts: &Facts, pod: &PodFacts) -> Option<Arc<str>> {
    if pod.node.is_some() {
        return None;
    }
    let name = pod.provisioning_request.as_ref()?;
    let request = facts.provisioning_requests.get(&pod.spec.namespace, name)?;
    request.booked_until.is_none().then(|| format!("it waits for ProvisioningRequest {name}").into())
}

/// A [`ProvisioningRequest`] whose pod specs are still named by their [`SpecId`], and not yet by their index in the
/// cluster's list of specs.
pub(super) struct OpenRequest {
    uid: Arc<str>,
    stage: RequestStage,
    /// The spec and the number of the pods that still need capacity, for each pod set.
    pub(super) pod_sets: Vec<(SpecId, u32)>,
}

impl OpenRequest {
    /// Converts the request. `spec_index` maps each spec id to its index in the cluster's list of specs.
    pub(super) fn with_specs(self, spec_index: impl Fn(SpecId) -> SpecIx) -> ProvisioningRequest {
        let pod_sets = self.pod_sets.into_iter().map(|(id, count)| (spec_index(id), count)).collect();
        ProvisioningRequest { uid: self.uid, stage: self.stage, pod_sets }
    }
}

/// The requests to serve, up to [`REQUESTS_MAX`]: provisioned ones first, and then the oldest. Their pod sets exclude
/// the pods that already exist. A message for each invalid request is added to `errors`.
pub(super) fn open_requests(
    facts: &Facts,
    specs: &mut SpecTable,
    now: Timestamp,
    errors: &mut Vec<String>,
) -> Vec<OpenRequest> {
    let mut requests: Vec<_> = facts.provisioning_requests.iter().collect();
    if requests.is_empty() {
        return Vec::new();
    }
    requests.sort_by_key(|(_, request)| (request.booked_until.is_none(), request.created_at));
    let consumers = consumers_by_request(facts);

    let mut open = Vec::new();
    for (key, request) in requests {
        if open.len() == REQUESTS_MAX {
            break;
        }

        // An expired request needs no capacity. It is listed only so that its status gets updated.
        let stage = request.stage(now);
        let pod_sets = if stage == RequestStage::Expired { &[][..] } else { &request.pod_sets };
        let pods = consumers.get(key).map_or(&[][..], Vec::as_slice);
        let remaining = match remaining_pod_sets(facts, &key.0, pod_sets, pods) {
            Ok(remaining) => remaining,
            Err(error) => {
                errors.push(format!("ProvisioningRequest {}: {error}", display_key(key)));
                continue;
            }
        };

        let mut pod_sets = Vec::with_capacity(remaining.len());
        for (template, count) in remaining {
            pod_sets
                .push((specs.id_for_template(&template.spec, &template.claims, &template.devices), count));
        }
        open.push(OpenRequest { uid: request.uid.clone(), stage, pod_sets });
    }
    open
}

/// The pods of each request that the planner already counts as ordinary pods: those that are bound, and the pending
/// ones that may trigger a scale-up by themselves.
fn consumers_by_request(facts: &Facts) -> BTreeMap<Key, Vec<&PodFacts>> {
    let mut consumers: BTreeMap<Key, Vec<&PodFacts>> = BTreeMap::new();
    for ((namespace, _), pod) in facts.pods.iter() {
        let Some(name) = &pod.provisioning_request else { continue };
        if pod.node.is_some() || (pod.hold_reason.is_none() && hold_reason(facts, pod).is_none()) {
            consumers.entry((namespace.clone(), name.clone())).or_default().push(pod);
        }
    }
    consumers
}

/// Subtracts the existing `pods` from a request's pod sets, and returns the template and count of each set that is
/// left.
fn remaining_pod_sets<'a>(
    facts: &'a Facts,
    namespace: &str,
    pod_sets: &[PodSet],
    pods: &[&PodFacts],
) -> Result<Vec<(&'a TemplateFacts, u32)>, String> {
    let mut remaining = Vec::new();
    for PodSet { pod_template_ref: Reference { name }, count } in pod_sets {
        let template = facts.templates.get(namespace, name);
        remaining.push((&**template.ok_or_else(|| format!("PodTemplate {name} does not exist"))?, *count));
    }

    // A pod does not name its set, so subtract it from the first unfilled set with the same resource requests, or else
    // from the first unfilled one. (`false` sorts before `true`.)
    for pod in pods {
        let unfilled = remaining.iter_mut().filter(|(_, count)| *count > 0);
        if let Some((_, count)) =
            unfilled.min_by_key(|(template, _)| template.spec.requests != pod.spec.requests)
        {
            *count -= 1;
        }
    }
    remaining.retain(|(_, count)| *count > 0);
    Ok(remaining)
}
