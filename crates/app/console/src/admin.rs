//! The endpoints under `/api/v1/admin/`: operator actions, and the logs of machines.
//! The middleware in `auth.rs` checks the admin token before these handlers run.

use crate::explain::LogTail;
use crate::problem;
use crate::routes::AppState;
use async_trait::async_trait;
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{HeaderMap, HeaderName, StatusCode};
use ostler_http::Problem;
use ostler_model::{InstanceId, WorkloadId};
use ostler_planner::Action;
use serde::Deserialize;
use std::sync::Arc;

/// The path prefix of all endpoints that need the admin token.
pub(crate) const PATH_PREFIX: &str = "/api/v1/admin/";

/// The response header for [`Admin::warning`]. The response to an action has no body.
pub const WARNING_HEADER: &str = "ostler-warning";

/// The operations that the leader offers to operators.
#[async_trait]
pub trait Admin: Sync {
    /// Executes an action, such as a pause or a drain, and returns once Ostler has saved it in its state store.
    async fn execute(&self, workload: WorkloadId, action: Action) -> Result<(), ActionError>;

    /// A warning about an action that is nevertheless accepted. It must be ASCII, because it is sent in a header.
    fn warning(&self, _workload: &WorkloadId, _action: &Action) -> Option<String> {
        None
    }

    /// The last lines of a machine's log. `None` unless the log file is on this host.
    fn log(&self, workload: &WorkloadId, instance: &InstanceId) -> Option<LogTail>;
}

/// Why an action was not accepted.
#[derive(Debug)]
pub enum ActionError {
    /// The action was rejected for the given reason, and nothing has changed.
    Impossible(String),
    /// The store did not confirm the commit in time, so the outcome is unknown.
    Unconfirmed,
}

/// The JSON body of [`post_action`].
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionBody {
    workload: WorkloadId,
    action: Action,
}

/// `POST /api/v1/admin/actions`: executes an operator action.
pub(crate) async fn post_action(
    State(state): State<Arc<AppState>>,
    body: Bytes,
) -> Result<(StatusCode, HeaderMap), Problem> {
    let ActionBody { workload, action } =
        serde_json::from_slice(&body).map_err(|error| problem::bad_request(error.to_string()))?;
    let leader = require_leader(&state)?;

    let mut headers = HeaderMap::new();
    if let Some(warning) = leader.warning(&workload, &action)
        && let Ok(value) = warning.parse()
    {
        headers.insert(HeaderName::from_static(WARNING_HEADER), value);
    }
    match leader.execute(workload, action).await {
        Ok(()) => Ok((StatusCode::NO_CONTENT, headers)),
        Err(ActionError::Impossible(reason)) => Err(problem::bad_request(reason)),
        Err(ActionError::Unconfirmed) => Err(problem::unconfirmed()),
    }
}

/// The query parameters of [`get_log`].
#[derive(Deserialize)]
pub(crate) struct LogParams {
    workload: WorkloadId,
    instance: InstanceId,
}

/// `GET /api/v1/admin/log`: the last lines of a machine's log, or `null`.
pub(crate) async fn get_log(
    State(state): State<Arc<AppState>>,
    Query(params): Query<LogParams>,
) -> Result<Json<Option<LogTail>>, Problem> {
    let task = tokio::task::spawn_blocking(move || {
        Ok(Json(require_leader(&state)?.log(&params.workload, &params.instance)))
    });
    task.await.map_err(|error| problem::internal(error.to_string()))?
}

/// The handler for admin requests, or the error response of a replica that is not the leader.
fn require_leader(state: &AppState) -> Result<&dyn Admin, Problem> {
    state.model.admin().ok_or_else(|| problem::not_ready("this replica does not lead".to_owned()))
}
