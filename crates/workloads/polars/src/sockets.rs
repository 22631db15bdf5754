//! Listening sockets outlive the services on them: after a change of the configuration, the new service starts next to
//! the old one and then replaces it, so no request is refused. Several services may share an address, each below its
//! own path.

use crate::error::PolarsError;
use crate::service::{Service, answer};
use axum::Router;
use ostler_http::{ConnectionLimit, Tls};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

/// Open connections on all sockets. A scheduler needs one or two.
const CONNECTIONS_MAX: usize = 4096;

/// The listening sockets of all scaling services in this process.
#[derive(Debug, Clone)]
pub struct Sockets {
    limit: Arc<ConnectionLimit>,
    sites: Arc<Mutex<BTreeMap<SocketAddr, Weak<Site>>>>,
}

/// An address and the services there, the newest last. It listens as long as there is one.
#[derive(Debug)]
pub(crate) struct Site {
    services: Mutex<Vec<Arc<Service>>>,
    _listener: AbortOnDropHandle<()>,
}

/// Keeps a service on its address until dropped.
#[derive(Debug)]
pub(crate) struct Serving {
    site: Arc<Site>,
    service: Arc<Service>,
}

impl Default for Sockets {
    fn default() -> Self {
        Self { limit: ConnectionLimit::new(CONNECTIONS_MAX), sites: Arc::default() }
    }
}

impl Sockets {
    /// Starts a service on an address, on the open socket if there is one.
    pub(crate) fn serve(&self, address: SocketAddr, service: Service) -> Result<Serving, PolarsError> {
        let mut sites = self.sites.lock();
        let site = match sites.get(&address).and_then(Weak::upgrade) {
            Some(site) => site,
            None => self
                .open(address)
                .map_err(|error| PolarsError::Listen { address, reason: error.to_string() })?,
        };
        sites.insert(address, Arc::downgrade(&site));
        let service = Arc::new(service);
        site.services.lock().push(service.clone());
        Ok(Serving { site, service })
    }

    fn open(&self, address: SocketAddr) -> std::io::Result<Arc<Site>> {
        let socket = std::net::TcpListener::bind(address)?;
        socket.set_nonblocking(true)?;
        let listener = TcpListener::from_std(socket)?;
        Ok(Arc::new_cyclic(|site: &Weak<Site>| {
            let (for_tls, for_requests) = (site.clone(), site.clone());
            let tls = move || for_tls.upgrade()?.tls();
            let router = Router::new().fallback(move |request| answer(for_requests.clone(), request));
            let served =
                ostler_http::serve(listener, self.limit.clone(), tls, router, std::future::pending());
            Site { services: Mutex::default(), _listener: AbortOnDropHandle::new(tokio::spawn(served)) }
        }))
    }
}

impl Site {
    /// The service for a request, and the length of the service's own path. The longest path wins, then the newest
    /// service.
    pub(crate) fn find(&self, is_grpc: bool, path: &str) -> Option<(usize, Arc<Service>)> {
        let services = self.services.lock();
        let matching = services.iter().filter_map(|one| Some((one.matches(is_grpc, path)?, one.clone())));
        matching.max_by_key(|(length, _)| *length) // the last of equal ones
    }

    /// How to secure new connections: as the newest service says.
    fn tls(&self) -> Option<Arc<Tls>> {
        self.services.lock().last()?.tls.clone()
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.site.services.lock().retain(|service| !Arc::ptr_eq(service, &self.service));
    }
}
