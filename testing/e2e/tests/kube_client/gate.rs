//! What a drain by choice leaves alone.

use super::fixture::{World, drain, drain_until};
use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt;
use kube::api::{Api, Patch, PatchParams};
use ostler_model::NodeStatus;
use ostler_testkit::project;
use ostler_workload::{DrainCause, DrainResponse};
use serde_json::{Value, json};
use std::time::Duration;

const RENEWAL: DrainCause = DrainCause::Renewal { drain_first: false };
const BY_CHOICE: [DrainCause; 2] = [DrainCause::Saving, RENEWAL];

/// Its owner is of a kind that the cluster does not serve, so the garbage collector leaves it alone.
fn pod(name: &str, node: &str, owner: &str, annotations: Value) -> Value {
    let owner =
        json!({"apiVersion": "example.com/v1", "kind": owner, "name": name, "uid": name, "controller": true});
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": name}, "annotations": annotations,
            "ownerReferences": [owner]},
        "spec": {"nodeName": node, "restartPolicy": "Never", "containers": [{"name": "c", "image": "none"}]},
    })
}

async fn count_is(world: &World, app: &str, wanted: usize, counts: impl Fn(&Pod) -> bool) {
    let is_so = async || {
        let found = world.pods(app).await.iter().filter(|pod| counts(pod)).count();
        if found == wanted { Ok(()) } else { Err(found.to_string()) }
    };
    world.seen(&format!("{wanted} such pods of {app}"), is_so).await;
}

fn runs(pod: &Pod) -> bool {
    pod.metadata.deletion_timestamp.is_none()
        && pod.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Running")
}

async fn gets_traffic(world: &World, node: &str) -> bool {
    let node = Api::<Node>::all(world.admin.clone()).get(node).await.expect("the node");
    !node.labels().contains_key("node.kubernetes.io/exclude-from-external-load-balancers")
}

/// Its pods run on the nodes with the label `app=NAME`.
fn deployment(name: &str, replicas: u32, annotations: Value) -> Value {
    let labels = json!({"app": name});
    let spec = json!({"nodeSelector": labels, "terminationGracePeriodSeconds": 1, "containers": [{"name": "c", "image": "none"}]});
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": "default"},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec}},
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_of_a_workflow_is_evicted_only_for_a_notice() {
    let world = World::shared().await;
    world.node("step-1").await;
    world.make_one(pod("step", "step-1", "Workflow", json!({}))).await;
    let workload = world.workload();
    world.status_is(&workload, "step-1", NodeStatus::Running).await;

    let refusal =
        DrainResponse::Rejected("pod default/step cannot be evicted: it must run to completion".into());
    for cause in BY_CHOICE {
        assert_eq!(drain(&workload, "step-1", cause).await, refusal);
    }

    assert_eq!(drain(&workload, "step-1", DrainCause::Reclaimed).await, DrainResponse::Accepted);
    assert!(!gets_traffic(&world, "step-1").await);
    world.status_is(&workload, "step-1", NodeStatus::Drained).await;
    world.clean(&["step-1"], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_with_actors_keeps_an_old_node_and_still_hears_of_a_notice() {
    let world = World::shared().await;
    world.node("actor-1").await;
    let marks = json!({"ostler.dev/worker": "busy", "ostler.dev/stateful": "true", "ostler.dev/leave": "asked before"});
    let worker = pod("actor", "actor-1", "RayCluster", marks);
    world.make_one(worker.clone()).await;
    let workload = world.workload();
    world.status_is(&workload, "actor-1", NodeStatus::Running).await;

    let answer = drain(&workload, "actor-1", RENEWAL).await;
    std::assert_matches!(&answer, DrainResponse::Rejected(why) if why.contains("with actors"));

    let answer =
        drain_until(&workload, "actor-1", DrainCause::Reclaimed, Some(Duration::from_secs(120))).await;
    assert_eq!(answer, DrainResponse::Accepted);
    count_is(&world, "actor", 1, |pod| pod.annotations().contains_key("ostler.dev/leave-by")).await;
    world.delete(worker).await;
    world.clean(&["actor-1"], &[]).await;
}

/// The new pod fits on no node. With one replica, the old ReplicaSet by itself looks like an app that may have a gap.
#[tokio::test(flavor = "multi_thread")]
async fn the_last_ready_pod_of_a_stuck_rollout_stays_and_gets_traffic() {
    let world = World::shared().await;
    world.node_with("shop-1", json!({"app": "shop"}), json!([])).await;
    let shop = deployment("shop", 1, json!({}));
    world.make_one(shop.clone()).await;
    count_is(&world, "shop", 1, runs).await;

    let deployments: Api<k8s_openapi::api::apps::v1::Deployment> =
        Api::namespaced(world.admin.clone(), "default");
    let stuck = Patch::Merge(json!({"spec": {"template": {"spec": {"nodeSelector": {"shop": "new"}}}}}));
    deployments.patch("shop", &PatchParams::default(), &stuck).await.expect("a rollout");
    count_is(&world, "shop", 2, |_| true).await;

    let workload = world.workload();
    for cause in BY_CHOICE {
        world.status_is(&workload, "shop-1", NodeStatus::Running).await;
        let answer = drain_until(&workload, "shop-1", cause, Some(Duration::from_secs(3))).await;
        assert_eq!(answer, DrainResponse::Accepted);
        let is_given_back = async || {
            assert!(gets_traffic(&world, "shop-1").await, "{cause:?}");
            let marks = world.marks("shop-1").await;
            if marks.is_empty() { Ok(()) } else { Err(format!("{marks:?}")) }
        };
        world.seen("the drain gives up", is_given_back).await;
        assert_eq!(world.pods("shop").await.iter().filter(|pod| runs(pod)).count(), 1, "{cause:?}");
    }
    world.delete(shop).await;
    world.clean(&["shop-1"], &[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_gets_traffic_until_the_successor_of_its_pod_is_ready() {
    let world = World::shared().await;
    let permission = project("deploy/surge.yaml");
    assert!(world.lab.kubectl(&["apply", "-f", &permission]).status.success());
    world.node_with("lone-1", json!({"app": "lone"}), json!([])).await;
    let lone = deployment("lone", 1, json!({"ostler.dev/surge": "true"}));
    world.make_one(lone.clone()).await;
    count_is(&world, "lone", 1, runs).await;

    let workload = world.workload();
    let is_accepted = async || match drain(&workload, "lone-1", RENEWAL).await {
        DrainResponse::Accepted => Ok(()),
        DrainResponse::Rejected(why) => Err(why),
    };
    world.status_is(&workload, "lone-1", NodeStatus::Running).await;
    world.seen("the Deployment is known to allow a surge", is_accepted).await;
    count_is(&world, "lone", 2, |_| true).await;
    assert!(gets_traffic(&world, "lone-1").await, "the successor has no node yet");

    world.node_with("lone-2", json!({"app": "lone"}), json!([])).await;
    let is_excluded =
        async || if gets_traffic(&world, "lone-1").await { Err("it is not".into()) } else { Ok(()) };
    world.seen("the node is out of load balancers", is_excluded).await;
    world.status_is(&workload, "lone-1", NodeStatus::Drained).await;

    assert!(world.lab.kubectl(&["delete", "-f", &permission]).status.success());
    world.delete(lone).await;
    world.clean(&["lone-1", "lone-2"], &[]).await;
}
