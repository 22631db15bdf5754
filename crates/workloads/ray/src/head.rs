//! Where the head is, and whether an earlier one still runs. A new session alone does not say whether the cluster was
//! restarted or the address now leads to another one.

use crate::proto::gcs::GcsNodeInfo;
use ostler_model::whereabouts::{FormerHead, Head, Port};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::net::TcpStream;

/// Long enough for one repeated SYN, and well within the deadline of an observation.
const PATIENCE: Duration = Duration::from_secs(2);

/// `None` if no head has registered yet.
pub(crate) fn located(info: &GcsNodeInfo) -> Option<Head> {
    let (host, port) = (info.node_manager_address.as_str(), u16::try_from(info.node_manager_port).ok()?);
    let ip = host.parse::<IpAddr>().ok();
    let raylet = ip.map_or_else(|| format!("{host}:{port}"), |ip| SocketAddr::new(ip, port).to_string());
    // Only an address of this host can be bound.
    let is_local = ip.is_some_and(|ip| UdpSocket::bind((ip, 0)).is_ok());
    (!host.is_empty()).then_some(Head { raylet, is_local })
}

/// Connects to the raylet of an earlier head, and hangs up.
pub async fn ask_former_head(raylet: &str) -> FormerHead {
    let port = match tokio::time::timeout(PATIENCE, TcpStream::connect(raylet)).await {
        Ok(Ok(_)) => Port::Open,
        Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => Port::Closed,
        Ok(Err(_)) | Err(_) => Port::Silent,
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
        assert_eq!(ask_former_head(&raylet).await.port, Port::Open);
        drop(listener);
        assert_eq!(ask_former_head(&raylet).await.port, Port::Closed);
    }
}
