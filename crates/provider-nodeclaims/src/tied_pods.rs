//! Pods that select a NodePool by name get no node from Ostler. With that label, Karpenter would take the node for its own.

use crate::init::NODE_POOL_LABEL;
use k8s_openapi::api::core::v1::{Pod, PodSpec};
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use ostler_kube_client::Connection;
use ostler_model::kube::NODE_POOL;
use std::collections::BTreeSet;

const PAGE: u32 = 500;
/// Kubernetes supports 150,000 pods.
const PAGES_MAX: usize = 300;
const NAMED_MAX: usize = 20;

/// A warning that names their workloads. There is none if the pods cannot be listed.
pub async fn tied_to_a_node_pool(connection: &Connection) -> Option<String> {
    let pods: Api<Pod> = Api::all(connection.client().ok()?);
    let mut request = ListParams::default().limit(PAGE);
    let mut workloads = BTreeSet::new();
    for _ in 0..PAGES_MAX {
        let page = pods.list(&request).await.ok()?;
        workloads.extend(page.iter().filter(|pod| pod.spec.as_ref().is_some_and(is_tied)).map(workload));

        request.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if request.continue_token.is_none() {
            break;
        }
    }

    let mut names: Vec<String> = workloads.iter().take(NAMED_MAX).cloned().collect();
    if workloads.len() > NAMED_MAX {
        names.push(format!("and {} more", workloads.len() - NAMED_MAX));
    }
    let advice = format!(
        "Add the label {NODE_POOL_LABEL} with the NodePool's name to its template, and select that instead"
    );
    (!names.is_empty()).then(|| {
        format!("these select {NODE_POOL}, so they get no node from Ostler: {}. {advice}", names.join(", "))
    })
}

fn is_tied(spec: &PodSpec) -> bool {
    if spec.node_selector.as_ref().is_some_and(|selector| selector.contains_key(NODE_POOL)) {
        return true;
    }

    let affinity = spec.affinity.as_ref().and_then(|affinity| affinity.node_affinity.as_ref());
    let required = affinity.and_then(|one| one.required_during_scheduling_ignored_during_execution.as_ref());
    required.is_some_and(|selector| {
        let mut terms =
            selector.node_selector_terms.iter().map(|term| term.match_expressions.iter().flatten());
        terms.all(|mut all| all.any(|one| one.key == NODE_POOL && one.operator == "In"))
    })
}

/// A Deployment names its ReplicaSets after itself and a hash.
fn workload(pod: &Pod) -> String {
    let owner = pod.owner_references().first().map_or_else(|| pod.name_any(), |owner| owner.name.clone());
    let hash = pod.labels().get("pod-template-hash");
    let name = hash.and_then(|hash| owner.strip_suffix(&format!("-{hash}"))).unwrap_or(&owner);
    format!("{}/{name}", pod.namespace().unwrap_or_default())
}
