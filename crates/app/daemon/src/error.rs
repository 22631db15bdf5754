//! Why the daemon stops.

use ostler_store::{LeaderError, StoreError};

/// The daemon cannot go on. Nothing was launched or lost by it.
#[derive(Debug, thiserror::Error)]
pub enum DaemonError {
    /// The store cannot be opened or read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another Ostler holds the store, or took it over.
    #[error(transparent)]
    Leader(#[from] LeaderError),
    /// Something of the configuration cannot be used as it is.
    #[error("{0}")]
    Unusable(String),
    /// The API cannot listen.
    #[error(
        "the API cannot listen on {address}: {reason}. Is another Ostler running? Choose another address with `--listen` or `api.listen` [OSTLER-D001]"
    )]
    Listen {
        address: std::net::SocketAddr,
        /// What the system says.
        reason: String,
    },
    /// A part that must not end ended.
    #[error("{0} stopped unexpectedly. This is a bug in Ostler [OSTLER-D002]")]
    Part(&'static str),
}
