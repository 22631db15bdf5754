//! What the pods of a cluster expect of its next autoscaler.

use k8s_openapi::api::core::v1::{NodeSelectorTerm, Pod, PodSpec};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use ostler_kube_client::{Connection, for_each_object};
use ostler_model::kube::{KubePolicy, NODE_POOL};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const NAMED_MAX: usize = 20;

#[derive(Debug, Default)]
pub struct Survey {
    schedulers: BTreeSet<String>,
    /// The workloads that run only on some NodePools, and these NodePools.
    tied: BTreeMap<String, BTreeSet<String>>,
}

impl Survey {
    /// It is empty if the pods cannot be listed.
    pub async fn of(connection: &Connection) -> Self {
        let mut survey = Self::default();
        let Ok(client) = connection.client() else { return survey };

        let pods = Api::all(client);
        let listed = for_each_object(&pods, ListParams::default(), |pod: Pod| {
            let Some(spec) = &pod.spec else { return };
            survey.schedulers.extend(spec.scheduler_name.clone());
            survey.tied.extend(node_pools(spec).map(|pools| (workload(&pod), pools)));
        });
        if listed.await.is_ok() { survey } else { Self::default() }
    }

    /// Karpenter and Cluster Autoscaler launch nodes for pods of any scheduler, so a converted workload lists them all.
    pub fn add_schedulers(&self, workload: &mut Value, notes: &mut Vec<String>) {
        let usual = KubePolicy::default();
        let others: Vec<&str> = self
            .schedulers
            .iter()
            .map(String::as_str)
            .filter(|name| !usual.follows_scheduler(name))
            .collect();
        if others.is_empty() {
            return;
        }

        notes.push(format!("Pods also use these schedulers: {}. Ostler assumes that they have the filters of the default one", others.join(", ")));
        workload["schedulers"] =
            json!(usual.schedulers.iter().map(|name| &**name).chain(others).collect::<Vec<_>>());
    }

    /// A warning about the workloads that select none of these NodePools, but others.
    pub fn tied_to_others(&self, served: &BTreeSet<String>) -> Option<String> {
        let mut names: Vec<String> = self
            .tied
            .iter()
            .filter(|(_, pools)| pools.is_disjoint(served))
            .map(|(name, _)| name.clone())
            .collect();
        if names.len() > NAMED_MAX {
            let more = names.split_off(NAMED_MAX).len();
            names.push(format!("and {more} more"));
        }

        let advice = "Add the label to the pool's `labels`. For a static NodePool, leave it to Karpenter, or select ostler.dev/nodepool too";
        (!names.is_empty()).then(|| {
            format!(
                "these select a {NODE_POOL} that no pool has, so they get no node from Ostler: {}. {advice}",
                names.join(", ")
            )
        })
    }
}

/// `None` if the pod can also run outside of NodePools.
fn node_pools(spec: &PodSpec) -> Option<BTreeSet<String>> {
    if let Some(name) = spec.node_selector.as_ref().and_then(|selector| selector.get(NODE_POOL)) {
        return Some([name.clone()].into());
    }

    let required = spec
        .affinity
        .as_ref()?
        .node_affinity
        .as_ref()?
        .required_during_scheduling_ignored_during_execution
        .as_ref()?;
    let named = |term: &NodeSelectorTerm| {
        term.match_expressions
            .as_ref()?
            .iter()
            .find(|one| one.key == NODE_POOL && one.operator == "In")?
            .values
            .clone()
    };
    let of_terms: Vec<Vec<String>> = required.node_selector_terms.iter().map(named).collect::<Option<_>>()?;
    Some(of_terms.into_iter().flatten().collect())
}

/// A Deployment names its ReplicaSets after itself and a hash.
fn workload(pod: &Pod) -> String {
    let owner = pod.owner_references().first().map_or_else(|| pod.name_any(), |owner| owner.name.clone());
    let hash = pod.labels().get("pod-template-hash");
    let name = hash.and_then(|hash| owner.strip_suffix(&format!("-{hash}"))).unwrap_or(&owner);
    format!("{}/{name}", pod.namespace().unwrap_or_default())
}
