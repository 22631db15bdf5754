//! What one scaling service serves on an address, and who may call it.

use crate::config::Config;
use crate::error::PolarsError;
use crate::sockets::Site;
use crate::{grpc, problem, rest};
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, header};
use axum::response::{IntoResponse, Response};
use ostler_http::{Access, Followed, Problem, Secured, Tls, disconnect};
use ostler_workload::ScaleRequests;
use std::net::SocketAddr;
use std::sync::{Arc, Weak};
use tower::ServiceExt;

/// REST or gRPC.
#[derive(Debug)]
pub(crate) struct Service {
    /// What comes before REST's paths; `None` for gRPC.
    path: Option<Arc<Followed<String>>>,
    router: Router,
    access: Access,
    pub(crate) tls: Option<Arc<Tls>>,
}

/// The path of a REST service. An extension of each of its requests.
#[derive(Debug, Clone)]
pub(crate) struct BasePath(pub(crate) String);

impl Service {
    /// Everything that the configuration asks for, with its address.
    pub(crate) fn all(
        config: &Config,
        requests: &Arc<ScaleRequests>,
    ) -> Result<Vec<(SocketAddr, Self)>, PolarsError> {
        let tls = config.tls.clone().map(Tls::start).transpose().map_err(PolarsError::Tls)?;
        let secured = tls.as_ref().map_or(Secured::Plain, |tls| tls.secured());
        let mut all = Vec::new();
        if let Some(rest) = &config.rest {
            let access = access(config, rest.listen, secured, rest.secret)?;
            let router = rest::router(requests.clone(), config.max_body_bytes);
            let service = Self { path: Some(rest.path.clone()), router, access, tls: tls.clone() };
            all.push((rest.listen, service));
        }
        if let Some(address) = config.grpc {
            let access = access(config, address, secured, false)?;
            let router = grpc::router(requests.clone(), config.max_body_bytes);
            all.push((address, Self { path: None, router, access, tls }));
        }
        Ok(all)
    }

    /// The length of the service's own path, if the request is for this service.
    pub(crate) fn matches(&self, is_grpc: bool, path: &str) -> Option<usize> {
        let Some(base) = &self.path else { return is_grpc.then_some(0) };
        let base = base.get();
        let below = path.strip_prefix(base.as_str())?;
        (!is_grpc && (below.is_empty() || below.starts_with('/'))).then_some(base.len())
    }
}

fn access(
    config: &Config,
    address: SocketAddr,
    secured: Secured,
    secret_path: bool,
) -> Result<Access, PolarsError> {
    let has_credentials = config.token.is_some() || secured == Secured::Authenticated || secret_path;
    let is_guarded = has_credentials || !config.networks.is_empty() || config.insecure;
    if !is_guarded && !address.ip().is_loopback() {
        return Err(PolarsError::Open { address });
    }
    Ok(Access {
        token: config.token.clone(),
        networks: config.networks.clone(),
        secured,
        host_names: (!has_credentials).then(|| config.host_names.clone()),
    })
}

/// Passes a request on to its service.
pub(crate) async fn answer(site: Weak<Site>, mut request: Request<Body>) -> Response {
    let is_grpc = is_grpc(request.headers());
    let respond = |problem: Problem| if is_grpc { grpc::response(problem) } else { problem.into_response() };
    let found = site.upgrade().and_then(|site| site.find(is_grpc, request.uri().path()));
    let Some((length, service)) = found else { return respond(problem::not_found()) };
    if let Err(refusal) = service.access.check(&request) {
        return disconnect(respond(problem::refused(refusal)));
    }
    if length > 0 {
        cut_path(&mut request, length);
    }
    service.router.clone().oneshot(request).await.into_response()
}

/// Leaves the path that the specification knows.
fn cut_path(request: &mut Request<Body>, length: usize) {
    let target = request.uri().path_and_query().map_or("", |target| target.as_str());
    let (base, below) = target.split_at(length);
    let base = BasePath(base.to_owned());
    let slash = if below.starts_with('/') { "" } else { "/" };
    if let Ok(uri) = format!("{slash}{below}").parse() {
        *request.uri_mut() = uri;
    }
    request.extensions_mut().insert(base);
}

fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    content_type.is_some_and(|content_type| content_type.starts_with("application/grpc"))
}
