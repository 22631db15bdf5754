//! The error responses of the HTTP API. Each has a stable code that `docs/reference/api.md` documents.

use axum::http::StatusCode;
use ostler_http::{Problem, Refusal};

/// The request failed the access check.
pub(crate) fn refused(refusal: &Refusal) -> Problem {
    match refusal {
        Refusal::InvalidToken => {
            let detail = "Send the token of `api.token_file` as `Authorization: Bearer TOKEN`.";
            Problem::new(StatusCode::UNAUTHORIZED, "OSTLER-A001", detail)
        }
        Refusal::CrossOrigin => {
            let detail = "Web pages of other sites may not call the API.";
            Problem::new(StatusCode::FORBIDDEN, "OSTLER-A008", detail)
        }
        Refusal::HostName(_) | Refusal::Network | Refusal::Insecure => {
            let detail =
                "Use an IP address or `localhost` instead of this host name, or set `api.token_file`.";
            Problem::new(StatusCode::MISDIRECTED_REQUEST, "OSTLER-A002", detail)
        }
    }
}

pub(crate) fn not_found() -> Problem {
    let detail = "Try /, /api/v1/status, /api/v1/view, /healthz, /readyz or /metrics.";
    Problem::new(StatusCode::NOT_FOUND, "OSTLER-A003", detail)
}

pub(crate) fn wrong_method() -> Problem {
    Problem::new(StatusCode::METHOD_NOT_ALLOWED, "OSTLER-A004", "This path does not take this method.")
}

/// The readiness probe fails, or the request needs a leader.
pub(crate) fn not_ready(reason: String) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OSTLER-A005", format!("Ostler is not ready: {reason}."))
}

/// The liveness probe fails.
pub(crate) fn not_alive(reason: String) -> Problem {
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OSTLER-A006", format!("Ostler is unhealthy: {reason}."))
}

pub(crate) fn internal(reason: String) -> Problem {
    Problem::new(
        StatusCode::INTERNAL_SERVER_ERROR,
        "OSTLER-A007",
        format!("This is a bug in Ostler: {reason}."),
    )
}

/// The request is malformed, or asks for an action that is not possible.
pub(crate) fn bad_request(reason: String) -> Problem {
    Problem::new(
        StatusCode::BAD_REQUEST,
        "OSTLER-A009",
        format!("The request cannot be carried out: {reason}."),
    )
}

/// The samples for the charts, or the journal of Ostler's decisions, cannot be read.
pub(crate) fn history_unavailable(reason: String) -> Problem {
    Problem::new(
        StatusCode::SERVICE_UNAVAILABLE,
        "OSTLER-A010",
        format!("The history cannot be read: {reason}."),
    )
}

/// The endpoint needs the admin token. `has_admin_token` says whether one is configured.
pub(crate) fn not_admin(has_admin_token: bool) -> Problem {
    let detail = if has_admin_token {
        "This needs the token of `api.admin_token_file`."
    } else {
        "Actions and logs are turned off. Set `api.admin_token_file` to turn them on."
    };
    Problem::new(StatusCode::FORBIDDEN, "OSTLER-A011", detail)
}

/// The store did not confirm an operator action in time, so its outcome is unknown.
pub(crate) fn unconfirmed() -> Problem {
    let detail = "The store did not confirm the action. Check the journal, and try again.";
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OSTLER-A012", detail)
}

/// A standby forwarded an operator action, but got no response from the leader.
pub(crate) fn not_forwarded(reason: &str) -> Problem {
    let detail =
        format!("The leader did not confirm the action: {reason}. Check the journal, and try again.");
    Problem { detail, ..unconfirmed() }
}

/// This replica is a standby, and cannot get the requested data from the leader.
pub(crate) fn standing_by(reason: &str) -> Problem {
    let detail = format!("This replica does not know. {reason}.");
    Problem::new(StatusCode::SERVICE_UNAVAILABLE, "OSTLER-A013", detail)
}
