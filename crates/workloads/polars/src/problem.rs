//! The error responses of the scaling service. REST sends a [`Problem`] as RFC 9457 problem details, and gRPC converts
//! it to a status.

use axum::http::StatusCode;
use ostler_http::{Problem, Refusal};
use ostler_workload::Outcome;
use parking_lot::Mutex;
use std::fmt::Display;
use std::time::{Duration, Instant};

/// Converts the reply of the daemon's main loop to a scale request into success or an error response.
pub(crate) fn check_outcome(outcome: Outcome) -> Result<(), Problem> {
    Err(match outcome {
        Outcome::Accepted => return Ok(()),
        Outcome::Refused(reason) => {
            Problem::new(StatusCode::CONFLICT, "OSTLER-L025", format!("{reason}; nothing has changed"))
        }
        Outcome::TooManyNames => {
            let detail = "too many worker names in one list";
            Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "OSTLER-L024", detail)
        }
        Outcome::Unavailable => unavailable(),
        Outcome::Overloaded => overloaded(),
    })
}

/// The response to a request that the access rules reject.
pub(crate) fn access_denied(refusal: Refusal) -> Problem {
    match refusal {
        Refusal::Network => {
            let detail = "connections from this address are not allowed by `access.networks`";
            Problem::new(StatusCode::FORBIDDEN, "OSTLER-L010", detail)
        }
        Refusal::InvalidToken => {
            Problem::new(StatusCode::UNAUTHORIZED, "OSTLER-L011", "the bearer token is missing or wrong")
        }
        Refusal::Insecure => {
            let detail = "the service now requires TLS: connect again";
            Problem::new(StatusCode::FORBIDDEN, "OSTLER-L015", detail)
        }
        Refusal::HostName(name) => unknown_host_name(&name),
        Refusal::CrossOrigin => {
            let detail = "web pages of other sites may not call this service";
            Problem::new(StatusCode::FORBIDDEN, "OSTLER-L017", detail)
        }
    }
}

/// The response to a request for a host name that is not configured. The scheduler may not log the response, so the
/// message is also logged here, at most once a minute.
fn unknown_host_name(name: &str) -> Problem {
    static LAST_LOGGED: Mutex<Option<Instant>> = Mutex::new(None);
    let detail = format!(
        "this service is not known as `{name}`. If that is its name, set `access.host_names: [{name}]` for this workload in ostler.yaml"
    );
    let mut last_logged = LAST_LOGGED.lock();
    if last_logged.is_none_or(|at| at.elapsed() > Duration::from_secs(60)) {
        *last_logged = Some(Instant::now());
        tracing::warn!("refused a request to a scaling service: {detail}");
    }
    Problem::new(StatusCode::MISDIRECTED_REQUEST, "OSTLER-L016", detail)
}

pub(crate) fn not_found() -> Problem {
    let detail = "this address has no such service. REST has /scale_config, /scale_to and /openapi.json";
    Problem::new(StatusCode::NOT_FOUND, "OSTLER-L012", detail)
}

pub(crate) fn method_not_allowed() -> Problem {
    let detail = "use GET for /scale_config and /openapi.json, and POST for /scale_to";
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "OSTLER-L013", detail)
}

pub(crate) fn not_json() -> Problem {
    let detail = "send the body with `Content-Type: application/json`";
    Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "OSTLER-L020", detail)
}

pub(crate) fn malformed(reason: &dyn Display) -> Problem {
    Problem::new(StatusCode::BAD_REQUEST, "OSTLER-L021", format!("the body is not valid: {reason}"))
}

pub(crate) fn too_large(max_bytes: usize) -> Problem {
    let detail = format!("the body is larger than `max_body_bytes`, {max_bytes} bytes");
    Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "OSTLER-L022", detail)
}

pub(crate) fn invalid_field(name: &str, reason: &dyn Display) -> Problem {
    let detail = format!("`{name}`: {reason}");
    let problem = Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "OSTLER-L023", detail);
    Problem { field: Some(name.to_owned()), ..problem }
}

pub(crate) fn unavailable() -> Problem {
    let detail = "Ostler cannot save a new target at the moment; try again later";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OSTLER-L026", detail)
}

pub(crate) fn overloaded() -> Problem {
    let detail = "too many requests at once; try again in a second";
    Problem::new(StatusCode::TOO_MANY_REQUESTS, "OSTLER-L027", detail)
}

pub(crate) fn too_slow() -> Problem {
    Problem::new(StatusCode::REQUEST_TIMEOUT, "OSTLER-L028", "the body took too long to arrive")
}
