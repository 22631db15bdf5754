//! Tests against a mock API server that does what a real one rarely does: it sends malformed objects and watch events,
//! expires resource versions, revokes permissions, and stops responding.

use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use k8s_openapi::api::policy::v1::Eviction;
use ostler_kube_client::Connection;
use ostler_model::kube::Cluster;
use ostler_model::{FailureClass, WorkloadState};
use ostler_workload::{PodNotice, PodNoticeReason, StatusUpdate, Workload, WorkloadError};
use ostler_workload_kubernetes::{Config, KubernetesWorkload};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::broadcast;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::BroadcastStream;

const PATIENCE: Duration = Duration::from_secs(60);
const PODS: &str = "/api/v1/pods";
const GROUPS: &str = "/apis/scheduling.k8s.io/v1beta1/podgroups";
const BUDGETS: &str = "/apis/policy/v1/poddisruptionbudgets";

struct Server {
    script: Arc<Mutex<Script>>,
    workload: KubernetesWorkload,
    _dir: TempDir,
}

#[derive(Default)]
struct Script {
    lists: BTreeMap<String, Vec<Value>>,
    listed: BTreeMap<String, u32>,
    watches: BTreeMap<String, broadcast::Sender<Bytes>>,
    forbidden: BTreeSet<String>,
    missing: BTreeSet<String>,
    silent: bool,
    /// What happens to the next lists of pods.
    pod_list_faults: Vec<ListFault>,
    pod_lists_asked_at: Vec<std::time::Instant>,
    /// Evictions are answered with 504.
    loses_evictions: bool,
    evictions_asked_at: Vec<std::time::Instant>,
    /// The UID that each eviction required, read as the API server reads it.
    evictions: Vec<Option<String>>,
    /// The minor version that it says it is; empty is a new one.
    minor: &'static str,
}

enum ListFault {
    Hang,
    Throttle,
    Fail,
}

impl Server {
    async fn start(pods: Vec<Value>) -> Self {
        Self::with(pods, Script::default(), PATIENCE).await
    }

    /// For the tests that wait for an outage. In the others, a busy host must not be taken for one.
    async fn with_short_outage() -> Self {
        Self::with(Vec::new(), Script::default(), Duration::from_secs(4)).await
    }

    async fn with(pods: Vec<Value>, mut script: Script, outage: Duration) -> Self {
        let node = json!({"metadata": {"name": "n1"}, "status": {"allocatable": {"cpu": "4", "pods": "10"},
            "conditions": [{"type": "Ready", "status": "True"}]}});
        script.lists.extend([(PODS.to_owned(), pods), ("/api/v1/nodes".to_owned(), vec![node])]);
        let script = Arc::new(Mutex::new(script));
        let socket = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = socket.local_addr().expect("an address");
        let router = Router::new().fallback(answer).with_state(script.clone());
        tokio::spawn(async move { axum::serve(socket, router).await });
        let dir = TempDir::new().expect("a directory");
        let kubeconfig = dir.path().join("kubeconfig");
        let text = json!({"apiVersion": "v1", "kind": "Config", "current-context": "c",
            "clusters": [{"name": "c", "cluster": {"server": format!("http://{address}")}}],
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "users": [{"name": "u", "user": {"token": "t"}}]});
        std::fs::write(&kubeconfig, text.to_string()).expect("a file");
        let connection = Connection::read_write(kubeconfig);
        let config = Config { connection, outage_limit: outage, ..Config::default() };
        Self { script, workload: KubernetesWorkload::start(config).expect("it starts"), _dir: dir }
    }

    fn script(&self) -> MutexGuard<'_, Script> {
        self.script.lock().expect("no panic before")
    }

    /// Sends a line to those who watch this, once somebody does.
    async fn send(&self, path: &str, line: &str) {
        let line = Bytes::from(format!("{line}\n"));
        self.until_watch(path, |watch| watch.send(line.clone()).is_ok()).await;
    }

    /// A look answers as soon as everything is listed, so the watches may begin after it.
    async fn until_watch(&self, path: &str, is_done: impl Fn(&broadcast::Sender<Bytes>) -> bool) {
        let begun = std::time::Instant::now();
        while !self.script().watches.get(path).is_some_and(&is_done) {
            assert!(begun.elapsed() < PATIENCE, "nobody watches {path}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Ends the watch of pods with a 410. The lists that follow meet these faults, the last one first.
    async fn expire_pods(&self, faults: Vec<ListFault>) {
        self.script().pod_list_faults = faults;
        let gone = json!({"kind": "Status", "status": "Failure", "code": 410, "reason": "Expired"});
        self.send(PODS, &event("ERROR", &gone)).await;
    }

    /// Marks a node for a drain that saves money, or with `reclaimed`, because its machine is taken away.
    async fn mark(&self, node: &str, taint: &str) {
        let marks =
            json!({"ostler.dev/evict-until": "2100-01-01T00:00:00Z", "ostler.dev/drain-saving": "true"});
        let node = json!({
            "metadata": {"name": node, "resourceVersion": "9", "annotations": marks},
            "spec": {"taints": [{"key": "ostler.dev/drain", "value": taint, "effect": "NoSchedule"}]},
        });
        self.send("/api/v1/nodes", &event("MODIFIED", &node)).await;
    }

    fn was_evicted(&self, uid: &str) -> bool {
        self.script().evictions.contains(&Some(uid.to_owned()))
    }

    fn age_of_pods(&self) -> Duration {
        BTreeMap::from_iter(self.workload.cache_ages())["Pod"]
    }

    async fn sees(&self, what: &str, is: impl Fn(&Result<WorkloadState, WorkloadError>) -> bool) {
        let begun = std::time::Instant::now();
        loop {
            let seen = tokio::time::timeout(PATIENCE, self.workload.observe()).await.expect("an answer");
            if is(&seen) {
                return;
            }
            assert!(begun.elapsed() < PATIENCE, "waited for {what}; last seen: {seen:?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn answer(State(script): State<Arc<Mutex<Script>>>, uri: Uri, body: Bytes) -> Response {
    let (silent, minor) = {
        let script = script.lock().expect("no panic before");
        (script.silent, if script.minor.is_empty() { "37" } else { script.minor })
    };
    if silent {
        std::future::pending::<()>().await;
    }
    let status = |code: u16, reason: &str| {
        let status = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": code,
            "reason": reason, "message": format!("{reason}: {}", uri.path())});
        (StatusCode::from_u16(code).expect("a code"), axum::Json(status)).into_response()
    };
    let (path, query) = (uri.path(), uri.query().unwrap_or_default());
    if path == PODS && !query.contains("watch=true") {
        let fault = {
            let mut script = script.lock().expect("no panic before");
            script.pod_lists_asked_at.push(std::time::Instant::now());
            script.pod_list_faults.pop()
        };
        match fault {
            Some(ListFault::Hang) => std::future::pending().await,
            Some(ListFault::Throttle) => {
                return (StatusCode::TOO_MANY_REQUESTS, [("retry-after", "6")], "busy").into_response();
            }
            Some(ListFault::Fail) => return status(500, "InternalError"),
            None => {}
        }
    }
    if path == "/version" {
        let names = [
            "major",
            "minor",
            "gitVersion",
            "gitCommit",
            "gitTreeState",
            "buildDate",
            "goVersion",
            "compiler",
            "platform",
        ];
        let mut version: BTreeMap<_, _> = names.into_iter().map(|name| (name, "1")).collect();
        version.insert("minor", minor);
        return axum::Json(version).into_response();
    }
    let mut script = script.lock().expect("no panic before");
    let has_groups = script.lists.contains_key(GROUPS);
    if path.contains("autoscaling.x-k8s.io")
        || path.contains("resource.k8s.io")
        || path.contains("scheduling.k8s.io") && !has_groups
    {
        return status(404, "NotFound");
    }
    if GROUPS.strip_suffix("/podgroups") == Some(path) {
        let groups = json!({"name": "podgroups", "singularName": "podgroup", "kind": "PodGroup", "namespaced": true, "verbs": ["list", "watch"]});
        return axum::Json(json!({"groupVersion": "scheduling.k8s.io/v1beta1", "resources": [groups]}))
            .into_response();
    }
    if path.ends_with("/eviction") {
        let eviction: Eviction = serde_json::from_slice(&body).expect("an Eviction");
        script.evictions.push(eviction.delete_options.and_then(|options| options.preconditions?.uid));
        script.evictions_asked_at.push(std::time::Instant::now());
        return if script.loses_evictions { status(504, "Timeout") } else { status(409, "Conflict") };
    }
    if script.forbidden.contains(path) {
        return status(403, "Forbidden");
    }
    if script.missing.contains(path) {
        return status(404, "NotFound");
    }
    if query.contains("watch=true") {
        let watch = script.watches.entry(path.to_owned()).or_insert_with(|| broadcast::channel(64).0);
        let lines = BroadcastStream::new(watch.subscribe()).map(|line| line.map_err(io::Error::other));
        return Body::from_stream(lines).into_response();
    }
    *script.listed.entry(path.to_owned()).or_default() += 1;
    let items = script.lists.get(path).cloned().unwrap_or_default();
    let list =
        json!({"kind": "List", "apiVersion": "v1", "metadata": {"resourceVersion": "7"}, "items": items});
    axum::Json(list).into_response()
}

fn pod(name: &str, cpu: &str) -> Value {
    json!({"metadata": {"name": name, "namespace": "default", "resourceVersion": "8"},
        "spec": {"nodeName": "n1", "containers": [{"name": "c", "resources": {"requests": {"cpu": cpu}}}]}})
}

fn event(kind: &str, object: &Value) -> String {
    json!({"type": kind, "object": object}).to_string()
}

fn cluster(seen: &Result<WorkloadState, WorkloadError>) -> &Cluster {
    seen.as_ref().expect("a look").cluster.as_ref().expect("a cluster")
}

fn pods(seen: &Result<WorkloadState, WorkloadError>) -> Vec<&str> {
    cluster(seen).pods.iter().map(|pod| &*pod.name).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_that_make_no_sense_cost_themselves_alone() {
    let server = Server::start(vec![pod("a", "1"), pod("b", "lots"), json!({"metadata": 7}), json!(7)]).await;
    server.sees("what can be read", |seen| pods(seen) == ["a"]).await;
    let state = server.workload.observe().await.expect("a look");
    let skipped = &state.skipped;
    assert!(
        skipped.iter().any(|text| text == "pod default/b: container c: cpu: \"lots\" is not an amount"),
        "{skipped:?}"
    );
    let held = state.cluster.as_ref().expect("a cluster").nodes[0].protection_reason.as_deref();
    assert_eq!(held, Some("pod default/b on it cannot be read"), "its node is not taken for empty");

    server
        .send(PODS, &event("ADDED", &json!({"metadata": {"name": "c", "namespace": "default", "resourceVersion": "8"}, "spec": "?"})))
        .await;
    server.send(PODS, &event("ADDED", &pod("d", "1"))).await;
    server.sees("the pod after the odd one", |seen| pods(seen) == ["a", "d"]).await;
    let skipped = server.workload.observe().await.expect("a look").skipped;
    assert!(skipped.iter().any(|text| text.starts_with("pod default/c: ")), "it is named: {skipped:?}");
    server.send(PODS, "this is no event").await;
    server.send(PODS, &event("MODIFIED", &pod("b", "1"))).await;
    server
        .sees("the pod after the odd line, and the odd one put right", |seen| pods(seen) == ["a", "b", "d"])
        .await;
    server.send(PODS, &event("DELETED", &pod("d", "1"))).await;
    server.sees("its end", |seen| pods(seen) == ["a", "b"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_history_that_is_gone_is_listed_anew() {
    let server = Server::start(vec![pod("a", "1")]).await;
    server.sees("the first list", |seen| pods(seen) == ["a"]).await;
    let listed = server.script().listed[PODS];
    server.script().lists.insert(PODS.to_owned(), vec![pod("z", "1")]);
    let gone = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 410, "reason": "Expired",
        "message": "too old resource version: 7 (9)", "metadata": {}});
    server.send(PODS, &event("ERROR", &gone)).await;
    server.sees("the second list", |seen| pods(seen) == ["z"]).await;
    assert_eq!(server.script().listed[PODS], listed + 1);
    server.send(PODS, &event("ADDED", &pod("y", "1"))).await;
    server.sees("what comes after it", |seen| pods(seen) == ["y", "z"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_right_that_is_taken_away_is_named_until_it_is_back() {
    let server = Server::with_short_outage().await;
    server.sees("a look", Result::is_ok).await;
    server.until_watch(BUDGETS, |watch| watch.receiver_count() > 0).await;
    server.script().forbidden.insert(BUDGETS.to_owned());
    let end = json!({"kind": "Status", "apiVersion": "v1", "status": "Failure", "code": 410, "reason": "Expired",
        "message": "gone", "metadata": {}});
    server.send(BUDGETS, &event("ERROR", &end)).await;
    let denied = |seen: &Result<WorkloadState, WorkloadError>| {
        seen.as_ref()
            .is_err_and(|e| e.class == FailureClass::Denied && e.message.contains("poddisruptionbudgets"))
    };
    server.sees("the refusal", denied).await;
    server.script().forbidden.clear();
    server.sees("a look", Result::is_ok).await;
}

/// Nobody made the namespace of the status: that is said in the log, and pods are told all the same.
#[tokio::test(flavor = "multi_thread")]
async fn pods_are_told_without_a_place_for_the_status() {
    let server = Server::start(Vec::new()).await;
    server.sees("a look", Result::is_ok).await;
    server.script().missing.insert("/api/v1/namespaces/ostler/configmaps/ostler-status".to_owned());
    let news = PodNoticeReason::NotTriggerScaleUp;
    let notice = PodNotice {
        namespace: "default".into(),
        name: "a".into(),
        uid: "u".into(),
        reason: news,
        text: "no pool".into(),
    };
    let published = StatusUpdate {
        generation: 1,
        pods: vec![notice],
        status_text: "one pod".into(),
        ..StatusUpdate::default()
    };
    server.workload.publish(&published).await.expect("it is told");
    let events = server.script().listed.get("/apis/events.k8s.io/v1/namespaces/default/events").copied();
    assert_eq!(events, Some(1), "an event is written: {:?}", server.script().listed);
}

/// Nodes declare features from 1.36 on: before, no pod may be kept from a node for want of one.
#[tokio::test(flavor = "multi_thread")]
async fn pods_are_read_by_the_rules_of_the_release_and_again_when_it_is_another() {
    let mut needs = pod("a", "1");
    needs["spec"]["hostNetwork"] = json!(true);
    needs["spec"]["hostUsers"] = json!(false);
    let features = |seen: &Result<WorkloadState, WorkloadError>| cluster(seen).specs[0].features.len();

    let server = Server::start(vec![needs]).await;
    server.sees("the pod as a new release reads it", |seen| features(seen) == 1).await;
    assert_eq!(server.script().listed[PODS], 1, "the first guess was right");

    server.script().minor = "35+";
    server.sees("the pod as an old release reads it", |seen| features(seen) == 0).await;
    server.script().minor = "36";
    server.sees("the pod after the control plane has moved on", |seen| features(seen) == 1).await;
    assert_eq!(server.script().listed[PODS], 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn silence_is_an_outage() {
    let server = Server::with_short_outage().await;
    server.sees("a look", Result::is_ok).await;
    server.script().silent = true;
    let away = |seen: &Result<WorkloadState, WorkloadError>| {
        seen.as_ref().is_err_and(|e| e.class == FailureClass::Transient && e.code == "kubernetes.away")
    };
    server.sees("the silence", away).await;
    server.script().silent = false;
    server.sees("a look", Result::is_ok).await;
}

/// A StatefulSet may have replaced the pod by the time that the eviction arrives.
#[tokio::test(flavor = "multi_thread")]
async fn an_eviction_requires_the_uid_of_its_pod() {
    let mut db = pod("db-0", "1");
    db["metadata"]["uid"] = json!("first");
    db["metadata"]["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db", "controller": true}]);
    let server = Server::start(vec![db]).await;
    server.sees("the pod", |seen| pods(seen) == ["db-0"]).await;
    let mut node = server.script().lists["/api/v1/nodes"][0].clone();
    node["metadata"]["resourceVersion"] = json!("9");
    node["metadata"]["annotations"] = json!({"ostler.dev/evict-until": "2100-01-01T00:00:00Z"});
    node["spec"] = json!({"taints": [{"key": "ostler.dev/drain", "effect": "NoSchedule"}]});
    server.send("/api/v1/nodes", &event("MODIFIED", &node)).await;
    server.sees("an eviction", |_| !server.script().evictions.is_empty()).await;
    assert_eq!(server.script().evictions[0].as_deref(), Some("first"));
}

/// The server never lets a pod go, so a pod that waited for another one would never be evicted.
#[tokio::test(flavor = "multi_thread")]
async fn on_machines_that_will_be_taken_away_no_pod_waits_for_another() {
    const NODES: usize = 25;
    let owned = |name: &str, kind: &str, priority: i32, node: usize| {
        let name = format!("{name}-{node}");
        let mut pod = pod(&name, "1");
        pod["metadata"]["uid"] = json!(name);
        pod["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "apps/v1", "kind": kind, "name": "o", "uid": kind, "controller": true}]);
        pod["metadata"]["annotations"] = json!({"ostler.dev/enable-ds-eviction": "true"});
        pod["spec"]["priority"] = json!(priority);
        pod["spec"]["nodeName"] = json!(format!("n{node}"));
        pod["spec"]["terminationGracePeriodSeconds"] = json!(600);
        pod
    };
    let of_node = |node| {
        [
            owned("batch", "ReplicaSet", 0, node),
            owned("db", "StatefulSet", 1000, node),
            owned("logs", "DaemonSet", 0, node),
        ]
    };
    let all = (1..=NODES).flat_map(of_node).chain([pod("unreadable", "lots")]);
    let server = Server::start(all.collect()).await;
    server.sees("the pods", |seen| pods(seen).len() == 3 * NODES).await;
    let now = k8s_openapi::jiff::Timestamp::now();
    let marks = json!({"ostler.dev/drain-began": now.to_string(), "ostler.dev/evict-until": (now + Duration::from_secs(600)).to_string()});
    for n in 1..=NODES {
        let node = json!({
            "metadata": {"name": format!("n{n}"), "resourceVersion": "9", "annotations": marks},
            "spec": {"taints": [{"key": "ostler.dev/drain", "value": "reclaimed", "effect": "NoSchedule"}]},
        });
        server.send("/api/v1/nodes", &event("MODIFIED", &node)).await;
    }
    let evicted = || server.script().evictions.iter().collect::<BTreeSet<_>>().len();
    server.sees("an eviction of every pod", |_| evicted() == 3 * NODES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pod_groups_are_read_and_a_missing_permission_for_them_only_warns() {
    let group = |name: &str, policy: Value| json!({"metadata": {"name": name, "namespace": "default"}, "spec": {"schedulingPolicy": policy}});
    let groups = vec![
        group("job", json!({"basic": {}})),
        group("train", json!({"gang": {"minCount": 4}})),
        group("unknown", json!({})),
    ];
    let script = Script {
        lists: [(GROUPS.to_owned(), groups)].into(),
        forbidden: [GROUPS.to_owned()].into(),
        ..Script::default()
    };
    let server = Server::with(vec![pod("a", "1")], script, PATIENCE).await;
    assert_eq!(pods(&server.workload.observe().await), ["a"]);
    let warnings = server.workload.warnings();
    std::assert_matches!(&warnings[..], [one] if one.contains("podgroups"), "{warnings:?}");

    server.script().forbidden.clear();
    let minimums =
        |seen: &_| cluster(seen).pod_groups.iter().map(|group| group.min_count).collect::<Vec<_>>();
    server.sees("the groups", |seen| minimums(seen) == [1, 4] && server.workload.warnings().is_empty()).await;
}

/// Earlier releases named the machine in a label.
#[tokio::test(flavor = "multi_thread")]
async fn a_node_names_its_claim_in_an_annotation_or_a_label() {
    let server = Server::start(Vec::new()).await;
    server.sees("the node", Result::is_ok).await;
    for (place, claim) in [("annotations", "i-1-1"), ("labels", "i-2-1")] {
        let mut node = json!({
            "metadata": {"name": "n1", "resourceVersion": "9", "annotations": {"karpenter.sh/do-not-disrupt": "true"}},
            "spec": {"providerID": "aws:///a/i-0abc"},
        });
        node["metadata"][place]["ostler.dev/machine"] = json!(claim);
        server.send("/api/v1/nodes", &event("MODIFIED", &node)).await;
        let is_named = |state: &WorkloadState| state.nodes[0].cloud == Some(claim.into());
        server
            .sees(place, |seen| {
                seen.as_ref().is_ok_and(is_named) && cluster(seen).nodes[0].protection_reason.is_none()
            })
            .await;
    }
}

/// A ready pod whose name is its UID.
fn replica(name: &str, app: &str, node: &str) -> Value {
    let owner =
        json!({"apiVersion": "apps/v1", "kind": "StatefulSet", "name": app, "uid": app, "controller": true});
    let mut pod = pod(name, "1");
    pod["metadata"]["uid"] = json!(name);
    pod["metadata"]["ownerReferences"] = json!([owner]);
    pod["spec"]["nodeName"] = json!(node);
    pod["status"] = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
    pod
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unanswered_list_holds_plans_and_evictions_until_it_is_repeated() {
    let all = vec![replica("web-0", "web", "n1"), replica("db-0", "db", "n2")];
    let server = Server::with(all, Script::default(), Duration::from_secs(4)).await;
    server.sees("a look", Result::is_ok).await;

    server.expire_pods(vec![ListFault::Hang]).await;
    server
        .sees("old pods", |seen| seen.as_ref().is_err_and(|e| e.message.contains("no current Pod objects")))
        .await;
    assert!(server.age_of_pods() >= Duration::from_secs(4));

    // The server refuses each eviction, so a second one shows that the evictor has gone over both nodes.
    server.mark("n1", "").await;
    server.mark("n2", "reclaimed").await;
    server.sees("two evictions", |_| server.script().evictions.len() >= 2).await;
    assert!(server.was_evicted("db-0") && !server.was_evicted("web-0"));

    server.sees("the drain going on", |seen| seen.is_ok() && server.was_evicted("web-0")).await;
    server.sees("current pods", |_| server.age_of_pods().is_zero()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn refused_lists_are_repeated_ever_later_and_not_before_the_server_asks() {
    use ListFault::{Fail, Throttle};
    let server = Server::start(Vec::new()).await;
    server.sees("a look", Result::is_ok).await;

    server.expire_pods(vec![Fail, Fail, Throttle]).await;
    server.sees("four more lists", |_| server.script().pod_lists_asked_at.len() == 5).await;

    let asked_at = server.script().pod_lists_asked_at.clone();
    for (pair, least) in asked_at[1..].windows(2).zip([6000, 800, 1600]) {
        assert!(pair[1] - pair[0] >= Duration::from_millis(least), "{asked_at:?}");
    }
}

/// The first replica may be gone, although the watch does not show it yet.
#[tokio::test(flavor = "multi_thread")]
async fn after_a_lost_answer_the_other_replica_waits_for_the_watch() {
    let all = vec![replica("web-0", "web", "n1"), replica("web-1", "web", "n1")];
    let server = Server::with(all, Script { loses_evictions: true, ..Script::default() }, PATIENCE).await;
    server.sees("a look", Result::is_ok).await;

    server.mark("n1", "").await;
    server.sees("two evictions", |_| server.script().evictions.len() >= 2).await;
    let asked_at = server.script().evictions_asked_at.clone();
    assert!(asked_at[1] - asked_at[0] >= Duration::from_secs(3), "{asked_at:?}");
}
