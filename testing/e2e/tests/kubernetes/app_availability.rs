//! Tests that an app without a PodDisruptionBudget keeps three quarters of its replicas ready during a renewal.

use super::fixture::World;
use super::invariant_checker::Seen;
use super::objects::{Deployment, Pool};
use serde_json::{Value, json};
use std::time::Duration;

const REPLICAS: u32 = 20;
const READY_MIN: usize = 15;

/// A ReplicaSet, because a change of its template affects only the pods that it creates later.
fn web(ready_after: &str) -> Value {
    let mut object =
        Deployment::of("web", REPLICAS, "500m").annotated("ostler.dev/kwok-ready", ready_after).object();
    object["kind"] = "ReplicaSet".into();
    object
}

/// The budget would allow all nodes to be drained at once.
fn settings() -> Value {
    json!({"replace_outdated": true, "scale_down": {"budgets": {"all": {"nodes": "100%"}}}, "drain": {"timeout": "10s"}})
}

async fn start() -> World {
    let mut world = World::with(&[Pool::of("general", 10)], settings()).await;
    world.apply(web("3s")).await;
    world.until("all replicas are ready", |seen| seen.running("web") == REPLICAS as usize).await;
    world
}

/// Outdates all nodes, and returns their names.
fn change_image(world: &mut World) -> Vec<String> {
    let changed = Pool::of("general", 10).with("labels", json!({"image": "new"}));
    world.ostler.configure(world.config(&[changed], settings()));
    world.see(|seen| seen.nodes.keys().cloned().collect())
}

fn checked_ready_count(seen: &Seen) -> usize {
    let ready = seen.running("web");
    assert!(ready >= READY_MIN, "only {ready} replicas are ready\n{}", seen.picture());
    ready
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_replicas_move_a_quarter_at_a_time() {
    let mut world = start().await;
    let old = change_image(&mut world);

    let is_renewed = |seen: &Seen| {
        checked_ready_count(seen) == REPLICAS as usize
            && old.iter().all(|node| !seen.nodes.contains_key(node))
    };
    world.until("all nodes are new", is_renewed).await;
    world.finish(&[]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_image_stops_at_a_quarter_even_across_a_restart() {
    let mut world = start().await;
    world.apply(web("never")).await;
    let old = change_image(&mut world);
    world.until("a quarter has moved", |seen| checked_ready_count(seen) == READY_MIN).await;
    world.until_ostler_says("status -v", "/web can spare no more ready replicas").await;

    // This is long enough for the drain to time out, and for another to begin if it could.
    world.kill();
    world.start();
    world
        .throughout(Duration::from_secs(20), "no more replicas move", |seen| seen.running("web") == READY_MIN)
        .await;
    let kept = world.see(|seen| {
        let nodes = seen.app("web").into_iter().filter_map(|pod| pod.spec.as_ref()?.node_name.clone());
        nodes.filter(|node| old.contains(node)).min()
    });
    let kept = kept.expect("replicas run on old nodes");
    world.until_ostler_says(&format!("explain {kept}"), "a PodDisruptionBudget overrides the default").await;
    world.finish(&[]).await;
}
