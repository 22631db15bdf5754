//! The KubeRay provider's requests to the Kubernetes API server.
//!
//! Apart from the optional reads of nodes and events, they need only the Role that KubeRay creates for Ray's
//! autoscaler.

use crate::do_not_disrupt::AnnotationChanges;
use crate::error::{self, CONNECTION};
use crate::object::{Event, List, Metadata, Pod, RayCluster};
use crate::workers::{CLUSTER_LABEL, NODE_TYPE_LABEL};
use async_trait::async_trait;
use json_patch::Patch;
use kube::Client;
use kube::api::{GetParams, ListParams, PatchParams};
use kube::core::{Request, Status};
use ostler_kube_client::{Connection, annotate_pod, status_code};
use ostler_provider::ProviderError;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeSet;
use std::fmt;

/// The field manager under which the API server records Ostler's writes.
pub(crate) const FIELD_MANAGER: &str = "ostler";
/// Selects the nodes that Karpenter has decided to remove. Karpenter also taints them, but only a label can be
/// selected.
const TERMINATING_NODES_SELECTOR: &str = "node.kubernetes.io/exclude-from-external-load-balancers=karpenter";

/// Access to one RayCluster and its pods. This is a trait so that tests can fake the API server and the operator.
#[async_trait]
pub(crate) trait Api: fmt::Debug + Send + Sync {
    /// Reads the RayCluster and its pods, including the head.
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError>;
    /// Patches the RayCluster. Returns `false` on a conflict with another writer, in which case nothing was changed.
    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError>;
    /// Annotates a pod, unless it has changed since the resource `version`. In either case, returns the current pod, or
    /// `None` if it was deleted.
    async fn annotate(
        &self,
        pod: &str,
        version: &str,
        changes: &AnnotationChanges,
    ) -> Result<Option<Pod>, ProviderError>;
    /// Lists the names of the nodes that Karpenter is removing.
    async fn terminating_nodes(&self) -> Result<BTreeSet<String>, ProviderError>;
    /// Lists the events that the component `source` has reported about pods of the namespace.
    async fn pod_events(&self, source: &str) -> Result<Vec<Event>, ProviderError>;
}

/// The [`Api`] of a real Kubernetes cluster.
pub(crate) struct ApiServer {
    client: Client,
    namespace: String,
    /// The name of the RayCluster.
    cluster: String,
}

impl fmt::Debug for ApiServer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "RayCluster {}", self.name())
    }
}

impl ApiServer {
    pub(crate) fn open(
        connection: &Connection,
        namespace: &str,
        cluster: &str,
    ) -> Result<Self, ProviderError> {
        let client = connection
            .client()
            .map_err(|failure| error::error(failure.cause.class(), CONNECTION, failure.message))?;
        Ok(Self { client, namespace: namespace.to_owned(), cluster: cluster.to_owned() })
    }

    /// Returns `namespace/name` of the RayCluster, for messages.
    fn name(&self) -> String {
        format!("{}/{}", self.namespace, self.cluster)
    }

    /// Returns a request builder for the RayClusters of the namespace.
    fn ray_clusters(&self) -> Request {
        Request::new(format!("/apis/ray.io/v1/namespaces/{}/rayclusters", self.namespace))
    }

    /// Reads the RayCluster, and deserializes it as `T`.
    async fn get_cluster<T: DeserializeOwned>(&self) -> Result<T, ProviderError> {
        let result = match self.ray_clusters().get(&self.cluster, &GetParams::default()) {
            Ok(request) => self.client.request(request).await,
            Err(source) => Err(kube::Error::BuildRequest(source)),
        };
        result.map_err(|source| error::from_kube_error("read the RayCluster", &self.name(), &source))
    }

    /// Returns a request builder for a core resource of the namespace, such as `pods`.
    fn in_namespace(&self, plural: &str) -> Request {
        Request::new(format!("/api/v1/namespaces/{}/{plural}", self.namespace))
    }

    /// Lists the objects of `resource`. `action` describes the request in error messages.
    async fn list<T: DeserializeOwned>(
        &self,
        action: &str,
        resource: Request,
        params: ListParams,
    ) -> Result<Vec<T>, ProviderError> {
        let result = match resource.list(&params) {
            Ok(request) => self.client.request::<List<T>>(request).await,
            Err(source) => Err(kube::Error::BuildRequest(source)),
        };
        result.map(|list| list.items).map_err(|source| error::from_kube_error(action, &self.name(), &source))
    }

    /// Annotates a pod and returns it. If the pod has changed since the resource `version`, only reads it again.
    async fn annotate_or_reread(
        &self,
        pod: &str,
        version: &str,
        changes: &AnnotationChanges,
    ) -> Result<Pod, kube::Error> {
        let params = PatchParams { field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patch = kube::api::Patch::Merge(
            json!({"metadata": {"resourceVersion": version, "annotations": changes}}),
        );
        match annotate_pod(&self.client, &self.namespace, pod, &params, &patch).await {
            Err(source) if status_code(&source) == Some(409) => {
                let request = self.in_namespace("pods").get(pod, &GetParams::default());
                self.client.request(request.map_err(kube::Error::BuildRequest)?).await
            }
            result => result,
        }
    }
}

#[async_trait]
impl Api for ApiServer {
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError> {
        let ray_pods = ListParams::default()
            .labels(&format!("{CLUSTER_LABEL}={},{NODE_TYPE_LABEL} in (head,worker)", self.cluster));
        tokio::try_join!(
            self.get_cluster(),
            self.list("list the pods of the RayCluster", self.in_namespace("pods"), ray_pods)
        )
    }

    async fn annotate(
        &self,
        pod: &str,
        version: &str,
        changes: &AnnotationChanges,
    ) -> Result<Option<Pod>, ProviderError> {
        match self.annotate_or_reread(pod, version, changes).await {
            Ok(pod) => Ok(Some(pod)),
            Err(source) if status_code(&source) == Some(404) => Ok(None),
            Err(source) => Err(error::from_kube_error(&format!("annotate pod {pod}"), &self.name(), &source)),
        }
    }

    async fn terminating_nodes(&self) -> Result<BTreeSet<String>, ProviderError> {
        // Accept any resource version, so that the API server responds from its cache.
        let params = ListParams::default().labels(TERMINATING_NODES_SELECTOR).match_any();
        let nodes: Vec<Metadata> = self.list("list nodes", Request::new("/api/v1/nodes"), params).await?;
        Ok(nodes.into_iter().map(|node| node.metadata.name).collect())
    }

    async fn pod_events(&self, source: &str) -> Result<Vec<Event>, ProviderError> {
        let about_pods = ListParams::default().fields(&format!("involvedObject.kind=Pod,source={source}"));
        self.list("list events", self.in_namespace("events"), about_pods).await
    }

    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError> {
        let params =
            PatchParams { dry_run, field_manager: Some(FIELD_MANAGER.to_owned()), ..PatchParams::default() };
        let patch = kube::api::Patch::<()>::Json(patch);
        let result = match self.ray_clusters().patch(&self.cluster, &params, &patch) {
            Ok(request) => self.client.request::<serde::de::IgnoredAny>(request).await,
            Err(source) => Err(kube::Error::BuildRequest(source)),
        };
        match result {
            Ok(_) => Ok(true),
            Err(kube::Error::Api(status)) if is_conflict(&status) => Ok(false),
            Err(source) => Err(error::from_kube_error("change the RayCluster", &self.name(), &source)),
        }
    }
}

/// Whether a patch failed because of a concurrent write.
///
/// The API server reports a failed `test` operation as a 422 with a generic message. An invalid or denied RayCluster is
/// a 422 too, but that one lists causes or names an admission webhook.
fn is_conflict(status: &Status) -> bool {
    let has_causes = status.details.as_ref().is_some_and(|details| !details.causes.is_empty());
    status.code == 409 || status.code == 422 && !has_causes && !status.message.contains("denied the request")
}

/// Reads a whole RayCluster as JSON, for callers that need more of it than the provider does.
#[derive(Debug)]
pub struct ClusterReader(ApiServer);

impl ClusterReader {
    /// Creates the reader, which connects on its first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P501` if the kubeconfig or the service account cannot be used.
    pub fn open(connection: &Connection, namespace: &str, cluster: &str) -> Result<Self, ProviderError> {
        ApiServer::open(connection, namespace, cluster).map(Self)
    }

    /// Reads the RayCluster.
    ///
    /// # Errors
    /// The RayCluster does not exist, or cannot be read.
    pub async fn read(&self) -> Result<serde_json::Value, ProviderError> {
        self.0.get_cluster().await
    }
}
