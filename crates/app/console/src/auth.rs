//! Middleware that authorizes every HTTP request (API calls, static files and probes), and adds security headers to
//! every response.

use crate::routes::AppState;
use crate::{admin, assets, problem};
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ostler_http::{Refusal, with_connection_close};
use std::sync::Arc;

/// The headers that keep browsers from caching, framing or sniffing a response, or sharing it with other sites.
const SECURITY_HEADERS: [(&str, &str); 7] = [
    ("cache-control", "no-store"),
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

/// Checks a request's access, and adds those [`SECURITY_HEADERS`] that the handler has not set itself.
pub(crate) async fn authorize(State(state): State<Arc<AppState>>, request: Request, next: Next) -> Response {
    let mut response = match rejection(&state, &request) {
        Some(response) => response,
        None => next.run(request).await,
    };
    for (name, value) in SECURITY_HEADERS {
        let header = response.headers_mut().entry(HeaderName::from_static(name));
        header.or_insert(HeaderValue::from_static(value));
    }
    response
}

/// The error response for a request that may not proceed, or `None` if it may.
///
/// A rejection also closes the connection, so that a client without access cannot occupy one of the server's limited
/// connections. The exception is a failed readiness probe, which is a normal response and no denial of access.
fn rejection(state: &AppState, request: &Request) -> Option<Response> {
    let path = request.uri().path();
    let is_admin = state.admin.as_ref().is_some_and(|admin| admin.check(request).is_ok());
    let read_access = state.access.check(request);

    // The admin token grants everything, and nothing else grants the admin endpoints.
    if is_admin {
        return None;
    }
    if path.starts_with(admin::PATH_PREFIX) {
        let is_admin_enabled = state.admin.is_some();
        return Some(with_connection_close(problem::not_admin(is_admin_enabled).into_response()));
    }
    let Err(refusal) = read_access else { return None };

    // Liveness probes have no token, and the static files of the web console contain no data.
    if path == "/healthz" || path.starts_with("/page/") {
        return None;
    }

    match refusal {
        // Readiness probes have no token either. They learn whether the daemon is ready (it has polled every cluster
        // and provider), but not what is missing.
        Refusal::InvalidToken if path == "/readyz" => match state.model.readiness() {
            Ok(()) => None,
            Err(_) => Some(problem::not_ready("send the token to see the reason".to_owned()).into_response()),
        },
        // The web console's HTML contains no data, and prompts the user for the token.
        Refusal::InvalidToken if path == "/" => Some(with_connection_close(assets::unauthorized_index())),
        refusal => Some(with_connection_close(problem::refused(&refusal).into_response())),
    }
}
