//! Errors that prevent the Polars scaling service from starting.

use ostler_http::FileError;
use std::net::SocketAddr;

/// The reason why the scaling service cannot start.
#[derive(Debug, thiserror::Error)]
pub enum PolarsError {
    /// The address is in use, or does not belong to this host.
    #[error(
        "the scaling service cannot listen on {address}: {reason}. If another program uses this address, change `listen` [OSTLER-L001]"
    )]
    Listen {
        address: SocketAddr,
        /// The operating system's error message.
        reason: String,
    },
    /// The file with the token or the secret path cannot be used.
    #[error("{0} [OSTLER-L002]")]
    Secret(#[from] FileError),
    /// A certificate or its key cannot be used.
    #[error(
        "TLS: {0}. `tls` needs PEM files: the certificate, its key and, for client certificates, their authority [OSTLER-L004]"
    )]
    Tls(FileError),
    /// No access rule is set, so anyone who can reach the port could scale the cluster.
    #[error(
        "the scaling service would listen on {address} and let anyone scale the cluster. Set `access.networks`, `access.token_file`, `tls.client_ca_file` or, for REST, `rest.secret_path_file`. To allow it, set `access.insecure: true` [OSTLER-L003]"
    )]
    Unprotected { address: SocketAddr },
}
