//! A connection with a thread of its own, for requests that must not wait for other work.

use crate::connection::Connection;
use crate::error::{Cause, KubeError};
use kube::Client;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// A runtime with one thread. Dropping it ends its tasks.
#[derive(Debug)]
pub struct Background {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl Background {
    /// Starts a thread with this name, and returns a client for its tasks. Use that client nowhere else, because a
    /// connection stays on the runtime that has opened it.
    ///
    /// # Errors
    /// [`Cause::Config`]
    pub fn connect(name: &str, connection: &Connection) -> Result<(Self, Client), KubeError> {
        let runtime = Builder::new_multi_thread().worker_threads(1).thread_name(name).enable_all().build();
        let runtime = runtime.map_err(|error| KubeError {
            cause: Cause::Config,
            message: format!("cannot start a thread for the connection to Kubernetes: {error}"),
        })?;
        let background = Self { handle: runtime.handle().clone(), runtime: Some(runtime) };

        let client = {
            let _inside = background.handle.enter();
            connection.client()?
        };
        Ok((background, client))
    }

    pub fn spawn<T: Send + 'static>(&self, task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.handle.spawn(task)
    }
}

impl Drop for Background {
    /// To drop a runtime is to wait for it, which is not allowed on every thread.
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
