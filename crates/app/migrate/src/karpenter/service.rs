//! Finds Karpenter's Service in any namespace. Ostler reads instance prices from the Service's metrics endpoint.

use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, ListParams};
use ostler_kube_client::fields::name;
use serde_json::{Value, json};

/// The metrics URL of an installation that follows Karpenter's documentation.
pub(crate) const DEFAULT_METRICS_URL: &str = "http://karpenter.kube-system:8080/metrics";
/// Karpenter's Helm chart sets this label to `karpenter`, whatever the name of the release.
pub(crate) const NAME_LABEL: &str = "app.kubernetes.io/name";

/// Returns Karpenter's Service as JSON, or `None` if the cluster has none with a metrics port.
pub(crate) async fn find(client: &kube::Client) -> Result<Option<Value>, kube::Error> {
    let selector = ListParams::default().labels(&format!("{NAME_LABEL}=karpenter"));
    let services = Api::<Service>::all(client.clone()).list(&selector).await?;

    // Take the oldest Service, so that a second installation, or a copy of the label, cannot change the prices.
    let candidates =
        services.iter().map(|service| json!(service)).filter(|service| metrics_url(service).is_some());
    Ok(candidates.min_by_key(|service| service["metadata"]["creationTimestamp"].to_string()))
}

/// The in-cluster URL of the Service's metrics. `None` if the object is not Karpenter's Service, or has no metrics
/// port.
pub(crate) fn metrics_url(object: &Value) -> Option<String> {
    if object["kind"] != "Service" || object["metadata"]["labels"][NAME_LABEL] != "karpenter" {
        return None;
    }

    let ports = object["spec"]["ports"].as_array()?;
    let port = ports.iter().find(|port| port["name"] == "http-metrics")?["port"].as_u64()?;
    Some(format!("http://{}.{}.svc:{port}/metrics", name(object), object["metadata"]["namespace"].as_str()?))
}
