//! Karpenter launches nodes only for pending pods. To have a node before the pods are evicted, the way back creates a
//! NodeClaim in the NodePool that is like the old one.

use super::old::node_name;
use super::{POLL, failed, unless_gone};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, condition, list_all, object_name, status};
use ostler_model::kube::{CAPACITY_TYPE, CONVERTED_FROM, INSTANCE_TYPE, NODE_POOL, ZONE};
use ostler_provider_nodeclaims::claim::{DO_NOT_DISRUPT, kind};
use ostler_provider_nodeclaims::node_pool::{self, HASH, HASH_VERSION};
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::{Value, json};
use std::time::Instant;

/// The claim has `do-not-disrupt` only so that Karpenter does not remove it while it is still empty.
const RESERVED: &str = "ostler.dev/awaits-pods";

/// Returns whether each of the old claims has a successor that is ready.
pub(super) async fn launch(
    client: &Client,
    old: &[&DynamicObject],
    deadline: Instant,
) -> Result<bool, KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &kind());
    let pools = NodePools::read(client).await.map_err(failed("list the NodePools"))?;

    let mut created = Vec::new();
    for claim in old.iter().filter_map(|old| successor(old, &pools)) {
        match claims.create(&PostParams::default(), &claim).await {
            Err(error) if status(&error) != Some(409) => {}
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
            tokio::time::sleep(POLL).await;
        }
    }
    Ok(created.len() == old.len())
}

/// Lets Karpenter disrupt all successors, including those of a handover that was killed.
pub(super) async fn release(client: &Client) -> Result<(), KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &kind());
    let nodes: Api<Node> = Api::all(client.clone());
    let params = PatchParams::default();
    let patch = Patch::Merge(json!({"metadata": {"annotations": {RESERVED: null, DO_NOT_DISRUPT: null}}}));

    let all = list_all(&claims, ListParams::default()).await.map_err(failed("list the NodeClaims"))?;
    for claim in all.iter().filter(|claim| claim.annotations().contains_key(RESERVED)) {
        if let Some(node) = node_name(claim) {
            unless_gone(nodes.patch(node, &params, &patch).await).map_err(failed("change a node"))?;
        }
        unless_gone(claims.patch(&claim.name_any(), &params, &patch).await)
            .map_err(failed("change a NodeClaim"))?;
    }
    Ok(())
}

fn successor(old: &DynamicObject, pools: &NodePools) -> Option<DynamicObject> {
    let name = old.labels().get(CONVERTED_FROM)?;
    let pool = pools.get(name).filter(|pool| !node_pool::is_static(pool))?;
    let mut claim = pool["spec"]["template"].clone();

    let required = claim["spec"]["requirements"].as_array()?.iter().filter_map(|one| one["key"].as_str());
    let keys: std::collections::BTreeSet<&str> =
        required.chain([INSTANCE_TYPE, ZONE, CAPACITY_TYPE]).collect();
    let labels: Vec<(&String, &String)> =
        keys.into_iter().filter_map(|key| old.labels().get_key_value(key)).collect();
    let one_of = |(key, value): &(&String, &String)| -> Value {
        json!({"key": key, "operator": "In", "values": [value]})
    };
    claim["spec"]["requirements"] = labels.iter().map(one_of).collect();
    if let Some(resources) = old.data["spec"].get("resources") {
        claim["spec"]["resources"] = resources.clone();
    }

    let metadata = &mut claim["metadata"];
    metadata["name"] = object_name(&format!("{name}-{}", old.name_any())).into();
    metadata["ownerReferences"] = node_pool::owner_references(pool);
    metadata["labels"][NODE_POOL] = json!(name);
    for (key, value) in labels.into_iter().filter(|(key, _)| !crate::karpenter::convert::is_of_cloud(key)) {
        metadata["labels"][key] = json!(value);
    }
    for key in [HASH, HASH_VERSION] {
        if let Some(value) = pool["metadata"]["annotations"].get(key) {
            metadata["annotations"][key] = value.clone();
        }
    }
    if !node_pool::marks_nodes(pool, DO_NOT_DISRUPT) {
        metadata["annotations"][RESERVED] = "true".into();
        metadata["annotations"][DO_NOT_DISRUPT] = "true".into();
    }

    (claim["apiVersion"], claim["kind"]) = (kind().api_version.into(), kind().kind.into());
    serde_json::from_value(claim).ok()
}
