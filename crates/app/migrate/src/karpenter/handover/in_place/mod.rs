//! Hands running nodes over between Karpenter and Ostler by patching their metadata. No pod is evicted.
//!
//! The labels of the NodeClaim decide which autoscaler owns a node. A handover to Ostler patches the claim after the
//! node, and a handover back to Karpenter patches the claim first. So an interrupted handover can leave a node of
//! Karpenter with Ostler's `do-not-disrupt` annotation, or nodes of Ostler in a NodePool that still runs. Either
//! direction can continue from there.

mod give_back;
mod metadata;
mod pod_preview;
mod take_over;

pub use give_back::{GiveBack, ReleasedNodes};
pub use take_over::TakeOver;

use super::old_node::node_name;
use crate::common::handover::{failed, ignore_not_found};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, Permission, list_all, require_permissions};
use ostler_model::pluralize;
use ostler_provider_nodeclaims::claim::api_resource;
use serde_json::Value;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// How many machines are patched concurrently.
const CONCURRENCY: usize = 10;

/// A claim, and its node once that has registered.
struct Machine {
    claim: DynamicObject,
    node: Option<Node>,
}

/// A merge patch for the NodeClaim or Node with the given name.
enum Write {
    Claim(String, Value),
    Node(String, Value),
}

/// Fails if the user lacks a permission that the handover needs.
async fn check_permissions(client: &Client) -> Result<(), KubeError> {
    let mut required = Vec::new();
    for (group, resource) in [("karpenter.sh", "nodepools"), ("karpenter.sh", "nodeclaims"), ("", "nodes")] {
        required.extend(["list", "patch"].map(|verb| Permission::new(verb, group, resource, None)));
    }
    required.push(Permission::new("get", "", "nodes", None));
    require_permissions(client, required, "docs/providers/karpenter.md").await
}

/// The sentence that tells the user how many nodes were handed over, and how many were not.
fn summary(new_owner: &str, handed_over: usize, left: usize) -> String {
    format!("Handed {} over to {new_owner}, {left} left", pluralize(handed_over, "node"))
}

/// Lists the NodeClaims that are not being deleted, each with its node.
async fn list_machines(client: &Client) -> Result<Vec<Machine>, KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &api_resource());
    let claims = list_all(&claims, ListParams::default()).await.map_err(failed("list the NodeClaims"))?;
    let nodes = list_all(&Api::<Node>::all(client.clone()), ListParams::default())
        .await
        .map_err(failed("list the nodes"))?;
    let mut nodes: BTreeMap<String, Node> = nodes.into_iter().map(|node| (node.name_any(), node)).collect();

    let mut machines = Vec::new();
    for claim in claims {
        if claim.metadata.deletion_timestamp.is_none() {
            let node = node_name(&claim).and_then(|name| nodes.remove(name));
            machines.push(Machine { claim, node });
        }
    }
    Ok(machines)
}

/// Applies the patches of several machines concurrently. The patches of each machine are applied in order.
async fn write_all(client: &Client, machines: Vec<Vec<Write>>) -> Result<(), KubeError> {
    let mut machines = machines.into_iter().peekable();
    while machines.peek().is_some() {
        let batch: JoinSet<_> =
            machines.by_ref().take(CONCURRENCY).map(|writes| write(client.clone(), writes)).collect();
        batch.join_all().await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

/// Applies the patches of one machine in order. An object that no longer exists is skipped.
async fn write(client: Client, writes: Vec<Write>) -> Result<(), KubeError> {
    for write in writes {
        let (resource, name, patch) = match write {
            Write::Claim(name, patch) => (api_resource(), name, patch),
            Write::Node(name, patch) => (kube::api::ApiResource::erase::<Node>(&()), name, patch),
        };

        let objects: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
        let patched = objects.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await;
        ignore_not_found(patched).map_err(failed(&format!("change {} {name}", resource.kind)))?;
    }
    Ok(())
}
