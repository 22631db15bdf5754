//! ConfigMaps for callers that wait.

use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, PostParams};
use ostler_kube_client::{Background, Cause, Connection, KubeError, status};
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::runtime::{Handle, RuntimeFlavor};

/// An API server that needs longer is as good as away.
const PATIENCE: Duration = Duration::from_secs(10);
const NEEDS: &str = "the permissions in deploy/rbac.yaml";

/// The ConfigMaps of one namespace. A clone is the same connection.
#[derive(Debug, Clone)]
pub(crate) struct ConfigMaps {
    api: Api<ConfigMap>,
    /// Callers on any thread can wait for a call that runs there.
    background: Arc<Background>,
}

impl ConfigMaps {
    pub(crate) fn open(connection: &Connection, namespace: &str) -> Result<Self, KubeError> {
        let (background, client) = Background::connect("store", connection)?;
        Ok(Self { api: Api::namespaced(client, namespace), background: Arc::new(background) })
    }

    pub(crate) fn get(&self, name: &str) -> Result<Option<ConfigMap>, KubeError> {
        let (api, wanted) = (self.api.clone(), name.to_owned());
        self.wait(&format!("read ConfigMap {name}"), async move { api.get_opt(&wanted).await })
    }

    /// Creates an object that has no `resourceVersion`, and replaces one that has, if it is still that version. `None`:
    /// somebody else was quicker.
    pub(crate) fn write(&self, object: ConfigMap) -> Result<Option<ConfigMap>, KubeError> {
        let api = self.api.clone();
        let name = object.metadata.name.clone().unwrap_or_default();
        self.wait(&format!("write ConfigMap {name}"), async move {
            let how = PostParams::default();
            let written = match object.metadata.resource_version {
                None => api.create(&how, &object).await,
                Some(_) => api.replace(&name, &how, &object).await,
            };
            match written {
                // One that was deleted is not there to be replaced.
                Err(error) if matches!(status(&error), Some(409)) || is_gone(&error) => Ok(None),
                written => written.map(Some),
            }
        })
    }

    fn wait<T: Send + 'static>(
        &self,
        what: &str,
        call: impl Future<Output = Result<T, kube::Error>> + Send + 'static,
    ) -> Result<T, KubeError> {
        let (answer, answered) = mpsc::sync_channel(1);
        self.background.spawn(async move {
            let _ = answer.send(tokio::time::timeout(PATIENCE, call).await);
        });
        // The threads of another runtime have more to do than to wait for this.
        let is_worker =
            Handle::try_current().is_ok_and(|it| it.runtime_flavor() == RuntimeFlavor::MultiThread);
        let answer =
            if is_worker { tokio::task::block_in_place(|| answered.recv()) } else { answered.recv() };
        match answer {
            Ok(Ok(result)) => result.map_err(|error| KubeError::new(what, &error, NEEDS)),
            _ => Err(KubeError {
                cause: Cause::Unreachable,
                message: format!("cannot {what}: the API server does not answer within {PATIENCE:?}"),
            }),
        }
    }
}

/// The object is gone, and not its namespace.
fn is_gone(error: &kube::Error) -> bool {
    let kube::Error::Api(status) = error else { return false };
    let is_it = |kind: &str| kind.eq_ignore_ascii_case("configmaps");
    status.code == 404 && status.details.as_ref().is_some_and(|details| is_it(&details.kind))
}
