//! Checks every request, and adds security headers to every answer.

use crate::routes::Shared;
use crate::{admin, page, problem};
use axum::extract::{Request, State};
use axum::http::{HeaderName, HeaderValue};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use ostler_http::{Refusal, disconnect};
use std::sync::Arc;

const SECURITY_HEADERS: [(&str, &str); 7] = [
    ("cache-control", "no-store"),
    ("content-security-policy", "default-src 'none'; frame-ancestors 'none'"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

pub(crate) async fn guard(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    let path = request.uri().path();
    // Probes of a supervisor have no token, and the files of the page hold no data. The reasons of `/readyz` are for those
    // who have the token.
    let (is_open, is_readiness) = (path == "/healthz" || path.starts_with("/page/"), path == "/readyz");
    let is_admin = shared.admin.as_ref().is_some_and(|admin| admin.check(&request).is_ok());
    let needs_admin = path.starts_with(admin::PREFIX);
    let mut response = match shared.access.check(&request) {
        _ if is_admin => next.run(request).await,
        _ if needs_admin => disconnect(problem::not_admin(shared.admin.is_some()).into_response()),
        Err(Refusal::Token) if is_readiness => match shared.model.ready() {
            Ok(()) => next.run(request).await,
            Err(_) => problem::not_ready("send the token to see the reason".to_owned()).into_response(),
        },
        Err(refusal) if !is_open => disconnect(match refusal {
            // The page holds no data. In a browser it asks for the token.
            Refusal::Token if request.uri().path() == "/" => page::refused(),
            refusal => problem::refused(&refusal).into_response(),
        }),
        _ => next.run(request).await,
    };
    for (name, value) in SECURITY_HEADERS {
        let header = response.headers_mut().entry(HeaderName::from_static(name));
        header.or_insert(HeaderValue::from_static(value));
    }
    response
}
