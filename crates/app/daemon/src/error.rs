//! The errors that stop the daemon, or keep it from starting.

use ostler_store::{LeaderError, StoreError};

/// A fatal error of the daemon or of a command. Running machines are not affected, and the next start finds them again.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// The store, the database with Ostler's state, cannot be opened or read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another Ostler process is the store's leader, or has taken the leadership over.
    #[error(transparent)]
    Leader(#[from] LeaderError),
    /// A part of the configuration, such as a provider or a workload, cannot be used. The text is the whole message.
    #[error("{0}")]
    Unusable(String),
    /// The HTTP API cannot listen on its address.
    #[error(
        "the API cannot listen on {address}: {reason}. Is another Ostler running? Choose another address with `--listen` or `api.listen` [OSTLER-D001]"
    )]
    Listen {
        address: std::net::SocketAddr,
        /// The operating system's error message.
        reason: String,
    },
    /// A thread or channel that the daemon cannot run without has ended. The text names it.
    #[error("{0} stopped unexpectedly. This is a bug in Ostler [OSTLER-D002]")]
    ComponentStopped(&'static str),
}
