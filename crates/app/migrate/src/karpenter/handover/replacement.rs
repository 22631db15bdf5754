//! Launches replacement nodes for `ostler handover --to-karpenter`, which drains Ostler's nodes onto Karpenter's.
//!
//! Karpenter launches nodes only for pending pods. To have a node ready before the pods are evicted, the handover
//! creates a NodeClaim in the NodePool that resembles the old claim.

use super::old_node::node_name;
use super::{POLL_INTERVAL, failed, ignore_not_found};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, condition, list_all, object_name, status_code};
use ostler_model::kube::{CAPACITY_TYPE, CONVERTED_FROM, INSTANCE_TYPE, NODE_POOL, ZONE};
use ostler_provider_nodeclaims::claim::{DO_NOT_DISRUPT, api_resource};
use ostler_provider_nodeclaims::node_pool::{self, HASH, HASH_VERSION};
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Instant;

/// Marks a replacement that has `do-not-disrupt` only so that Karpenter does not remove it while it is still empty.
const AWAITS_PODS: &str = "ostler.dev/awaits-pods";

/// Creates a replacement for each old claim. Returns whether all of them were created and ready before the deadline.
pub(super) async fn launch(
    client: &Client,
    old_claims: &[&DynamicObject],
    deadline: Instant,
) -> Result<bool, KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &api_resource());
    let pools = NodePools::read(client).await.map_err(failed("list the NodePools"))?;

    let mut created = Vec::new();
    for claim in old_claims.iter().filter_map(|old_claim| build_replacement(old_claim, &pools)) {
        // A conflict (409) means that an earlier run has created the claim.
        match claims.create(&PostParams::default(), &claim).await {
            // Any other error skips this replacement. Karpenter then launches a node once the pods are pending.
            Err(error) if status_code(&error) != Some(409) => {}
            _ => created.push(claim.name_any()),
        }
    }

    for name in &created {
        loop {
            let Some(claim) = claims.get_opt(name).await.ok().flatten() else { return Ok(false) };
            if condition(&claim, "Ready").is_some_and(|ready| ready.status == Some(true)) {
                break;
            }
            if Instant::now() >= deadline {
                return Ok(false);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    Ok(created.len() == old_claims.len())
}

/// Removes `do-not-disrupt` from all replacements, including those of an earlier handover that was killed.
pub(super) async fn remove_protection(client: &Client) -> Result<(), KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &api_resource());
    let nodes: Api<Node> = Api::all(client.clone());
    let params = PatchParams::default();
    let patch = Patch::Merge(json!({"metadata": {"annotations": {AWAITS_PODS: null, DO_NOT_DISRUPT: null}}}));

    let all = list_all(&claims, ListParams::default()).await.map_err(failed("list the NodeClaims"))?;
    for claim in all.iter().filter(|claim| claim.annotations().contains_key(AWAITS_PODS)) {
        if let Some(node) = node_name(claim) {
            ignore_not_found(nodes.patch(node, &params, &patch).await).map_err(failed("change a node"))?;
        }
        ignore_not_found(claims.patch(&claim.name_any(), &params, &patch).await)
            .map_err(failed("change a NodeClaim"))?;
    }
    Ok(())
}

/// Builds a claim from the template of the old claim's NodePool. `None` if that NodePool is missing, static or invalid.
fn build_replacement(old_claim: &DynamicObject, pools: &NodePools) -> Option<DynamicObject> {
    let name = old_claim.labels().get(CONVERTED_FROM)?;
    let pool = pools.get(name).filter(|pool| !node_pool::is_static(pool))?;
    let mut claim = pool["spec"]["template"].clone();

    // Pin the instance type, the zone, the capacity type and each of the NodePool's requirements to the old values.
    let required = claim["spec"]["requirements"]
        .as_array()?
        .iter()
        .filter_map(|requirement| requirement["key"].as_str());
    let keys: BTreeSet<&str> = required.chain([INSTANCE_TYPE, ZONE, CAPACITY_TYPE]).collect();
    let labels: Vec<(&String, &String)> =
        keys.into_iter().filter_map(|key| old_claim.labels().get_key_value(key)).collect();
    claim["spec"]["requirements"] =
        labels.iter().map(|(key, value)| json!({"key": key, "operator": "In", "values": [value]})).collect();
    if let Some(resources) = old_claim.data["spec"].get("resources") {
        claim["spec"]["resources"] = resources.clone();
    }

    // Add the metadata that Karpenter gives to its own claims.
    let metadata = &mut claim["metadata"];
    metadata["name"] = object_name(&format!("{name}-{}", old_claim.name_any())).into();
    metadata["ownerReferences"] = node_pool::owner_references(pool);
    metadata["labels"][NODE_POOL] = json!(name);
    for (key, value) in labels.into_iter().filter(|(key, _)| !crate::karpenter::convert::is_cloud_label(key))
    {
        metadata["labels"][key] = json!(value);
    }
    for key in [HASH, HASH_VERSION] {
        if let Some(value) = pool["metadata"]["annotations"].get(key) {
            metadata["annotations"][key] = value.clone();
        }
    }
    if !node_pool::annotates_nodes(pool, DO_NOT_DISRUPT) {
        metadata["annotations"][AWAITS_PODS] = "true".into();
        metadata["annotations"][DO_NOT_DISRUPT] = "true".into();
    }

    claim["apiVersion"] = api_resource().api_version.into();
    claim["kind"] = api_resource().kind.into();
    serde_json::from_value(claim).ok()
}
