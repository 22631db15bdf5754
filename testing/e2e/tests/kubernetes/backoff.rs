//! An odd node does not stop its pool, and a refused write is repeated ever more rarely.

use super::deploy::manifest;
use super::fixture::World;
use super::invariant_checker::is_marked;
use super::objects::{Deployment, Pool};
use serde_json::{Value, json};
use std::time::{Duration, Instant};

fn patch_the_node(world: &World, patch: &Value) {
    let node = world.see(|seen| seen.nodes.keys().next().cloned()).expect("a node");
    let patched = world.lab.kubectl(&["patch", "node", &node, "--type=merge", "-p", &patch.to_string()]);
    assert!(patched.status.success(), "{patched:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_taint_on_the_only_node_does_not_stop_its_pool() {
    let mut world = World::with(&[Pool::of("general", 5)], json!({"node_settle": "1s"})).await;
    world.deploy(Deployment::of("web", 1, "1")).await;
    world.until("a node is there", |seen| seen.running("web") == 1).await;

    let taint = json!({"key": "example.com/maintenance", "effect": "NoSchedule"});
    patch_the_node(&world, &json!({"spec": {"taints": [taint]}}));
    world.until_ostler_says("status -v", "example.com/maintenance").await;

    world.scale("web", 2).await;
    world.until("the next pod gets a node", |seen| seen.running("web") == 2 && seen.nodes.len() == 2).await;
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_cannot_be_given_back_is_tried_less_and_less_often() {
    const REFUSED: &str = "cannot uncordon the node";
    let pools = [Pool::of("general", 1)];
    let mut world = World::without_ostler(&pools).await;
    let rules = std::fs::read_to_string(manifest("rbac.yaml")).expect("a manifest");
    let rules = rules
        .replace("name: ostler\n", "name: denied\n")
        .replace("namespace: ostler\n", "namespace: denied\n")
        .replace("[get, patch]", "[get]");
    let file = world.ostler.path("rbac.yaml");
    std::fs::write(&file, rules).expect("a file");
    let applied = world.lab.kubectl(&["apply", "-f", &file.display().to_string()]);
    assert!(applied.status.success(), "{applied:?}");

    let mut config = world.config(&pools, json!({"namespace": "denied"}));
    config["workloads"]["prod"]["kubeconfig"] = json!(world.lab.kubeconfig_of("denied", "denied").await);
    world.ostler.configure(config);
    world.start();
    world.deploy(Deployment::of("web", 1, "3")).await;
    world.until("a node is there", |seen| seen.running("web") == 1).await;

    // This is how a drain looks whose time has run out.
    let marked_at = Instant::now();
    let annotations = json!({"ostler.dev/evict-until": "2020-01-01T00:00:00Z"});
    let taints = json!([{"key": "ostler.dev/drain", "value": "preemption", "effect": "NoSchedule"}]);
    patch_the_node(&world, &json!({"metadata": {"annotations": annotations}, "spec": {"taints": taints}}));
    let log = world.ostler.path("log");
    let refusals = || std::fs::read_to_string(&log).unwrap_or_default().matches(REFUSED).count();
    world.until("the fifth attempt", |_| refusals() >= 5).await;
    assert!(marked_at.elapsed() >= Duration::from_secs(1 + 2 + 4 + 8), "{}", world.ostler.last_words());

    let annotations = json!({"ostler.dev/evict-until": null});
    patch_the_node(&world, &json!({"metadata": {"annotations": annotations}, "spec": {"taints": null}}));
    world.until("the marks are gone", |seen| !seen.nodes.values().any(is_marked)).await;
    world.finish(&[]).await;
}
