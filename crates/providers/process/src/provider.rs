//! The trait in front of the host: what may block runs apart from the caller's threads.

use crate::host::Host;
use crate::janitor::{self, Bell};
use async_trait::async_trait;
use ostler_config::ProcessConfig;
use ostler_model::{CloudId, FailureClass, LaunchToken, Millis};
use ostler_provider::{Capabilities, LaunchSpec, Listing, Provider, ProviderError};
use std::path::PathBuf;
use std::sync::Arc;

/// A quiet raylet takes days to write this much to its log.
const MAX_LOG_BYTES: u64 = 16 << 20;

/// Machines that are processes of this host, see the [crate]. A clone is the same provider. Needs a Tokio runtime.
#[derive(Debug, Clone)]
pub struct LocalProvider {
    config: Arc<ProcessConfig>,
    host: Arc<Host>,
    bell: Bell,
    max_log_bytes: u64,
}

impl LocalProvider {
    /// Takes over the state directory, finds its machines again, and goes on ending those that were to end.
    /// Waits up to 2 s for another Ostler that is just leaving. Dropping it leaves all machines as they are.
    ///
    /// # Errors
    /// `OSTLER-P102` the state directory cannot be used, `OSTLER-P103`
    /// another Ostler uses it, `OSTLER-P109` there is no `/proc`.
    pub fn open(config: ProcessConfig) -> Result<Self, ProviderError> {
        let host = Arc::new(Host::open(&config)?);
        let bell = janitor::hire(&host).map_err(|error| {
            let message =
                format!("cannot start the thread that stops machines: {error}. Raise the limit on threads");
            ProviderError::new(FailureClass::OutOfCapacity, "OSTLER-P111", message)
        })?;
        Ok(Self { config: Arc::new(config), host, bell, max_log_bytes: MAX_LOG_BYTES })
    }

    /// Sets the size at which a machine's log moves to `….log.old` and starts again.
    #[must_use]
    pub fn with_max_log_bytes(self, max_log_bytes: u64) -> Self {
        Self { max_log_bytes, ..self }
    }

    /// The same machines under changed settings. `self` keeps its own, for calls that are under way. `None`: the
    /// settings name another state directory, which has to be opened.
    pub fn reconfigured(&self, config: ProcessConfig) -> Option<Self> {
        let same = config.state_dir == self.config.state_dir;
        same.then(|| Self { config: Arc::new(config), ..self.clone() })
    }

    /// A call that is dropped by its caller still runs to its end.
    async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Host, &ProcessConfig) -> Result<T, ProviderError> + Send + 'static,
    ) -> Result<T, ProviderError> {
        let (host, config) = (self.host.clone(), self.config.clone());
        let done = tokio::task::spawn_blocking(move || work(&host, &config)).await;
        done.unwrap_or_else(|error| {
            let message = format!("a call was interrupted: {error}. Ostler tries again");
            Err(ProviderError::new(FailureClass::Transient, "OSTLER-P112", message))
        })
    }
}

#[async_trait]
impl Provider for LocalProvider {
    fn capabilities(&self) -> Capabilities {
        // A start or a look takes milliseconds; the rest is for a host that is busy with its machines.
        const SLACK: Millis = Millis::secs(5);
        Capabilities {
            joins_by_itself: true,
            chooses_victims: false,
            answers_within: SLACK,
            appears_within: Millis(0),
            gone_within: Millis(self.config.stop_grace.0 + SLACK.0),
            ..Capabilities::default()
        }
    }

    async fn list(&self) -> Result<Listing, ProviderError> {
        let max_log_bytes = self.max_log_bytes;
        self.run(move |host, _| host.list(max_log_bytes)).await
    }

    async fn launch(&self, spec: &LaunchSpec, token: &LaunchToken) -> Result<CloudId, ProviderError> {
        let (spec, token) = (spec.clone(), token.clone());
        self.run(move |host, config| host.launch(config, &spec, &token)).await
    }

    async fn terminate(&self, id: &CloudId) -> Result<(), ProviderError> {
        let (id, bell) = (id.clone(), self.bell.clone());
        self.run(move |host, config| host.terminate(config, &id).inspect(|()| bell.ring())).await
    }

    fn log_file(&self, id: &CloudId) -> Option<PathBuf> {
        self.host.log_file(id)
    }

    fn details(&self, id: &CloudId) -> Option<String> {
        self.host.details(id)
    }
}
