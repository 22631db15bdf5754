//! Reads the pod annotations for the three ways in which a pod can leave its node without an eviction: a Ray worker
//! drains itself, a single-replica Deployment starts a replacement first (a surge), or a scale-down of its Deployment
//! deletes the pod because of its deletion cost.

use super::annotation;
use super::facts::Facts;
use super::names::{DELETION_COST, MOVED_FROM, OWN_DELETION_COST, SURGE};
use super::pod::PodFacts;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::moves::{
    BUSY, LEAVE, MANAGED_ANNOTATIONS, NO_NODE, NODE_STARTING, RayWorker, STATEFUL, Surge, WORKER,
    is_managed_annotation,
};
use ostler_model::kube::{AffinityTerm, HOSTNAME, Owner};
use ostler_workload::PodNoticeReason;
use std::sync::Arc;

/// Identifies the Deployment of a pod that has opted in to surges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurgeFacts {
    pub(crate) deployment: String,
    /// The value of [`MOVED_FROM`] in the template from which the pod was created.
    pub(crate) moved_from: Option<String>,
}

/// The pod's state as a Ray worker. `None` if it does not have the annotation [`WORKER`].
pub(super) fn ray_worker(meta: &ObjectMeta) -> Option<RayWorker> {
    let is_busy = annotation(meta, &[WORKER])? == BUSY;
    let is_stateful = is_busy && annotation(meta, &[STATEFUL]) == Some("true");
    Some(RayWorker { is_busy, is_draining: annotation(meta, &[LEAVE]).is_some(), is_stateful })
}

/// Like [`annotation`], but ignores the protections, such as `do-not-disrupt`, that the autoscaler of a Ray cluster has
/// added to its worker's pod. That autoscaler removes them when the worker is requested to leave, so they do not block
/// a drain.
pub(super) fn user_annotation<'a>(meta: &'a ObjectMeta, names: &[&str]) -> Option<&'a str> {
    // `MANAGED_ANNOTATIONS` lists the annotations that the Ray autoscaler has added. It counts only on a Ray worker.
    let managed_keys =
        annotation(meta, &[WORKER]).and(annotation(meta, &[MANAGED_ANNOTATIONS])).unwrap_or_default();
    names.iter().find_map(|name| {
        annotation(meta, &[name]).filter(|value| !is_managed_annotation(managed_keys, name, value))
    })
}

/// The scale-up outcome that Ostler has written on a pending Ray worker, if any.
pub(super) fn scale_up_notice(meta: &ObjectMeta) -> Option<PodNoticeReason> {
    if annotation(meta, &[NO_NODE]).is_some() {
        Some(PodNoticeReason::NotTriggerScaleUp)
    } else if annotation(meta, &[NODE_STARTING]).is_some() {
        Some(PodNoticeReason::TriggeredScaleUp)
    } else {
        None
    }
}

/// The deletion cost that Ostler has set, or 0 if there is none. `None` if somebody else has set, changed or removed
/// it.
pub(super) fn deletion_cost(meta: &ObjectMeta) -> Option<i32> {
    // Ostler writes a copy of its cost to `OWN_DELETION_COST`, so any difference is somebody else's change.
    let cost = annotation(meta, &[DELETION_COST]);
    if cost != annotation(meta, &[OWN_DELETION_COST]) {
        return None;
    }
    cost.map_or(Some(0), |cost| cost.parse().ok())
}

/// Returns `None` unless the pod belongs to a Deployment and has opted in to surges.
pub(super) fn surge_facts(meta: &ObjectMeta, owner: Option<&Owner>) -> Option<Arc<SurgeFacts>> {
    let owner = owner?;
    if &*owner.kind != "ReplicaSet" || annotation(meta, SURGE) != Some("true") {
        return None;
    }

    // A Deployment names its ReplicaSets `NAME-HASH`.
    let hash = meta.labels.as_ref()?.get("pod-template-hash")?;
    let deployment = owner.name.strip_suffix(hash.as_str())?.strip_suffix('-')?.to_owned();
    Some(Arc::new(SurgeFacts { deployment, moved_from: annotation(meta, &[MOVED_FROM]).map(str::to_owned) }))
}

impl Facts {
    /// Whether the pod can be moved by a surge, or `if_unknown` until its Deployment has been read. `None` if the pod
    /// is evicted normally: it has not opted in, has other replicas, or is not ready and so has no downtime to avoid.
    pub(crate) fn surge_state(&self, pod: &PodFacts, if_unknown: Surge) -> Option<Surge> {
        if pod.surge.is_none() || !pod.is_ready {
            return None;
        }
        self.surges.get(&pod.uid).copied().unwrap_or(Some(if_unknown))
    }

    /// Why a second pod from the same template could not run on another node while this pod is running.
    pub(crate) fn second_pod_blocker(&self, pod: &PodFacts) -> Option<String> {
        let spec = &pod.spec;

        // A second pod gets its own ephemeral volumes, but must share all others.
        for claim in pod.claims.iter().filter(|claim| claim.ephemeral.is_none()) {
            if !self.claims.get(&spec.namespace, &claim.name).is_some_and(|claim| claim.allows_many_nodes()) {
                return Some(format!("its volume {} can be used from only one node", claim.name));
            }
        }

        let selects_itself = |term: &AffinityTerm| {
            term.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels))
        };
        let reason = if pod.devices.iter().any(|claim| claim.is_shared()) {
            "its ResourceClaim does not come from a template"
        } else if spec.anti_affinity.iter().any(|term| selects_itself(term) && &*term.topology != HOSTNAME) {
            "its anti-affinity keeps a second pod out of more than its node"
        } else if spec.affinity.iter().any(|term| selects_itself(term) && &*term.topology == HOSTNAME) {
            "its affinity ties a second pod to its node"
        } else if spec.tolerates_drain_taint() {
            "it tolerates the taint of a drain, so a second pod could start on the same node"
        } else {
            return None;
        };
        Some(reason.to_owned())
    }
}
