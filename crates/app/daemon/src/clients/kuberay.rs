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

    /// Polls the RayCluster in the background. Sends each changed configuration, each new validation error, and the
    /// configuration again once an error is corrected. `current` is the configuration that is in use.
    pub fn watch(self, current: Configuration) -> Reloads {
        let (sender, reloads) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut changes = ChangeDetector { last_valid: current, last_error: None };
            while !sender.is_closed() {
                tokio::time::sleep(POLL_INTERVAL).await;
                let Some(reload) = changes.next_reload(self.read().await) else { continue };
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

/// Remembers what was last sent to the main loop, so that only changes are sent.
struct ChangeDetector {
    /// The newest valid configuration.
    last_valid: Configuration,
    /// Why the RayCluster was invalid when it was last read. `None` if it was valid.
    last_error: Option<String>,
}

impl ChangeDetector {
    /// The reload for the result of one read. `None` if there is nothing new to report.
    fn next_reload(&mut self, result: Result<Loaded, ReadError>) -> Option<Result<Configuration, String>> {
        match result {
            Ok(loaded) => {
                // The status shows an error until a reload succeeds, so a correction is sent even if it only restores
                // the configuration in use.
                let was_invalid = self.last_error.take().is_some();
                if !was_invalid && loaded.configuration == self.last_valid {
                    return None;
                }
                self.last_valid = loaded.configuration.clone();
                Some(Ok(log_warnings(loaded)))
            }
            Err(ReadError::Invalid(error)) => {
                if self.last_error.as_ref() == Some(&error) {
                    return None;
                }
                self.last_error = Some(error.clone());
                Some(Err(error))
            }
            // The provider already reports an unreachable API server.
            Err(ReadError::Unreadable(_)) => None,
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::configuration::reload::tests::configuration;

    #[test]
    fn a_corrected_error_is_cleared_and_is_reported_again_if_it_returns() {
        let config = configuration(
            "workloads: {w: {kind: ray, address: '127.0.0.1:1', pools: {p: {provider: here, max: 3, resources: {CPU: 1}}}}}\n\
             providers: {here: {type: process, command: 'true'}}",
        );
        let valid = || Ok(Loaded { configuration: config.clone(), warnings: Vec::new() });
        let invalid = || Err(ReadError::Invalid("bad".to_owned()));
        let mut changes = ChangeDetector { last_valid: config.clone(), last_error: None };

        for _ in 0..2 {
            assert_eq!(changes.next_reload(valid()), None);
            assert_eq!(changes.next_reload(invalid()), Some(Err("bad".to_owned())));
            assert_eq!(changes.next_reload(invalid()), None);
            assert_eq!(changes.next_reload(valid()), Some(Ok(config.clone())));
        }
    }
}
