//! A replica that stands by forwards requests to the leader, or says that it does not know.

use crate::problem;
use crate::read_model::Role;
use crate::routes::Shared;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// In a forwarded request and in its answer, this header has the leader's name.
pub const LEADER_HEADER: &str = "ostler-leader";

/// The command line waits longer than these, so that it hears why there is no answer.
const READ_WITHIN: Duration = Duration::from_secs(8);
const ACT_WITHIN: Duration = Duration::from_secs(25);

/// The standby's own answers to these paths say that it stands by.
const WITH_NOTICE: [&str; 3] = ["/api/v1/status", "/api/v1/view", "/api/v1/picture"];
const STREAM: &str = "/api/v1/stream";

pub(crate) async fn route(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    let path = request.uri().path().to_owned();
    if !path.starts_with("/api/") {
        return next.run(request).await;
    }

    // The address in the Lease may be out of date. A request that was meant for another process goes no further.
    let meant_for = request.headers().get(LEADER_HEADER);
    let (notice, leader) = match shared.model.role() {
        Role::Leader { name } if meant_for.is_none_or(|meant| *meant == name) => {
            return next.run(request).await;
        }
        Role::Standby { notice, leader } if meant_for.is_none() => (notice, leader),
        _ => return problem::standing_by("The leader is changing").into_response(),
    };
    let has_notice = WITH_NOTICE.contains(&path.as_str());

    let Some((name, address)) = leader else {
        if has_notice || path == STREAM {
            return next.run(request).await;
        }
        return problem::standing_by(&notice).into_response();
    };

    let is_action = request.method() == Method::POST;
    let (head, body) = request.into_parts();
    match forward(Request::from_parts(head.clone(), body), &name, address).await {
        // A replica that holds the Lease is unavailable until it has opened the store.
        Ok(response) if !has_notice || response.status() != StatusCode::SERVICE_UNAVAILABLE => response,
        Err(why) if is_action => problem::not_forwarded(&why).into_response(),
        Err(why) if !has_notice => problem::standing_by(&format!("{notice}, but {why}")).into_response(),
        _ => next.run(Request::from_parts(head, Body::empty())).await,
    }
}

async fn forward(mut request: Request, name: &str, address: SocketAddr) -> Result<Response, String> {
    let name: HeaderValue = name.parse().map_err(|_| "its name is not valid".to_owned())?;
    let patience = if request.method() == Method::POST { ACT_WITHIN } else { READ_WITHIN };
    request.headers_mut().insert(LEADER_HEADER, name.clone());

    let mut response = ostler_http::forward(request, address, patience).await?;
    response.headers_mut().insert(LEADER_HEADER, name);
    Ok(response)
}
