//! A blocking client for the ConfigMaps that hold Ostler's state. The `Store` trait is synchronous, so requests run on
//! a background runtime.

use http::header::{ACCEPT, HeaderValue};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PartialObjectMeta, PostParams};
use kube::core::Request;
use ostler_kube_client::{BackgroundRuntime, Connection, ErrorCause, KubeError, status_code};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};

/// After this time without a response, the API server counts as unreachable.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// What the error message recommends if a request is forbidden.
const REQUIRED_PERMISSIONS: &str = "the permissions in deploy/rbac.yaml";
/// The media type with which the API server answers a write without sending the whole body back.
const ONLY_METADATA: &str = "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1, application/json";

/// The metadata of a ConfigMap after a write.
pub(crate) type Written = PartialObjectMeta<ConfigMap>;

/// A blocking client for the ConfigMaps of one namespace. Clones share the connection.
#[derive(Debug, Clone)]
pub(crate) struct ConfigMaps {
    api: Api<ConfigMap>,
    /// The runtime that executes the requests, so that a caller on any thread can block on them.
    background: Arc<BackgroundRuntime>,
}

impl ConfigMaps {
    pub(crate) fn open(connection: &Connection, namespace: &str) -> Result<Self, KubeError> {
        let (background, client) = BackgroundRuntime::connect("store", connection)?;
        Ok(Self { api: Api::namespaced(client, namespace), background: Arc::new(background) })
    }

    pub(crate) fn get(&self, name: &str) -> Result<Option<ConfigMap>, KubeError> {
        let api = self.api.clone();
        let owned_name = name.to_owned();
        self.block_on(&format!("read ConfigMap {name}"), async move { api.get_opt(&owned_name).await })
    }

    /// Reads the `resourceVersion` of a ConfigMap, without its body. Returns `None` if it does not exist.
    pub(crate) fn resource_version(&self, name: &str) -> Result<Option<String>, KubeError> {
        let api = self.api.clone();
        let owned_name = name.to_owned();
        self.block_on(&format!("read ConfigMap {name}"), async move {
            Ok(api.get_metadata_opt(&owned_name).await?.and_then(|found| found.metadata.resource_version))
        })
    }

    /// Creates `object` if it has no `resourceVersion`, and otherwise replaces exactly that version.
    /// Returns the stored object's metadata, or `None` if another writer has created, changed or deleted it.
    pub(crate) fn write(&self, object: ConfigMap) -> Result<Option<Written>, KubeError> {
        let api = self.api.clone();
        let name = object.metadata.name.clone().unwrap_or_default();
        self.block_on(&format!("write ConfigMap {name}"), async move {
            let params = PostParams::default();
            let body = serde_json::to_vec(&object).map_err(kube::Error::SerdeError)?;
            let requests = Request::new(api.resource_url());
            let request = match object.metadata.resource_version {
                None => requests.create(&params, body),
                Some(_) => requests.replace(&name, &params, body),
            };
            let mut request = request.map_err(kube::Error::BuildRequest)?;
            request.headers_mut().insert(ACCEPT, HeaderValue::from_static(ONLY_METADATA));

            let written = api.into_client().request(request).await;
            match written {
                // A deletion since the last read is a conflict too.
                Err(error) if matches!(status_code(&error), Some(409)) || is_config_map_not_found(&error) => {
                    Ok(None)
                }
                written => written.map(Some),
            }
        })
    }

    /// Runs `request` on the background runtime, and blocks until it completes or times out.
    /// `action` describes the request for error messages, such as "read ConfigMap x".
    fn block_on<T: Send + 'static>(
        &self,
        action: &str,
        request: impl Future<Output = Result<T, kube::Error>> + Send + 'static,
    ) -> Result<T, KubeError> {
        let (sender, receiver) = mpsc::sync_channel(1);
        self.background.spawn(async move {
            let _ = sender.send(tokio::time::timeout(REQUEST_TIMEOUT, request).await);
        });

        // On a worker of a multi-threaded runtime, let Tokio move the worker's other tasks before blocking.
        let is_worker =
            Handle::try_current().is_ok_and(|handle| handle.runtime_flavor() == RuntimeFlavor::MultiThread);
        let response =
            if is_worker { tokio::task::block_in_place(|| receiver.recv()) } else { receiver.recv() };
        match response {
            Ok(Ok(result)) => result.map_err(|error| KubeError::new(action, &error, REQUIRED_PERMISSIONS)),
            _ => Err(KubeError {
                cause: ErrorCause::Unreachable,
                message: format!(
                    "cannot {action}: the API server does not answer within {REQUEST_TIMEOUT:?}"
                ),
            }),
        }
    }
}

/// Whether `error` is a 404 for the ConfigMap itself, rather than for its namespace.
fn is_config_map_not_found(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    status.code == 404
        && status.details.as_ref().is_some_and(|details| details.kind.eq_ignore_ascii_case("configmaps"))
}
