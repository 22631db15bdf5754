//! What every request passes through: its deadline, and the renewal of credentials that no longer work.

use crate::connection::Connection;
use crate::error::{Unanswered, chain, is_tls_failure};
use crate::retry_after::keep_retry_after;
use crate::transport::{self, address};
use http::{Request, Response, StatusCode, Uri};
use kube::client::Body;
use kube::{Client, Config};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tower::BoxError;

/// An API server gives a request up after 60 s, so no answer comes later. Many callers wait for less.
const DEADLINE: Duration = Duration::from_secs(65);
/// A credential plug-in may call a login service, which every refused request must not do.
const BETWEEN_RENEWALS: Duration = Duration::from_secs(10);

/// The connection to one API server, with credentials that may change.
pub(crate) struct Session {
    /// Names its context, so that `kubectl config use-context` does not affect a renewal.
    connection: Connection,
    server: Uri,
    /// The server and its proxy, for messages.
    route: String,
    client: Mutex<Arc<Client>>,
    /// Locked while a renewal runs.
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

    /// Sends a request. The deadline covers the whole answer, but only the beginning of a watch.
    pub(crate) async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        match tokio::time::timeout(DEADLINE, self.exchange(request)).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(error)) => Err(Unanswered::failed(&self.route, &error).into()),
            Err(_) => Err(Unanswered::timed_out(&self.route, DEADLINE).into()),
        }
    }

    async fn exchange(self: &Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        let is_watch = request.uri().query().unwrap_or_default().split('&').any(|pair| pair == "watch=true");
        let response = self.send_with_renewal(request).await?;
        if is_watch && response.status().is_success() {
            return Ok(response);
        }

        let (head, body) = response.into_parts();
        let body = body.collect_bytes().await?;
        let body = keep_retry_after(&head, &body).map_or(Body::from(body), Body::from);
        Ok(Response::from_parts(head, body))
    }

    async fn send_with_renewal(self: &Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect_bytes().await?);

        let client = self.client.lock().clone();
        let result = client.send(request.clone().map(Body::from)).await;
        let is_unauthorized = result.as_ref().is_ok_and(|answer| answer.status() == StatusCode::UNAUTHORIZED);
        if !is_unauthorized && !result.as_ref().is_err_and(is_tls_failure) {
            return result;
        }

        self.renew().await;
        let renewed = self.client.lock().clone();
        // Only a 401 proves that the request had no effect, and may be sent again.
        if !is_unauthorized || Arc::ptr_eq(&client, &renewed) {
            return result;
        }
        renewed.send(request.map(Body::from)).await
    }

    /// Reads the credentials again, unless that has just been done. It finishes even if the caller gives up.
    async fn renew(self: &Arc<Self>) {
        let mut renewed_at = self.renewed_at.clone().lock_owned().await;
        if renewed_at.is_some_and(|at| at.elapsed() < BETWEEN_RENEWALS) {
            return;
        }

        let session = self.clone();
        let renewal = tokio::task::spawn_blocking(move || {
            match session.reopen() {
                Ok(client) => *session.client.lock() = Arc::new(client),
                Err(error) => {
                    let error = chain(&*error);
                    tracing::warn!(server = session.route, error, "cannot renew the credentials");
                }
            }
            *renewed_at = Some(Instant::now());
        });
        // After a panic, the old credentials stay in use.
        let _ = renewal.await;
    }

    fn reopen(&self) -> Result<Client, BoxError> {
        let config = self.connection.config()?;
        if config.cluster_url != self.server {
            let other = address(&config.cluster_url);
            return Err(format!("the context now leads to {other}; restart Ostler to connect there").into());
        }
        transport::open(&config)
    }
}
