//! The paths of the API. `docs/reference/api.md` documents them.

use crate::chronicle::{self, Chronicle};
use crate::explain::{Past, Wanted, explained};
use crate::guard::guard;
use crate::language::Language;
use crate::page;
use crate::read_model::{ReadModel, Role};
use crate::search::EntryQuery;
use crate::stream::{self, PAGE, Pictures};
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
use ostler_http::{Access, Problem, Secured};
use ostler_model::{Millis, Timestamp};
use ostler_store::StoreError;
use serde::Deserialize;
use serde_json::json;
use std::sync::Arc;
use tokio::sync::watch;

/// No request says more than this.
const BODY_BYTES_MAX: usize = 4096;

/// What requests need.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) model: Arc<dyn ReadModel>,
    pub(crate) access: Access,
    /// `None`: there is no admin token.
    pub(crate) admin: Option<Access>,
    pub(crate) pictures: Pictures,
    pub(crate) chronicle: Chronicle,
    stopped: watch::Receiver<bool>,
}

impl Shared {
    /// Until the server stops.
    pub(crate) async fn stopped(&self) {
        let _ = self.stopped.clone().wait_for(|stopped| *stopped).await;
    }
}

type Model = State<Arc<Shared>>;

pub(crate) fn router(model: Arc<dyn ReadModel>, tokens: Tokens, stopped: watch::Receiver<bool>) -> Router {
    let with =
        |token| Access { token, networks: Vec::new(), secured: Secured::Plain, host_names: Some(Vec::new()) };
    let (access, admin) = (with(tokens.read), tokens.admin.map(|token| with(Some(token))));
    let chronicle = Chronicle::open(model.store().map(|store| store.with_extension("history")).as_deref());
    let pictures = Pictures::new(admin.is_some());
    let shared = Arc::new(Shared { model, access, admin, pictures, chronicle, stopped });
    let keeper = shared.clone();
    tokio::spawn(async move {
        tokio::select! {
            () = chronicle::keep(keeper.clone()) => {}
            () = keeper.stopped() => {}
        }
    });
    Router::new()
        .route("/", get(page::shown))
        .route("/page/{file}", get(file))
        .route("/api/v1/picture", get(picture))
        .route("/api/v1/history", get(history))
        .route("/api/v1/history/{at}", get(past))
        .route("/api/v1/journal", get(journal))
        .route("/api/v1/entries", get(entries))
        .route("/api/v1/stream", get(stream))
        .route("/api/v1/explain", get(explain))
        .route("/api/v1/disruptions", get(disrupted))
        .route("/api/v1/handover", get(async |State(shared): Model| Json(shared.model.handover_answer())))
        .route("/api/v1/demo", post(act))
        .route("/api/v1/admin/actions", post(admin::act))
        .route("/api/v1/admin/log", get(admin::log))
        .route("/api/v1/status", get(status))
        .route("/api/v1/view", get(in_words))
        .route("/healthz", get(healthz))
        .route("/readyz", get(readyz))
        .route("/metrics", get(scrape))
        .fallback(async || problem::not_found())
        .method_not_allowed_fallback(async || problem::wrong_method())
        .layer(DefaultBodyLimit::max(BODY_BYTES_MAX))
        .layer(from_fn_with_state(shared.clone(), standby::route))
        .layer(from_fn_with_state(shared.clone(), guard))
        .with_state(shared)
}

async fn file(Path(name): Path<String>) -> Result<Response, Problem> {
    page::file(&name).ok_or_else(problem::not_found)
}

#[derive(Deserialize)]
struct After {
    /// The last machine of the page before.
    #[serde(default)]
    after: String,
}

async fn picture(State(shared): Model, Query(After { after }): Query<After>) -> Response {
    let picture = shared.pictures.newest(&*shared.model);
    Json(stream::page(&picture, &after, PAGE)).into_response()
}

async fn stream(State(shared): Model) -> Response {
    stream::stream(shared)
}

#[derive(Deserialize)]
struct Span {
    /// How far to look back.
    #[serde(default = "day")]
    ms: Millis,
}

const fn day() -> Millis {
    Millis::secs(24 * 3600)
}

/// Numbers for charts.
async fn history(State(shared): Model, Query(Span { ms }): Query<Span>) -> Result<Response, Problem> {
    shared.chronicle.keep_step(&*shared.model).map_err(failed)?;
    Ok(Json(shared.chronicle.points(ms).map_err(failed)?).into_response())
}

/// The picture as it was.
async fn past(State(shared): Model, Path(at): Path<u64>) -> Result<Response, Problem> {
    let picture = shared.chronicle.picture(Timestamp(at)).map_err(failed)?.ok_or_else(problem::not_found)?;
    Ok(([(CONTENT_TYPE, "application/json"), (CONTENT_ENCODING, "gzip")], picture).into_response())
}

#[derive(Deserialize)]
struct Search {
    #[serde(default)]
    text: String,
    /// The number of the last entry of the page before.
    before: Option<u64>,
}

/// Past decisions, newest first: of the store if there is one, otherwise the latest.
async fn journal(State(shared): Model, Query(search): Query<Search>) -> Result<Response, Problem> {
    let found = tokio::task::spawn_blocking(move || match shared.model.journal() {
        Some(_) => {
            let picture = shared.pictures.newest(&*shared.model);
            search::stored(&*shared.model, &search.text, search.before, |workload| {
                picture.vocabulary(workload)
            })
        }
        None => Ok(search::recent(shared.model.recent(), &search.text)),
    });
    let found = found.await.map_err(|error| problem::internal(error.to_string()))?;
    Ok(Json(found.map_err(failed)?).into_response())
}

/// The entries of the journal as they are stored, for the command line.
async fn entries(State(shared): Model, Query(query): Query<EntryQuery>) -> Result<Response, Problem> {
    let found = tokio::task::spawn_blocking(move || match shared.model.journal() {
        Some(journal) if !query.archived => journal(&query.into()),
        _ => disruptions::entries(&*shared.model, &query.into()),
    });
    let found = found.await.map_err(|error| problem::internal(error.to_string()))?;
    Ok(Json(found.map_err(failed)?).into_response())
}

fn failed(error: StoreError) -> Problem {
    problem::unavailable(error.to_string())
}

#[derive(Deserialize)]
struct What {
    #[serde(default)]
    what: String,
    workload: Option<String>,
    #[serde(default)]
    lang: Language,
}

async fn explain(
    State(shared): Model,
    Query(What { what, workload, lang }): Query<What>,
) -> Result<Response, Problem> {
    let found =
        tokio::task::spawn_blocking(move || explained(&*shared.model, &what, workload.as_deref(), lang));
    Ok(Json(found.await.map_err(|error| problem::internal(error.to_string()))?).into_response())
}

async fn disrupted(State(shared): Model, Query(query): Query<What>) -> Result<Response, Problem> {
    let found = tokio::task::spawn_blocking(move || {
        let (archive, now) = shared.model.archive()?;
        Some(Past::search(&archive, &Wanted::new(&query.what, query.workload.as_deref()), now))
    });
    let found = found.await.map_err(|error| problem::internal(error.to_string()))?;
    Ok(Json(found.ok_or_else(problem::not_found)?).into_response())
}

/// A button of a demo.
async fn act(State(shared): Model, body: Bytes) -> Result<StatusCode, Problem> {
    let stage = shared.model.stage().ok_or_else(problem::not_found)?;
    let act = serde_json::from_slice(&body).map_err(|error| problem::not_understood(error.to_string()))?;
    stage.act(act).map_err(problem::not_understood)?;
    // However quickly somebody presses, each step can be looked at again.
    shared.chronicle.keep_step(&*shared.model).map_err(failed)?;
    Ok(StatusCode::NO_CONTENT)
}

async fn status(State(shared): Model) -> Response {
    Json(shared.model.status()).into_response()
}

async fn in_words(State(shared): Model) -> Response {
    let mut view = view(&shared.model.status());
    view.events = shared.model.recent();
    Json(view).into_response()
}

async fn healthz(State(shared): Model) -> Result<Response, Problem> {
    shared.model.alive().map_err(problem::not_alive)?;
    let leads = matches!(shared.model.role(), Role::Leader { .. });
    let mut health = json!({"alive": true, "leads": leads});
    // Commands look for the leader through this route, so they learn here why there is none.
    if let Some(problem) = shared.model.slow_start() {
        health["problem"] = problem.into();
    }
    Ok(Json(health).into_response())
}

async fn readyz(State(shared): Model) -> Result<Response, Problem> {
    shared.model.ready().map_err(problem::not_ready)?;
    Ok(Json(json!({"ready": true})).into_response())
}

async fn scrape(State(shared): Model) -> Result<Response, Problem> {
    metrics_of(shared.model.clone())
}

pub(crate) fn only_metrics(model: Arc<dyn ReadModel>) -> Router {
    Router::new().route("/metrics", get(async |State(model)| metrics_of(model))).with_state(model)
}

fn metrics_of(model: Arc<dyn ReadModel>) -> Result<Response, Problem> {
    let text = metrics::text(model).map_err(|error| problem::internal(error.to_string()))?;
    Ok(([(CONTENT_TYPE, metrics::CONTENT_TYPE)], text).into_response())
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
        for word in routes.chain(codes).filter(|word| word.len() < 20) {
            assert!(page.contains(word), "docs/reference/api.md does not name {word}");
        }
    }
}
