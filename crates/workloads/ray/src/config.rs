//! Where the GCS is and how we speak to it.

use crate::auth::TokenSource;
use ostler_config::RayTls;
use ostler_model::Access;
use std::time::Duration;

/// The largest state that is accepted. A node is about 1 KB in it, so this is far beyond what Ray can run; it is
/// Ray's own limit.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// Where the GCS is and how we speak to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `HOST:PORT` of the GCS (the head's port, by default 6379).
    pub address: String,
    /// Where the cluster's token comes from.
    pub token: TokenSource,
    /// Certificates, if the cluster encrypts its connections. They are read anew for each connection, so that renewed ones are used.
    pub tls: Option<RayTls>,
    /// A call that takes longer has failed, and gets a new connection the next time.
    pub call_timeout: Duration,
    /// A client that may write announces itself as the cluster's autoscaler. A read-only one leaves no trace.
    pub access: Access,
    /// `HOST:PORT` where our Prometheus metrics are, for Ray's dashboard to find them. `:PORT` is on the head.
    pub metrics_address: Option<String>,
    /// Scaling events are printed by drivers.
    pub events_to_drivers: bool,
    /// Scaling events go to the session's event log, if the session's directory is on this host.
    pub events_to_log: bool,
    /// Who scales the cluster, such as `HOST (STORE)`. It is signed with this name, and other autoscalers are looked for.
    /// `None`: neither is done.
    pub owner: Option<String>,
    /// Where Ray's own autoscaler serves its metrics on the head.
    pub monitor_port: u16,
}

impl Config {
    /// The defaults for a GCS at `HOST:PORT`.
    pub fn new(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            token: TokenSource::default(),
            tls: None,
            call_timeout: Duration::from_secs(10),
            access: Access::ReadWrite,
            metrics_address: None,
            events_to_drivers: true,
            events_to_log: true,
            owner: None,
            monitor_port: 44217,
        }
    }
}
