//! A Kubernetes client on a dedicated thread, for requests that a busy runtime must not delay, such as Lease renewals.

use crate::connection::Connection;
use crate::error::{ErrorCause, KubeError};
use kube::Client;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// A Tokio runtime with one worker thread. Dropping it aborts its tasks.
#[derive(Debug)]
pub struct BackgroundRuntime {
    handle: Handle,
    /// `None` only while being dropped.
    runtime: Option<Runtime>,
}

impl BackgroundRuntime {
    /// Starts a thread with this name, and returns it with a client for its tasks. Use that client nowhere else,
    /// because a TCP connection is driven by the runtime that has opened it.
    ///
    /// # Errors
    /// The thread cannot be started, or the kubeconfig or service account is unusable.
    pub fn connect(name: &str, connection: &Connection) -> Result<(Self, Client), KubeError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name(name).enable_all().build();
        let runtime = runtime.map_err(|error| KubeError {
            cause: ErrorCause::Config,
            message: format!("cannot start a thread for the connection to Kubernetes: {error}"),
        })?;
        let background = Self { handle: runtime.handle().clone(), runtime: Some(runtime) };

        let client = {
            let _runtime_guard = background.handle.enter();
            connection.client()?
        };
        Ok((background, client))
    }

    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.handle.spawn(task)
    }
}

impl Drop for BackgroundRuntime {
    /// A plain drop of a runtime blocks until it has stopped, which panics in an async context.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
