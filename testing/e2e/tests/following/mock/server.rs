//! The routes of Kubernetes' API. Everything is permitted, and nothing is validated.

use super::store::{KINDS, Store, merge, name};
use super::watch::watch;
use axum::Json;
use axum::body::Bytes;
use axum::extract::{Query, State};
use axum::http::{Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub(super) type Options = BTreeMap<String, String>;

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
            store.lock().count_request("watch", resource);
            watch(&store, (*resource).to_owned(), options)
        }
        ("GET", [resource]) if options.contains_key("labelSelector") => {
            list(&store.lock(), resource, &options)
        }
        ("GET", [resource]) => list_all(&store, resource, &options).await,
        (_, [resource]) => {
            store.lock().count_request("create", resource);
            create(&mut store.lock(), resource, body, is_real)
        }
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

pub(super) fn status(code: u16, reason: &str) -> Response {
    (StatusCode::from_u16(code).expect("a status"), Json(status_body(code, reason))).into_response()
}

pub(super) fn status_body(code: u16, reason: &str) -> Value {
    let outcome = if code < 400 { "Success" } else { "Failure" };
    json!({"apiVersion": "v1", "kind": "Status", "status": outcome, "code": code, "reason": reason, "message": reason})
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

/// Answers a list without a label selector, which can be slow. It shows the objects as they were when it began.
async fn list_all(store: &Mutex<Store>, resource: &str, options: &Options) -> Response {
    let mut changes = store.lock().changed.subscribe();
    let response = list(&store.lock(), resource, options);
    store.lock().count_request("list", resource);

    let delay = store.lock().list_delays.get(resource).copied();
    if let Some(delay) = delay {
        tokio::time::sleep(delay).await;
    }
    while store.lock().held_lists.contains(resource) {
        changes.changed().await.expect("the store exists");
    }
    response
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

pub(super) fn is_selected(object: &Value, options: &Options) -> bool {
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
