//! The listening sockets of the scaling services: the REST and gRPC APIs through which Polars schedulers request
//! workers.
//!
//! A socket can outlive a service: on a configuration reload, the new service is added to the socket before the old one
//! is removed, so no request is refused. Several services can also share a socket under different base paths.

use crate::error::PolarsError;
use crate::service::{Service, dispatch};
use axum::Router;
use ostler_http::{ConnectionLimit, Tls};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

/// The limit of open connections across all sockets. A scheduler needs one or two.
const CONNECTIONS_MAX: usize = 4096;

/// The listening sockets of all scaling services in this process.
#[derive(Debug, Clone)]
pub struct Sockets {
    limit: Arc<ConnectionLimit>,
    listeners: Arc<Mutex<BTreeMap<SocketAddr, Weak<Listener>>>>,
}

/// A listening socket and its services, oldest first. The socket closes when its last service is removed.
#[derive(Debug)]
pub(crate) struct Listener {
    services: Mutex<Vec<Arc<Service>>>,
    _accept_task: AbortOnDropHandle<()>,
}

/// A guard that keeps a service on its socket until it is dropped.
#[derive(Debug)]
pub(crate) struct ServiceRegistration {
    listener: Arc<Listener>,
    service: Arc<Service>,
}

impl Default for Sockets {
    fn default() -> Self {
        Self { limit: ConnectionLimit::new(CONNECTIONS_MAX), listeners: Arc::default() }
    }
}

impl Sockets {
    /// Adds a service to the socket for `address`, which is opened if necessary.
    pub(crate) fn serve(
        &self,
        address: SocketAddr,
        service: Service,
    ) -> Result<ServiceRegistration, PolarsError> {
        let mut listeners = self.listeners.lock();
        let listener = match listeners.get(&address).and_then(Weak::upgrade) {
            Some(listener) => listener,
            None => self
                .open(address)
                .map_err(|error| PolarsError::Listen { address, reason: error.to_string() })?,
        };
        listeners.insert(address, Arc::downgrade(&listener));

        let service = Arc::new(service);
        listener.services.lock().push(service.clone());
        Ok(ServiceRegistration { listener, service })
    }

    /// Binds a socket, and spawns the task that accepts its connections.
    fn open(&self, address: SocketAddr) -> std::io::Result<Arc<Listener>> {
        let socket = std::net::TcpListener::bind(address)?;
        socket.set_nonblocking(true)?;
        let tcp_listener = TcpListener::from_std(socket)?;

        // The task holds only weak references, so that it does not keep its own socket open.
        Ok(Arc::new_cyclic(|listener: &Weak<Listener>| {
            let for_tls = listener.clone();
            let tls = move || for_tls.upgrade()?.tls();
            let for_requests = listener.clone();
            let router = Router::new().fallback(move |request| dispatch(for_requests.clone(), request));
            let served =
                ostler_http::serve(tcp_listener, self.limit.clone(), tls, router, std::future::pending());
            Listener {
                services: Mutex::default(),
                _accept_task: AbortOnDropHandle::new(tokio::spawn(served)),
            }
        }))
    }
}

impl Listener {
    /// Returns the length of the matching base path, and the service for a request. The longest base path wins, and
    /// among equal ones the newest service.
    pub(crate) fn find(&self, is_grpc: bool, path: &str) -> Option<(usize, Arc<Service>)> {
        let services = self.services.lock();
        let matching =
            services.iter().filter_map(|service| Some((service.matches(is_grpc, path)?, service.clone())));
        // `max_by_key` returns the last of equal elements.
        matching.max_by_key(|(length, _)| *length)
    }

    /// The TLS settings for new connections, which are those of the newest service. `None` means plain HTTP.
    fn tls(&self) -> Option<Arc<Tls>> {
        self.services.lock().last()?.tls.clone()
    }
}

impl Drop for ServiceRegistration {
    fn drop(&mut self) {
        self.listener.services.lock().retain(|service| !Arc::ptr_eq(service, &self.service));
    }
}
