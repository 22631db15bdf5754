//! Karpenter's Service, in whichever namespace it is. Its metrics have the prices.

use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::name;
use serde_json::{Value, json};

/// Where Karpenter's manual installs it.
pub(crate) const USUAL_URL: &str = "http://karpenter.kube-system:8080/metrics";
/// Karpenter's chart sets this label, whatever the name of its release.
const NAME: &str = "app.kubernetes.io/name";

pub(crate) async fn find(client: &kube::Client) -> Result<Option<Value>, kube::Error> {
    let theirs = ListParams::default().labels(&format!("{NAME}=karpenter"));
    let services = Api::<Service>::all(client.clone()).list(&theirs).await?;

    // The oldest one wins, so that a second installation, or somebody's copy of the label, does not change the prices.
    let all = services.iter().map(|service| json!(service)).filter(|service| metrics_url(service).is_some());
    Ok(all.min_by_key(|service| service["metadata"]["creationTimestamp"].to_string()))
}

/// `None` if the object is not Karpenter's Service.
pub(crate) fn metrics_url(object: &Value) -> Option<String> {
    if object["kind"] != "Service" || object["metadata"]["labels"][NAME] != "karpenter" {
        return None;
    }

    let port =
        object["spec"]["ports"].as_array()?.iter().find(|port| port["name"] == "http-metrics")?["port"]
            .as_u64()?;
    Some(format!("http://{}.{}.svc:{port}/metrics", name(object), object["metadata"]["namespace"].as_str()?))
}
