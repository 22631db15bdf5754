//! The memory of an Ostler that follows many NodePools, each with thousands of offerings.

use super::cluster::World;
use super::manifest::{LIMITS, Manifest};
use super::mock::Mock;
use ostler_model::kube::{CAPACITY_TYPE, NODE_POOL, ZONE};
use serde_json::{Value, json};
use std::fmt::Write as _;

const NODE_POOLS: usize = 100;
const PEAK_MIB_MAX: u64 = 500;

/// A price table of 600 instance types. A followed NodePool allows only the types that have a price.
fn many_types() -> String {
    let mut table = String::new();
    for cpus in 1..=200 {
        for gib_per_cpu in [2, 4, 8] {
            let (memory, price) = (cpus * gib_per_cpu, f64::from(cpus * (8 + gib_per_cpu)) / 400.0);
            let _ = writeln!(table, "type-{cpus}x{gib_per_cpu} {cpus} {memory}Gi {price:.4}");
        }
    }
    table
}

/// A NodePool that allows all types in three zones, as spot and on demand.
fn large_node_pool() -> Value {
    let one_of = |key: &str, values: &[&str]| json!({"key": key, "operator": "In", "values": values});
    let mut node_pool = Manifest { is_stopped: true, ..Manifest::default() }.patch();
    node_pool["spec"]["template"]["spec"]["requirements"] =
        json!(
            [one_of(CAPACITY_TYPE, &["spot", "on-demand"]), one_of(ZONE, &["zone-a", "zone-b", "zone-c"]),]
        );
    node_pool
}

/// A Deployment whose pod no NodePool can run. The pod's size keeps hundreds of offerings of each NodePool in every
/// plan, as the pods of a real cluster do.
fn unplaceable_app() -> Value {
    let container = json!({"name": "c", "image": "none", "resources": {"requests": {"cpu": "6"}}});
    let labels = json!({"app": "unplaceable"});
    let pod = json!({"metadata": {"labels": labels}, "spec": {"nodeSelector": {NODE_POOL: "none"}, "containers": [container]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "spec": {"selector": {"matchLabels": labels}, "template": pod}})
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hundred_large_node_pools_and_an_edit_take_little_memory() {
    let mock = Mock::start().await;
    let mut world = World::new(&mock.kubeconfig(), &mock.kubeconfig()).await;
    world.write("types.txt", &(world.read("types.txt") + &many_types()));
    for number in 0..NODE_POOLS {
        world.apply(&format!("team-{number}"), large_node_pool()).await;
    }
    world.apply("web", Manifest { is_stopped: true, ..Manifest::default() }.patch()).await;
    world.apply("unplaceable", unplaceable_app()).await;
    world.restart().await;
    world.scale("web", 1).await;
    world.until("the pod runs", async || world.placed("web").await.len() == 1).await;

    // The second pod gets its node only from a plan with the edited configuration.
    let count_reloads = || world.read("ostler.log").matches("configuration reloaded").count();
    let reloads = count_reloads();
    let mut edited = large_node_pool();
    edited["metadata"]["annotations"][LIMITS] = r#"{"cpu":"500"}"#.into();
    world.apply("team-0", edited).await;
    world.until("the edit is followed", async || count_reloads() > reloads).await;
    world.scale("web", 2).await;
    world.until("the pods run", async || world.placed("web").await.len() == 2).await;

    let (_, offerings) = world.run("offerings -f ostler.yaml --pool team-0").await;
    assert!(offerings.lines().count() > 3000, "the NodePools are large:\n{offerings}");
    let peak = world.peak_memory_mib();
    assert!(peak <= PEAK_MIB_MAX, "Ostler has used {peak} MiB");
    world.stop().await;
}
