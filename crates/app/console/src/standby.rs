//! Middleware that lets a standby replica serve the API, by forwarding requests to the leader.

use crate::problem;
use crate::read_model::Role;
use crate::routes::AppState;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// The header with the leader's name, in a forwarded request and in its response.
pub const LEADER_HEADER: &str = "ostler-leader";

/// The timeout for a forwarded read. The command line waits longer, so that it receives the standby's error message.
const READ_TIMEOUT: Duration = Duration::from_secs(8);
/// The timeout for a forwarded operator action. It is also shorter than that of the command line.
const ACTION_TIMEOUT: Duration = Duration::from_secs(25);

/// The endpoints that a standby can serve itself, with a notice that it is standing by.
const PATHS_WITH_NOTICE: [&str; 3] = ["/api/v1/status", "/api/v1/view", "/api/v1/picture"];
const STREAM_PATH: &str = "/api/v1/stream";

/// Forwards an API request to the leader if this replica is a standby, and otherwise handles it locally.
pub(crate) async fn forward_to_leader(
    State(state): State<Arc<AppState>>,
    request: Request,
    next: Next,
) -> Response {
    let path = request.uri().path().to_owned();
    if !path.starts_with("/api/") {
        return next.run(request).await;
    }

    // The address in the Lease may be out of date. Reject a forwarded request that was meant for another process,
    // instead of forwarding it again.
    let meant_for = request.headers().get(LEADER_HEADER);
    let (notice, leader) = match state.model.role() {
        Role::Leader { name } if meant_for.is_none_or(|meant| *meant == name) => {
            return next.run(request).await;
        }
        Role::Standby { notice, leader } if meant_for.is_none() => (notice, leader),
        _ => return problem::standing_by("The leader is changing").into_response(),
    };
    let can_serve_locally = PATHS_WITH_NOTICE.contains(&path.as_str());

    // Without a known leader, serve what this replica can serve itself.
    let Some((name, address)) = leader else {
        if can_serve_locally || path == STREAM_PATH {
            return next.run(request).await;
        }
        return problem::standing_by(&notice).into_response();
    };

    let is_action = request.method() == Method::POST;
    let (head, body) = request.into_parts();
    match forward(Request::from_parts(head.clone(), body), &name, address).await {
        // A new leader responds with 503 until it has opened the store. Prefer the local response in that case.
        Ok(response) if !can_serve_locally || response.status() != StatusCode::SERVICE_UNAVAILABLE => {
            response
        }
        Err(error) if is_action => problem::not_forwarded(&error).into_response(),
        Err(error) if !can_serve_locally => {
            problem::standing_by(&format!("{notice}, but {error}")).into_response()
        }
        _ => next.run(Request::from_parts(head, Body::empty())).await,
    }
}

/// Sends `request` to the leader called `name`. An error is a clause for the message to the user.
async fn forward(mut request: Request, name: &str, address: SocketAddr) -> Result<Response, String> {
    let name: HeaderValue = name.parse().map_err(|_| "its name is not valid".to_owned())?;
    let timeout = if request.method() == Method::POST { ACTION_TIMEOUT } else { READ_TIMEOUT };
    request.headers_mut().insert(LEADER_HEADER, name.clone());

    let mut response = ostler_http::forward(request, address, timeout).await?;
    response.headers_mut().insert(LEADER_HEADER, name);
    Ok(response)
}
