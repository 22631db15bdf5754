//! Which connections may stay open. A new connection is always accepted; if there are too many, an old one closes.
//! So a client that floods the server cannot shut out others, not even a health check from its own address.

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
    /// The oldest first.
    open: Mutex<Vec<Weak<Connection>>>,
}

#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) address: IpAddr,
    /// Cancelled when the connection has to make room for another one.
    pub(crate) displaced: CancellationToken,
    running: watch::Sender<usize>,
}

/// A running request.
#[derive(Debug)]
pub(crate) struct Running(Arc<Connection>);

impl ConnectionLimit {
    /// Allows `max` connections, but at most half of the files that this process may open, and half of them for one
    /// peer.
    pub fn new(max: usize) -> Arc<Self> {
        let files = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
        let files = files.map_or(usize::MAX, |files| usize::try_from(files).unwrap_or(usize::MAX));
        let max = max.min(files / 2).max(2);
        Arc::new(Self { max, max_per_peer: max / 2, open: Mutex::default() })
    }

    /// Adds a connection. If there are too many, one of the older half closes: the oldest without a running request, or
    /// else the oldest. The newer half is spared because a new connection has had no time to send its request.
    pub(crate) fn add(&self, address: IpAddr) -> Arc<Connection> {
        let address = address.to_canonical();
        let mut open = self.open.lock();
        open.retain(|connection| connection.upgrade().is_some_and(|one| !one.displaced.is_cancelled()));
        let all: Vec<_> = open.iter().filter_map(Weak::upgrade).collect();
        let of_peer: Vec<_> = all.iter().filter(|one| peer(one.address) == peer(address)).cloned().collect();
        let crowd = match of_peer.len() >= self.max_per_peer {
            true => of_peer,
            false if all.len() >= self.max => all,
            false => Vec::new(),
        };
        if let Some(one) =
            crowd.iter().take(crowd.len().div_ceil(2)).min_by_key(|one| *one.running.borrow() > 0)
        {
            tracing::debug!(peer = %one.address, "too many connections: closing an old one");
            one.displaced.cancel();
        }
        let (displaced, running) = (CancellationToken::new(), watch::Sender::new(0));
        let connection = Arc::new(Connection { address, displaced, running });
        open.push(Arc::downgrade(&connection));
        connection
    }
}

/// One host, as far as we can tell: an IPv6 host may use any address of its /64 network.
fn peer(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V4(_) => address,
        IpAddr::V6(v6) => Ipv6Addr::from_bits(v6.to_bits() >> 64 << 64).into(),
    }
}

impl Connection {
    /// Counts a request as running until the result is dropped.
    pub(crate) fn begin(self: &Arc<Self>) -> Running {
        self.running.send_modify(|running| *running += 1);
        Running(self.clone())
    }

    /// Waits until no request has been running for this long.
    pub(crate) async fn idle(&self, limit: Duration) {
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

impl Running {
    /// Whether no other request is running on the connection.
    pub(crate) fn is_only(&self) -> bool {
        *self.0.running.borrow() == 1
    }
}

impl Drop for Running {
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
        let _running: Vec<_> = flood.iter().map(Connection::begin).collect();
        let health_check = open(&limit, &["10.0.0.9"]);
        let _more = open(&limit, &["10.0.0.9"; 2]);
        assert_eq!((closed(&flood), closed(&health_check)), (vec![0, 1, 2], vec![]));
    }

    #[test]
    fn connections_with_running_requests_close_last() {
        let limit = ConnectionLimit::new(4);
        let first = open(&limit, &["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4"]);
        let running: Vec<_> = [0, 2, 3].iter().map(|n| first[*n].begin()).collect();
        let _next = open(&limit, &["10.0.0.5"]);
        assert_eq!(closed(&first), [1]);
        drop(running);
        let _last = open(&limit, &["10.0.0.6"]);
        assert_eq!(closed(&first), [0, 1]);
    }
}
