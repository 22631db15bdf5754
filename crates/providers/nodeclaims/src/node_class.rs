//! Reads a Karpenter node class, such as an EC2NodeClass, and the images and subnets that its status lists.

use kube::api::{Api, DynamicObject};
use kube::discovery;
use ostler_catalogue::NodeClass;
use ostler_kube_client::Connection;
use ostler_model::kube::ARCH;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;

/// Reads the architectures and zones of a node class. `reference` is the `node_class` of a pool's template.
///
/// Returns `None` instead of an error if the class cannot be read, because Karpenter can still launch with it.
pub async fn read_node_class(connection: &Connection, reference: &Value) -> Option<NodeClass> {
    let class = ostler_config::NodeClass::deserialize(reference).ok()?;
    Some(from_status(&read(connection.client().ok()?, &class).await?.data["status"]))
}

/// Identifies the state of a node class against which Karpenter checks claims for drift.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version {
    /// Changes with every edit of the spec.
    pub(crate) generation: Option<i64>,
    /// The ids in the status: the images, subnets and other resources that the spec resolves to.
    pub(crate) ids: BTreeSet<String>,
}

/// Reads the current version of a node class. `None` if the class cannot be read.
pub(crate) async fn version(client: &kube::Client, class: &ostler_config::NodeClass) -> Option<Version> {
    let object = read(client.clone(), class).await?;
    let lists = object.data["status"].as_object().into_iter().flat_map(|status| status.values());
    let ids = lists.flat_map(items).filter_map(|resource| resource["id"].as_str().map(str::to_owned));
    Some(Version { generation: object.metadata.generation, ids: ids.collect() })
}

/// Gets a node class from the API server. `None` after any failure.
pub async fn read(client: kube::Client, class: &ostler_config::NodeClass) -> Option<DynamicObject> {
    let (kind, _) = discovery::group(&client, &class.group).await.ok()?.recommended_kind(&class.kind)?;
    Api::all_with(client, &kind).get(&class.name).await.ok()
}

/// Extracts the architectures of the images and the zones of the subnets from the `status` of a node class.
pub fn from_status(status: &Value) -> NodeClass {
    // AWS lists `amis`, and Azure `images`.
    let images = items(&status["amis"]).chain(items(&status["images"]));
    let requirements = images.flat_map(|image| items(&image["requirements"]));
    let architectures = requirements
        .filter(|requirement| requirement["key"] == ARCH && requirement["operator"] == "In")
        .flat_map(|requirement| items(&requirement["values"]));

    let text = |value: &Value| value.as_str().map(str::to_owned);
    NodeClass {
        architectures: architectures.filter_map(text).collect(),
        zones: items(&status["subnets"]).filter_map(|subnet| text(&subnet["zone"])).collect(),
        zone_ids: items(&status["subnets"])
            .filter_map(|subnet| text(&subnet["zone"]).zip(text(&subnet["zoneID"])))
            .collect(),
    }
}

/// The items of a JSON array. Any other value has none.
fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
