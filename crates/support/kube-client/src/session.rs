//! The layer through which every request to the API server passes. It enforces a timeout, and reloads the credentials
//! when the server no longer accepts them.

use crate::connection::Connection;
use crate::error::{TransportError, error_chain, is_tls_failure};
use crate::retry_after::embed_retry_after;
use crate::transport::{self, address};
use http::{Request, Response, StatusCode, Uri};
use kube::client::Body;
use kube::{Client, Config};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tower::BoxError;

/// The API server aborts a request after 60 s, so no response can come later. Many callers use shorter timeouts.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(65);
/// The minimum time between two renewals, each of which reloads the credentials. A credential plugin may call a login
/// service, which must not be flooded.
const RENEWAL_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The connection to one API server, with credentials that may change.
pub(crate) struct Session {
    /// Where the credentials come from. A kubeconfig's context is fixed here, so that `kubectl config use-context` does
    /// not affect a renewal.
    connection: Connection,
    server: Uri,
    /// The server and its proxy, for messages.
    route: String,
    /// The client with the current credentials. A renewal replaces it.
    client: Mutex<Arc<Client>>,
    /// When the last renewal ended. The lock is held during a renewal.
    renewed_at: Arc<tokio::sync::Mutex<Option<Instant>>>,
}

impl Session {
    pub(crate) fn open(connection: Connection, config: &Config) -> Result<Arc<Self>, BoxError> {
        let mut route = address(&config.cluster_url);
        if let Some(proxy) = &config.proxy_url {
            route += &format!(" (through the proxy {})", address(proxy));
        }

        let client = Mutex::new(Arc::new(transport::open(config)?));
        let server = config.cluster_url.clone();
        Ok(Arc::new(Self { connection, server, route, client, renewed_at: Arc::default() }))
    }

    /// Sends a request. The timeout covers the whole response, except that for a watch it covers only the headers.
    pub(crate) async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        match tokio::time::timeout(REQUEST_TIMEOUT, self.send_and_buffer(request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(TransportError::from_error(&self.route, &error).into()),
            Err(_) => Err(TransportError::timed_out(&self.route, REQUEST_TIMEOUT).into()),
        }
    }

    /// Sends a request, and reads the whole response unless it is a successful watch.
    async fn send_and_buffer(self: &Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        let is_watch = request.uri().query().unwrap_or_default().split('&').any(|pair| pair == "watch=true");
        let response = self.send_with_renewal(request).await?;
        if is_watch && response.status().is_success() {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let body = body.collect_bytes().await?;
        // kube's errors have no headers, so copy any `Retry-After` into the body.
        let body = embed_retry_after(&head, &body).map_or(Body::from(body), Body::from);
        Ok(Response::from_parts(head, body))
    }

    /// Sends a request, and renews the credentials after a 401 or a TLS failure.
    async fn send_with_renewal(self: &Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect_bytes().await?);

        let client = self.client.lock().clone();
        let result = client.send(request.clone().map(Body::from)).await;
        let is_unauthorized =
            result.as_ref().is_ok_and(|response| response.status() == StatusCode::UNAUTHORIZED);
        if !is_unauthorized && !result.as_ref().is_err_and(is_tls_failure) {
            return result;
        }

        self.renew().await;
        let renewed = self.client.lock().clone();
        // Resend only with new credentials, and only after a 401, which proves that the request had no effect.
        if !is_unauthorized || Arc::ptr_eq(&client, &renewed) {
            return result;
        }
        renewed.send(request.map(Body::from)).await
    }

    /// Reloads the credentials, unless that was done recently. The renewal completes even if the caller is cancelled.
    async fn renew(self: &Arc<Self>) {
        let mut renewed_at = self.renewed_at.clone().lock_owned().await;
        if renewed_at.is_some_and(|at| at.elapsed() < RENEWAL_INTERVAL_MIN) {
            return;
        }

        let session = self.clone();
        let renewal = tokio::task::spawn_blocking(move || {
            match session.reopen() {
                Ok(client) => *session.client.lock() = Arc::new(client),
                Err(error) => {
                    let error = error_chain(&*error);
                    tracing::warn!(server = session.route, error, "cannot renew the credentials");
                }
            }
            *renewed_at = Some(Instant::now());
        });
        // After a panic, the old credentials stay in use.
        let _ = renewal.await;
    }

    /// Builds a client from the current kubeconfig. Fails if the context now points to another server.
    fn reopen(&self) -> Result<Client, BoxError> {
        let config = self.connection.config()?;
        if config.cluster_url != self.server {
            let other = address(&config.cluster_url);
            return Err(format!("the context now leads to {other}; restart Ostler to connect there").into());
        }
        transport::open(&config)
    }
}
