//! The settings of the client for Ray's GCS.

use crate::auth::TokenSource;
use ostler_config::RayTls;
use ostler_model::Access;
use std::time::Duration;

/// The largest gRPC message that is accepted, which is also Ray's own limit. A node takes about 1 KB of the cluster
/// state, so real clusters stay far below it.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// How to connect to a Ray cluster's GCS, and what to report to it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// `HOST:PORT` of the GCS (the head's port, by default 6379).
    pub address: String,
    /// Where the cluster's token comes from.
    pub token: TokenSource,
    /// The certificates, if the cluster uses TLS. They are reread for each connection, to pick up renewals.
    pub tls: Option<RayTls>,
    /// The timeout of each call. After a timeout, the next call opens a new connection.
    pub call_timeout: Duration,
    /// A client with write access registers as the cluster's autoscaler. A read-only client changes nothing.
    pub access: Access,
    /// The `HOST:PORT` of Ostler's Prometheus metrics, for Ray's dashboard. `:PORT` means a port on the head.
    pub metrics_address: Option<String>,
    /// Whether Ray drivers print scaling events.
    pub events_to_drivers: bool,
    /// Whether scaling events are written to Ray's event log. This needs Ray's session directory to be on this host.
    pub events_to_log: bool,
    /// The identity of this Ostler, such as its host name and the location of its state store, under which it holds a
    /// lease in the GCS. `None` disables both the lease and the detection of other autoscalers.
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
