//! The network locations of Ostler and of a Ray head. The planner compares them over time to distinguish a restarted
//! cluster from a different cluster. After a restart, machines without a node can be terminated. In a different
//! cluster, they may be busy elsewhere.

use crate::ownership::ClusterMark;
use alloc::string::String;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};

/// Where Ostler runs, and how it reaches a workload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ObserverLocation {
    /// A hash of the host and the network namespace that Ostler runs in.
    pub host: ClusterMark,
    /// `HOST:PORT` of Ray's GCS, or of the Polars scaling service.
    pub endpoint: String,
    /// A hash that differs between the file of Ostler's state store and any copy of that file. `None` if the store is
    /// not a file.
    pub store: Option<ClusterMark>,
}

/// The head node of a Ray cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// `HOST:PORT` of the head's raylet, as the GCS reports it.
    pub raylet: String,
    /// Whether the raylet's address belongs to the host that Ostler runs on.
    pub is_local: bool,
}

/// The result of connecting to the raylet of a head that Ostler observed earlier.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FormerHead {
    /// `HOST:PORT` of the raylet.
    pub raylet: String,
    pub port: PortState,
}

/// The state of a TCP port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PortState {
    /// The port accepts connections.
    Open,
    /// The host refuses the connection, because nothing listens on the port.
    Closed,
    /// There is no response: the host is down, or a firewall drops the packets.
    Silent,
}

/// The host of `HOST:PORT`, without the brackets of an IPv6 address.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']'])
}

/// Whether `HOST:PORT` is a loopback or unspecified address, which refers to a different machine on every host.
pub fn is_loopback(address: &str) -> bool {
    let host = host_of(address);
    host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback() || ip.is_unspecified())
}
