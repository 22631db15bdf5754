//! REST: `GET /scale_config`, `POST /scale_to`, and `GET /openapi.json`, which describes them.

mod openapi;
mod scale_to;

pub(crate) use scale_to::is_name;

use crate::body::Bodies;
use crate::problem;
use crate::service::BasePath;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use ostler_http::Problem;
use ostler_model::Scale;
use ostler_workload::ScaleRequests;
use std::sync::Arc;
use std::time::Duration;

/// How long a request waits for the records to be read right after a start. That takes milliseconds.
const START: Duration = Duration::from_secs(4);

#[derive(Debug)]
struct Service {
    requests: Arc<ScaleRequests>,
    bodies: Bodies,
}

pub(crate) fn router(requests: Arc<ScaleRequests>, max_body_bytes: usize) -> Router {
    Router::new()
        .route("/scale_config", get(scale_config))
        .route("/scale_to", post(scale_to))
        .route("/openapi.json", get(describe))
        .method_not_allowed_fallback(async || problem::method_not_allowed())
        .fallback(async || problem::not_found())
        .with_state(Arc::new(Service { requests, bodies: Bodies::new(max_body_bytes) }))
}

/// Answers from memory, without waiting for a provider, a plan or the disk.
async fn scale_config(State(service): State<Arc<Service>>) -> Result<Response, Problem> {
    let mut shown = service.requests.shown();
    let shown = tokio::time::timeout(START, shown.wait_for(Option::is_some)).await;
    let scale = shown.ok().and_then(Result::ok).and_then(|scale| *scale).ok_or_else(problem::unavailable)?;
    let Scale { desired, available, min, max } = scale;
    // In the order of the specification's example.
    let text = format!(r#"{{"desired":{desired},"available":{available},"min":{min},"max":{max}}}"#);
    Ok(json(text))
}

async fn scale_to(
    State(service): State<Arc<Service>>,
    request: Request<Body>,
) -> Result<StatusCode, Problem> {
    if !is_json(request.headers()) {
        return Err(problem::not_json());
    }
    let request = scale_to::parse(&service.bodies.read(request.into_body()).await?)?;
    problem::result(service.requests.ask(request).await)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn describe(base: Option<Extension<BasePath>>) -> Response {
    let base = base.map(|Extension(BasePath(base))| base).unwrap_or_default();
    json(openapi::document(&base).to_string())
}

fn is_json(headers: &HeaderMap) -> bool {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let kind = kind.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    kind == "application/json" || kind.starts_with("application/") && kind.ends_with("+json")
}

fn json(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
