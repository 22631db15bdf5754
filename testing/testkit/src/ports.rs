//! Ports for servers that tests start.

use std::net::{SocketAddr, TcpListener};
use std::sync::atomic::{AtomicU32, Ordering};

/// Above the ports of Ray's workers, and below those that the kernel hands out. A port from the kernel may be handed
/// out again, to any connection, before the server has started.
const FIRST: u32 = 20_000;
const COUNT: u32 = 10_000;

/// A port that nobody listens on, and that no recent call of this process has returned.
pub fn free_port() -> u16 {
    static CALLS: AtomicU32 = AtomicU32::new(0);
    // Test programs that run at the same time start at different ports.
    let start = std::process::id() % COUNT * 997;
    let mut ports =
        (0..COUNT).map(|_| (FIRST + (start + CALLS.fetch_add(1, Ordering::Relaxed)) % COUNT) as u16);
    ports.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()).expect("a free port")
}

/// Such a port on loopback.
pub fn free_address() -> SocketAddr {
    SocketAddr::from(([127, 0, 0, 1], free_port()))
}
