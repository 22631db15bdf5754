//! Hands running nodes over by changing their metadata. No pod is evicted.
//!
//! The claim decides whose a node is. It is marked last and unmarked first, so a handover that stops halfway leaves only
//! protected nodes of Karpenter, and either direction can go on from there.

mod back;
mod marks;
mod pods;
mod there;

pub use back::{GiveBack, Released};
pub use there::TakeOver;

use super::old::node_name;
use super::switch;
use crate::common::handover::{failed, unless_gone};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, DynamicObject, ListParams, Patch, PatchParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::{KubeError, Permission, list_all, require};
use ostler_model::counted;
use ostler_provider_nodeclaims::claim::kind;
use ostler_provider_nodeclaims::origin::NodePools;
use serde_json::Value;
use std::collections::BTreeMap;
use tokio::task::JoinSet;

/// So many nodes change hands at the same time.
const AT_ONCE: usize = 10;

/// A claim, and its node once that has registered.
struct Machine {
    claim: DynamicObject,
    node: Option<Node>,
}

/// A merge patch of the object with this name.
enum Write {
    Claim(String, Value),
    Node(String, Value),
}

/// Checks the permissions, and reads the NodePools.
async fn begin(client: &Client) -> Result<NodePools, KubeError> {
    let kinds = [("karpenter.sh", "nodepools"), ("karpenter.sh", "nodeclaims"), ("", "nodes")];
    let both = |(group, resource)| ["list", "patch"].map(|verb| Permission::new(verb, group, resource, None));
    let wanted = kinds.into_iter().flat_map(both).chain([Permission::new("get", "", "nodes", None)]);
    require(client, wanted.collect(), "docs/providers/karpenter.md").await?;

    switch::read(client).await
}

fn summary(owner: &str, changed: usize, left: usize) -> String {
    format!("Handed {} over to {owner}, {left} left", counted(changed, "node"))
}

/// Those that are not being deleted.
async fn machines(client: &Client) -> Result<Vec<Machine>, KubeError> {
    let claims: Api<DynamicObject> = Api::all_with(client.clone(), &kind());
    let claims = list_all(&claims, ListParams::default()).await.map_err(failed("list the NodeClaims"))?;
    let nodes = list_all(&Api::<Node>::all(client.clone()), ListParams::default())
        .await
        .map_err(failed("list the nodes"))?;
    let mut nodes: BTreeMap<String, Node> = nodes.into_iter().map(|node| (node.name_any(), node)).collect();

    let staying = claims.into_iter().filter(|claim| claim.metadata.deletion_timestamp.is_none());
    Ok(staying
        .map(|claim| Machine { node: node_name(&claim).and_then(|name| nodes.remove(name)), claim })
        .collect())
}

/// The writes of each machine happen in their order.
async fn write_all(client: &Client, machines: Vec<Vec<Write>>) -> Result<(), KubeError> {
    let mut machines = machines.into_iter().peekable();
    while machines.peek().is_some() {
        let batch: JoinSet<_> =
            machines.by_ref().take(AT_ONCE).map(|writes| write(client.clone(), writes)).collect();
        batch.join_all().await.into_iter().collect::<Result<(), _>>()?;
    }
    Ok(())
}

async fn write(client: Client, writes: Vec<Write>) -> Result<(), KubeError> {
    for write in writes {
        let (resource, name, patch) = match write {
            Write::Claim(name, patch) => (kind(), name, patch),
            Write::Node(name, patch) => (kube::api::ApiResource::erase::<Node>(&()), name, patch),
        };

        let objects: Api<DynamicObject> = Api::all_with(client.clone(), &resource);
        let patched = objects.patch(&name, &PatchParams::default(), &Patch::Merge(patch)).await;
        unless_gone(patched).map_err(failed(&format!("change {} {name}", resource.kind)))?;
    }
    Ok(())
}
