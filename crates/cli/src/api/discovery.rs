//! Finds the installations of Ostler in a Kubernetes cluster by listing pods with Ostler's label.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use kube::{Client, ResourceExt};
use ostler_kube_client::status_code;
use std::collections::BTreeMap;
use std::fmt;

const POD_SELECTOR: &str = "app.kubernetes.io/name=ostler";
const RELEASE_LABEL: &str = "app.kubernetes.io/instance";
/// The default name of the release, of its namespace and of the container.
const DEFAULT_NAME: &str = "ostler";
/// The name of the container's API port, and of the volume with the read token.
const API: &str = "api";
/// A port that the usual firewalls between a control plane and its nodes leave open, because webhooks use it.
const OPEN_PORT: i32 = 9443;
/// The most pods that one listing returns. Further pages are not fetched.
const PODS_MAX: u32 = 500;

/// One installation of Ostler: a Helm release, or the plain manifests.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Release {
    pub(super) namespace: String,
    pub(super) name: String,
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// A pod that serves the API.
#[derive(Debug, Clone)]
pub(super) struct Replica {
    pub(super) pod: String,
    pub(super) port: i32,
    pub(super) is_running: bool,
    /// The name of the Secret with the read token. Secrets are read only from the pod's own namespace, so a pod that
    /// poses as Ostler gets no token that it could not have mounted.
    pub(super) read_secret: Option<String>,
    /// The name of the Secret with the admin token, also in the pod's own namespace.
    pub(super) admin_secret: Option<String>,
}

pub(super) type Releases = BTreeMap<Release, Vec<Replica>>;

/// Lists the releases in `namespace`, or in all namespaces if that is `None`.
pub(super) async fn releases(client: &Client, namespace: Option<&str>) -> Result<Releases, kube::Error> {
    if let Some(namespace) = namespace {
        return list_by_release(Api::namespaced(client.clone(), namespace)).await;
    }
    let forbidden = match list_by_release(Api::all(client.clone())).await {
        Err(error) if status_code(&error) == Some(403) => error,
        listed => return listed,
    };

    // The user may not list pods cluster-wide, so try the two namespaces in which Ostler most likely runs.
    let mut found = Releases::new();
    for namespace in [client.default_namespace(), DEFAULT_NAME] {
        found.extend(list_by_release(Api::namespaced(client.clone(), namespace)).await.unwrap_or_default());
    }
    if found.is_empty() { Err(forbidden) } else { Ok(found) }
}

/// Lists Ostler's pods, and groups them by release.
async fn list_by_release(pods: Api<Pod>) -> Result<Releases, kube::Error> {
    let mut releases = Releases::new();
    for pod in pods.list(&ListParams::default().labels(POD_SELECTOR).limit(PODS_MAX)).await? {
        let Some(replica) = replica(&pod) else { continue };
        let open_port = has_open_port(&pod, &replica).then(|| Replica { port: OPEN_PORT, ..replica.clone() });
        let name = pod.labels().get(RELEASE_LABEL).map_or(DEFAULT_NAME, String::as_str).to_owned();
        releases
            .entry(Release { namespace: pod.namespace().unwrap_or_default(), name })
            .or_default()
            .extend([replica].into_iter().chain(open_port));
    }
    Ok(releases)
}

/// Reads a replica from its pod. Returns `None` for a pod without an API port, such as one that runs `ostler record`.
fn replica(pod: &Pod) -> Option<Replica> {
    let spec = pod.spec.as_ref()?;
    let container = spec.containers.iter().find(|container| container.name == DEFAULT_NAME)?;
    let port = container.ports.iter().flatten().find(|port| port.name.as_deref() == Some(API))?;

    let volume = spec.volumes.iter().flatten().find(|volume| volume.name == API);
    let mut arguments = container.args.iter().flatten();
    let admin_secret =
        arguments.find_map(|argument| argument.strip_prefix("--admin-token-secret=")?.split_once('/'));

    Some(Replica {
        pod: pod.name_any(),
        port: port.container_port,
        is_running: pod.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Running")),
        read_secret: volume
            .and_then(|volume| volume.secret.as_ref()?.secret_name.clone())
            .filter(|name| is_valid_secret_name(name)),
        admin_secret: admin_secret.map(|(_, name)| name.to_owned()).filter(|name| is_valid_secret_name(name)),
    })
}

/// Whether the pod serves the API on [`OPEN_PORT`] too. It then counts as two replicas, and the first to answer is
/// used.
fn has_open_port(pod: &Pod, replica: &Replica) -> bool {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    let mut ports = containers
        .filter(|container| container.name == DEFAULT_NAME)
        .flat_map(|container| container.ports.iter().flatten());
    replica.port != OPEN_PORT && ports.any(|port| port.container_port == OPEN_PORT)
}

/// Whether `text` is safe as the name of a Secret. It becomes part of a URL, where a slash could select another
/// namespace.
fn is_valid_secret_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn admin_secret(argument: &str) -> Option<String> {
        let container = json!({
            "name": "ostler",
            "args": [format!("--admin-token-secret={argument}")],
            "ports": [{"name": "api", "containerPort": 8270}],
        });
        let pod = serde_json::from_value(json!({"metadata": {}, "spec": {"containers": [container]}}));
        replica(&pod.expect("a pod")).expect("a replica").admin_secret
    }

    #[test]
    fn a_pod_names_only_secrets_of_its_own_namespace() {
        assert_eq!(admin_secret("other/ostler-admin").as_deref(), Some("ostler-admin"));
        assert_eq!(admin_secret("own/../../other/secrets/ostler-admin"), None);
    }
}
