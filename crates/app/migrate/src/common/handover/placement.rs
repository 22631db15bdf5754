//! Warns if Ostler's own pods would run only on nodes that Ostler manages, once it has taken over from another
//! autoscaler. If those nodes failed together, no autoscaler would be left to replace them.

use super::Forecast;
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::list_all;

const NAME_LABEL: &str = "app.kubernetes.io/name";
/// The value of [`NAME_LABEL`] on the pods of the Helm chart and of `deploy/ostler.yaml`.
const APP_NAME: &str = "ostler";

/// Whether the pod runs Ostler.
pub fn is_ostler(pod: &Pod) -> bool {
    pod.labels().get(NAME_LABEL).is_some_and(|name| name == APP_NAME)
}

/// A warning if Ostler would run only on nodes that it manages. `None` if it would not, or the nodes cannot be listed.
/// `forecast` is the running Ostler's prediction of which nodes it would manage.
pub async fn placement_warning(client: &Client, forecast: &Forecast) -> Option<String> {
    let nodes = list_all(&Api::<Node>::all(client.clone()), ListParams::default()).await.ok()?;
    let has_unmanaged_nodes = nodes.iter().any(|node| !forecast.manages(&node.name_any()));

    // Find the nodes of Ostler's pods. There are none if Ostler runs elsewhere, or if the pods cannot be listed.
    let selector = ListParams::default().labels(&format!("{}={}", NAME_LABEL, APP_NAME));
    let pods = list_all(&Api::<Pod>::all(client.clone()), selector).await.unwrap_or_default();
    let hosts: Vec<String> = pods
        .into_iter()
        .filter(|pod| pod.metadata.deletion_timestamp.is_none())
        .filter_map(|pod| pod.spec?.node_name)
        .collect();

    if hosts.iter().any(|node| !forecast.manages(node)) {
        return None;
    }
    let (finding, advice) = match (hosts.is_empty(), has_unmanaged_nodes) {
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
