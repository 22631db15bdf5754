//! The requests to the API server: as few as possible, and only such as KubeRay's own Role for autoscalers allows.

use crate::error::{self, CONNECTION};
use crate::map::{CLUSTER, KIND};
use crate::object::{Pod, Pods, RayCluster};
use async_trait::async_trait;
use json_patch::Patch;
use kube::Client;
use kube::api::{GetParams, ListParams, PatchParams};
use kube::core::{Request, Status};
use ostler_kube_client::Connection;
use ostler_provider::ProviderError;
use std::fmt;

/// The name under which the API server keeps what we write.
pub(crate) const MANAGER: &str = "ostler";

/// One RayCluster. A trait, so that tests can play the API server and the operator.
#[async_trait]
pub(crate) trait Api: fmt::Debug + Send + Sync {
    /// The RayCluster and its worker pods.
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError>;
    /// Changes the RayCluster. `false`: a `test` in the patch has failed, so nothing was changed.
    async fn patch(&self, patch: Patch, dry_run: bool) -> Result<bool, ProviderError>;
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
    async fn get<T: serde::de::DeserializeOwned>(&self) -> Result<T, ProviderError> {
        let request =
            self.clusters().get(&self.cluster, &GetParams::default()).map_err(kube::Error::BuildRequest);
        let answer = async { self.client.request(request?).await }.await;
        answer.map_err(|why| error::request("read the RayCluster", &self.name(), &why))
    }

    async fn pods(&self) -> Result<Pods, ProviderError> {
        let labels = format!("{CLUSTER}={},{KIND}=worker", self.cluster);
        let url = format!("/api/v1/namespaces/{}/pods", self.namespace);
        let request =
            Request::new(url).list(&ListParams::default().labels(&labels)).map_err(kube::Error::BuildRequest);
        let answer = async { self.client.request(request?).await }.await;
        answer.map_err(|why| error::request("list the pods of the RayCluster", &self.name(), &why))
    }
}

#[async_trait]
impl Api for ApiServer {
    async fn read(&self) -> Result<(RayCluster, Vec<Pod>), ProviderError> {
        let (cluster, pods) = tokio::try_join!(self.get(), self.pods())?;
        Ok((cluster, pods.items))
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
