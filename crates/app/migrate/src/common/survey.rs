//! Surveys the pods of a cluster for two things that a converted configuration must cover: the schedulers that they
//! use, and the NodePools that they select.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use ostler_kube_client::{Connection, for_each_object};
use ostler_model::kube::{KubePolicy, NODE_POOL};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The most workloads that a warning lists by name.
const NAMED_MAX: usize = 20;

/// The schedulers and NodePools that the pods of a cluster depend on.
#[derive(Debug, Default)]
pub struct PodSurvey {
    schedulers: BTreeSet<String>,
    /// For each workload (`NAMESPACE/NAME`) that can run only on certain NodePools, the names of those NodePools.
    required_node_pools: BTreeMap<String, BTreeSet<String>>,
}

impl PodSurvey {
    /// Lists all pods of the cluster. The survey is empty if they cannot be listed.
    pub async fn read(connection: &Connection) -> Self {
        let mut survey = Self::default();
        let Ok(client) = connection.client() else { return survey };

        let pods = Api::all(client);
        let listed = for_each_object(&pods, ListParams::default(), |pod: Pod| {
            let Some(spec) = &pod.spec else { return };
            if let Some(scheduler) = &spec.scheduler_name {
                survey.schedulers.insert(scheduler.clone());
            }
            if let Some(node_pools) = required_node_pools(spec) {
                survey.required_node_pools.insert(workload_name(&pod), node_pools);
            }
        });
        if listed.await.is_ok() { survey } else { Self::default() }
    }

    /// Sets `schedulers` in the converted `workload` section of `ostler.yaml`, with a note for the user, if pods use a
    /// scheduler that Ostler ignores by default. Karpenter and Cluster Autoscaler launch nodes for the pods of any
    /// scheduler.
    pub fn add_schedulers(&self, workload: &mut Value, notes: &mut Vec<String>) {
        let default_policy = KubePolicy::default();
        let others: Vec<&str> = self
            .schedulers
            .iter()
            .map(String::as_str)
            .filter(|name| !default_policy.serves_scheduler(name))
            .collect();
        if others.is_empty() {
            return;
        }

        notes.push(format!("Pods also use these schedulers: {}. Ostler assumes that they have the filters of the default one", others.join(", ")));
        workload["schedulers"] =
            json!(default_policy.schedulers.iter().map(|name| &**name).chain(others).collect::<Vec<_>>());
    }

    /// A warning about the workloads that require a NodePool, but accept none of the `served` ones.
    pub fn unserved_workloads_warning(&self, served: &BTreeSet<String>) -> Option<String> {
        let mut names: Vec<String> = self
            .required_node_pools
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

/// The NodePools to which a pod's node selector or required node affinity restricts it. `None` if it is not restricted.
fn required_node_pools(spec: &PodSpec) -> Option<BTreeSet<String>> {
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

    // The terms are alternatives, so a single term without a NodePool lifts the restriction.
    let mut names = BTreeSet::new();
    for term in &required.node_selector_terms {
        let expressions = term.match_expressions.as_ref()?;
        let on_node_pool = expressions
            .iter()
            .find(|expression| expression.key == NODE_POOL && expression.operator == "In")?;
        names.extend(on_node_pool.values.clone()?);
    }
    Some(names)
}

/// The `NAMESPACE/NAME` of the pod's owner, or of the pod if it has none. Removing the template hash from the name of a
/// ReplicaSet gives the name of its Deployment.
fn workload_name(pod: &Pod) -> String {
    let owner = pod.owner_references().first().map_or_else(|| pod.name_any(), |owner| owner.name.clone());
    let hash = pod.labels().get("pod-template-hash");
    let name = hash.and_then(|hash| owner.strip_suffix(&format!("-{hash}"))).unwrap_or(&owner);
    format!("{}/{name}", pod.namespace().unwrap_or_default())
}
