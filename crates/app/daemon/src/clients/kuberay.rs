//! Derives Ostler's whole configuration from a RayCluster resource of KubeRay, for `ostler kuberay-autoscaler`. The
//! resource is polled, and each change of it becomes a reload.

use crate::clients::kubernetes::read_only_connection;
use crate::configuration::reload::Reloads;
use crate::error::DaemonError;
use ostler_config::{Configuration, KubeRayOptions, Loaded, Overrides};
use ostler_provider_kuberay::ClusterReader;
use std::time::Duration;
use tokio::sync::mpsc;

/// How often the RayCluster is read. Ray's own autoscaler uses the same interval.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reads a RayCluster from the API server, and converts it to a [`Configuration`].
#[derive(Debug)]
pub struct RayClusterSource {
    reader: ClusterReader,
    options: KubeRayOptions,
    overrides: Overrides,
}

impl RayClusterSource {
    /// Creates the client, which connects only with its first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// There is no usable service account or kubeconfig.
    pub fn open(
        namespace: &str,
        cluster: &str,
        options: KubeRayOptions,
        overrides: Overrides,
    ) -> Result<Self, DaemonError> {
        let reader = ClusterReader::open(&read_only_connection(&options.connection), namespace, cluster);
        let reader = reader.map_err(|error| DaemonError::Unusable(error.to_string()))?;
        Ok(Self { reader, options, overrides })
    }

    /// Returns the current configuration. Retries until the RayCluster can be read and is valid, and logs each new
    /// error.
    pub async fn wait_for_configuration(&self) -> Configuration {
        let mut last_error = String::new();
        loop {
            match self.read().await {
                Ok(loaded) => return log_warnings(loaded),
                Err(ReadError::Unreadable(error) | ReadError::Invalid(error)) => {
                    if error != last_error {
                        for line in error.lines() {
                            tracing::error!("{line}");
                        }
                        last_error = error;
                    }
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Polls the RayCluster in the background, and sends each changed configuration or new validation error. `current`
    /// is the configuration that is in use.
    pub fn watch(self, mut current: Configuration) -> Reloads {
        let (sender, reloads) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut last_error = String::new();
            while !sender.is_closed() {
                tokio::time::sleep(POLL_INTERVAL).await;
                let reload = match self.read().await {
                    Ok(loaded) if loaded.configuration != current => {
                        current = loaded.configuration.clone();
                        Ok(log_warnings(loaded))
                    }
                    Err(ReadError::Invalid(error)) if error != last_error => {
                        last_error.clone_from(&error);
                        Err(error)
                    }
                    // Either nothing has changed, or the API server is unreachable, which the provider already reports.
                    _ => continue,
                };
                let _ = sender.send(reload).await; // if the receiver is gone, the loop ends
            }
        });
        reloads
    }

    /// Fetches the RayCluster, and converts it.
    async fn read(&self) -> Result<Loaded, ReadError> {
        let cluster = self.reader.read().await.map_err(|error| ReadError::Unreadable(error.to_string()))?;
        let env = |name: &str| std::env::var(name).ok();
        ostler_config::load_kuberay(&cluster, &self.options, &env, &self.overrides)
            .map_err(|errors| ReadError::Invalid(errors.to_string()))
    }
}

/// Why a RayCluster gave no configuration. Each variant holds the message for the user.
enum ReadError {
    /// The request to the API server has failed.
    Unreadable(String),
    /// The RayCluster has settings that Ostler cannot use.
    Invalid(String),
}

/// Logs the warnings of a loaded configuration, and returns the configuration.
fn log_warnings(loaded: Loaded) -> Configuration {
    for warning in loaded.warnings {
        for line in warning.to_string().lines() {
            tracing::warn!("{line}");
        }
    }
    loaded.configuration
}
