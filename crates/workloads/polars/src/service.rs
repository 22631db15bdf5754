//! Dispatches incoming HTTP requests to a workload's REST or gRPC API, after checking its access rules.

use crate::config::Config;
use crate::error::PolarsError;
use crate::sockets::Listener;
use crate::{grpc, problem, rest};
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, header};
use axum::response::{IntoResponse, Response};
use ostler_http::{Access, Problem, Reloadable, SecurityLevel, Tls, with_connection_close};
use ostler_workload::ScaleRequests;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use tower::ServiceExt;

/// One API of one workload, either REST or gRPC, with its routes and access rules.
#[derive(Debug)]
pub(crate) struct Service {
    /// The base path of a REST API. `None` for gRPC.
    path: Option<Arc<Reloadable<String>>>,
    router: Router,
    access: Access,
    pub(crate) tls: Option<Arc<Tls>>,
}

/// A request extension that holds the base path which was stripped from the request's URI.
#[derive(Debug, Clone)]
pub(crate) struct BasePath(pub(crate) String);

impl Service {
    /// Builds the enabled APIs, each with its listen address.
    pub(crate) fn from_config(
        config: &Config,
        requests: &Arc<ScaleRequests>,
    ) -> Result<Vec<(SocketAddr, Self)>, PolarsError> {
        let tls = config.tls.clone().map(Tls::from_files).transpose().map_err(PolarsError::Tls)?;
        let security = tls.as_ref().map_or(SecurityLevel::Plain, |tls| tls.security());

        let mut services = Vec::new();
        if let Some(rest) = &config.rest {
            let access = access_rules(config, rest.listen, security, rest.secret)?;
            let router = rest::router(requests.clone(), config.max_body_bytes);
            let service = Self { path: Some(rest.path.clone()), router, access, tls: tls.clone() };
            services.push((rest.listen, service));
        }
        if let Some(address) = config.grpc {
            let has_secret_path = false;
            let access = access_rules(config, address, security, has_secret_path)?;
            let router = grpc::router(requests.clone(), config.max_body_bytes);
            services.push((address, Self { path: None, router, access, tls }));
        }
        Ok(services)
    }

    /// Returns the length of the service's base path if the request is for this service. It is 0 for gRPC.
    pub(crate) fn matches(&self, is_grpc: bool, path: &str) -> Option<usize> {
        let Some(base) = &self.path else { return if is_grpc { Some(0) } else { None } };
        let base = base.get();
        let remainder = path.strip_prefix(base.as_str())?;
        (!is_grpc && (remainder.is_empty() || remainder.starts_with('/'))).then_some(base.len())
    }
}

/// Builds a service's access rules. Fails if the service would be reachable from other hosts without any protection.
fn access_rules(
    config: &Config,
    address: SocketAddr,
    security: SecurityLevel,
    has_secret_path: bool,
) -> Result<Access, PolarsError> {
    let has_credentials =
        config.token.is_some() || security == SecurityLevel::Authenticated || has_secret_path;
    let is_guarded = has_credentials || !config.networks.is_empty() || config.insecure;
    if !is_guarded && !address.ip().is_loopback() {
        return Err(PolarsError::Unprotected { address });
    }

    // Without credentials, checking the host name protects against DNS rebinding from a browser.
    let host_names = if has_credentials { None } else { Some(config.host_names.clone()) };
    Ok(Access {
        token: config.token.clone(),
        networks: config.networks.clone(),
        min_security: security,
        host_names,
    })
}

/// Finds the service that a request on a socket is for, checks its access rules, and calls it.
pub(crate) async fn dispatch(listener: Weak<Listener>, mut request: Request<Body>) -> Response {
    let is_grpc = is_grpc(request.headers());
    let respond =
        |problem: Problem| if is_grpc { grpc::error_response(problem) } else { problem.into_response() };

    let found = listener.upgrade().and_then(|listener| listener.find(is_grpc, request.uri().path()));
    let Some((base_path_len, service)) = found else { return respond(problem::not_found()) };
    if let Err(refusal) = service.access.check(&request) {
        return with_connection_close(respond(problem::access_denied(refusal)));
    }

    if base_path_len > 0 {
        strip_base_path(&mut request, base_path_len);
    }
    service.router.clone().oneshot(request).await.into_response()
}

/// Moves the first `base_path_len` bytes of the request's path into a [`BasePath`] extension, so that the routes match.
fn strip_base_path(request: &mut Request<Body>, base_path_len: usize) {
    let target = request.uri().path_and_query().map_or("", |target| target.as_str());
    let (base, remainder) = target.split_at(base_path_len);
    let base = BasePath(base.to_owned());
    let slash = if remainder.starts_with('/') { "" } else { "/" };
    if let Ok(uri) = format!("{slash}{remainder}").parse() {
        *request.uri_mut() = uri;
    }
    request.extensions_mut().insert(base);
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    content_type.is_some_and(|content_type| content_type.starts_with("application/grpc"))
}
