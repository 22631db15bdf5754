//! Implements [`Provider`] for local processes, as an async wrapper that runs the blocking calls of [`Host`] on Tokio's
//! blocking thread pool.

use crate::host::Host;
use crate::terminator::Terminator;
use async_trait::async_trait;
use ostler_config::ProcessConfig;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Provider, ProviderError};
use std::path::PathBuf;
use std::sync::Arc;

/// The default size at which a machine's log is rotated. A quiet raylet takes days to write this much.
const MAX_LOG_BYTES: u64 = 16 << 20;

/// The provider whose machines are processes on this host, as described in the [crate] documentation. Clones share
/// their machines. Needs a Tokio runtime.
#[derive(Debug, Clone)]
pub struct LocalProvider {
    config: Arc<ProcessConfig>,
    host: Arc<Host>,
    terminator: Terminator,
    max_log_bytes: u64,
}

impl LocalProvider {
    /// Locks the state directory, recovers its machines, and resumes any terminations. Waits up to 2 s for the lock, in
    /// case another Ostler is just exiting. Dropping the provider leaves all machines running.
    ///
    /// # Errors
    /// - `OSTLER-P102`: the state directory cannot be used.
    /// - `OSTLER-P103`: another Ostler is using the state directory.
    /// - `OSTLER-P109`: `/proc` cannot be read.
    /// - `OSTLER-P111`: a thread cannot be started.
    pub fn open(config: ProcessConfig) -> Result<Self, ProviderError> {
        let host = Arc::new(Host::open(&config)?);
        let terminator = Terminator::start(&host).map_err(|error| {
            let message =
                format!("cannot start the thread that stops machines: {error}. Raise the limit on threads");
            ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P111", message)
        })?;
        Ok(Self { config: Arc::new(config), host, terminator, max_log_bytes: MAX_LOG_BYTES })
    }

    /// Sets the size at which a machine's log is rotated to `….log.old`.
    #[must_use]
    pub fn with_max_log_bytes(self, max_log_bytes: u64) -> Self {
        Self { max_log_bytes, ..self }
    }

    /// Returns a provider for the same machines with new settings. `self` keeps the old ones for calls in progress.
    ///
    /// Returns `None` if the settings name another state directory, which needs [`Self::open`].
    pub fn reconfigured(&self, config: ProcessConfig) -> Option<Self> {
        let has_same_dir = config.state_dir == self.config.state_dir;
        has_same_dir.then(|| Self { config: Arc::new(config), ..self.clone() })
    }

    /// Runs `work` on a blocking thread. It runs to completion even if the caller drops the future.
    async fn run_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Host, &ProcessConfig) -> Result<T, ProviderError> + Send + 'static,
    ) -> Result<T, ProviderError> {
        let host = self.host.clone();
        let config = self.config.clone();
        let joined = tokio::task::spawn_blocking(move || work(&host, &config)).await;
        joined.unwrap_or_else(|error| {
            let message = format!("a call was interrupted: {error}. Ostler tries again");
            Err(ProviderError::new(FailureClass::Transient, "OSTLER-P112", message))
        })
    }
}

#[async_trait]
impl Provider for LocalProvider {
    fn capabilities(&self) -> Capabilities {
        // A launch or a listing takes milliseconds. The margin is for a host that its machines keep busy.
        const MARGIN: Millis = Millis::secs(5);
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            responds_within: MARGIN,
            appears_within: Millis(0),
            gone_within: Millis(self.config.stop_grace.0 + MARGIN.0),
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let max_log_bytes = self.max_log_bytes;
        self.run_blocking(move |host, _| host.list(max_log_bytes)).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let spec = spec.clone();
        let token = token.clone();
        self.run_blocking(move |host, config| host.launch(config, &spec, &token)).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let id = id.clone();
        let terminator = self.terminator.clone();
        self.run_blocking(move |host, config| {
            host.terminate(config, &id)?;
            terminator.wake();
            Ok(())
        })
        .await
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        self.host.log_file(id)
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        self.host.details(id)
    }
}
