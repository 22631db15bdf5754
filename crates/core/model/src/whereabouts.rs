//! Where Ostler runs and where a Ray head is. This tells a cluster that was restarted from another cluster.

use crate::ownership::ClusterMark;
use alloc::string::String;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};

/// From where Ostler sees a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vantage {
    /// A hash of the host and the network namespace that Ostler runs in.
    pub host: ClusterMark,
    /// `HOST:PORT` of Ray's GCS, or of the Polars scaling service.
    pub endpoint: String,
    /// A hash that a copy of the store's file does not share with the original. `None` if the store is no file.
    pub store: Option<ClusterMark>,
}

/// The head node of a Ray cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// `HOST:PORT` of its raylet, as the GCS reports it.
    pub raylet: String,
    /// That address belongs to Ostler's own host.
    pub is_local: bool,
}

/// What happened when Ostler connected to the raylet of a head that it saw earlier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerHead {
    /// `HOST:PORT` of the raylet.
    pub raylet: String,
    pub port: Port,
}

/// The state of a TCP port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Port {
    /// Something listens there.
    Open,
    /// The host answers, and nothing listens there.
    Closed,
    /// The host is gone, or a firewall is in the way.
    Silent,
}

/// The host of `HOST:PORT`, without the brackets of an IPv6 address.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Does `HOST:PORT` lead to another place from every host?
pub fn is_loopback(address: &str) -> bool {
    let host = host_of(address);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
}
