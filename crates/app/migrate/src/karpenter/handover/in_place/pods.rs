//! Which pods would have two autoscalers after a takeover, and which none.

use crate::common::handover::{Stranded, short_section, stranded_pods};
use crate::karpenter::handover::karpenter::{mismatch, volume_places};
use crate::karpenter::handover::pods::{ALIVE, controller, controller_name, facts, full_name, must_move};
use crate::karpenter::handover::switch::Names;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::name;
use ostler_kube_client::for_each_object;
use ostler_provider_nodeclaims::node_pool;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::Value;
use std::collections::BTreeSet;

/// The sections of the preview. `ostlers` are the NodePools that would be Ostler's, and `stranded` the pods that it has no node for.
pub(super) async fn preview(
    client: &Client,
    pools: &NodePools,
    ostlers: &Names,
    stranded: &[Stranded],
) -> Vec<String> {
    let is_karpenters = |pool: &&Value| {
        !ostlers.contains(name(pool)) && !node_pool::is_static(pool) && !node_pool::launches_nothing(pool)
    };
    let karpenters: Vec<&Value> = pools.0.iter().filter(is_karpenters).collect();
    if karpenters.is_empty() {
        return stranded_pods(stranded);
    }

    let mut unserved: BTreeSet<&str> = stranded.iter().map(|one| one.pod.as_str()).collect();
    let Ok(pods) = examples(client, &unserved).await else {
        let remark =
            "The pods cannot be listed, so those that Karpenter would launch nodes for are not known.";
        return [stranded_pods(stranded), vec![remark.to_owned()]].concat();
    };

    let mut contested = Vec::new();
    for pod in &pods {
        let Ok(Some(facts)) = facts(pod) else { continue };
        let volumes = volume_places(client, &facts).await;
        let suits = |pool: &&Value| mismatch(pool, &facts.spec, &volumes).is_none();

        let Some(theirs) = karpenters.iter().copied().find(suits) else { continue };
        if unserved.remove(full_name(pod).as_str()) {
            continue;
        }
        if let Some(ours) = pools.among(ostlers).find(suits) {
            contested.push(format!(
                "{}: Ostler in {}, Karpenter in {}",
                title(pod),
                name(ours),
                name(theirs)
            ));
        }
    }

    let title = "Pods that both would launch a node for, unless they select a NodePool";
    let stranded = stranded.iter().filter(|one| unserved.contains(one.pod.as_str()));
    [short_section(title, contested), stranded_pods(stranded)].concat()
}

/// One pod of each controller. Where a controller has a pod with one of these names, it is that one.
async fn examples(client: &Client, names: &BTreeSet<&str>) -> Result<Vec<Pod>, kube::Error> {
    let (mut named, mut others) = (Vec::new(), Vec::new());
    let mut seen = BTreeSet::new();
    let owner = |pod: &Pod| controller(pod).map_or_else(|| full_name(pod), |owner| owner.uid.clone());

    for_each_object(&Api::all(client.clone()), ListParams::default().fields(ALIVE), |pod: Pod| {
        if names.contains(full_name(&pod).as_str()) {
            named.push(pod);
        } else if !seen.contains(&owner(&pod)) && must_move(&pod) {
            seen.insert(owner(&pod));
            others.push(pod);
        }
    })
    .await?;

    let covered: BTreeSet<String> = named.iter().map(owner).collect();
    others.retain(|pod| !covered.contains(&owner(pod)));
    named.append(&mut others);
    Ok(named)
}

fn title(pod: &Pod) -> String {
    match controller(pod) {
        Some(_) => format!("pod/{} of {}", full_name(pod), controller_name(pod)),
        None => format!("pod/{}", full_name(pod)),
    }
}
