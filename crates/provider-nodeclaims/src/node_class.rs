//! What Karpenter has written into the status of a node class.

use crate::claim;
use kube::api::{Api, DynamicObject};
use kube::discovery;
use ostler_catalogue::NodeClass;
use ostler_kube_client::Connection;
use ostler_model::kube::ARCH;
use serde::Deserialize;
use serde_json::Value;

/// `reference` is the `node_class` of a template. A class that cannot be read can still be used, so that is no error.
pub async fn read_node_class(connection: &Connection, reference: &Value) -> Option<NodeClass> {
    let class = claim::NodeClass::deserialize(reference).ok()?;
    let client = connection.client().ok()?;
    let (kind, _) = discovery::group(&client, &class.group).await.ok()?.recommended_kind(&class.kind)?;
    let object = Api::<DynamicObject>::all_with(client, &kind).get(&class.name).await.ok()?;
    Some(of_status(&object.data["status"]))
}

fn of_status(status: &Value) -> NodeClass {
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
