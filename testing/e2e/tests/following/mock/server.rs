//! The routes of Kubernetes' API. Everything is permitted, and nothing is validated.

use super::store::{KINDS, Store, merge, name};
use axum::Json;
use axum::body::{Body, Bytes};
use axum::extract::{Query, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::sync::Arc;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::WatchStream;

type Options = BTreeMap<String, String>;

pub(super) async fn answer(
    State(store): State<Arc<Mutex<Store>>>,
    method: Method,
    uri: Uri,
    Query(options): Query<Options>,
    body: Bytes,
) -> Response {
    let path: Vec<&str> = uri.path().split('/').filter(|part| !part.is_empty()).collect();
    let (group, rest) = match &path[..] {
        ["version"] => return version(),
        ["apis"] => return groups(),
        ["api", version, rest @ ..] => ((*version).to_owned(), rest),
        ["apis", group, version, rest @ ..] => (format!("{group}/{version}"), rest),
        _ => return status(404, "NotFound"),
    };
    let rest = match rest {
        ["namespaces", _, inner @ ..] if !inner.is_empty() => inner,
        rest => rest,
    };

    let mut body: Value = serde_json::from_slice(&body).unwrap_or_default();
    let is_real = !options.contains_key("dryRun") && body["deleteOptions"]["dryRun"].is_null();
    match (method.as_str(), rest) {
        (_, []) => resources(&group),
        (_, ["selfsubjectaccessreviews"]) => {
            body["status"] = json!({"allowed": true});
            Json(body).into_response()
        }
        ("GET", [resource]) if options.contains_key("watch") => {
            watch(&store, (*resource).to_owned(), options)
        }
        ("GET", [resource]) => list(&store.lock(), resource, &options),
        (_, [resource]) => create(&mut store.lock(), resource, body, is_real),
        (method, [resource, called, action @ ..]) => {
            let mut store = store.lock();
            let Some(mut object) = store.get(resource, called) else {
                let is_applied =
                    method == "PATCH" && options.contains_key("fieldManager") && !body["kind"].is_null();
                return if is_applied {
                    create(&mut store, resource, body, is_real)
                } else {
                    status(404, "NotFound")
                };
            };

            let wanted = &body["metadata"]["resourceVersion"];
            match (method, action) {
                ("GET", _) => {}
                ("DELETE", _) | (_, ["eviction"]) => {
                    if is_real {
                        store.remove(resource, called);
                    }
                    return status(200, "Deleted");
                }
                _ if !wanted.is_null() && *wanted != object["metadata"]["resourceVersion"] => {
                    return status(409, "Conflict");
                }
                ("PUT", _) => object = body,
                _ => merge(&mut object, &body),
            }
            Json(if is_real { store.put(resource, object) } else { object }).into_response()
        }
    }
}

fn status(code: u16, reason: &str) -> Response {
    let outcome = if code < 400 { "Success" } else { "Failure" };
    let body = json!({"apiVersion": "v1", "kind": "Status", "status": outcome, "code": code, "reason": reason, "message": reason});
    (StatusCode::from_u16(code).expect("a status"), Json(body)).into_response()
}

fn version() -> Response {
    let mut version = json!({"major": "1", "minor": "37", "gitVersion": "v1.37.0"});
    for key in ["gitCommit", "gitTreeState", "buildDate", "goVersion", "compiler", "platform"] {
        version[key] = "".into();
    }
    Json(version).into_response()
}

fn groups() -> Response {
    let named: BTreeSet<(&str, &str)> =
        KINDS.iter().filter_map(|(group, ..)| group.split_once('/')).collect();
    let group = |(name, version): (&str, &str)| {
        let only = json!({"groupVersion": format!("{name}/{version}"), "version": version});
        json!({"name": name, "versions": [only], "preferredVersion": only})
    };
    Json(json!({"groups": named.into_iter().map(group).collect::<Vec<_>>()})).into_response()
}

fn resources(group: &str) -> Response {
    let resource = |(_, kind, plural): (&str, &str, &str)| {
        let is_namespaced = matches!(kind, "Pod" | "Deployment" | "DaemonSet");
        json!({"name": plural, "singularName": "", "kind": kind, "namespaced": is_namespaced, "verbs": ["get", "list", "watch"]})
    };
    let found: Vec<Value> = KINDS.into_iter().filter(|(own, ..)| *own == group).map(resource).collect();
    if found.is_empty() {
        return status(404, "NotFound");
    }
    Json(json!({"groupVersion": group, "resources": found})).into_response()
}

fn create(store: &mut Store, resource: &str, object: Value, is_real: bool) -> Response {
    if store.get(resource, name(&object)).is_some() {
        return status(409, "AlreadyExists");
    }
    Json(if is_real { store.put(resource, object) } else { object }).into_response()
}

fn list(store: &Store, resource: &str, options: &Options) -> Response {
    let items: Vec<Value> = match store.node_pools_answer.filter(|_| resource == "nodepools") {
        Some(200) => Vec::new(),
        Some(code) => return status(code, "Refused"),
        None => store.all(resource).into_iter().filter(|object| is_selected(object, options)).collect(),
    };
    Json(json!({"metadata": {"resourceVersion": store.events.len().to_string()}, "items": items}))
        .into_response()
}

fn watch(store: &Arc<Mutex<Store>>, resource: String, options: Options) -> Response {
    let mut sent: usize =
        options.get("resourceVersion").and_then(|version| version.parse().ok()).unwrap_or(0);
    let (changes, store) = (WatchStream::new(store.lock().changed.subscribe()), store.clone());

    let lines = changes.map(move |()| {
        let store = store.lock();
        let news = &store.events[std::mem::replace(&mut sent, store.events.len())..];
        let wanted =
            news.iter().filter(|(own, event)| *own == resource && is_selected(&event["object"], &options));
        wanted.map(|(_, event)| event.to_string() + "\n").collect::<String>()
    });
    Body::from_stream(lines.filter(|text| !text.is_empty()).map(Ok::<_, Infallible>)).into_response()
}

fn is_selected(object: &Value, options: &Options) -> bool {
    let holds = |option: &str, read: &dyn Fn(&str) -> Option<Value>| {
        let mut terms = options
            .get(option)
            .into_iter()
            .flat_map(|terms| terms.split(','))
            .filter(|term| !term.is_empty());
        terms.all(|term| match (term.split_once("!="), term.split_once('='), term.strip_prefix('!')) {
            (Some((key, other)), ..) => read(key).unwrap_or_else(|| "".into()) != other,
            (_, Some((key, wanted)), _) => read(key).unwrap_or_else(|| "".into()) == wanted,
            (.., Some(key)) => read(key).is_none(),
            _ => read(term).is_some(),
        })
    };
    holds("labelSelector", &|key| object["metadata"]["labels"].get(key).cloned())
        && holds("fieldSelector", &|key| object.pointer(&format!("/{}", key.replace('.', "/"))).cloned())
}
