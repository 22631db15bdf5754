//! Which pods a handover evicts, against a mock API server.

use super::Handover;
use super::blocker;
use super::drain::{DrainOutcome, drain};
use super::old_node::OldNode;
use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::{Json, Router};
use kube::Client;
use kube::api::DynamicObject;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const DEPLOYMENT: &str = "ReplicaSet";

/// A cluster whose node `old_node` is drained. An evicted pod is replaced at once, on another node.
#[derive(Default)]
struct Cluster {
    pods: Vec<Value>,
    budgets: Vec<Value>,
    node_annotations: Value,
    evicted: Vec<String>,
    /// Changes the pods after each eviction. The replacement is the last of them.
    after_eviction: Option<fn(&mut Vec<Value>)>,
}

type Shared = Arc<Mutex<Cluster>>;

async fn serve(State(cluster): State<Shared>, request: Request) -> (StatusCode, Json<Value>) {
    let mut cluster = cluster.lock();
    let path: Vec<&str> = request.uri().path().split('/').collect();
    let body = match path[..] {
        [.., "nodes", name] => json!({"metadata": {"name": name, "annotations": cluster.node_annotations}}),
        [.., "pods"] => {
            let is_for_node = request.uri().query().is_some_and(|query| query.contains("nodeName"));
            let pods = cluster.pods.iter().filter(|pod| !is_for_node || pod["spec"]["nodeName"] == "old");
            json!({"metadata": {}, "items": pods.collect::<Vec<_>>()})
        }
        [.., "replicasets", name] => {
            let count = cluster
                .pods
                .iter()
                .filter(|pod| pod["metadata"]["ownerReferences"][0]["name"] == name)
                .count();
            json!({"metadata": {"name": name}, "spec": {"replicas": count}, "status": {"replicas": count}})
        }
        [.., "poddisruptionbudgets"] => json!({"metadata": {}, "items": cluster.budgets}),
        [.., "pods", name, "eviction"] => return cluster.evict(name),
        _ => return refusal(StatusCode::NOT_FOUND),
    };
    (StatusCode::OK, Json(body))
}

fn refusal(code: StatusCode) -> (StatusCode, Json<Value>) {
    (code, Json(json!({"kind": "Status", "status": "Failure", "message": "refused", "code": code.as_u16()})))
}

impl Cluster {
    fn evict(&mut self, name: &str) -> (StatusCode, Json<Value>) {
        if name.starts_with("budgeted") {
            return refusal(StatusCode::TOO_MANY_REQUESTS);
        }
        let index = self.pods.iter().position(|pod| pod["metadata"]["name"] == name).expect("the pod exists");
        let mut replacement = self.pods.remove(index);
        replacement["metadata"]["name"] = format!("{name}-new").into();
        replacement["metadata"]["uid"] = format!("{name}-new").into();
        replacement["spec"]["nodeName"] = "new".into();
        self.pods.push(replacement);

        self.evicted.push(name.to_owned());
        if let Some(change) = self.after_eviction {
            change(&mut self.pods);
        }
        (StatusCode::CREATED, Json(json!({})))
    }
}

/// A ready pod on the node `old_node`. The pods `web-1` and `web-2` have the same controller.
fn pod(name: &str, owner_kind: &str, mut metadata: Value, mut spec: Value) -> Value {
    let owner = format!("{}-abc", name.split('-').next().unwrap_or(name));
    if !owner_kind.is_empty() {
        metadata["ownerReferences"] = json!([{"apiVersion": "apps/v1", "kind": owner_kind, "name": owner, "uid": owner, "controller": true}]);
    }
    metadata["name"] = name.into();
    metadata["uid"] = name.into();
    metadata["namespace"] = "shop".into();
    metadata["labels"]["pod-template-hash"] = "abc".into();
    spec["nodeName"] = "old".into();
    spec["containers"] = json!([]);
    json!({"metadata": metadata, "spec": spec, "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
}

fn plain(name: &str, owner_kind: &str) -> Value {
    pod(name, owner_kind, json!({}), json!({}))
}

fn annotated(name: &str, owner_kind: &str, key: &str, value: &str) -> Value {
    pod(name, owner_kind, json!({"annotations": {key: value}}), json!({}))
}

fn ostler(name: &str) -> Value {
    let metadata = json!({"labels": {"app.kubernetes.io/name": "ostler"}, "annotations": {(blocker::OSTLER_DO_NOT_DISRUPT): "true"}});
    pod(name, DEPLOYMENT, metadata, json!({}))
}

/// A handover that has read the node `old_node`.
struct Fixture {
    cluster: Shared,
    client: Client,
    options: Handover,
    claim: DynamicObject,
    old_node: OldNode,
}

impl Fixture {
    async fn new(cluster: Cluster, is_back: bool) -> Self {
        let cluster = Arc::new(Mutex::new(cluster));
        let client = Client::new(Router::new().fallback(serve).with_state(cluster.clone()), "shop");
        let claim = json!({"metadata": {"name": "claim"}, "status": {"nodeName": "old"}});
        let claim = serde_json::from_value(claim).expect("a claim");
        let old_node = OldNode::read(&client, &claim).await.expect("the node");
        let options = Handover {
            is_to_karpenter: is_back,
            keep_nodes: false,
            all: true,
            parallel: 1,
            timeout: Duration::from_secs(2),
        };
        Self { cluster, client, options, claim, old_node }
    }

    async fn blocker(&self) -> Option<String> {
        blocker::find(&self.client, &self.options, &self.old_node, &self.claim, &[]).await.expect("an answer")
    }

    /// How the drain ends, and the pods that it has evicted.
    async fn drain(self) -> String {
        let outcome = match drain(&self.client, &self.options, &[self.old_node]).await.expect("an outcome") {
            DrainOutcome::Done => "done".to_owned(),
            DrainOutcome::Refused(why) => format!("refused: {why}"),
            DrainOutcome::Failed(why) => format!("failed: {why}"),
        };
        format!("{outcome} {:?}", self.cluster.lock().evicted)
    }
}

async fn why_node_stays(pods: &[Value], is_back: bool) -> Option<String> {
    Fixture::new(Cluster { pods: pods.to_vec(), ..Cluster::default() }, is_back).await.blocker().await
}

#[tokio::test]
async fn a_protected_pod_is_named_and_keeps_its_node() {
    let with_spec = |owner_kind: &str, spec: Value| pod("p", owner_kind, json!({}), spec);
    let unreadable = json!({"overhead": {"cpu": "many"}});
    let safe = json!({"annotations": {"ostler.dev/safe-to-evict": "true"}});
    let cases = [
        // The gate protects these.
        (plain("p", "RayCluster"), "must run to completion"),
        (plain("p", "PyTorchJob"), "must run to completion"),
        (with_spec("RayCluster", json!({"priority": -100})), "must run to completion"),
        (annotated("p", "RayCluster", "ostler.dev/worker", "busy"), "a Ray worker that may be at work"),
        (annotated("p", DEPLOYMENT, "ostler.dev/surge", "true"), "its successor must start first"),
        (with_spec("Workflow", json!({"schedulingGroup": {"podGroupName": "g"}})), "belongs to a PodGroup"),
        (with_spec(DEPLOYMENT, unreadable.clone()), "cannot be read"),
        (with_spec("DaemonSet", unreadable), "cannot be read"),
        (plain("p", ""), "has no controller"),
        (plain("p", "Job"), "belongs to a Job"),
        (with_spec("Workflow", json!({"restartPolicy": "OnFailure"})), "runs only once"),
        (annotated("p", DEPLOYMENT, blocker::OSTLER_DO_NOT_DISRUPT, "true"), "restricts evictions"),
        (annotated("p", DEPLOYMENT, "ostler.dev/safe-to-evict", "on-completion"), "restricts evictions"),
        // The gate would let these go.
        (pod("p", "", safe.clone(), json!({})), "has no controller"),
        (pod("p", "Job", safe.clone(), json!({})), "belongs to a Job"),
        (pod("p", "Workflow", safe, json!({"restartPolicy": "Never"})), "runs only once"),
        (annotated("p", "", "kubernetes.io/config.source", "file"), "has no controller"),
        (annotated("p", "Job", "kubernetes.io/config.source", "file"), "belongs to a Job"),
        (annotated("p", DEPLOYMENT, "karpenter.sh/do-not-disrupt", "1s"), "restricts evictions"),
        (annotated("p", DEPLOYMENT, "karpenter.sh/safe-to-evict", "no"), "restricts evictions"),
        (annotated("p", DEPLOYMENT, "ostler.dev/disruption-window", "00:00-24:00"), "restricts evictions"),
    ];
    for (pod, expected) in cases {
        for is_back in [false, true] {
            let why =
                why_node_stays(&[plain("web", DEPLOYMENT), pod.clone()], is_back).await.unwrap_or_default();
            assert!(why.starts_with("pod shop/p ") && why.contains(expected), "{pod}: {why}");
        }
    }
}

#[tokio::test]
async fn ordinary_pods_move() {
    let volumes =
        json!({"volumes": [{"name": "a", "emptyDir": {}}, {"name": "b", "hostPath": {"path": "/logs"}}]});
    let pods = [
        pod("web", DEPLOYMENT, json!({}), volumes),
        annotated("db", "StatefulSet", "kubernetes.io/config.mirror", "abc"),
        annotated("static", "Node", "kubernetes.io/config.mirror", "abc"),
        plain("operated", "Database"),
        annotated("agent", "DaemonSet", blocker::OSTLER_DO_NOT_DISRUPT, "true"),
        annotated("api-1", DEPLOYMENT, "ostler.dev/surge", "true"),
        annotated("api-2", DEPLOYMENT, "ostler.dev/surge", "true"),
        annotated("head", "RayCluster", "ostler.dev/safe-to-evict", "true"),
        annotated("worker", "RayCluster", "ostler.dev/worker", "idle"),
    ];
    for is_back in [false, true] {
        assert_eq!(why_node_stays(&pods, is_back).await, None);
    }

    let outcome =
        Fixture::new(Cluster { pods: pods.into(), ..Cluster::default() }, false).await.drain().await;
    assert_eq!(outcome, r#"done ["web", "db", "operated", "api-1", "head", "worker", "api-2"]"#);
}

#[tokio::test]
async fn ostlers_own_pods_move_only_towards_ostler_and_only_with_a_second_replica() {
    let both = [ostler("ostler-1"), ostler("ostler-2")];
    assert_eq!(why_node_stays(&both, false).await, None);
    assert!(why_node_stays(&both, true).await.is_some());
    assert!(why_node_stays(&both[..1], false).await.is_some());
}

#[tokio::test]
async fn an_annotation_of_the_node_keeps_it() {
    for key in [
        blocker::OSTLER_DO_NOT_DISRUPT,
        "ostler.dev/scale-down-disabled",
        "cluster-autoscaler.kubernetes.io/scale-down-disabled",
    ] {
        let cluster = Cluster { node_annotations: json!({key: "true"}), ..Cluster::default() };
        let why = Fixture::new(cluster, false).await.blocker().await;
        assert_eq!(why, Some(format!("its node has the annotation {key}")));
    }
}

#[tokio::test]
async fn a_protected_pod_that_arrives_before_the_cordon_stops_the_drain() {
    let fixture =
        Fixture::new(Cluster { pods: vec![plain("web", DEPLOYMENT)], ..Cluster::default() }, false).await;
    fixture.cluster.lock().pods.push(plain("head", "RayCluster"));
    assert_eq!(
        fixture.drain().await,
        "refused: pod shop/head cannot be evicted: it must run to completion []"
    );
}

async fn drained(pods: &[Value], after_eviction: fn(&mut Vec<Value>)) -> String {
    let cluster = Cluster { pods: pods.to_vec(), after_eviction: Some(after_eviction), ..Cluster::default() };
    Fixture::new(cluster, false).await.drain().await
}

fn keep_replacement_unready(pods: &mut [Value]) {
    pods.last_mut().expect("a replacement")["status"] = json!({});
}

#[tokio::test]
async fn a_protected_pod_that_arrives_after_the_last_eviction_keeps_the_node() {
    let outcome = drained(&[plain("web", DEPLOYMENT)], |pods| pods.push(plain("head", "RayCluster"))).await;
    assert_eq!(outcome, r#"refused: pod shop/head cannot be evicted: it must run to completion ["web"]"#);
}

#[tokio::test]
async fn a_pod_that_becomes_protected_is_not_evicted() {
    let worker = pod(
        "worker",
        "RayCluster",
        json!({"annotations": {"ostler.dev/worker": "idle"}}),
        json!({"priority": 9}),
    );
    let outcome = drained(&[worker, plain("web", DEPLOYMENT)], |pods| {
        pods[0]["metadata"]["annotations"]["ostler.dev/worker"] = "busy".into();
    })
    .await;
    assert!(
        outcome.starts_with("refused: pod shop/worker cannot be evicted") && outcome.ends_with(r#" ["web"]"#),
        "{outcome}"
    );
}

#[tokio::test]
async fn an_ordinary_pod_that_arrives_is_moved_too() {
    let outcome = drained(&[plain("web", DEPLOYMENT)], |pods| {
        if pods.len() == 1 {
            pods.push(plain("late", DEPLOYMENT));
        }
    })
    .await;
    assert_eq!(outcome, r#"done ["web", "late"]"#);
}

#[tokio::test]
async fn the_last_ready_replica_waits_for_another() {
    let outcome = drained(&[plain("web-1", DEPLOYMENT), plain("web-2", DEPLOYMENT)], |pods| {
        keep_replacement_unready(pods)
    })
    .await;
    assert!(
        outcome.starts_with("failed: pod shop/web-1-new of ReplicaSet shop/web-abc is not ready in time")
            && outcome.ends_with(r#" ["web-1"]"#),
        "{outcome}"
    );
}

#[tokio::test]
async fn ostlers_own_pods_leave_one_after_another() {
    let outcome = drained(&[ostler("ostler-1"), ostler("ostler-2")], |_| {}).await;
    assert_eq!(outcome, r#"done ["ostler-1", "ostler-2"]"#);
}

#[tokio::test]
async fn the_only_ostler_is_not_evicted() {
    let outcome = drained(&[ostler("ostler-1")], |_| {}).await;
    assert!(outcome.ends_with("it is the only Ostler that is ready []"), "{outcome}");
}

#[tokio::test]
async fn a_disruption_budget_keeps_the_node() {
    let outcome = drained(&[plain("budgeted", DEPLOYMENT), plain("web", DEPLOYMENT)], |_| {}).await;
    assert_eq!(
        outcome,
        r#"refused: pod shop/budgeted did not leave in time; see its disruption budget ["web"]"#
    );
}

#[tokio::test]
async fn an_evicted_pod_that_never_stops_keeps_the_node() {
    let stuck = |pods: &mut Vec<Value>| {
        pods.push(pod("web", DEPLOYMENT, json!({"deletionTimestamp": "2020-01-01T00:00:00Z"}), json!({})));
    };
    let outcome = drained(&[plain("web", DEPLOYMENT)], stuck).await;
    assert!(
        outcome.starts_with("refused: pod shop/web did not leave in time; it is still stopping"),
        "{outcome}"
    );
}

#[tokio::test]
async fn the_only_ready_replica_keeps_its_node_before_anything_is_evicted() {
    let mut crashing = plain("web-2", DEPLOYMENT);
    crashing["spec"]["nodeName"] = "other".into();
    crashing["status"] = json!({});
    let why = why_node_stays(&[plain("api", DEPLOYMENT), plain("web-1", DEPLOYMENT), crashing], false).await;
    assert_eq!(why.as_deref(), Some("pod shop/web-1 is the only ready replica of its app"));
}

#[tokio::test]
async fn a_pod_that_starts_on_the_node_again_keeps_it_if_a_budget_needs_the_pod() {
    let budget = json!({
        "metadata": {"name": "web", "namespace": "shop"},
        "spec": {"selector": {}},
        "status": {"disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1},
    });
    let cluster = Cluster {
        pods: vec![plain("web", DEPLOYMENT)],
        budgets: vec![budget],
        after_eviction: Some(|pods| pods[0]["spec"]["nodeName"] = "old".into()),
        ..Cluster::default()
    };
    let outcome = Fixture::new(cluster, false).await.drain().await;
    assert!(
        outcome.starts_with("refused:") && outcome.contains("disruption budget web needs it"),
        "{outcome}"
    );
}
