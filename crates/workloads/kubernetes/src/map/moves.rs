//! What pods say about leaving a node without an eviction: as Ray workers, by a surge, or when their Deployment shrinks.

use super::annotation;
use super::facts::Facts;
use super::names::{DELETION_COST, MOVED_FROM, OWN_DELETION_COST, SURGE};
use super::pod::PodFacts;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use ostler_model::kube::moves::{
    BUSY, LEAVE, NO_NODE, NODE_COMING, OWN_MARKS, STATEFUL, Surge, WORKER, Worker, is_own_mark,
};
use ostler_model::kube::{AffinityTerm, HOSTNAME, Owner};
use ostler_workload::PodNews;
use std::sync::Arc;

/// The Deployment of a pod that asks for a surge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SurgeFacts {
    pub(crate) deployment: String,
    /// The value of [`MOVED_FROM`] in the template that the pod was made from.
    pub(crate) moved_from: Option<String>,
}

pub(super) fn worker(meta: &ObjectMeta) -> Option<Worker> {
    let is_busy = annotation(meta, &[WORKER])? == BUSY;
    let is_stateful = is_busy && annotation(meta, &[STATEFUL]) == Some("true");
    Some(Worker { is_busy, is_leaving: annotation(meta, &[LEAVE]).is_some(), is_stateful })
}

/// Like [`annotation`], but without the marks of a worker's autoscaler. That removes them when the worker is asked to leave.
pub(super) fn set_by_user<'a>(meta: &'a ObjectMeta, names: &[&str]) -> Option<&'a str> {
    let own = annotation(meta, &[WORKER]).and(annotation(meta, &[OWN_MARKS])).unwrap_or_default();
    names.iter().find_map(|name| annotation(meta, &[name]).filter(|value| !is_own_mark(own, name, value)))
}

/// What a pending worker has been told.
pub(super) fn told(meta: &ObjectMeta) -> Option<PodNews> {
    let refused = annotation(meta, &[NO_NODE]).map(|_| PodNews::NotTriggerScaleUp);
    refused.or_else(|| annotation(meta, &[NODE_COMING]).map(|_| PodNews::TriggeredScaleUp))
}

/// The cost that Ostler has set, or 0. `None` if somebody else has set, changed or removed one.
pub(super) fn deletion_cost(meta: &ObjectMeta) -> Option<i32> {
    let (cost, own) = (annotation(meta, &[DELETION_COST]), annotation(meta, &[OWN_DELETION_COST]));
    cost.map_or(Some(0), |cost| cost.parse().ok()).filter(|_| cost == own)
}

/// A Deployment names its ReplicaSets after itself and the hash of their template.
pub(super) fn surge(meta: &ObjectMeta, owner: Option<&Owner>) -> Option<Arc<SurgeFacts>> {
    let owner =
        owner.filter(|owner| &*owner.kind == "ReplicaSet" && annotation(meta, SURGE) == Some("true"))?;
    let hash = meta.labels.as_ref()?.get("pod-template-hash")?;
    let deployment = owner.name.strip_suffix(hash.as_str())?.strip_suffix('-')?.to_owned();
    Some(Arc::new(SurgeFacts { deployment, moved_from: annotation(meta, &[MOVED_FROM]).map(str::to_owned) }))
}

impl Facts {
    /// `unknown` stands in until the pod's Deployment has been read. A pod that is not ready has no gap to avoid.
    pub(crate) fn surge_of(&self, pod: &PodFacts, unknown: Surge) -> Option<Surge> {
        pod.surge.as_ref().filter(|_| pod.is_ready)?;
        self.surges.get(&pod.uid).copied().unwrap_or(Some(unknown))
    }

    /// Why a second such pod could not run on another node while this one runs.
    pub(crate) fn blocks_a_second(&self, pod: &PodFacts) -> Option<String> {
        let spec = &pod.spec;
        let mut claims = pod.claims.iter().filter(|claim| claim.made_with_pod.is_none());
        let is_shared = |name: &str| {
            self.claims.get(&spec.namespace, name).is_some_and(|claim| claim.is_for_many_nodes())
        };
        if let Some(claim) = claims.find(|claim| !is_shared(&claim.name)) {
            return Some(format!("its volume {} can be used from only one node", claim.name));
        }
        let is_about_itself = |term: &&AffinityTerm| {
            term.selector.as_ref().is_some_and(|selector| selector.matches(&spec.labels))
        };
        let why = match () {
            () if pod.devices.iter().any(|claim| claim.is_shared()) => {
                "its ResourceClaim does not come from a template"
            }
            () if spec
                .anti_affinity
                .iter()
                .filter(is_about_itself)
                .any(|term| &*term.topology != HOSTNAME) =>
            {
                "its anti-affinity keeps a second pod out of more than its node"
            }
            () if spec.affinity.iter().filter(is_about_itself).any(|term| &*term.topology == HOSTNAME) => {
                "its affinity ties a second pod to its node"
            }
            () if spec.tolerates_a_drain() => {
                "it tolerates the taint of a drain, so a second pod could start on the same node"
            }
            () => return None,
        };
        Some(why.to_owned())
    }
}
