//! The part about pods in the preview that `ostler handover` shows before Ostler takes NodePools over from Karpenter.
//! It lists the pods for which both autoscalers would launch a node (contested), and those for which neither would
//! (stranded).

use crate::common::handover::{StrandedPods, short_section, stranded_pods_section};
use crate::karpenter::handover::karpenter_check::{mismatch, volume_affinities};
use crate::karpenter::handover::pods::{
    NOT_TERMINATED, controller, controller_name, facts, full_name, must_move,
};
use crate::karpenter::handover::switch::NodePoolNames;
use k8s_openapi::api::core::v1::Pod;
use kube::Client;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::name;
use ostler_kube_client::for_each_object;
use ostler_model::kube::OS;
use ostler_provider_nodeclaims::node_pool;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::{Value, json};
use std::collections::BTreeSet;

/// Returns the lines of the preview. `ostler_pools` are the NodePools that Ostler would scale, and `stranded` the pods
/// for which Ostler could launch no node.
pub(super) async fn preview(
    client: &Client,
    pools: &NodePools,
    ostler_pools: &NodePoolNames,
    stranded: &[StrandedPods],
) -> Vec<String> {
    let stays_with_karpenter = |pool: &&Value| {
        !ostler_pools.contains(name(pool))
            && !node_pool::is_static(pool)
            && !node_pool::launches_nothing(pool)
    };
    let karpenter_pools: Vec<&Value> = pools.0.iter().filter(stays_with_karpenter).collect();
    if karpenter_pools.is_empty() {
        return stranded_pods_section(stranded);
    }

    let mut still_stranded: BTreeSet<&str> = stranded.iter().map(|group| group.pod.as_str()).collect();
    let Ok(pods) = list_representatives(client, &still_stranded).await else {
        let remark =
            "The pods cannot be listed, so those that Karpenter would launch nodes for are not known.";
        return [stranded_pods_section(stranded), vec![remark.to_owned()]].concat();
    };

    let mut contested = Vec::new();
    for pod in &pods {
        let Ok(Some(facts)) = facts(pod) else { continue };
        let volumes = volume_affinities(client, &facts).await;
        let suits = |pool: &&Value| mismatch(&with_default_os(pool), &facts.spec, &volumes).is_none();

        // A pod that suits one of Karpenter's NodePools is not stranded. It is contested if Ostler can serve it too.
        let Some(karpenter_pool) = karpenter_pools.iter().copied().find(suits) else { continue };
        let was_stranded = still_stranded.remove(full_name(pod).as_str());
        if was_stranded {
            continue;
        }
        if let Some(ostler_pool) = pools.with_names(ostler_pools).find(suits) {
            contested.push(format!(
                "{}: Ostler in {}, Karpenter in {}",
                describe(pod),
                name(ostler_pool),
                name(karpenter_pool)
            ));
        }
    }

    let title = "Pods that both would launch a node for, unless they select a NodePool";
    let stranded = stranded.iter().filter(|group| still_stranded.contains(group.pod.as_str()));
    [short_section(title, contested), stranded_pods_section(stranded)].concat()
}

/// Lists the pods with these names, and one movable pod of every other controller.
async fn list_representatives(client: &Client, names: &BTreeSet<&str>) -> Result<Vec<Pod>, kube::Error> {
    let mut named = Vec::new();
    let mut others = Vec::new();
    let mut seen_owners = BTreeSet::new();
    let owner = |pod: &Pod| controller(pod).map_or_else(|| full_name(pod), |owner| owner.uid.clone());

    for_each_object(&Api::all(client.clone()), ListParams::default().fields(NOT_TERMINATED), |pod: Pod| {
        if names.contains(full_name(&pod).as_str()) {
            named.push(pod);
        } else if !seen_owners.contains(&owner(&pod)) && must_move(&pod) {
            seen_owners.insert(owner(&pod));
            others.push(pod);
        }
    })
    .await?;

    // A named pod already represents its controller.
    let covered: BTreeSet<String> = named.iter().map(owner).collect();
    others.retain(|pod| !covered.contains(&owner(pod)));
    named.append(&mut others);
    Ok(named)
}

/// A copy of the NodePool that requires Linux, unless it says which operating systems it allows.
fn with_default_os(pool: &Value) -> Value {
    let mut pool = pool.clone();
    if let Some(requirements) = pool["spec"]["template"]["spec"]["requirements"].as_array_mut()
        && requirements.iter().all(|requirement| requirement["key"] != OS)
    {
        requirements.push(json!({"key": OS, "operator": "In", "values": ["linux"]}));
    }
    pool
}

fn describe(pod: &Pod) -> String {
    match controller(pod) {
        Some(_) => format!("pod/{} of {}", full_name(pod), controller_name(pod)),
        None => format!("pod/{}", full_name(pod)),
    }
}
