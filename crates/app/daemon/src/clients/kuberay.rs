//! A RayCluster of KubeRay as the whole configuration.

use crate::clients::kubernetes::connection;
use crate::configuration::reload::Reloads;
use crate::error::DaemonError;
use ostler_config::{Configuration, KubeRayOptions, Loaded, Overrides};
use ostler_provider_kuberay::ClusterReader;
use std::time::Duration;
use tokio::sync::mpsc;

/// Between two looks for changes. Ray's own autoscaler looks as often.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Makes a configuration of a RayCluster.
#[derive(Debug)]
pub struct RayClusterSource {
    reader: ClusterReader,
    options: KubeRayOptions,
    overrides: Overrides,
}

impl RayClusterSource {
    /// Connects with the first request. Needs a Tokio runtime.
    ///
    /// # Errors
    /// There is no usable service account or kubeconfig.
    pub fn open(
        namespace: &str,
        cluster: &str,
        options: KubeRayOptions,
        overrides: Overrides,
    ) -> Result<Self, DaemonError> {
        let reader = ClusterReader::open(&connection(&options.connection), namespace, cluster);
        let reader = reader.map_err(|error| DaemonError::Unusable(error.to_string()))?;
        Ok(Self { reader, options, overrides })
    }

    /// The configuration as of now. Waits until the RayCluster can be read, and logs why it cannot.
    pub async fn first(&self) -> Configuration {
        let mut said = String::new();
        loop {
            match self.read().await.and_then(|loaded| loaded) {
                Ok(loaded) => return announced(loaded),
                Err(why) if why == said => {}
                Err(why) => {
                    why.lines().for_each(|line| tracing::error!("{line}"));
                    said = why;
                }
            }
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }

    /// Follows the RayCluster. `last` is the configuration that is in use.
    pub fn watch(self, mut last: Configuration) -> Reloads {
        let (sender, reloads) = mpsc::channel(1);
        tokio::spawn(async move {
            let mut said = String::new();
            while !sender.is_closed() {
                tokio::time::sleep(LOOK_EVERY).await;
                let changed = match self.read().await {
                    Ok(Ok(loaded)) if loaded.configuration != last => {
                        last = loaded.configuration.clone();
                        Ok(announced(loaded))
                    }
                    Ok(Err(mistakes)) if mistakes != said => {
                        said.clone_from(&mistakes);
                        Err(mistakes)
                    }
                    // The provider reports an API server that does not answer.
                    _ => continue,
                };
                let _ = sender.send(changed).await; // if nobody listens any more, the loop ends
            }
        });
        reloads
    }

    /// The outer error is the API server's, the inner one the RayCluster's.
    async fn read(&self) -> Result<Result<Loaded, String>, String> {
        let cluster = self.reader.read().await.map_err(|error| error.to_string())?;
        let env = |name: &str| std::env::var(name).ok();
        let loaded = ostler_config::load_kuberay(&cluster, &self.options, &env, &self.overrides);
        Ok(loaded.map_err(|mistakes| mistakes.to_string()))
    }
}

fn announced(loaded: Loaded) -> Configuration {
    for warning in loaded.warnings {
        warning.to_string().lines().for_each(|line| tracing::warn!("{line}"));
    }
    loaded.configuration
}
