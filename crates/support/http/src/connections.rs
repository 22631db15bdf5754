//! Limits the number of open connections. A new connection is always accepted, and an old one is closed if there are
//! too many. So a client that floods the server cannot lock out others, not even a health check from its own address.

use parking_lot::Mutex;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// Limits the open connections of one or more listeners.
#[derive(Debug)]
pub struct ConnectionLimit {
    max: usize,
    max_per_peer: usize,
    /// The open connections, oldest first.
    open: Mutex<Vec<Weak<Connection>>>,
}

/// The state of one open connection.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) address: IpAddr,
    /// Cancelled when the connection has to make room for another one.
    pub(crate) displaced: CancellationToken,
    /// The number of requests in flight.
    running: watch::Sender<usize>,
}

/// Counts a request as in flight on its connection until it is dropped.
#[derive(Debug)]
pub(crate) struct RequestGuard(Arc<Connection>);

impl ConnectionLimit {
    /// Allows `max` connections, but no more than half of the process's limit on open files. One peer may use half of
    /// the allowed connections.
    pub fn new(max: usize) -> Arc<Self> {
        let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let files = files.map_or(usize::MAX, |files| usize::try_from(files).unwrap_or(usize::MAX));
        let max = max.min(files / 2).max(2);
        Arc::new(Self { max, max_per_peer: max / 2, open: Mutex::default() })
    }

    /// Registers a new connection, and closes an old one if the peer's limit or the total limit is reached.
    pub(crate) fn add(&self, address: IpAddr) -> Arc<Connection> {
        let address = address.to_canonical();
        let mut open = self.open.lock();
        open.retain(|connection| {
            connection.upgrade().is_some_and(|connection| !connection.displaced.is_cancelled())
        });

        let all: Vec<_> = open.iter().filter_map(Weak::upgrade).collect();
        let same_peer: Vec<_> = all
            .iter()
            .filter(|connection| peer_key(connection.address) == peer_key(address))
            .cloned()
            .collect();
        if same_peer.len() >= self.max_per_peer {
            displace_one(&same_peer);
        } else if all.len() >= self.max {
            displace_one(&all);
        }

        let connection = Arc::new(Connection {
            address,
            displaced: CancellationToken::new(),
            running: watch::Sender::new(0),
        });
        open.push(Arc::downgrade(&connection));
        connection
    }
}

/// Closes one connection in the older half of the list: the oldest without a request in flight, or else the oldest. The
/// newer half is spared, because a new connection has had no time to send its request.
fn displace_one(oldest_first: &[Arc<Connection>]) {
    let older_half = oldest_first.iter().take(oldest_first.len().div_ceil(2));
    if let Some(connection) = older_half.min_by_key(|connection| *connection.running.borrow() > 0) {
        tracing::debug!(peer = %connection.address, "too many connections: closing an old one");
        connection.displaced.cancel();
    }
}

/// The address under which a host's connections are counted. An IPv6 host may use any address of its /64 network.
fn peer_key(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
    }
}

impl Connection {
    /// Counts a request as in flight until the guard is dropped.
    pub(crate) fn begin_request(self: &Arc<Self>) -> RequestGuard {
        self.running.send_modify(|running| *running += 1);
        RequestGuard(self.clone())
    }

    /// Waits until no request has been in flight for `limit`.
    pub(crate) async fn wait_until_idle(&self, limit: Duration) {
        let mut running = self.running.subscribe();
        loop {
            let is_idle = *running.borrow_and_update() == 0;
            let changed = running.changed();
            if !is_idle {
                let _ = changed.await;
            } else if timeout(limit, changed).await.is_err() {
                return;
            }
        }
    }
}

impl RequestGuard {
    /// Whether no other request is running on the connection.
    pub(crate) fn is_only_request(&self) -> bool {
        *self.0.running.borrow() == 1
    }
}

impl Drop for RequestGuard {
    fn drop(&mut self) {
        self.0.running.send_modify(|running| *running -= 1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn open(limit: &ConnectionLimit, addresses: &[&str]) -> Vec<Arc<Connection>> {
        addresses.iter().map(|address| limit.add(address.parse().expect("an address"))).collect()
    }

    fn closed(connections: &[Arc<Connection>]) -> Vec<usize> {
        (0..connections.len()).filter(|n| connections[*n].displaced.is_cancelled()).collect()
    }

    #[test]
    fn a_flood_from_one_peer_closes_its_own_connections() {
        let limit = ConnectionLimit::new(8);
        let others = open(&limit, &["10.0.0.1", "fd00::1"]);
        let flood = open(&limit, &["10.0.0.9"; 5]);
        assert_eq!((closed(&others), closed(&flood)), (vec![], vec![0]));
        // All addresses of one IPv6 network count as one peer, and IPv4 over IPv6 as IPv4.
        let network = open(&limit, &["fd00::2", "fd00::3:4"]);
        assert_eq!((closed(&others), closed(&network)), (vec![], vec![]));
        let mapped = open(&limit, &["::ffff:10.0.0.9"]);
        assert_eq!((closed(&others), closed(&flood), closed(&mapped)), (vec![], vec![0, 1], vec![]));
    }

    #[test]
    fn a_new_connection_survives_a_flood_of_slow_requests_from_its_own_address() {
        let limit = ConnectionLimit::new(8);
        let flood = open(&limit, &["10.0.0.9"; 4]);
        let _running: Vec<_> = flood.iter().map(Connection::begin_request).collect();
        let health_check = open(&limit, &["10.0.0.9"]);
        let _more = open(&limit, &["10.0.0.9"; 2]);
        assert_eq!((closed(&flood), closed(&health_check)), (vec![0, 1, 2], vec![]));
    }

    #[test]
    fn connections_with_running_requests_close_last() {
        let limit = ConnectionLimit::new(4);
        let first = open(&limit, &["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"]);
        let running: Vec<_> = [0, 2, 3].iter().map(|n| first[*n].begin_request()).collect();
        let _next = open(&limit, &["10.0.0.5"]);
        assert_eq!(closed(&first), [1]);
        drop(running);
        let _last = open(&limit, &["10.0.0.6"]);
        assert_eq!(closed(&first), [0, 1]);
    }
}
