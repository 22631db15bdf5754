//! The REST API of the scaling service, through which a Polars scheduler requests workers: `GET /scale_config`, `POST
//! /scale_to` and `GET /openapi.json`.

mod openapi;
mod scale_to;

pub(crate) use scale_to::is_valid_worker_name;

use crate::body::BodyReader;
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

/// How long a request waits for the daemon to load its stored state after a start. That normally takes milliseconds.
const STARTUP_TIMEOUT: Duration = Duration::from_secs(4);

#[derive(Debug)]
struct Service {
    requests: Arc<ScaleRequests>,
    body_reader: BodyReader,
}

pub(crate) fn router(requests: Arc<ScaleRequests>, max_body_bytes: usize) -> Router {
    Router::new()
        .route("/scale_config", get(scale_config))
        .route("/scale_to", post(scale_to))
        .route("/openapi.json", get(openapi_document))
        .method_not_allowed_fallback(async || problem::method_not_allowed())
        .fallback(async || problem::not_found())
        .with_state(Arc::new(Service { requests, body_reader: BodyReader::new(max_body_bytes) }))
}

/// Returns the desired, available, minimum and maximum number of workers from memory, without waiting for a provider,
/// the planner or the disk.
async fn scale_config(State(service): State<Arc<Service>>) -> Result<Response, Problem> {
    let mut receiver = service.requests.subscribe();
    let scale = match tokio::time::timeout(STARTUP_TIMEOUT, receiver.wait_for(Option::is_some)).await {
        Ok(Ok(scale)) => *scale,
        Ok(Err(_)) | Err(_) => None,
    };
    let Scale { desired, available, min, max } = scale.ok_or_else(problem::unavailable)?;

    // The JSON is formatted by hand, to keep the fields in the order of the example in Polars' specification.
    let text = format!(r#"{{"desired":{desired},"available":{available},"min":{min},"max":{max}}}"#);
    Ok(json_response(text))
}

/// Submits the Polars scheduler's request for a number of workers, and responds once the daemon has stored it.
async fn scale_to(
    State(service): State<Arc<Service>>,
    request: Request<Body>,
) -> Result<StatusCode, Problem> {
    if !is_json(request.headers()) {
        return Err(problem::not_json());
    }
    let request = scale_to::parse(&service.body_reader.read(request.into_body()).await?)?;
    problem::check_outcome(service.requests.submit(request).await)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn openapi_document(base: Option<Extension<BasePath>>) -> Response {
    let base = base.map(|Extension(BasePath(base))| base).unwrap_or_default();
    json_response(openapi::document(&base).to_string())
}

fn is_json(headers: &HeaderMap) -> bool {
    let content_type =
        headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let content_type = content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase();
    content_type == "application/json"
        || content_type.starts_with("application/") && content_type.ends_with("+json")
}

fn json_response(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
