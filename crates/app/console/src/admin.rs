//! The paths that need the admin token. `guard` checks it.

use crate::explain::LogEnd;
use crate::problem;
use crate::routes::Shared;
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

/// All of these paths begin with it.
pub(crate) const PREFIX: &str = "/api/v1/admin/";

/// Carries [`Admin::warning`], because the answer to an action has no body.
pub const WARNING_HEADER: &str = "ostler-warning";

/// What the leading Ostler does for an operator.
#[async_trait]
pub trait Admin: Sync {
    /// Returns once the action is in the store and its journal.
    async fn act(&self, workload: WorkloadId, action: Action) -> Result<(), ActionError>;

    /// What the operator should know about an action although it is accepted, in ASCII.
    fn warning(&self, _workload: &WorkloadId, _action: &Action) -> Option<String> {
        None
    }

    /// The end of a machine's log, if that is on this host.
    fn log(&self, workload: &WorkloadId, instance: &InstanceId) -> Option<LogEnd>;
}

/// Why an action was not accepted.
#[derive(Debug)]
pub enum ActionError {
    /// Nothing has changed, for this reason.
    Impossible(String),
    /// The store did not confirm it in time.
    Unconfirmed,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ActionBody {
    workload: WorkloadId,
    action: Action,
}

pub(crate) async fn act(
    State(shared): State<Arc<Shared>>,
    body: Bytes,
) -> Result<(StatusCode, HeaderMap), Problem> {
    let ActionBody { workload, action } =
        serde_json::from_slice(&body).map_err(|error| problem::not_understood(error.to_string()))?;
    let leader = leader(&shared)?;
    let warning = leader.warning(&workload, &action).and_then(|text| text.parse().ok());
    let headers = warning.into_iter().map(|text| (HeaderName::from_static(WARNING_HEADER), text)).collect();
    match leader.act(workload, action).await {
        Ok(()) => Ok((StatusCode::NO_CONTENT, headers)),
        Err(ActionError::Impossible(why)) => Err(problem::not_understood(why)),
        Err(ActionError::Unconfirmed) => Err(problem::unconfirmed()),
    }
}

#[derive(Deserialize)]
pub(crate) struct Machine {
    workload: WorkloadId,
    instance: InstanceId,
}

pub(crate) async fn log(
    State(shared): State<Arc<Shared>>,
    Query(of): Query<Machine>,
) -> Result<Json<Option<LogEnd>>, Problem> {
    let read =
        tokio::task::spawn_blocking(move || Ok(Json(leader(&shared)?.log(&of.workload, &of.instance))));
    read.await.map_err(|error| problem::internal(error.to_string()))?
}

fn leader(shared: &Shared) -> Result<&dyn Admin, Problem> {
    shared.model.admin().ok_or_else(|| problem::not_ready("this replica does not lead".to_owned()))
}
