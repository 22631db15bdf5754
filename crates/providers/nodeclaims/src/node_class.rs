//! What Karpenter has written into the status of a node class.

use kube::api::{Api, DynamicObject};
use kube::discovery;
use ostler_catalogue::NodeClass;
use ostler_kube_client::Connection;
use ostler_model::kube::ARCH;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;

/// `reference` is the `node_class` of a template. A class that cannot be read can still be used, so that is no error.
pub async fn read_node_class(connection: &Connection, reference: &Value) -> Option<NodeClass> {
    let class = ostler_config::NodeClass::deserialize(reference).ok()?;
    Some(of_status(&read(connection.client().ok()?, &class).await?.data["status"]))
}

/// What changes whenever Karpenter judges drift by something else: the spec, or an image or network that it resolves to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Version {
    pub(crate) generation: Option<i64>,
    pub(crate) ids: BTreeSet<String>,
}

/// `None` if the class cannot be read.
pub(crate) async fn version(client: &kube::Client, class: &ostler_config::NodeClass) -> Option<Version> {
    let object = read(client.clone(), class).await?;
    let lists = object.data["status"].as_object().into_iter().flat_map(|status| status.values());
    let ids = lists.flat_map(items).filter_map(|one| one["id"].as_str().map(str::to_owned));
    Some(Version { generation: object.metadata.generation, ids: ids.collect() })
}

pub async fn read(client: kube::Client, class: &ostler_config::NodeClass) -> Option<DynamicObject> {
    let (kind, _) = discovery::group(&client, &class.group).await.ok()?.recommended_kind(&class.kind)?;
    Api::all_with(client, &kind).get(&class.name).await.ok()
}

pub fn of_status(status: &Value) -> NodeClass {
    // AWS lists `amis`, and Azure `images`.
    let images = items(&status["amis"]).chain(items(&status["images"]));
    let requirements = images.flat_map(|image| items(&image["requirements"]));
    let on_architecture = requirements.filter(|one| one["key"] == ARCH && one["operator"] == "In");

    let text = |value: &Value| value.as_str().map(str::to_owned);
    NodeClass {
        architectures: on_architecture.flat_map(|one| items(&one["values"])).filter_map(text).collect(),
        zones: items(&status["subnets"]).filter_map(|one| text(&one["zone"])).collect(),
        zone_ids: items(&status["subnets"])
            .filter_map(|one| text(&one["zone"]).zip(text(&one["zoneID"])))
            .collect(),
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
