//! Whether Ostler would depend on nodes that only Ostler can replace.

use super::Forecast;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::list_all;

/// The pods of the chart and of `deploy/ostler.yaml` have this label.
const LABEL: (&str, &str) = ("app.kubernetes.io/name", "ostler");

/// Whether the pod runs Ostler.
pub fn is_ostler(pod: &Pod) -> bool {
    pod.labels().get(LABEL.0).is_some_and(|name| name == LABEL.1)
}

/// The warning, if there is one. Whatever cannot be read gives none.
pub async fn placement_warning(client: &Client, forecast: &Forecast) -> Option<String> {
    let nodes = list_all(&Api::<Node>::all(client.clone()), ListParams::default()).await.ok()?;
    let has_other_nodes = nodes.iter().any(|node| !forecast.manages(&node.name_any()));

    let ours = ListParams::default().labels(&format!("{}={}", LABEL.0, LABEL.1));
    let pods = list_all(&Api::<Pod>::all(client.clone()), ours).await.unwrap_or_default();
    let staying = pods.into_iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let hosts: Vec<String> = staying.filter_map(|pod| pod.spec?.node_name).collect();

    if hosts.iter().any(|node| !forecast.manages(node)) {
        return None;
    }
    let (finding, advice) = match (hosts.is_empty(), has_other_nodes) {
        (true, true) => return None,
        (true, false) => ("Ostler would manage every node", "If Ostler runs in this cluster, add"),
        (false, false) => ("Ostler would manage every node, also those of its own pods", "Add"),
        (false, true) => ("Ostler's pods run only on nodes that Ostler would manage", "Move them to"),
    };
    Some(format!(
        "Warning: {finding}. If those fail together, nobody launches new ones. {advice} nodes that it does not manage, \
         such as a small system node group."
    ))
}
