//! Lets the daemon check whether the autoscaler that Ostler replaces, such as Cluster Autoscaler, is still running.

use k8s_openapi::api::apps::v1::Deployment;
use kube::api::Api;
use ostler_kube_client::{Connection, KubeError};

/// The Deployment of the previous autoscaler. Ostler only reads it.
#[derive(Debug, Clone)]
pub struct PreviousAutoscaler {
    deployments: Api<Deployment>,
    name: String,
}

impl PreviousAutoscaler {
    /// Creates the client, without sending a request.
    ///
    /// # Errors
    /// There is no way to connect.
    pub fn new(connection: &Connection, namespace: &str, name: &str) -> Result<Self, KubeError> {
        Ok(Self { deployments: Api::namespaced(connection.client()?, namespace), name: name.to_owned() })
    }

    /// Whether the Deployment has desired or existing replicas. A Deployment that does not exist has none.
    ///
    /// # Errors
    /// The API server refused or did not answer.
    pub async fn has_replicas(&self) -> Result<bool, KubeError> {
        let found = self.deployments.get_opt(&self.name).await;
        let found =
            found.map_err(|error| KubeError::new("read its Deployment", &error, "to get deployments"))?;
        let Some(Deployment { spec, status, .. }) = found else { return Ok(false) };

        let desired = spec.replicas.unwrap_or(1);
        let present = status.and_then(|status| status.replicas).unwrap_or(0);
        Ok(desired > 0 || present > 0)
    }
}
