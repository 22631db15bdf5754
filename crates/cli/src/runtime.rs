//! The Tokio runtime and the shutdown signals, for the commands that do asynchronous work.

use crate::exit::CliError;
use std::future::Future;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::signal::unix::{SignalKind, signal};

/// How long a stopped daemon waits for its other threads, such as one that writes a recording.
const THREAD_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// Builds a runtime with two worker threads.
pub(crate) fn build_runtime() -> Result<Runtime, CliError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.map_err(|error| CliError::daemon(format!("the runtime cannot start: {error} [OSTLER-D010]")))
}

/// Runs a future that calls the planner, and then shuts the runtime down with a timeout. Dropping the runtime instead
/// would wait forever if the planning thread hangs.
pub(crate) fn block_on_daemon<T>(runtime: Runtime, daemon: impl Future<Output = T>) -> T {
    let result = runtime.block_on(daemon);
    runtime.shutdown_timeout(THREAD_SHUTDOWN_TIMEOUT);
    result
}

/// Installs handlers for SIGTERM and SIGINT, and returns a future that completes when either arrives.
pub(crate) fn shutdown_signal() -> Result<impl Future<Output = ()>, CliError> {
    let listen = |kind| {
        signal(kind).map_err(|error| {
            CliError::daemon(format!("cannot install signal handlers: {error} [OSTLER-D010]"))
        })
    };
    let mut terminate = listen(SignalKind::terminate())?;
    let mut interrupt = listen(SignalKind::interrupt())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    })
}
