//! The router of the HTTP API, and most of its handlers. `docs/reference/api.md` documents the endpoints.
//!
//! The *dashboard* is everything that the web console shows at one time, and the *history* holds samples of it. The
//! *journal* is the log of Ostler's decisions. The *archive* keeps disruptions (drains of Kubernetes nodes) for longer
//! than the journal does. A *demo* is a simulated cluster that the user advances step by step.

use crate::assets;
use crate::auth::authorize;
use crate::explain::{ExplainQuery, PastDisruptions, explain_all};
use crate::history::{self, HistoryRecorder};
use crate::language::Language;
use crate::read_model::{ReadModel, Role};
use crate::search::EntryQuery;
use crate::stream::{self, DashboardCache, MACHINES_PER_UPDATE};
use crate::view::view;
use crate::{Tokens, admin, disruptions, metrics, problem, search, standby};
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path, Query, State};
use axum::http::StatusCode;
use axum::http::header::{CONTENT_ENCODING, CONTENT_TYPE};
use axum::middleware::from_fn_with_state;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use ostler_http::{Access, Problem, SecurityLevel};
use ostler_model::{Millis, Timestamp};
use ostler_store::StoreError;
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::watch;

/// The maximum size of a request body. Valid requests are much smaller.
const BODY_BYTES_MAX: usize = 4096;

/// The state that all handlers share.
#[derive(Debug)]
pub(crate) struct AppState {
    pub(crate) model: Arc<dyn ReadModel>,
    /// The access check for reading.
    pub(crate) access: Access,
    /// The access check for the admin endpoints. `None` if no admin token is configured.
    pub(crate) admin: Option<Access>,
    pub(crate) dashboards: DashboardCache,
    pub(crate) history: HistoryRecorder,
    /// Becomes `true` when the server shuts down.
    stopped: watch::Receiver<bool>,
}

impl AppState {
    /// Completes when the server shuts down.
    pub(crate) async fn stopped(&self) {
        let _ = self.stopped.clone().wait_for(|stopped| *stopped).await;
    }
}

type SharedState = State<Arc<AppState>>;

/// Builds the router, and spawns the task that records the history until `stopped` becomes `true`.
pub(crate) fn router(model: Arc<dyn ReadModel>, tokens: Tokens, stopped: watch::Receiver<bool>) -> Router {
    // Accept clients from any address (no `networks`). Without a token, a request must be addressed to an IP address
    // or to `localhost` (no further `host_names`), which prevents DNS rebinding.
    let access_with = |token| Access {
        token,
        networks: Vec::new(),
        min_security: SecurityLevel::Plain,
        host_names: Some(Vec::new()),
    };
    let access = access_with(tokens.read);
    let admin = tokens.admin.map(|token| access_with(Some(token)));
    let history =
        HistoryRecorder::open(model.store_path().map(|store| store.with_extension("history")).as_deref());
    let dashboards = DashboardCache::new(admin.is_some());
    let state = Arc::new(AppState { model, access, admin, dashboards, history, stopped });

    let task_state = state.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = history::record_periodically(task_state.clone()) => {}
            () = task_state.stopped() => {}
        }
    });

    // `picture` is the released name of the dashboard.
    Router::new()
        .route("/", get(assets::index))
        .route("/page/{file}", get(get_asset))
        .route("/api/v1/picture", get(get_dashboard))
        .route("/api/v1/history", get(get_chart_points))
        .route("/api/v1/history/{at}", get(get_past_dashboard))
        .route("/api/v1/journal", get(search_journal))
        .route("/api/v1/entries", get(get_journal_entries))
        .route("/api/v1/stream", get(get_stream))
        .route("/api/v1/explain", get(get_explanations))
        .route("/api/v1/disruptions", get(search_disruptions))
        .route("/api/v1/handover", get(get_handover))
        .route("/api/v1/demo", post(post_demo_action))
        .route("/api/v1/admin/actions", post(admin::post_action))
        .route("/api/v1/admin/log", get(admin::get_log))
        .route("/api/v1/status", get(get_status))
        .route("/api/v1/view", get(get_view))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(get_metrics))
        .fallback(async || problem::not_found())
        .method_not_allowed_fallback(async || problem::wrong_method())
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(state.clone(), standby::forward_to_leader))
        .layer(from_fn_with_state(state.clone(), authorize))
        .with_state(state)
}

/// A router with only `/metrics`, and no authentication.
pub(crate) fn metrics_router(model: Arc<dyn ReadModel>) -> Router {
    Router::new().route("/metrics", get(async |State(model)| metrics_response(model))).with_state(model)
}

async fn get_asset(Path(name): Path<String>) -> Result<Response, Problem> {
    assets::file(&name).ok_or_else(problem::not_found)
}

#[derive(Deserialize)]
struct PageParams {
    /// The key of the last machine of the previous page. Empty for the first page.
    #[serde(default)]
    after: String,
}

/// One page of the current dashboard.
async fn get_dashboard(State(state): SharedState, Query(params): Query<PageParams>) -> Response {
    let dashboard = state.dashboards.latest(&*state.model);
    Json(stream::paginate(&dashboard, &params.after, MACHINES_PER_UPDATE)).into_response()
}

async fn get_stream(State(state): SharedState) -> Response {
    stream::event_stream(state)
}

#[derive(Deserialize)]
struct ChartParams {
    /// The length of the time range, which ends at the newest sample.
    #[serde(default = "one_day")]
    ms: Millis,
}

const fn one_day() -> Millis {
    Millis::secs(24 * 3600)
}

/// The time series for the web console's charts.
async fn get_chart_points(
    State(state): SharedState,
    Query(params): Query<ChartParams>,
) -> Result<Response, Problem> {
    // Sample a demo first, so that the charts include its current step.
    state.history.record_demo_step(&*state.model).map_err(store_problem)?;
    Ok(Json(state.history.chart_points(params.ms).map_err(store_problem)?).into_response())
}

/// The dashboard as it was at a past time. It is served gzipped, as it is stored.
async fn get_past_dashboard(State(state): SharedState, Path(at): Path<u64>) -> Result<Response, Problem> {
    let gzipped =
        state.history.dashboard_at(Timestamp(at)).map_err(store_problem)?.ok_or_else(problem::not_found)?;
    Ok(([(CONTENT_TYPE, "application/json"), (CONTENT_ENCODING, "gzip")], gzipped).into_response())
}

#[derive(Deserialize)]
struct SearchParams {
    #[serde(default)]
    text: String,
    /// The sequence number of the last entry of the previous page.
    before: Option<u64>,
}

/// Full-text search in the journal, newest first. Without a store, only the recent entries in memory are searched.
async fn search_journal(
    State(state): SharedState,
    Query(params): Query<SearchParams>,
) -> Result<Response, Problem> {
    let found = run_blocking(move || match state.model.journal() {
        Some(_) => {
            let dashboard = state.dashboards.latest(&*state.model);
            let terms_for = |workload: &str| dashboard.vocabulary(workload);
            search::search_stored(&*state.model, &params.text, params.before, terms_for)
        }
        None => Ok(search::search_recent(state.model.recent_entries(), &params.text)),
    });
    Ok(Json(found.await?.map_err(store_problem)?).into_response())
}

/// Journal entries in their stored form, for the command line. If the query sets `archived`, or if there is no stored
/// journal, a search may continue in the archive.
async fn get_journal_entries(
    State(state): SharedState,
    Query(query): Query<EntryQuery>,
) -> Result<Response, Problem> {
    let found = run_blocking(move || match state.model.journal() {
        Some(journal) if !query.archived => journal(&query.into()),
        _ => disruptions::query_with_archive(&*state.model, &query.into()),
    });
    Ok(Json(found.await?.map_err(store_problem)?).into_response())
}

#[derive(Deserialize)]
struct ExplainParams {
    /// The name to look up, as `NAME` or `KIND:NAME`.
    #[serde(default)]
    what: String,
    /// Restricts the search to one workload.
    workload: Option<String>,
    #[serde(default)]
    lang: Language,
}

/// Explains Ostler's decisions about the object that the query names, such as a pod or a node.
async fn get_explanations(
    State(state): SharedState,
    Query(params): Query<ExplainParams>,
) -> Result<Response, Problem> {
    let explanations = run_blocking(move || {
        explain_all(&*state.model, &params.what, params.workload.as_deref(), params.lang)
    });
    Ok(Json(explanations.await?).into_response())
}

/// The archived disruptions that involve a pod or node. Responds with 404 if there is no archive.
async fn search_disruptions(
    State(state): SharedState,
    Query(params): Query<ExplainParams>,
) -> Result<Response, Problem> {
    let found = run_blocking(move || {
        let (archive, now) = state.model.archive()?;
        Some(PastDisruptions::search(
            &archive,
            &ExplainQuery::new(&params.what, params.workload.as_deref()),
            now,
        ))
    });
    Ok(Json(found.await?.ok_or_else(problem::not_found)?).into_response())
}

/// Applies a user's action to a demo. Responds with 404 for a live cluster.
async fn post_demo_action(State(state): SharedState, body: Bytes) -> Result<StatusCode, Problem> {
    let demo = state.model.demo().ok_or_else(problem::not_found)?;
    let action = serde_json::from_slice(&body).map_err(|error| problem::bad_request(error.to_string()))?;
    demo.apply(action).map_err(problem::bad_request)?;
    // Record the step before responding, so that the history has every step even if actions arrive quickly.
    state.history.record_demo_step(&*state.model).map_err(store_problem)?;
    Ok(StatusCode::NO_CONTENT)
}

/// The latest response to `ostler handover`, the command that transfers nodes from another autoscaler, or `null`.
/// Ostler normally responds in a node's annotation. In shadow mode it is read-only, so it serves the response here.
async fn get_handover(State(state): SharedState) -> Response {
    Json(state.model.handover_response()).into_response()
}

async fn get_status(State(state): SharedState) -> Response {
    Json(state.model.status()).into_response()
}

/// The status formatted for people, with the latest journal entries.
async fn get_view(State(state): SharedState) -> Response {
    let mut view = view(&state.model.status());
    view.events = state.model.recent_entries();
    Json(view).into_response()
}

/// The liveness probe. The response also says whether this replica is the leader.
async fn healthz(State(state): SharedState) -> Result<Response, Problem> {
    state.model.liveness().map_err(problem::not_alive)?;
    let is_leader = matches!(state.model.role(), Role::Leader { .. });
    let mut health = json!({"alive": true, "leads": is_leader});
    // The command line finds the leader through this endpoint. So if this replica has been elected, but is taking
    // unusually long to start, report that here.
    if let Some(startup_warning) = state.model.slow_start() {
        health["problem"] = startup_warning.into();
    }
    Ok(Json(health).into_response())
}

/// The readiness probe.
async fn readyz(State(state): SharedState) -> Result<Response, Problem> {
    state.model.readiness().map_err(problem::not_ready)?;
    Ok(Json(json!({"ready": true})).into_response())
}

async fn get_metrics(State(state): SharedState) -> Result<Response, Problem> {
    metrics_response(state.model.clone())
}

fn metrics_response(model: Arc<dyn ReadModel>) -> Result<Response, Problem> {
    let text = metrics::render(model).map_err(|error| problem::internal(error.to_string()))?;
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response())
}

/// Runs `work` on Tokio's blocking pool. A panic becomes an internal error.
async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, Problem> {
    tokio::task::spawn_blocking(work).await.map_err(|error| problem::internal(error.to_string()))
}

fn store_problem(error: StoreError) -> Problem {
    problem::history_unavailable(error.to_string())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_documentation_has_every_path_and_code() {
        let path = "../../../docs/reference/api.md";
        let page = std::fs::read_to_string(path).expect("docs/reference/api.md is there");
        let routes =
            include_str!("routes.rs").split(".route(\"").skip(1).filter_map(|rest| rest.split('"').next());
        let codes =
            include_str!("problem.rs").split("\"OSTLER-").skip(1).filter_map(|rest| rest.split('"').next());
        for word in routes.chain(codes) {
            assert!(page.contains(word), "docs/reference/api.md does not name {word}");
        }
    }
}
