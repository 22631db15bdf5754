//! The requests to the API server: as few as possible, and apart from nodes and events only such as KubeRay's own Role for
//! autoscalers allows.

use crate::error::{self, CONNECTION};
use crate::map::{CLUSTER, KIND};
use crate::marks::Changes;
use crate::object::{Event, List, Metadata, Pod, RayCluster};
use async_trait::async_trait;
use json_patch::Patch;
use kube::Client;
use kube::api::{GetParams, ListParams, PatchParams};
use kube::core::{Request, Status};
use ostler_kube_client::{Connection, annotate_pod, status};
use ostler_provider::ProviderError;
use serde::de::DeserializeOwned;
use serde_json::json;
use std::collections::BTreeSet;
use std::fmt;

/// The name under which the API server keeps what we write.
pub(crate) const MANAGER: &str = "ostler";
/// Karpenter gives a node this label once it has decided to remove it. Unlike its taint, a label can be selected.
const ENDING_NODES: &str = "node.kubernetes.io/exclude-from-external-load-balancers=karpenter";

/// One RayCluster. A trait, so that tests can play the API server and the operator.
#[async_trait]
pub(crate) trait Api: fmt::Debug + Send + Sync {
    /// The RayCluster and its pods, including the head.
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError>;
    /// Changes the RayCluster. `false`: a `test` in the patch has failed, so nothing was changed.
    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError>;
    /// Annotates a pod, unless it has changed since this version. Returns the pod as it is now, or `None` if it is gone.
    async fn annotate(
        &self,
        pod: &str,
        version: &str,
        changes: &Changes,
    ) -> Result<Option<Pod>, ProviderError>;
    /// The names of the nodes that Karpenter is removing.
    async fn ending_nodes(&self) -> Result<BTreeSet<String>, ProviderError>;
    /// The events that this component has reported about pods of the namespace.
    async fn pod_events(&self, source: &str) -> Result<Vec<Event>, ProviderError>;
}

pub(crate) struct ApiServer {
    client: Client,
    namespace: String,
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
        let client =
            connection.client().map_err(|why| error::error(why.cause.class(), CONNECTION, why.message))?;
        Ok(Self { client, namespace: namespace.to_owned(), cluster: cluster.to_owned() })
    }

    fn name(&self) -> String {
        format!("{}/{}", self.namespace, self.cluster)
    }

    fn clusters(&self) -> Request {
        Request::new(format!("/apis/ray.io/v1/namespaces/{}/rayclusters", self.namespace))
    }

    /// The RayCluster as the API server has it.
    async fn get<T: DeserializeOwned>(&self) -> Result<T, ProviderError> {
        let request =
            self.clusters().get(&self.cluster, &GetParams::default()).map_err(kube::Error::BuildRequest);
        let answer = async { self.client.request(request?).await }.await;
        answer.map_err(|why| error::request("read the RayCluster", &self.name(), &why))
    }

    fn in_namespace(&self, plural: &str) -> Request {
        Request::new(format!("/api/v1/namespaces/{}/{plural}", self.namespace))
    }

    async fn list<T: DeserializeOwned>(
        &self,
        what: &str,
        of: Request,
        params: ListParams,
    ) -> Result<Vec<T>, ProviderError> {
        let request = of.list(&params).map_err(kube::Error::BuildRequest);
        let answer = async { self.client.request::<List<T>>(request?).await }.await;
        answer.map(|list| list.items).map_err(|why| error::request(what, &self.name(), &why))
    }

    async fn annotated(&self, pod: &str, version: &str, changes: &Changes) -> Result<Pod, kube::Error> {
        let params = PatchParams { field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        let patch = kube::api::Patch::Merge(
            json!({"metadata": {"resourceVersion": version, "annotations": changes}}),
        );
        let pods = self.in_namespace("pods");
        match annotate_pod(&self.client, &self.namespace, pod, &params, &patch).await {
            Err(why) if status(&why) == Some(409) => {
                self.client
                    .request(pods.get(pod, &GetParams::default()).map_err(kube::Error::BuildRequest)?)
                    .await
            }
            answer => answer,
        }
    }
}

#[async_trait]
impl Api for ApiServer {
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError> {
        let ours =
            ListParams::default().labels(&format!("{CLUSTER}={},{KIND} in (head,worker)", self.cluster));
        tokio::try_join!(
            self.get(),
            self.list("list the pods of the RayCluster", self.in_namespace("pods"), ours)
        )
    }

    async fn annotate(
        &self,
        pod: &str,
        version: &str,
        changes: &Changes,
    ) -> Result<Option<Pod>, ProviderError> {
        match self.annotated(pod, version, changes).await {
            Ok(pod) => Ok(Some(pod)),
            Err(why) if status(&why) == Some(404) => Ok(None),
            Err(why) => Err(error::request(&format!("annotate pod {pod}"), &self.name(), &why)),
        }
    }

    async fn ending_nodes(&self) -> Result<BTreeSet<String>, ProviderError> {
        // Any version will do, so the API server answers from its cache.
        let ending = ListParams::default().labels(ENDING_NODES).match_any();
        let nodes: Vec<Metadata> = self.list("list nodes", Request::new("/api/v1/nodes"), ending).await?;
        Ok(nodes.into_iter().map(|node| node.metadata.name).collect())
    }

    async fn pod_events(&self, source: &str) -> Result<Vec<Event>, ProviderError> {
        let about_pods = ListParams::default().fields(&format!("involvedObject.kind=Pod,source={source}"));
        self.list("list events", self.in_namespace("events"), about_pods).await
    }

    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError> {
        let params =
            PatchParams { dry_run, field_manager: Some(MANAGER.to_owned()), ..PatchParams::default() };
        let patch = kube::api::Patch::<()>::Json(patch);
        let request =
            self.clusters().patch(&self.cluster, &params, &patch).map_err(kube::Error::BuildRequest);
        match async { self.client.request::<serde::de::IgnoredAny>(request?).await }.await {
            Ok(_) => Ok(true),
            Err(kube::Error::Api(status)) if is_conflict(&status) => Ok(false),
            Err(why) => Err(error::request("change the RayCluster", &self.name(), &why)),
        }
    }
}

/// The API server answers a failed `test` with 422 and a generic text. An invalid or refused RayCluster is a 422 too, but that one
/// has causes or names a webhook.
fn is_conflict(status: &Status) -> bool {
    let has_causes = status.details.as_ref().is_some_and(|details| !details.causes.is_empty());
    status.code == 409 || status.code == 422 && !has_causes && !status.message.contains("denied the request")
}

/// Reads a RayCluster as it is.
#[derive(Debug)]
pub struct ClusterReader(ApiServer);

impl ClusterReader {
    /// Connects with the first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// `OSTLER-P501` if the kubeconfig or the service account cannot be used.
    pub fn open(connection: &Connection, namespace: &str, cluster: &str) -> Result<Self, ProviderError> {
        ApiServer::open(connection, namespace, cluster).map(Self)
    }

    /// The RayCluster.
    ///
    /// # Errors
    /// It does not exist, or cannot be read.
    pub async fn read(&self) -> Result<serde_json::Value, ProviderError> {
        self.0.get().await
    }
}
