//! Locates the Ray head, and probes with a TCP connection whether a previous head is still running.
//!
//! When Ray's session name changes, either the cluster was restarted or the GCS address now leads to another cluster.
//! The planner needs the probe to tell the two apart: if the previous head's raylet still accepts connections, the old
//! cluster is still running.

use crate::proto::gcs::GcsNodeInfo;
use ostler_model::location::{FormerHead, Head, PortState};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::net::TcpStream;

/// The probe's timeout. It allows one retransmitted SYN, and is well below the timeout of an observation.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the address of the head's raylet, and whether it is on this host. `None` if no head has registered yet.
pub(crate) fn head_location(info: &GcsNodeInfo) -> Option<Head> {
    let host = info.node_manager_address.as_str();
    let port = u16::try_from(info.node_manager_port).ok()?;
    let ip = host.parse::<IpAddr>().ok();
    let raylet = match ip {
        Some(ip) => SocketAddr::new(ip, port).to_string(),
        None => format!("{host}:{port}"),
    };

    // Binding a socket succeeds only for an address of this host.
    let is_local = ip.is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok());
    (!host.is_empty()).then_some(Head { raylet, is_local })
}

/// Probes the raylet port of a previous head, by opening a TCP connection and closing it again.
pub async fn probe_former_head(raylet: &str) -> FormerHead {
    let port = match tokio::time::timeout(CONNECT_TIMEOUT, TcpStream::connect(raylet)).await {
        Ok(Ok(_)) => PortState::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => PortState::Closed,
        Ok(Err(_)) | Err(_) => PortState::Silent,
    };
    FormerHead { raylet: raylet.to_owned(), port }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_raylet_is_gone_once_its_port_is_closed() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let raylet = listener.local_addr().expect("it is bound").to_string();
        assert_eq!(probe_former_head(&raylet).await.port, PortState::Open);
        drop(listener);
        assert_eq!(probe_former_head(&raylet).await.port, PortState::Closed);
    }
}
